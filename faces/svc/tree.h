// Tree: the files under /svc of one router (docs/svc.md).
//
//     /route/…     the router: its control requests as files (route_files.h)
//     /<name>/…    a service that speaks envelopes: request, health, …, clone and <n>/
//                  (service_files.h)
//     /<name>/…    a 9P service: the tree of an instance (faces/mounts/mount.h)
//
// Each walk looks the path up again, so files of a service that is gone are not found. Others
// handle the connections (protocols/ninep/session.h) and the instances of 9P services (mounts/). Changes to
// the router are control requests.
#pragma once

#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "faces/svc/conversations.h"
#include "faces/svc/owner.h"
#include "faces/svc/service_client.h"
#include "faces/svc/services.h"
#include "faces/svc/watchers.h"
#include "protocols/ninep/file.h"
#include "protocols/ninep/session.h"
#include "router/connections/arrival.h"
#include "router/connections/time_share.h"
#include "router/control/control_requests.h"
#include "router/events/event_log.h"

namespace jetway::mounts {
class Mounts;
}

namespace jetway::svc {

using namespace ninep;

// The parts of the router that the tree needs. The functions are called in the router's loop.
struct RouterAccess {
    // Answers a control request with its JSON, if `who` has the right.
    std::function<base::Result<nlohmann::ordered_json>(const router::ControlRequest&,
                                                       const router::Arrival& who)>
        ask;
    // Carries out requests that change the router: all of them, or none and an error.
    std::function<base::Result<void>(const std::vector<router::ControlRequest>&,
                                     const router::Arrival& who)>
        command;
    // The services of the mesh, by name. The reference is valid until the next call.
    std::function<const std::vector<ServiceView>&()> services;
    const router::EventLog* events = nullptr;  // borrowed
    // A clock that runs while the content of a file is made. Without it, that takes no time.
    std::function<base::Instant()> clock;
    std::uint64_t started = 0;  // in seconds since 1970: the time of all files
    std::string machine;
    std::uint32_t uid = 0;  // the owner of all files
    std::uint32_t gid = 0;
};

using Path = std::vector<std::string>;  // from the root of the tree

class Tree;

// A path, and who looks at it.
struct Location {
    Tree& tree;
    Path path;
    std::shared_ptr<Client> client;
    User user;
};

class Tree {
public:
    // For making the content of files and folders, each owner may take one part in `share` of the
    // router's time.
    static constexpr int share = 50;

    // `services` and `mounts` are borrowed. Without mounts, 9P services look like others.
    Tree(RouterAccess router, ServiceClient& services, mounts::Mounts* mounts);
    ~Tree();
    Tree(const Tree&) = delete;
    Tree& operator=(const Tree&) = delete;

    // The root, for Session::OnAttach.
    base::Result<std::unique_ptr<File>> attach(const std::shared_ptr<Client>& client,
                                               const User& user) {
        return find({}, client, user);
    }
    // Null if nothing is there.
    std::unique_ptr<File> find(const Path& path, const std::shared_ptr<Client>& client,
                               const User& user);
    // The names that the client sees in a directory, in order.
    std::vector<std::string> list(const Path& path, const Client& client) const;
    // Null if there is no such service.
    const ServiceView* service(std::string_view name) const;
    Qid qid_of(const Path& path, bool directory) const;

    // Calls make(), which returns a Result, and counts its time for the client's owner. Fails with
    // EAGAIN if the owner has used up its share.
    template <typename Make>
    auto in_time_of(const Client& client, const Make& make) -> decltype(make()) {
        const std::string owner = router::owner_of(client.arrival);
        if (!time_.of(owner, now_).has_time(now_)) {
            client.owner->report("ninepTime",
                                 "opens so many files under /svc that making them takes more than "
                                 "its share of the time: open them less often");
            return error("EAGAIN", "your files have taken more than their share of the time");
        }
        const base::Instant began = clock();
        auto made = make();
        time_.of(owner, now_).spend(clock() - began);
        return made;
    }

    // Notify these when the services of the mesh, or the router's events, have changed.
    Watchers& service_watchers() { return service_watchers_; }
    Watchers& event_watchers() { return event_watchers_; }

    // Set this before anything else in a turn.
    void set_now(base::Instant now) { now_ = now; }
    base::Instant now() const { return now_; }
    const RouterAccess& router() const { return router_; }
    ServiceClient& service_client() { return service_client_; }
    mounts::Mounts* mounts() { return mounts_; }
    Conversations& conversations() { return conversations_; }
    SessionCounters& counters() { return counters_; }
    const SessionCounters& counters() const { return counters_; }

private:
    base::Instant clock() const { return router_.clock ? router_.clock() : base::Instant(); }

    RouterAccess router_;
    ServiceClient& service_client_;
    mounts::Mounts* mounts_;
    Conversations conversations_;
    Watchers service_watchers_;
    Watchers event_watchers_;
    SessionCounters counters_;
    router::TimeShares time_{share};
    base::Instant now_{};
};

}  // namespace jetway::svc
