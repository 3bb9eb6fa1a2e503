// EtcdSession: decides what Etcd asks next. It keeps this machine's key true, and reads the others.
//
//     ┌─► get or renew the lease ──► put our key, if it isn't right ──► list, page by page ─┐
//     └─────────────────────────────────────── pause ◄──────────────────────────────────────┘
//
// Promises: a key that was deleted or changed is written again. An etcd that refuses writes is still
// read. If two running machines have one name, the key stays with the one that had it first.
// Left to others: HTTP, the choice of a member, and the clock.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "base/result.h"
#include "base/time.h"
#include "envelope/json.h"

namespace jetway::daemon {

class EtcdSession {
public:
    using Addresses = std::map<std::string, std::string>;  // by the name of the machine
    struct Request {
        std::string path;
        std::string json;
    };
    struct Outcome {
        base::Duration pause{};  // before the next request
        bool listed = false;     // machines() is new
        std::optional<base::Error> problem{};
    };

    EtcdSession(const std::string& prefix, const std::string& machine);

    // Empty: this machine isn't listed. Returns true if the address has changed.
    bool set_address(const std::string& address);

    // Call on_answer() or on_unreachable() after each request.
    Request next_request();
    Outcome on_answer(unsigned status, std::string_view body);
    Outcome on_unreachable(const base::Error& why);

    // The other machines in the last complete list.
    const Addresses& machines() const { return machines_; }

private:
    enum class Step { begin, grant, keep_alive, revoke, put, list };
    struct Entry {
        std::string address;
        std::string lease;

        friend bool operator==(const Entry&, const Entry&) = default;
    };
    // A list whose pages are being read.
    struct Listing {
        std::string next_key;
        Addresses machines;
        Entry own;
    };

    Step first_step() const;
    Outcome on_refused(const std::string& why);
    Outcome on_lease(const envelope::Json& lease);
    Outcome on_page(const envelope::Json& page);
    bool is_taken() const;
    bool needs_put() const;

    const std::string folder_;  // all keys begin with it
    const std::string key_;
    std::string address_;
    std::string lease_;  // its id; empty if there is none
    Entry stored_;       // our key, as it was listed last
    // The lease that the key had before our first put: that of an earlier run, or of a namesake.
    std::optional<std::string> previous_lease_;
    Step step_ = Step::begin;
    Listing listing_;
    Addresses machines_;
};

}  // namespace jetway::daemon
