#include "runtime/client/forwards.h"

#include <utility>

namespace jetway::client {

Forwards::Forwards(io::Loop& loop, const RouterAccess& access, std::string service,
                   OnError on_error)
    : loop_(loop),
      access_(access),
      service_(std::move(service)),
      on_error_(std::move(on_error)),
      reaper_(loop, [this] { ended_.clear(); }) {}

void Forwards::add(std::unique_ptr<io::Stream> program) {
    const std::uint64_t id = ++last_;
    Connection& connection = connections_[id];
    connection.program = std::move(program);
    connection.program->reset_unless_ended();
    connection.dialler = std::make_unique<ServiceDialler>(
        loop_, access_.router, access_.options, service_,
        [this, id](auto service) { on_dialled(id, std::move(service)); });
}

void Forwards::on_dialled(std::uint64_t id, base::Result<std::unique_ptr<io::Stream>> service) {
    Connection& connection = connections_.at(id);
    connection.dialler = nullptr;
    if (!service) {
        complain_once(service.error());
        connection.program->reset(service.error());
        end(id);
        return;
    }
    connection.relay = std::make_unique<Relay>(
        std::move(connection.program), std::move(*service), [this, id](const base::Error* why) {
            // A program may break its connection: that is no error.
            if (why != nullptr && !why->code.starts_with("E")) {
                ++of_ended_.broken;
                complain_once(*why);
            }
            end(id);
        });
}

void Forwards::complain_once(const base::Error& why) {
    if (std::exchange(last_complaint_, why.detail) != why.detail) {
        on_error_(why);
    }
}

void Forwards::end(std::uint64_t id) {
    const auto found = connections_.find(id);
    of_ended_.sent_bytes += found->second.relay ? found->second.relay->sent() : 0;
    ended_.push_back(std::move(found->second));  // it may be the caller
    connections_.erase(found);
    reaper_.set(loop_.now());
}

Forwards::Uploads Forwards::uploads() const {
    Uploads all = of_ended_;
    for (const auto& [id, connection] : connections_) {
        all.unfinished += !connection.relay || connection.relay->has_backlog() ? 1U : 0U;
        all.sent_bytes += connection.relay ? connection.relay->sent() : 0;
    }
    return all;
}

}  // namespace jetway::client
