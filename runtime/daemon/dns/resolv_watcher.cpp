#include "runtime/daemon/dns/resolv_watcher.h"

#include <utility>

namespace jetway::daemon {

namespace {

// Returns whether it has rewritten /etc/resolv.conf.
base::Result<bool> repair_resolv_file(const ResolvFile& seen, const names::Takeover& takeover) {
    const SetupLock lock;
    if (!lock.try_lock()) {
        return false;
    }
    if (const base::Result<ResolvFile> latest = ResolvFile::read(); !latest || *latest != seen) {
        return false;
    }
    const std::optional<names::Takeover>& record = seen.record();
    const base::Result<void> done = seen.needs_domain(takeover.domain)
                                        ? seen.set_domain(takeover.domain)
                                    : record ? seen.take_over(*record)
                                             : seen.write_record(takeover);
    return done ? base::Result<bool>(record.has_value()) : done.error();
}

}  // namespace

ResolvWatcher::ResolvWatcher(io::Loop& loop, OnReport on_report)
    : loop_(loop), on_report_(std::move(on_report)) {}

void ResolvWatcher::on_poll(const ResolvFile& file, const names::Takeover& takeover) {
    const bool is_settled = std::exchange(previous_, file) == file;
    if (!is_settled || repair_ || loop_.now() < retry_at_ ||
        (file.record() && !file.is_outdated() && !file.needs_domain(takeover.domain))) {
        return;
    }
    repair_ = std::make_unique<io::Background<bool>>(
        loop_, std::bind_front(repair_resolv_file, file, takeover),
        std::bind_front(&ResolvWatcher::on_repaired, this));
}

void ResolvWatcher::on_repaired(const base::Result<bool>& rewritten) {
    constexpr base::Duration retry_interval = std::chrono::seconds(30);
    repair_ = nullptr;
    if (rewritten && *rewritten) {
        on_report_({base::Report::Level::info,
                    "resolv.conf updated",
                    {{"why", "the machine's own DNS settings or `names.domain` have changed"}}});
    } else if (!rewritten && rewritten.error().code != "EAGAIN") {
        retry_at_ = loop_.now() + retry_interval;
        on_report_({base::Report::Level::warning,
                    "can't update resolv.conf",
                    {{"why", rewritten.error().detail}}});
    }
}

}  // namespace jetway::daemon
