// NinepInstances: the connections of Mounts to the instances of 9P services. It also tells the
// router when an instance that is registered here fails.
//
// Only the machine where an instance is registered can dial a Unix socket or a loopback address.
// Any other address is dialled from here first. If that fails, a byte stream goes there through the
// mesh, and for the next `retry_after` it does so at once.
//
// Any user can register servers that nobody reaches. So only `most_dialling` are dialled at once,
// and the others wait.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "faces/mounts/mount.h"
#include "runtime/daemon/carriers.h"
#include "runtime/daemon/instance_probes.h"
#include "runtime/io/loop/timer.h"

namespace jetway::daemon {

class NinepInstances {
public:
    static constexpr base::Duration dial_timeout = std::chrono::milliseconds(1'000);
    static constexpr base::Duration retry_after = std::chrono::seconds(60);
    static constexpr std::size_t most_dialling = 64;
    static constexpr std::size_t most_remembered = 1'024;  // addresses that can't be dialled

    // `carriers` is borrowed.
    explicit NinepInstances(Carriers& carriers);
    ~NinepInstances();
    NinepInstances(const NinepInstances&) = delete;
    NinepInstances& operator=(const NinepInstances&) = delete;

    mounts::Mounts& mounts() { return mounts_; }
    // Call this when the services of the mesh have changed.
    void update();
    // Call this when the access rules have changed.
    void apply_access_rules();
    // Carries out what the Mounts want. Call it at the end of every turn.
    void turn();
    bool is_idle() const { return links_.empty() && ended_.empty() && mounts_.is_idle(); }

private:
    class Link;
    struct Waiting {
        mounts::LinkId link = 0;  // may have been dropped
        base::Instant since;
    };

    void carry_out(const mounts::Mounts::Effects& effects);
    void connect(const mounts::Mounts::Connect& connect);
    void dial_waiting();
    void report_wait(const std::string& address);
    void drop(mounts::LinkId link);
    bool can_dial(const mounts::Mounts::Connect& wanted);

    Carriers& carriers_;
    mounts::Mounts mounts_{{}};
    InstanceProbes probes_;
    io::Timer timer_;
    std::unordered_map<mounts::LinkId, std::unique_ptr<Link>> links_;
    std::vector<std::unique_ptr<Link>> ended_;
    std::map<std::string, base::Instant> undialable_;  // by address, until when
    std::size_t dialling_ = 0;
    std::deque<Waiting> waiting_;
    base::Instant next_report_{};
    bool in_turn_ = false;
};

}  // namespace jetway::daemon
