// SystemLookup: asks the C library for the addresses of a host name, in a thread. Only for io/.
//
// getaddrinfo() can't be cancelled. So all SystemLookups of one name share one call, and the call
// goes on when they are gone. Its answer is kept for a while, because a caller whose timeout is
// shorter than the DNS server's delay would never get a fresh one.
//
// Promises: at most `threads_max` calls run in the process. Nothing is shared across a change of
// hosts, resolv.conf or nsswitch.conf. Different threads may use their own objects at once.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "runtime/io/sockets/endpoint.h"

namespace jetway::io {

class SystemLookup {
public:
    static constexpr std::size_t threads_max = 32;
    static constexpr std::size_t names_max = 1'024;
    static constexpr base::Duration answer_lifetime = std::chrono::minutes(2);

    using Addresses = std::vector<SocketAddress>;  // without ports

    explicit SystemLookup(std::string host);

    // Starts a call, or joins the one that runs. Returns false if too many others run.
    bool start();
    // The result of that call, once it has ended. Errors: EAI_NONAME if there is no such name, and
    // EAI_AGAIN for all others.
    std::optional<base::Result<Addresses>> result() const;

    // The last answer for this name; empty if there is none, or if it is too old.
    Addresses recent_answer() const;
    // Replaces that answer by a newer one from another source, if the name was ever started.
    void update_recent_answer(const Addresses& addresses) const;

private:
    struct Call;
    struct Table;

    std::string host_;
    std::string key_;  // the name, and the versions of the files that decide its addresses
    std::shared_ptr<const Call> call_;
};

}  // namespace jetway::io
