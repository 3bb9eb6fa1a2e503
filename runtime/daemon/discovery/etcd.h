// Etcd: tells the machines that use the same etcd about each other. It keeps a key for this machine,
// `PREFIX/machines/NAME`, whose value is the machine's address, and reads those of the others.
// EtcdSession decides what to ask.
//
// It only introduces: when etcd doesn't answer, machines() stays as it was. Each call has a deadline,
// and after a failure the next member is asked. It speaks etcd's JSON gateway (etcd 3.4 and later).
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/address.h"
#include "router/discovery/ring.h"
#include "runtime/daemon/discovery/etcd_session.h"
#include "runtime/daemon/http_call.h"

namespace jetway::daemon {

using discovery::KnownMachine;

class Etcd {
public:
    struct Options {
        std::vector<std::string> members;  // `http://10.0.0.1:2379`
        std::string prefix;
        std::string machine;  // this one
    };
    // `on_failure` is called when a member can't be used.
    Etcd(io::Loop& loop, Options options,
         std::function<void(const std::string& member, const base::Error&)> on_failure);
    Etcd(const Etcd&) = delete;
    Etcd& operator=(const Etcd&) = delete;

    // Where others can dial this machine; empty: it isn't listed.
    void set_address(const std::string& address);
    // Asks for the list soon, because this machine has no link yet.
    void hurry();
    // The address of this machine that leads to etcd; empty if it isn't known.
    const std::string& own_host() const { return own_host_; }
    // The other machines, as they were listed last.
    const std::vector<KnownMachine>& machines() const { return machines_; }

private:
    void next();
    void on_done(const base::Result<unsigned>& status);
    void apply(const EtcdSession::Outcome& outcome);

    io::Loop& loop_;
    const Options options_;
    const std::function<void(const std::string&, const base::Error&)> on_failure_;
    EtcdSession session_;
    std::string own_host_;
    std::size_t member_ = 0;  // the one that is asked
    std::vector<KnownMachine> machines_;
    std::unique_ptr<HttpCall> call_;
    base::Instant next_list_ = base::never;
    io::Timer timer_;
};

}  // namespace jetway::daemon
