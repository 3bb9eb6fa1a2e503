// ServiceMeters: requests, errors, response times, connections and bytes of each service.
//
// A request is counted once in the mesh: at the router that delivers it, or at the one that refuses
// it. The number of meters is bounded. Further services share one.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/time.h"
#include "router/connections/counters.h"
#include "router/table/route_table.h"

namespace jetway::router {

struct ServiceMeter {
    std::uint64_t requests = 0;
    std::uint64_t connections = 0;
    std::uint64_t open_connections = 0;
    std::uint64_t failed = 0;  // answered with an error
    std::uint64_t timed_out = 0;
    std::uint64_t refused = 0;
    std::uint64_t bytes_in = 0;  // to the service
    std::uint64_t bytes_out = 0;
    Histogram<13> response_time{{250, 1'000, 2'500, 5'000, 10'000, 25'000, 50'000, 100'000, 250'000,
                                 1'000'000, 2'500'000, 10'000'000, 60'000'000}};  // microseconds

    void add_response_time(base::Duration time) {
        response_time.add(
            static_cast<std::uint64_t>(std::max<std::int64_t>(0, base::to_microseconds(time))), 1);
    }
};

class ServiceMeters {
public:
    static constexpr std::string_view others = "(others)";  // no service can have this name

    // `services_max` is borrowed.
    explicit ServiceMeters(const std::size_t& services_max) : services_max_(services_max) {}

    const std::shared_ptr<ServiceMeter>& of(const ServiceEntry& service) {
        if (service.meter == nullptr) {
            service.meter = add(service.name);
        }
        return service.meter;
    }
    // Also finds that of a service which is gone. Null for names that no machine has offered.
    std::shared_ptr<ServiceMeter> find(const RouteTable& table, std::string_view service);

    // Starts to measure a response time. With very many requests in flight, some are left out.
    // `request` is the hash of its envelope::RequestKey.
    void on_request(ServiceMeter& meter, std::uint64_t request, std::uint32_t timeout_ms,
                    base::Instant now);
    // `source` is that of the answer.
    void on_answer(std::uint64_t request, std::string_view source, std::size_t size, bool is_error,
                   base::Instant now);
    void on_cancel(std::uint64_t request, base::Instant now);

    // Copies, in which the requests that are overdue by now have timed out.
    std::map<std::string_view, ServiceMeter> read(base::Instant now) const;

private:
    struct Pending {
        std::uint64_t request = 0;
        ServiceMeter* meter = nullptr;  // null: the slot is free
        base::Instant began{};
        std::uint32_t timeout_ms = 0;

        bool is_overdue(base::Instant now) const {
            return timeout_ms > 0 && now >= began + std::chrono::milliseconds(timeout_ms);
        }
    };

    std::shared_ptr<ServiceMeter> add(const std::string& service);
    void evict_unused();
    Pending* find_pending(std::uint64_t request);

    const std::size_t& services_max_;
    std::map<std::string, std::shared_ptr<ServiceMeter>, std::less<>> meters_;
    std::vector<Pending> pending_;  // by the key; empty until the first request
};

}  // namespace jetway::router
