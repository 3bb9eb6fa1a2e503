#include "runtime/daemon/streams/waiting_callers.h"

#include "runtime/io/loop.h"

namespace jetway::daemon {

namespace {
constexpr base::Duration ticket_lifetime = std::chrono::hours(24);
}  // namespace

WaitingCallers::Entry::Entry(WaitingCallers& callers, std::string key, Caller waiting)
    : of(callers), ticket(std::move(key)), caller(std::move(waiting)), deadline(of.loop_, [this] {
          end({"timeout", "no handler has taken the call"});
      }) {
    deadline.set(of.loop_.now() + ticket_lifetime);
    caller.socket->set_handler(this);
    caller.socket->start_reading();
}

void WaitingCallers::Entry::on_read(base::ByteView /*bytes*/,
                                    const std::shared_ptr<base::Bytes>& /*owner*/) {
    end({"bad-frame", "DATA came before the handler had begun"});
}

void WaitingCallers::Entry::end(const base::Error& why) {
    const Caller ended = of.take(std::string(ticket));  // destroys this
    ended.socket->set_handler(nullptr);
    ended.socket->reset(why);
}

void WaitingCallers::add(const std::string& ticket, std::string owner,
                         std::unique_ptr<io::Stream> socket) {
    ++owners_[owner];
    all_[ticket] =
        std::make_unique<Entry>(*this, ticket, Caller{std::move(owner), std::move(socket)});
}

WaitingCallers::Caller WaitingCallers::take(const std::string& ticket) {
    const auto node = all_.extract(ticket);
    if (node.empty()) {
        return {};
    }
    Caller caller = std::move(node.mapped()->caller);
    if (--owners_[caller.owner] == 0) {
        owners_.erase(caller.owner);
    }
    return caller;
}

void WaitingCallers::reset_all(const base::Error& why) {
    while (!all_.empty()) {
        all_.begin()->second->end(why);
    }
}

std::size_t WaitingCallers::count(const std::string& owner) const {
    const auto found = owners_.find(owner);
    return found != owners_.end() ? found->second : 0;
}

}  // namespace jetway::daemon
