#include "router/stream_ends/stream_log.h"

namespace jetway::router {

base::Error StreamLog::note_refused(const std::string& destination, const std::string& owner,
                                    base::Error why) {
    ++refused_;
    report("stream refused", destination, owner, why);
    return why;
}

std::shared_ptr<ServiceMeter> StreamLog::meter_of(std::string_view destination) {
    return meters_.find(table_, envelope::split_port(destination).address);
}

void StreamLog::meter_refused(std::string_view destination) {
    if (const std::shared_ptr<ServiceMeter> meter = meter_of(destination)) {
        meter->figures.add(Figure::connections, 1, now_);
        meter->add_error(Figure::refused, "refused", now_);
    }
}

void StreamLog::report(const std::string& event, const std::string& service,
                       const std::string& owner, const base::Error& why) {
    if (std::optional<base::Report> report = failures_.note(
            event + owner + ' ' + service + ' ' + why.code,
            {base::Report::Level::info, event,
             why.cause.after(
                 {{"to", service}, {"from", owner}, {"code", why.code}, {"why", why.detail}})},
            now_)) {
        reports_.push_back(std::move(*report));
    }
}

void StreamLog::note_finished(const StreamEnd& end, const base::Error* why, base::Instant now) {
    const StreamUse& use = end.use();
    const bool was_served =
        use.purpose == StreamUse::Purpose::instance && use.is_server() && end.is_reached();
    const ConfiguredService* listed = was_served ? services_.configured(use.service) : nullptr;
    if (listed == nullptr || !listed->logs_connections) {
        return;
    }
    const std::int64_t duration_ms = base::to_microseconds(now - end.record.since) / 1'000;
    reports_.push_back({base::Report::Level::info,
                        "connection finished",
                        {{"service", use.service},
                         {"address", use.address},
                         {"caller", use.machine},
                         {"authenticated", use.is_protected ? "true" : "false"},
                         {"from", use.owner},
                         {"peer", use.peer},
                         {"duration_ms", std::to_string(duration_ms)},
                         {"bytes_in", std::to_string(end.record.meter.caller_bytes())},
                         {"bytes_out", std::to_string(end.record.meter.server_bytes())},
                         {"end", why != nullptr ? why->code : "closed"}}});
}

}  // namespace jetway::router
