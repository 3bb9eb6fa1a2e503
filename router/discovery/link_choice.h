// LinkChoice: the machines that this router dials, besides those of its deployment.
//
//     chosen    the ring says so (ring.h)
//     anchor    a seed or another member that answers (dialable.h), as long as a chosen link doesn't
//               come up or is suspect. Behind NAT the ring has gaps, and the anchors hold its pieces together.
//               With MeshView::keeps_anchor, one anchor always stays
//     bridge    a machine that has answered a probe, and that the mesh didn't reach; or an
//               anchor, as soon as half of the neighbours leave together
//     spare     was one of these. It is dropped when all chosen links have been up for a while
//
// A chosen link that doesn't come up is dialled less and less often: the machine is probably behind
// NAT, and the mesh reaches it anyway. While the mesh grows fast (growth.h), no chosen link is added.
//
// Promise: if dropping a spare link cuts its machine off, the link comes back and stays.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"
#include "router/discovery/mesh_view.h"

namespace jetway::discovery {

class LinkChoice {
public:
    static constexpr std::size_t anchors_max = 2;

    // Returns false if that machine is being dialled already.
    bool add_bridge(const KnownMachine& machine, base::Instant now);
    // `seeds` are those that can be anchors, in the same order at every router. `neighbours` is the setting of that name.
    void update(const MeshView& mesh, const std::vector<KnownMachine>& seeds,
                std::size_t neighbours, base::Instant now);
    bool needs_anchors() const { return needs_anchors_; }
    bool has_link(const std::string& machine) const { return links_.contains(machine); }
    // Sorted by name.
    std::vector<KnownMachine> links() const;

private:
    struct Link {
        std::string address{};
        base::Instant up_at{};      // when it was last up, or was added
        base::Instant sound_at{};   // when it was last up and not suspect, if it is chosen
        base::Instant needed_at{};  // when it was last more than spare
        bool is_new_bridge = false;
        bool is_paused = false;
    };
    struct Dropped {
        KnownMachine machine;
        base::Instant at;
        std::uint64_t incarnation;
    };
    struct Indispensable {
        std::string machine;
        std::optional<std::uint64_t> dropped_incarnation;  // until its link is back
    };

    Link& need(const KnownMachine& machine, const MeshView& mesh, base::Instant now);
    void need_anchors(const std::vector<KnownMachine>& seeds, const MeshView& mesh,
                      base::Instant now);
    bool is_deserted(const MeshView& mesh, base::Instant now);
    void restore_dropped(const MeshView& mesh, base::Instant now);
    bool confirm_indispensable(const std::string& machine, std::uint64_t incarnation);
    bool stays(const std::string& machine, Link& link, const MeshView& mesh, std::size_t neighbours,
               base::Instant now);

    std::map<std::string, Link> links_;
    std::vector<Dropped> dropped_;
    // The members that have lately been neighbours, and since when each is no longer one.
    std::map<std::string, std::optional<base::Instant>> recent_relays_;
    std::deque<Indispensable> indispensable_;
    bool needs_anchors_ = false;
    base::Instant incomplete_at_{};  // when a chosen link was last down
};

}  // namespace jetway::discovery
