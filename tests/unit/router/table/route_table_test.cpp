// The route table after many small changes: it must be the same as a new one. And what a change
// costs.
#include "router/table/route_table.h"

#include <array>

#include "router/table/catalog_changes.h"
#include "tests/unit/envelope/catalogs.h"
#include "tests/unit/router/asking.h"

namespace jetway::router::testing {

namespace {

// A router with neighbours, services and operators that change something all the time.
class Restless {
public:
    explicit Restless(std::uint64_t seed) : random_(seed), router_(mesh_.add("us")) {
        for (std::size_t i = 0; i < neighbours_.size(); ++i) {
            connect(i);
        }
        for (Peer*& service : services_) {
            service = &mesh_.service("us");
        }
    }

    void change() {
        switch (random_.below(12)) {
            case 0:
                neighbours_[one_of(neighbours_)]->hang_up();
                break;
            case 1:
            case 2:
                services_[one_of(services_)]->attach({name(), name()});
                break;
            case 3:
                services_[one_of(services_)]->detach({name(), name()});
                break;
            case 4:
            case 5:
                command();
                break;
            case 6:
                reconfigure();
                break;
            default:
                announce(one_of(neighbours_));
        }
        mesh_.now += milliseconds(random_.below(700));
        router_.on_deadline(mesh_.now);
        mesh_.run();
        for (std::size_t i = 0; i < neighbours_.size(); ++i) {
            if (neighbours_[i]->closed() && random_.below(4) == 0) {
                connect(i);
            }
        }
    }

    // The router's table, and a new one with the same machines and services.
    std::pair<std::string, std::string> tables() {
        router_.table();  // brings it up to date
        RouteTable fresh("us");
        for (const gossip::Gossip::MachineView& view : router_.gossip().machines()) {
            fresh.set_machine(view.machine, view);
        }
        const services::LocalServices& ours = router_.services();
        for (const auto& [name, record] : ours.policies().records()) {
            fresh.set_commanded(name, &record);
        }
        std::set<std::string> names;
        for (const envelope::CatalogService& entry : ours.catalog()) {
            names.insert(entry.service.name);
        }
        for (const std::string& name : names) {
            const auto attached = ours.attachments().instances().find(name);
            fresh.set_own_service(name, ours.entries(name),
                                  attached != ours.attachments().instances().end()
                                      ? attached->second
                                      : std::vector<services::Instance>());
        }
        fresh.finish();
        return {text_of(router_.forwarding().table()), text_of(fresh)};
    }

private:
    template <typename List>
    std::size_t one_of(const List& list) {
        return random_.below(list.size());
    }
    std::string name() { return "s" + std::to_string(random_.below(7)); }

    void connect(std::size_t neighbour) {
        neighbours_[neighbour] = &mesh_.connect("us", Entry::network_listener);
        neighbours_[neighbour]->hello_router("n" + std::to_string(neighbour));
        mesh_.run();
    }

    void command() {
        const std::string address = "10.0.0." + std::to_string(1 + random_.below(3)) + ":564";
        constexpr std::array<const char*, 4> policies = {"round-robin", "random", "nearest",
                                                         "sticky source"};
        const std::array<ControlRequest, 6> requests = {
            asking("register", {{"service", name()}, {"address", address}}),
            asking("deregister", {{"service", name()}, {"address", address}}),
            asking("health", {{"service", name()}, {"address", address}, {"health", "unhealthy"}}),
            asking("drain", {{"service", name()}}),
            asking("undrain", {{"service", name()}}),
            asking("policy", {{"service", name()}, {"policy", policies[one_of(policies)]}})};
        ask(mesh_, "us", requests[one_of(requests)]);
    }

    void reconfigure() {
        Options options = router_.options();
        options.services.clear();
        for (int i = 0; i < 7; ++i) {
            if (random_.below(3) == 0) {
                options.services.push_back(
                    {.name = "s" + std::to_string(i), .capabilities = {}, .version = {}});
                if (random_.below(3) == 0) {
                    options.services.back().policy = *services::parse_policy("weighted");
                }
            }
        }
        router_.reconfigure(options, mesh_.now);
    }

    void announce(std::size_t neighbour) {
        envelope::Announce announce;
        announce.machine_id = "n" + std::to_string(neighbour);
        announce.incarnation = 1;
        announce.full = random_.below(4) == 0;
        announce.routes.push_back(
            {.machine_id = announce.machine_id, .sequence = 1, .cost = 0, .hops = 0});
        for (int m = 0; m < 8; ++m) {
            const std::string machine = "m" + std::to_string(m);
            if (random_.below(3) == 0) {
                continue;
            }
            const auto cost = static_cast<std::uint16_t>(
                random_.below(4) == 0 ? envelope::infinity : 1 + random_.below(4));
            announce.routes.push_back(
                {.machine_id = machine, .sequence = 1 + random_.below(3), .cost = cost, .hops = 1});
            if (cost != envelope::infinity && random_.below(2) == 0) {
                announce.catalogs.push_back(catalog(machine));
            }
        }
        Bytes body;
        envelope::append_announce(body, announce);
        if (!neighbours_[neighbour]->closed()) {
            neighbours_[neighbour]->say(Kind::announce, body);
        }
    }

    envelope::Catalog catalog(const std::string& machine) {
        envelope::Catalog catalog{
            .machine_id = machine, .incarnation = 1, .revision = ++revision_, .services = {}};
        for (std::uint64_t i = 0; i < 5; ++i) {
            envelope::CatalogService entry;
            entry.service.name = name();
            entry.service.weight = static_cast<std::uint32_t>(1 + random_.below(2));
            entry.instance = i;
            entry.health = static_cast<envelope::Health>(random_.below(12) % 9 % 4);
            constexpr std::array<const char*, 4> addresses = {"9p://h:1", "tcp://h:1", "unix:///x",
                                                              "future://h:1"};
            entry.address = random_.below(6) == 0 ? addresses[one_of(addresses)] : "";
            if (random_.below(9) == 0) {
                constexpr std::array<const char*, 4> policies = {"least-conn", "nearest",
                                                                 "weighted", "of the future"};
                entry.policy = policies[one_of(policies)];
                entry.policy_revision = random_.below(9);
            }
            add_entry(catalog.services, entry);
        }
        catalog.pack();
        return catalog;
    }

    static std::string text_of(const RouteTable& table) {
        std::map<std::string, std::string> lines;
        const auto machines = [&table](const std::vector<std::uint32_t>& indices) {
            std::string text = " [";
            for (const std::uint32_t index : indices) {
                const MachineEntry& machine = table.machine_at(index);
                text += machine.name + "/" + std::to_string(machine.next) + "/" +
                        std::to_string(machine.cost) + (machine.awaited ? "? " : " ");
            }
            return text + "]";
        };
        const auto instances = [](const std::vector<services::Candidate>& candidates) {
            std::string text = " {";
            for (const services::Candidate& one : candidates) {
                text += std::to_string(one.id % 10'000) + "*" + std::to_string(one.weight) + "/" +
                        std::to_string(one.cost) + " ";
            }
            return text + "}";
        };
        table.for_each_service([&](const ServiceEntry& service) {
            std::string& line = lines[service.name];
            line = service.policy->text() + " " + std::to_string(service.policy_revision) + "@" +
                   service.policy_machine + (service.listed_here ? " here" : "") +
                   (service.ninep ? " 9P" : "") + (service.streams ? " streams" : "") +
                   (service.connecting != nullptr ? " " + service.connecting->instead : "") +
                   (service.envelopes ? " envelopes" : "") + machines(service.nearest) +
                   machines(service.reachable) + machines(service.awaited) +
                   instances(service.instances) + instances(service.instances_here);
            for (const TerminalId terminal : service.here) {
                line += " " + std::to_string(terminal);
            }
            for (const ServiceEntry::Place& place : service.places) {
                line +=
                    " " + table.machine_at(place.machine).name + "+" + std::to_string(place.beside);
            }
        });
        std::string text = std::to_string(table.machine_count()) + " machines\n";
        for (const auto& [name, line] : lines) {
            text += name + ": " + line + "\n";
        }
        return text;
    }

    base::Random random_;
    Mesh mesh_;
    Router& router_;
    std::array<Peer*, 3> neighbours_{};
    std::array<Peer*, 3> services_{};
    std::uint64_t revision_ = 0;
};

// A neighbour of `us` with many services, which it announces.
class Many {
public:
    Many() : router(mesh.add("us")), neighbour(mesh.connect("us", Entry::network_listener)) {
        neighbour.hello_router("n");
        mesh.run();
        announce(0);
        client = &mesh.service("us");
    }

    // Announces 10,000 services. Service number `changed` has another weight than the others.
    void announce(std::size_t changed) {
        envelope::Announce announce;
        announce.machine_id = "n";
        announce.incarnation = 1;
        announce.routes.push_back({.machine_id = "n", .sequence = 1, .cost = 0, .hops = 0});
        envelope::Catalog catalog{
            .machine_id = "n", .incarnation = 1, .revision = ++revision, .services = {}};
        for (std::size_t i = 0; i < 10'000; ++i) {
            envelope::CatalogService entry =
                envelope::entry_named("s" + std::to_string(10'000 + i));
            entry.service.weight = i == changed ? 2 : 1;
            add_entry(catalog.services, entry);
        }
        catalog.pack();
        announce.catalogs.push_back(std::move(catalog));
        Bytes body;
        envelope::append_announce(body, announce);
        neighbour.say(Kind::announce, body);
        mesh.run();
    }

    // How many services the router computes when the next envelope comes.
    std::uint64_t computed() {
        const std::uint64_t before = router.forwarding().table().computed();
        client->send("nobody");
        mesh.run();
        return router.forwarding().table().computed() - before;
    }

    Mesh mesh;
    Router& router;
    Peer& neighbour;
    Peer* client = nullptr;
    std::uint64_t revision = 0;
};

}  // namespace

TEST_SUITE("router.route_table") {
    TEST_CASE("after any changes, the table is the same as a new one") {
        for (std::uint64_t seed = 1; seed <= 15; ++seed) {
            Restless restless(seed);
            for (int changes = 1; changes <= 100; ++changes) {
                restless.change();
                const auto [changed, fresh] = restless.tables();
                CAPTURE(seed);
                CAPTURE(changes);
                REQUIRE(changed == fresh);
            }
        }
    }

    TEST_CASE("a change computes only the services that it concerns, among 10,000 others") {
        Many many;
        CHECK(many.computed() >= 10'000);
        CHECK(many.computed() == 0);
        many.client->attach({"mine"});
        CHECK(many.computed() == 1);
        many.client->attach({"s10005", "mine"});
        many.client->detach({"mine"});
        CHECK(many.computed() == 2);
        many.announce(7);  // and no longer 0
        CHECK(many.computed() == 2);
        many.neighbour.hang_up();
        many.mesh.wait(seconds(60));
        CHECK(many.computed() >= 10'000);
        CHECK(many.router.forwarding().table().service_count() == 1);
    }

    TEST_CASE("of two catalogs, the entries of each service that differs are found") {
        const auto catalog = [](const std::vector<std::pair<std::string, std::uint64_t>>& entries) {
            envelope::Catalog made;
            for (const auto& [name, instance] : entries) {
                add_entry(made.services, envelope::entry_named(name, instance));
            }
            return made;
        };
        const auto changes = [](const envelope::Catalog* before, const envelope::Catalog* after) {
            std::string text;
            for (const ChangedEntry& entry : changed_entries(before, after)) {
                text += std::string(entry.service) +
                        (entry.now != nullptr ? std::to_string(entry.now->instance) : "-") + " ";
            }
            return text;
        };
        const envelope::Catalog before = catalog({{"a", 1}, {"b", 2}, {"b", 3}, {"d", 4}});
        const envelope::Catalog after = catalog({{"a", 1}, {"b", 2}, {"c", 5}, {"d", 4}, {"b", 6}});
        CHECK(changes(&before, &before).empty());
        CHECK(changes(&before, &after) == "b2 b6 c5 ");
        CHECK(changes(&after, &before) == "b2 b3 c- ");
        CHECK(changes(nullptr, &after) == "a1 b2 b6 c5 d4 ");
        CHECK(changes(&before, nullptr) == "a- b- d- ");
        CHECK(changes(nullptr, nullptr).empty());
    }
}

}  // namespace jetway::router::testing
