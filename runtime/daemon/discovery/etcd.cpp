#include "runtime/daemon/discovery/etcd.h"

#include <utility>

namespace jetway::daemon {

namespace {

constexpr base::Duration call_time = std::chrono::seconds(2);  // for one call
constexpr base::Duration when_alone = std::chrono::milliseconds(200);
constexpr std::size_t longest_list_answer = std::size_t{8} << 20U;

}  // namespace

Etcd::Etcd(io::Loop& loop, Options options,
           std::function<void(const std::string&, const base::Error&)> on_failure)
    : loop_(loop),
      options_(std::move(options)),
      on_failure_(std::move(on_failure)),
      session_(options_.prefix, options_.machine),
      timer_(loop, [this] { next(); }) {
    timer_.set(loop.now());
}

void Etcd::set_address(const std::string& address) {
    if (session_.set_address(address)) {
        timer_.set(loop_.now());
    }
}

void Etcd::hurry() {
    const base::Instant soon = loop_.now() + when_alone;
    if (call_ == nullptr && next_list_ != base::never && soon < next_list_) {
        next_list_ = soon;
        timer_.set(soon);
    }
}

void Etcd::next() {
    next_list_ = base::never;
    if (call_ != nullptr) {
        return;  // its answer goes on
    }
    const std::string& member = options_.members[member_ % options_.members.size()];
    const auto address = base::parse_address(member.substr(member.find("://") + 3));
    if (!address) {
        return apply(session_.on_unreachable(address.error()));
    }
    const EtcdSession::Request request = session_.next_request();
    call_ = std::make_unique<HttpCall>(
        loop_,
        HttpCall::Request{.server = io::Endpoint::tcp(address->host, address->port),
                          .message = {.method = "POST",
                                      .host = address->place(),
                                      .path = request.path,
                                      .body = request.json},
                          .body_bytes_max = longest_list_answer},
        call_time, [this](const base::Result<unsigned>& status) { on_done(status); });
}

void Etcd::on_done(const base::Result<unsigned>& status) {
    const auto ended = std::move(call_);
    if (const std::string host = ended->own_host(); !host.empty()) {
        own_host_ = host;
    }
    apply(status ? session_.on_answer(*status, ended->body())
                 : session_.on_unreachable(status.error()));
}

void Etcd::apply(const EtcdSession::Outcome& outcome) {
    timer_.set(loop_.now() + outcome.pause);
    if (outcome.listed) {
        next_list_ = loop_.now() + outcome.pause;
        machines_.clear();
        for (const auto& [name, address] : session_.machines()) {
            machines_.push_back({name, address});
        }
    }
    if (outcome.problem) {
        on_failure_(options_.members[member_ % options_.members.size()], *outcome.problem);
        member_ += outcome.listed ? 0 : 1;
    }
}

}  // namespace jetway::daemon
