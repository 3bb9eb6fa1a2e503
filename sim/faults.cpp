#include "sim/faults.h"

#include <algorithm>
#include <utility>

#include "envelope/announce.h"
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
        announce.catalogs.push_back(false_catalog(machine, numbers.first, numbers.second));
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
    catalog.services.resize(random_.below(5));
    for (std::size_t i = 0; i < catalog.services.size(); ++i) {
        catalog.services[i].service.name = "false-" + std::to_string(i);
    }
    catalog.raw = envelope::make_catalog_raw(catalog);
    return catalog;
}

void Liar::hear(World& world, const envelope::Announce& announce) {
    envelope::Announce copy;
    for (const envelope::Catalog& catalog : announce.catalogs) {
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

void Faults::end_after(base::Instant until, std::function<void()> end) {
    const auto room =
        static_cast<std::uint64_t>(std::max<std::int64_t>(1, (until - world_.now()).count()));
    // Most faults are short, and some are long.
    const std::uint64_t length = random_.below(4) == 0
                                     ? random_.below(room)
                                     : random_.below(std::min<std::uint64_t>(room, 1'500'000'000));
    world_.at(world_.now() + base::Duration(length), std::move(end));
}

void Faults::inject(Fault fault, base::Instant until) {
    ++happened_[static_cast<std::size_t>(fault)];
    switch (fault) {
        case Fault::cut: {
            const std::size_t link = any_link();
            world_.cut(link);
            end_after(until, [this, link] { world_.mend(link); });
            break;
        }
        case Fault::half_open: {
            const std::size_t link = any_link();
            const std::uint64_t which = random_.below(3);
            world_.stall(link, which != 0, which != 1);
            end_after(until, [this, link] { world_.mend(link); });
            break;
        }
        case Fault::reset:
            world_.reset(any_link(), random_.below(2) == 0);
            break;
        case Fault::crash:
            crash(until);
            break;
        case Fault::pause: {
            const HostId host = any_host();
            if (world_.runs(host)) {
                const auto most = static_cast<std::uint64_t>((until - world_.now()).count());
                world_.pause(
                    host,
                    base::Duration(random_.below(std::min<std::uint64_t>(most, 4'000'000'000))));
            }
            break;
        }
        case Fault::partition:
            partition(until);
            break;
        case Fault::slow: {
            if (!services_.empty()) {
                Service& service = *services_[random_.below(services_.size())];
                service.reading = false;
                end_after(until, [this, &service] { world_.resume_reading(service); });
            }
            break;
        }
        case Fault::flap: {
            if (!services_.empty()) {
                Service& service = *services_[random_.below(services_.size())];
                service.detach(world_);
                end_after(until, [this, &service] { service.attach(world_); });
            }
            break;
        }
        case Fault::twin:
            twin(until);
            break;
        case Fault::corrupt:
            world_.corrupt(any_link());
            break;
        case Fault::liar:
        case Fault::forger:
            liar(until, fault == Fault::forger);
            break;
        case Fault::greedy:
            greedy(until);
            break;
        case Fault::echo:
            echo(until);
            break;
        case Fault::restart:
            restart(until);
            break;
        case Fault::rebind:
            world_.rebind(any_link());
            break;
    }
}

void Faults::crash(base::Instant until) {
    const HostId host = any_host();
    if (!world_.runs(host)) {
        return;
    }
    const std::uint64_t how = random_.below(4);
    if (how == 0) {
        world_.stop(host);
    } else {
        world_.crash(host, how == 1);
    }
    // Sometimes the machine's clock goes back. Then the new incarnation is smaller than the old
    // one.
    const bool back = random_.below(5) == 0;
    end_after(until, [this, host, back] {
        if (!world_.host(host).router) {
            const std::uint64_t last = world_.host(host).options.incarnation;
            world_.start(host,
                         back ? last - std::min<std::uint64_t>(last - 1, 1 + random_.below(1000))
                              : ++incarnation_);
        }
    });
}

void Faults::restart(base::Instant until) {
    const HostId host = any_host();
    if (!world_.runs(host) || world_.host(host).router->is_stopping()) {
        return;
    }
    world_.announce_stop(host);
    end_after(until, [this, host, until, life = world_.host(host).life] {
        if (world_.host(host).life != life) {
            return;
        }
        world_.stop(host);
        end_after(until, [this, host] {
            if (!world_.host(host).router) {
                world_.start(host, ++incarnation_);
            }
        });
    });
}

void Faults::partition(base::Instant until) {
    std::vector<bool> side(world_.hosts());
    for (std::size_t i = 0; i < side.size(); ++i) {
        side[i] = random_.below(2) == 0;
    }
    const bool silent = random_.below(2) == 0;
    std::vector<std::size_t> between;
    for (std::size_t i = 0; i < world_.topology().links.size(); ++i) {
        const Link& link = world_.topology().links[i];
        if (side[link.a] != side[link.b]) {
            between.push_back(i);
            if (silent) {
                world_.stall(i, true, true);
            } else {
                world_.cut(i);
            }
        }
    }
    end_after(until, [this, between] {
        for (const std::size_t link : between) {
            world_.mend(link);
        }
    });
}

void Faults::twin(base::Instant until) {
    const HostId original = any_host();
    HostId at = any_host();
    if (twins_.size() >= 2 || !world_.host(original).router || at == original ||
        world_.host(at).name == world_.host(original).name) {
        return;
    }
    const HostId id = world_.add_twin(original, at);
    twins_.push_back(id);
    checker_.expect_nothing_of(world_.host(id).name);
    world_.start(id, id % 2 == 0 ? ++incarnation_ : 1);  // with a clock that is behind, it gets in
    end_after(until, [this, id] {
        if (world_.host(id).router) {
            world_.crash(id, false);
        }
    });
}

void Faults::liar(base::Instant until, bool forges) {
    if (liars_.size() >= 2) {
        return;
    }
    std::vector<std::string> about;
    for (HostId host = 0; host < world_.hosts(); ++host) {
        about.push_back(world_.host(host).name);
    }
    const std::size_t first = liars_.size();
    const std::size_t last = first + (forges ? 2 : 1);
    while (liars_.size() < last) {
        Liar* accomplice = liars_.size() > first ? liars_.back().get() : nullptr;
        liars_.push_back(std::make_unique<Liar>("liar-" + std::to_string(liars_.size()), any_host(),
                                                about, random_.next(), forges, accomplice));
        liars_.back()->begin(world_);
    }
    end_after(until, [this, first, last] {
        for (std::size_t i = first; i < last; ++i) {
            liars_[i]->end(world_);
        }
    });
}

void Faults::let_in(std::unique_ptr<Intruder> intruder, base::Instant until) {
    intruders_.push_back(std::move(intruder));
    Intruder& one = *intruders_.back();
    one.begin(world_);
    end_after(until, [this, &one] { one.end(world_); });
}

void Faults::greedy(base::Instant until) {
    const HostId host = any_host();
    let_in(std::make_unique<Intruder>(
               Intruder::Kind::greedy, host, "greedy-" + std::to_string(intruders_.size()),
               std::vector<std::string>{"router@" + world_.host(host).name,
                                        "router@" + world_.host(any_host()).name}),
           until);
}

void Faults::echo(base::Instant until) {
    const std::string name = "echo-" + std::to_string(intruders_.size());
    let_in(std::make_unique<Intruder>(Intruder::Kind::echoing, any_host(), name + "-one",
                                      std::vector<std::string>{}),
           until);
    let_in(std::make_unique<Intruder>(Intruder::Kind::echoing, any_host(), name + "-other",
                                      std::vector<std::string>{name + "-one"}),
           until);
}

void Faults::end_all() {
    for (std::size_t link = 0; link < world_.topology().links.size(); ++link) {
        world_.mend(link);
    }
    for (const auto& liar : liars_) {
        liar->end(world_);
    }
    for (const auto& intruder : intruders_) {
        intruder->end(world_);
    }
    for (const auto& service : services_) {
        world_.resume_reading(*service);
        service->attach(world_);
    }
    for (HostId host = 0; host < world_.hosts(); ++host) {
        const bool is_twin = std::find(twins_.begin(), twins_.end(), host) != twins_.end();
        if (is_twin && world_.host(host).router) {
            world_.crash(host, false);
        } else if (!is_twin && !world_.host(host).router) {
            world_.start(host, ++incarnation_);
        }
    }
    for (const HostId twin : twins_) {
        checker_.expect_again(world_.host(twin).name);
    }
}

}  // namespace jetway::sim
