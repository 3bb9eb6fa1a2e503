#include "runtime/daemon/dns/dns_forwarder.h"

#include <algorithm>
#include <utility>

#include "runtime/io/files/file.h"

namespace jetway::daemon {

class DnsForwarder::Question {
public:
    Question(DnsForwarder& owner, DnsRequest request, DnsExchange::Done on_done)
        : owner_(owner),
          servers_(owner.servers_),
          request_(std::move(request)),
          on_done_(std::move(on_done)),
          head_start_(owner.loop_, [this] { on_silence(); }) {
        ask_next();
    }

private:
    void ask_next() {
        const std::size_t index = exchanges_.size();
        if (index == servers_.size()) {
            head_start_.cancel();
            return;
        }
        exchanges_.push_back(std::make_unique<DnsExchange>(
            owner_.loop_, servers_[index]->address, request_,
            [this, index](DnsReply reply) { on_reply(index, std::move(reply)); }));
        const base::Instant now = owner_.loop_.now();
        head_start_.set(now + servers_[index]->health.head_start(now));
    }

    void on_silence() {
        servers_[exchanges_.size() - 1]->health.on_silence(owner_.loop_.now());
        ask_next();
    }

    void on_reply(std::size_t index, DnsReply reply) {
        if (!reply.message.empty()) {
            servers_[index]->health.on_reply();
            names::address_reply(reply.message, request_.query);
            last_reply_ = std::move(reply);
        }
        if (++finished_ == servers_.size() || !names::is_server_failure(last_reply_.code)) {
            const auto self = owner_.questions_.extract(this);
            on_done_(std::move(last_reply_));
        } else if (index + 1 == exchanges_.size()) {
            ask_next();
        }
    }

    DnsForwarder& owner_;
    std::vector<std::shared_ptr<Upstream>> servers_;
    DnsRequest request_;
    DnsExchange::Done on_done_;
    std::vector<std::unique_ptr<DnsExchange>> exchanges_;  // in the order of `servers_`
    std::size_t finished_ = 0;
    DnsReply last_reply_;
    io::Timer head_start_;
};

DnsForwarder::DnsForwarder(io::Loop& loop) : loop_(loop) {}

DnsForwarder::~DnsForwarder() = default;

void DnsForwarder::set_servers(const std::vector<io::Endpoint>& servers) {
    servers_.clear();
    for (const io::Endpoint& address : servers) {
        servers_.push_back(std::make_shared<Upstream>(Upstream{.address = address}));
    }
    // A question can have a socket for each server. The other descriptors are for connections.
    const std::size_t sockets_max = io::most_open_files() / 16;
    questions_max_ = std::clamp<std::size_t>(sockets_max / std::max<std::size_t>(servers.size(), 1),
                                             16, pending_max);
}

void DnsForwarder::ask(DnsRequest request, DnsExchange::Done on_done) {
    auto question = std::make_unique<Question>(*this, std::move(request), std::move(on_done));
    const Question* key = question.get();
    questions_.emplace(key, std::move(question));
}

}  // namespace jetway::daemon
