// DnsForwarder: asks the upstream DNS servers in turn (protocols/names/failover.h), until one has an answer.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "protocols/names/failover.h"
#include "runtime/daemon/dns/dns_exchange.h"

namespace jetway::daemon {

class DnsForwarder {
public:
    static constexpr std::size_t pending_max = 1'024;  // fewer with a low `ulimit -n`

    explicit DnsForwarder(io::Loop& loop);
    ~DnsForwarder();
    DnsForwarder(const DnsForwarder&) = delete;
    DnsForwarder& operator=(const DnsForwarder&) = delete;

    // Their hosts are IP addresses. Questions that are under way keep the servers from before.
    void set_servers(const std::vector<io::Endpoint>& servers);
    bool has_servers() const { return !servers_.empty(); }
    bool is_full() const { return questions_.size() >= questions_max_; }

    // Needs servers. `on_done` is called once, in a later turn. If all servers fail, it gets the
    // last reply.
    void ask(DnsRequest request, DnsExchange::Done on_done);

private:
    class Question;
    struct Upstream {
        io::Endpoint address;
        names::UpstreamHealth health{};
    };

    io::Loop& loop_;
    std::vector<std::shared_ptr<Upstream>> servers_;
    std::size_t questions_max_ = 0;
    std::map<const Question*, std::unique_ptr<Question>> questions_;
};

}  // namespace jetway::daemon
