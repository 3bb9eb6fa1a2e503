#include "runtime/daemon/streams/waiting_callers.h"

namespace jetway::daemon {

void WaitingCallers::Caller::on_read(base::ByteView /*bytes*/,
                                     const std::shared_ptr<base::Bytes>& /*owner*/) {
    on_closed({"bad-frame", "DATA came before the handler had begun"});
}

void WaitingCallers::Caller::on_closed(const base::Error& why) {
    of.on_left_(ticket);
    of.take(std::string(ticket))->reset(why);  // destroys this
}

void WaitingCallers::add(const std::string& ticket, std::unique_ptr<io::Stream> socket) {
    Caller& caller = all_.try_emplace(ticket, *this, ticket).first->second;
    caller.socket = std::move(socket);
    caller.socket->set_handler(&caller);
    caller.socket->start_reading();
}

std::unique_ptr<io::Stream> WaitingCallers::take(const std::string& ticket) {
    const auto caller = all_.extract(ticket);
    if (caller.empty()) {
        return nullptr;
    }
    caller.mapped().socket->set_handler(nullptr);
    return std::move(caller.mapped().socket);
}

}  // namespace jetway::daemon
