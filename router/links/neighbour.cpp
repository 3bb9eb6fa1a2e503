#include "router/links/neighbour.h"

#include <algorithm>

#include "base/ensure.h"
#include "base/hex.h"

namespace jetway::router {

std::string session_text(const base::Bytes& id) {
    return base::to_hex(id);
}

std::uint64_t Neighbour::acknowledged_envelopes() const {
    std::uint64_t doubtful = taken_back + fair_queue.envelopes();
    session.for_each_envelope([&doubtful](std::uint64_t, const envelope::Frame&) { ++doubtful; });
    return session.numbered() ? forwarded - doubtful : 0;
}

std::vector<OwnedEnvelope> Neighbour::take_back(const FairQueue::Filter& is_wanted) {
    const auto marked = [this](envelope::Frame frame, [[maybe_unused]] std::uint64_t number) {
#ifndef JETWAY_WITHOUT_MARK  // a test build with this bug: the simulator must find it
        if (number != 0 && !is_opening && !has_final_ack && session.was_written(number)) {
            frame.flags |= envelope::flag::possible_duplicate;
        }
#endif
        return frame;
    };
    std::vector<OwnedEnvelope> taken = fair_queue.take(
        [&](const OwnedEnvelope& one) { return is_wanted(marked(one.frame(), one.last_frame)); });
    session.for_each_envelope([&](std::uint64_t number, const envelope::Frame& frame) {
        if (is_wanted(marked(frame, number))) {
            taken.emplace_back(frame).last_frame = number;
        }
    });
    std::stable_sort(taken.begin(), taken.end(), [](const auto& a, const auto& b) {
        return a.last_frame != 0 && (b.last_frame == 0 || a.last_frame < b.last_frame);
    });
    for (OwnedEnvelope& envelope : taken) {
        if (envelope.last_frame != 0) {
            session.withdraw(envelope.last_frame);
            envelope.flags = marked(envelope.frame(), envelope.last_frame).flags;
        }
    }
    taken_back += taken.size();
    return taken;
}

Neighbour& NeighbourTable::add(std::string machine, base::Bytes session) {
    ensure(to(machine) == nullptr, "one link to a machine");
    Neighbour& neighbour = add_slot(std::move(machine), std::move(session));
    by_machine_.emplace(neighbour.machine, neighbour.id);
    return neighbour;
}

// A tunnel is never resumed, so its session needs no id of its own.
Neighbour& NeighbourTable::add_tunnel(std::string machine) {
    Neighbour& tunnel = add_slot(std::move(machine), base::Bytes(1));
    tunnel.kind = LinkKind::tunnel;
    tunnels_.emplace(tunnel.machine, tunnel.id);
    return tunnel;
}

Neighbour& NeighbourTable::add_direct(std::string machine) {
    ensure(direct_to(machine) == nullptr, "one direct link to a machine");
    Neighbour& link = add_slot(std::move(machine), base::Bytes(1));
    link.kind = LinkKind::direct;
    directs_.emplace(link.machine, link.id);
    return link;
}

std::vector<LinkId> NeighbourTable::without_routes() const {
    std::vector<LinkId> ids = tunnels();
    for (const auto& [machine, id] : directs_) {
        ids.push_back(id);
    }
    return ids;
}

Neighbour* NeighbourTable::tunnel_to(std::string_view machine) {
    const auto oldest = tunnels_.lower_bound(machine);
    return oldest != tunnels_.end() && oldest->first == machine ? all_.find(oldest->second)
                                                                : nullptr;
}

std::vector<LinkId> NeighbourTable::tunnels(std::string_view machine) const {
    auto [tunnel, end] = machine.empty() ? std::pair(tunnels_.begin(), tunnels_.end())
                                         : tunnels_.equal_range(machine);
    std::vector<LinkId> ids;
    for (; tunnel != end; ++tunnel) {
        ids.push_back(tunnel->second);
    }
    return ids;
}

Neighbour& NeighbourTable::add_slot(std::string machine, base::Bytes session) {
    Neighbour& neighbour = all_.add([&](LinkId id) {
        auto fresh = std::make_unique<Neighbour>();
        fresh->id = id;
        fresh->session = terminal::LinkSession(std::move(session));
        return fresh;
    });
    neighbour.machine = std::move(machine);
    return neighbour;
}

Neighbour* NeighbourTable::to(std::string_view machine) {
    const auto found = by_machine_.find(machine);
    return found == by_machine_.end() ? nullptr : all_.find(found->second);
}

Neighbour NeighbourTable::remove(LinkId id) {
    Neighbour* found = find(id);
    ensure(found != nullptr, "a link that ends is in the table");
    Neighbour neighbour = std::move(*found);
    all_.erase(id);
    if (neighbour.kind == LinkKind::direct) {
        directs_.erase(neighbour.machine);
    } else if (neighbour.kind == LinkKind::tunnel) {
        std::erase_if(tunnels_, [id](const auto& tunnel) { return tunnel.second == id; });
    } else {
        by_machine_.erase(neighbour.machine);
    }
    return neighbour;
}

}  // namespace jetway::router
