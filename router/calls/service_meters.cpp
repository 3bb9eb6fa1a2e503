#include "router/calls/service_meters.h"

#include <algorithm>

#include "envelope/address.h"

namespace jetway::router {

namespace {

constexpr unsigned pending_bits = 12;
// Then a request without an answer gives up its slot.
constexpr base::Duration pending_time_max = std::chrono::minutes(5);

std::size_t pending_slot(std::uint64_t request) {
    return request >> (64U - pending_bits);
}

}  // namespace

std::shared_ptr<ServiceMeter> ServiceMeters::add(const std::string& service) {
    const auto is_full = [this] { return meters_.size() - meters_.count(others) >= services_max_; };
    if (!meters_.contains(service) && is_full()) {
        evict_unused();
    }
    const bool has_own = meters_.contains(service) || !is_full();
    std::shared_ptr<ServiceMeter>& meter = meters_[has_own ? service : std::string(others)];
    if (meter == nullptr) {
        meter = std::make_shared<ServiceMeter>();
    }
    return meter;
}

// Neither the route table nor a stream refers to the meter of a service that is gone.
void ServiceMeters::evict_unused() {
    const auto unused = std::find_if(meters_.begin(), meters_.end(), [](const auto& one) {
        return one.second.use_count() == 1 && one.first != others;
    });
    if (unused == meters_.end()) {
        return;
    }
    for (Pending& pending : pending_) {
        if (pending.meter == unused->second.get()) {
            pending = {};
        }
    }
    meters_.erase(unused);
}

std::shared_ptr<ServiceMeter> ServiceMeters::find(const RouteTable& table,
                                                  std::string_view service) {
    if (const ServiceEntry* known = table.service(service)) {
        return of(*known);
    }
    const auto found = service == others ? meters_.end() : meters_.find(service);
    if (found != meters_.end()) {
        return found->second;
    }
    return table.has_forgotten(service) ? add(std::string(service)) : nullptr;
}

// A request never takes the slot of one that may still be answered, which would hide slow answers.
void ServiceMeters::on_request(ServiceMeter& meter, std::uint64_t request, std::uint32_t timeout_ms,
                               base::Instant now) {
    if (pending_.empty()) {
        pending_.resize(std::size_t{1} << pending_bits);
    }
    Pending& slot = pending_[pending_slot(request)];
    if (slot.meter != nullptr) {
        if (slot.is_overdue(now)) {
            ++slot.meter->timed_out;
        } else if (slot.request != request && now < slot.began + pending_time_max) {
            return;
        }
    }
    slot = {request, &meter, now, timeout_ms};
}

ServiceMeters::Pending* ServiceMeters::find_pending(std::uint64_t request) {
    Pending* slot = pending_.empty() ? nullptr : &pending_[pending_slot(request)];
    return slot != nullptr && slot->meter != nullptr && slot->request == request ? slot : nullptr;
}

void ServiceMeters::on_answer(std::uint64_t request, std::string_view source, std::size_t size,
                              bool is_error, base::Instant now) {
    ServiceMeter* meter = nullptr;
    bool is_late = false;
    if (Pending* pending = find_pending(request)) {
        meter = std::exchange(pending->meter, nullptr);
        meter->add_response_time(now - pending->began);
        is_late = pending->is_overdue(now);
    } else if (const auto found = meters_.find(envelope::split_address(source).service);
               found != meters_.end()) {
        meter = found->second.get();
    } else {
        return;
    }
    meter->bytes_out += size;
    meter->timed_out += is_late ? 1 : 0;
    meter->failed += is_error && !is_late ? 1 : 0;
}

// A caller also cancels when its time is over. By our clock, that can be a little early.
void ServiceMeters::on_cancel(std::uint64_t request, base::Instant now) {
    if (Pending* pending = find_pending(request)) {
        const base::Duration margin = std::chrono::milliseconds(pending->timeout_ms / 10);
        pending->meter->timed_out += pending->is_overdue(now + margin) ? 1U : 0U;
        pending->meter = nullptr;
    }
}

std::map<std::string_view, ServiceMeter> ServiceMeters::read(base::Instant now) const {
    std::map<const ServiceMeter*, std::uint64_t> overdue;
    for (const Pending& pending : pending_) {
        if (pending.meter != nullptr && pending.is_overdue(now)) {
            ++overdue[pending.meter];
        }
    }
    std::map<std::string_view, ServiceMeter> all;
    for (const auto& [name, meter] : meters_) {
        all.emplace(name, *meter).first->second.timed_out += overdue[meter.get()];
    }
    return all;
}

}  // namespace jetway::router
