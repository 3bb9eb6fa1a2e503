// Servers: simulated servers with an address, which programs register at their routers, and callers
// that connect to them. So checks, leases, retries and breakers run under the faults of the mesh.
//
// Checked:
// - a connection by name reaches a server;
// - nobody is sent to a server that their router knows to be ill;
// - retries keep their budget;
// - after the faults, every router knows exactly the servers that are well, and each version has its
//   share of the callers;
// - when nobody renews their leases, all servers are gone everywhere.
#pragma once

#include <list>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "sim/workloads/workload.h"

namespace jetway::sim {

class Servers final : public Workload {
public:
    // `stage` must outlive this object.
    Servers(Stage& stage, std::uint64_t seed);

    // Callers connect, and servers fall ill.
    void begin(const Period& period) override;
    std::size_t unfinished() const override;
    void review() override;
    void finish() override;

    std::uint64_t connections() const { return connections_; }  // that a server took

private:
    struct Server {
        HostId host = 0;
        std::string address;
        std::string version;
        bool ill = false;
        std::vector<std::pair<base::Instant, base::Instant>> illnesses{};
    };
    // The connections that one router has made for a service, as long as it knows the service.
    struct Budget {
        std::weak_ptr<const router::ConnectBalance> of;
        std::uint64_t connections = 0;
        std::uint64_t retries = 0;
    };
    // It hangs up as soon as it is connected. The servers only wait for that.
    struct Program final : streams::Handler {
        explicit Program(Servers& servers, HostId at = 0) : of(servers), host(at) {}
        void on_opened() override;
        void on_bytes(base::ByteView, const std::shared_ptr<base::Bytes>*) override {}
        void on_end() override {}
        // The router has chosen again: for a retry, or because a route has failed.
        void on_room() override {
            has_retried = has_retried || end->record.attempts->tried.size() > 1;
            of.check_choice(host, end->use(), end->record.attempts->tried.size() > 1);
        }
        void on_finished() override {}
        void on_broken(const base::Error& why) override;

        Servers& of;
        HostId host;
        std::shared_ptr<router::StreamEnd> end;
        std::optional<Failure> call;  // until it is reviewed
        bool has_retried = false;
    };

    services::ProbeOutcome check_server(HostId host, const std::string& address) const;
    bool is_explained_by_illness(const Failure& call, bool has_retried) const;
    void renew(std::size_t server);
    void connect(HostId host);
    void serve(HostId host, router::StreamEnd& end);
    // The addresses of the servers that its router knows to be well.
    std::set<std::string> known_at(HostId host) const;
    void check_choice(HostId host, const router::StreamUse& chosen, bool is_retry);
    void count(HostId host, bool retry);
    std::string wrong_at_rest() const;
    std::string wrong_shares();
    void fail(const std::string& what);

    Stage& stage_;
    World& world_;
    base::Random random_;
    std::vector<Server> all_;
    std::vector<Budget> budgets_;  // by host
    std::list<Program> callers_;
    Program server_{*this};
    bool renewing_ = true;
    std::uint64_t connections_ = 0;
};

}  // namespace jetway::sim
