// Mounts: the 9P services of the mesh, as files for this router's users. A service's tree comes
// from one of its instances, which the service's policy chooses. All users share one connection to
// an instance.
//
//     root("web") --walk--> an instance is chosen --> its file
//        |                    |-- if it is lost: another instance
//        |                    +-- if none is left: EHOSTUNREACH, at once
//        +-- `..` leads to the parent directory
//
// It promises:
// - A request is repeated only if that does no harm, and never at the same instance. It is answered
//   in time even if instances fail.
// - Fids and requests of a user who is gone are ended at the instances.
// - An instance that breaks the protocol is taken out of use, and other instances' users don't
//   notice.
//
// The caller makes the connections that Effects::connects asks for, and reports what happens on
// each one by its LinkId. All Files must be destroyed before the Mounts.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/report.h"
#include "base/time.h"
#include "envelope/instance_address.h"
#include "faces/mounts/connection.h"
#include "faces/mounts/probe.h"
#include "faces/mounts/qids.h"
#include "protocols/ninep/file.h"
#include "protocols/ninep/session.h"
#include "router/services/check.h"
#include "router/services/chooser.h"

namespace jetway::mounts {

// An instance, as the catalogs list it.
struct MountInstance {
    std::string name;     // `machine-c.2`
    std::string machine;  // where it is registered
    envelope::InstanceAddress address;
    bool here = false;      // it is registered at this router
    bool announced = true;  // as healthy and not draining
    std::uint32_t weight = 1;
    std::uint32_t cost = 0;

    std::uint64_t id() const { return services::instance_id(machine, address); }
};

struct MountService {
    std::string name;
    // Chooses the instances, by the service's policy. Others may use it, too.
    std::shared_ptr<services::Chooser> chooser;
    std::vector<MountInstance> instances;
};

struct MountOptions {
    services::Check health;  // of instances elsewhere, as seen from here
    ConnectionOptions connection;
    std::size_t users = 64;                 // attached at one instance
    std::size_t fids = 65'536;              // at one instance
    std::size_t listed_entries = 65'536;    // in one directory
    std::size_t listed_bytes = 64U << 20U;  // in all open directories
};

using LinkId = std::uint64_t;
class Backend;

class Mounts {
public:
    // Makes the File that `..` leads to from a service's root.
    using Parent = std::function<std::unique_ptr<File>()>;

    explicit Mounts(const MountOptions& options) : options_(options) {}
    ~Mounts();
    Mounts(const Mounts&) = delete;
    Mounts& operator=(const Mounts&) = delete;

    // Sets the present services. Files of a service that is gone answer "file has been removed".
    void update(std::vector<MountService> services, base::Instant now);

    // The root directory of a service, or null if there is no such service. With the name of an
    // instance, all files are at that instance and never move to another one.
    std::unique_ptr<File> root(std::string_view service, std::string_view instance,
                               const User& user, Parent parent);

    // Finds out whether an instance serves the service's tree well (probe.h). `then` is called
    // once, or never if there is no such instance.
    void probe(std::string_view service, const envelope::InstanceAddress& address,
               const OnProbed& then);

    struct Connect {
        LinkId link = 0;
        std::string service;
        envelope::InstanceAddress address;
        std::string machine;
        bool here = false;
    };
    struct Failure {  // of an instance that is registered here: its router judges it
        std::string service;
        std::string address;
        bool refused = false;  // it is of no use at present
        base::Error why;
    };
    struct Effects {
        std::vector<Connect> connects;
        std::vector<LinkId> writes;  // take_output() has something for them
        std::vector<LinkId> closes;  // don't call on_closed() for them
        std::vector<Failure> failures;
        std::vector<base::Report> reports;
    };
    void on_connected(LinkId link, base::Instant now);
    // ECONNREFUSED takes the instance out of use at once; other errors do when they are repeated.
    void on_connect_failed(LinkId link, const base::Error& why, base::Instant now);
    void on_bytes(LinkId link, base::ByteView bytes, base::Instant now);
    void on_closed(LinkId link, const base::Error& why, base::Instant now);
    void on_deadline(base::Instant now);
    base::Instant next_deadline() const;
    // Call both at the end of every turn in which anything happened.
    void end_turn(base::Instant now);
    Effects take_effects();
    // True if there is no file server, and take_effects() has nothing.
    bool is_idle() const {
        return services_.empty() && leaving_.empty() && effects_.closes.empty() &&
               effects_.failures.empty() && effects_.reports.empty();
    }
    base::Bytes take_output(LinkId link);

    const MountOptions& options() const { return options_; }
    // A line for each instance: `web machine-c.2 10.0.0.2:564 up 9P2000.L requests 0 files 2`.
    std::string statistics() const;

    struct Service;  // backend.h

private:
    friend class Backend;
    friend class FileHandle;
    friend class MountedFile;

    Backend* backend_of(LinkId link, base::Instant now);
    void leave(const std::shared_ptr<Backend>& backend);
    std::vector<std::shared_ptr<Backend>> backends() const;
    void report(base::Report::Level level, std::string event, const Backend& backend,
                const base::Error& why);

    MountOptions options_;
    base::Instant now_{};
    Qids qids_;
    std::map<std::string, std::shared_ptr<Service>, std::less<>> services_;
    std::vector<std::shared_ptr<Backend>> leaving_;  // deregistered, with files in use
    std::map<LinkId, Backend*> links_;
    LinkId last_link_ = 0;
    std::size_t listed_ = 0;  // bytes of directories
    Effects effects_;
};

}  // namespace jetway::mounts
