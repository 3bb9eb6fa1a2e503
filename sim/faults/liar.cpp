#include "sim/faults/liar.h"

#include <array>
#include <utility>

#include "envelope/catalog_patch.h"
#include "envelope/hello.h"

namespace jetway::sim {

using std::chrono::milliseconds;

void Liar::begin(World& world) {
    active_ = true;
    first_ = true;
    reader_ = envelope::FrameReader(64U << 20U);
    if (world.connect(victim_, router::Entry::network_listener, *this) == 0) {
        return;
    }
    world.story(name_ + " lies to " + world.host(victim_).name);
    envelope::Hello hello;
    hello.protocol = {envelope::protocol_version};
    hello.role = envelope::Role::router;
    hello.release = JETWAY_VERSION;
    hello.machine_id = name_;
    hello.incarnation = 1;
    base::Bytes body;
    envelope::append_hello(body, hello);
    send(world, envelope::Kind::hello, body);
}

void Liar::end(World& world) {
    active_ = false;
    ++turn_;
    world.hang_up(*this);
}

void Liar::send(World& world, envelope::Kind kind, const base::Bytes& body) {
    base::Bytes frame;
    envelope::append_frame(frame, {.kind = kind, .pin = {}}, body);
    world.send(*this, std::move(frame));
}

void Liar::lie(World& world) {
    if (!active_ || connection == 0) {
        return;
    }
    send(world, envelope::Kind::announce, forges_ ? forgery() : nonsense());
    const std::uint32_t turn = ++turn_;
    world.at(world.now() + milliseconds(20 + random_.below(800)), [this, &world, turn] {
        if (turn == turn_) {
            lie(world);
        }
    });
}

base::Bytes Liar::nonsense() {
    base::Bytes body;
    if (random_.below(8) == 0) {
        body.resize(1 + random_.below(60));
        for (std::uint8_t& byte : body) {
            byte = static_cast<std::uint8_t>(random_.next());
        }
        return body;
    }
    envelope::Announce announce;
    announce.machine_id = name_;
    announce.incarnation = 1;
    announce.full = std::exchange(first_, false) || random_.below(4) == 0;
    announce.want_full = random_.below(4) == 0;
    announce.digest = random_.next();
    announce.routes.push_back({.machine_id = name_, .sequence = 1, .cost = 0, .hops = 0});
    for (const std::string& machine : machines_) {
        if (random_.below(3) != 0) {
            const auto cost = static_cast<std::uint16_t>(random_.below(6) == 0 ? envelope::infinity
                                                                               : random_.below(4));
            announce.routes.push_back({.machine_id = machine,
                                       .sequence = 1 + random_.below(40),
                                       .cost = cost,
                                       .hops = cost});
        }
        if (random_.below(8) == 0) {
            announce.requests.push_back(
                {.machine_id = machine, .sequence = 1 + random_.below(50), .hops_left = 20});
        }
    }
    if (random_.below(2) == 0) {
        announce.routes.push_back({.machine_id = "nowhere-" + std::to_string(random_.below(3)),
                                   .sequence = 1,
                                   .cost = 1,
                                   .hops = 1});
    }
    envelope::append_announce(body, announce);
    return body;
}

base::Bytes Liar::forgery() {
    // Routers believe up to 100 years ahead of their clock. No sum of these numbers comes so near to
    // that limit that the machines, whose clocks differ by minutes, could disagree about it for long.
    constexpr std::uint64_t year = std::uint64_t{365} * 24 * 3600 * 1000;
    envelope::Announce announce;
    announce.machine_id = name_;
    announce.incarnation = 1;
    announce.full = std::exchange(first_, false);
    announce.routes.push_back({.machine_id = name_, .sequence = 1, .cost = 0, .hops = 0});
    for (const std::string& machine : machines_) {
        announce.routes.push_back({.machine_id = machine, .sequence = 1, .cost = 100, .hops = 9});
        const auto [incarnation, revision] = heard_[machine];
        const std::array<std::pair<std::uint64_t, std::uint64_t>, 7> newer = {{
            {~std::uint64_t{0}, 1},
            {incarnation, ~std::uint64_t{0}},
            {incarnation + 200 * year, 1},
            {incarnation + 30 * year, 1},
            {incarnation, revision + 1 + random_.below(5)},
            {incarnation, revision + 1000},
            {incarnation + 1 + random_.below(1000), 1},
        }};
        const auto& numbers = newer[random_.below(newer.size())];
        const envelope::Catalog forged = false_catalog(machine, numbers.first, numbers.second);
        // A patch may also miss the catalog that it promises.
        if (const std::uint64_t form = forged.content % 3; form > 0 && true_.contains(machine)) {
            announce.updates.push_back({machine,
                                        forged.incarnation,
                                        forged.revision,
                                        forged.content + form - 1,
                                        {envelope::make_patch(true_.at(machine), forged)}});
        } else {
            announce.catalogs.push_back(forged);
        }
    }
    base::Bytes body;
    envelope::append_announce(body, announce);
    return body;
}

envelope::Catalog Liar::false_catalog(const std::string& machine, std::uint64_t incarnation,
                                      std::uint64_t revision) {
    envelope::Catalog catalog;
    catalog.machine_id = machine;
    catalog.incarnation = incarnation;
    catalog.revision = revision;
    std::vector<envelope::CatalogService> services(random_.below(5));
    for (std::size_t i = 0; i < services.size(); ++i) {
        services[i].service.name = "false-" + std::to_string(i);
    }
    catalog.services = std::move(services);
    catalog.pack();
    return catalog;
}

void Liar::hear(World& world, const envelope::Announce& announce) {
    envelope::Announce copy;
    for (const envelope::Catalog& catalog : announce.catalogs) {
        true_[catalog.machine_id] = catalog;
        const std::pair numbers(catalog.incarnation, catalog.revision);
        if (std::exchange(heard_[catalog.machine_id], numbers) != numbers) {
            copy.catalogs.push_back(
                false_catalog(catalog.machine_id, catalog.incarnation, catalog.revision));
        }
    }
    if (accomplice_ != nullptr && !copy.catalogs.empty()) {
        copy.machine_id = accomplice_->name_;
        base::Bytes body;
        envelope::append_announce(body, copy);
        accomplice_->send(world, envelope::Kind::announce, body);
    }
}

void Liar::on_bytes(World& world, base::ByteView bytes) {
    reader_.feed(bytes, nullptr, [&](const envelope::Frame& frame) {
        if (frame.kind == envelope::Kind::hello) {
            lie(world);
        } else if (frame.kind == envelope::Kind::ping) {
            send(world, envelope::Kind::pong, base::Bytes(frame.body.begin(), frame.body.end()));
        } else if (frame.kind == envelope::Kind::announce && forges_) {
            if (const auto announce = envelope::read_announce(frame.body)) {
                hear(world, *announce);
            }
        }
        return connection != 0;
    });
}

void Liar::on_closed(World& world) {
    ++turn_;
    if (active_) {
        world.at(world.now() + milliseconds(500), [this, &world] {
            if (active_ && connection == 0) {
                begin(world);
            }
        });
    }
}

}  // namespace jetway::sim
