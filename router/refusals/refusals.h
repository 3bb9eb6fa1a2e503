// RefusalRecord: counts what this router has refused, and limits how many error envelopes and trace
// reports it sends.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "router/connections/connection.h"
#include "router/connections/counters.h"
#include "router/refusals/refusal_log.h"

namespace jetway::router {

class RefusalRecord {
public:
    static constexpr std::size_t most_services = 4'096;

    // Counts the refusal for the service that the envelope was for. Addresses that no service can
    // have aren't counted, nor are services beyond the first `most_services`.
    void count(std::string_view destination, Refusal refusal);
    const std::map<std::string, Refusals, std::less<>>& by_service() const { return by_service_; }

    // True if `from` may cause one more error envelope or trace report. `from` is nullptr if this
    // router made the envelope, or if its sender is gone.
    bool may_answer(Connection* from, std::size_t per_second, base::Instant now) {
        return (from != nullptr ? from->forwarding.errors : others_).allow(per_second, now);
    }

    RefusalLog& log() { return log_; }
    const RefusalLog& log() const { return log_; }

private:
    std::map<std::string, Refusals, std::less<>> by_service_;
    RefusalLog log_;
    RateLimit others_;
};

}  // namespace jetway::router
