// No service can take a DNS name of a protected one.
#include "protocols/names/protected_names.h"

#include <doctest/doctest.h>

#include "protocols/names/responder.h"

namespace jetway::names::testing {

namespace {

using envelope::AccessRule;
using Machines = std::vector<std::string>;

const AccessRule db_at_store{.service = "db", .offer = Machines{"store"}};
const AccessRule mine_at_guest{.service = "mine", .offer = Machines{"guest"}};

class GuardedMesh final : public Directory {
public:
    explicit GuardedMesh(std::vector<AccessRule> rules, std::vector<DomainClaim> listed = {}) {
        responder.protected_names().configure({.access = {.rules = std::move(rules)},
                                               .domain = "mesh.internal",
                                               .search = {"corp.lan"},
                                               .listed = std::move(listed)});
    }

    void offer(const std::string& service, std::string_view machine, std::string domain = {}) {
        services_[service] = {{.machine = machine, .healthy = true, .port = 1}};
        domains_[service] = std::move(domain);
        index_.add(service);
        follow();
    }
    void lose(const std::string& service) {
        services_.erase(service);
        domains_.erase(service);
        follow();
    }
    std::string at(std::string_view name) const { return responder.service_at(name); }

    Responder responder{{}, *this};
    std::set<std::string> doors;
    std::set<std::string, std::less<>> confined;

private:
    void follow() {
        std::vector<DomainClaim> claims;
        for (const auto& [service, domain] : domains_) {
            if (!domain.empty()) {
                claims.push_back({domain, service, "somewhere"});
            }
        }
        responder.protected_names().follow(claims, [this](const DomainClaim& holder) {
            return domains_.contains(holder.service);
        });
    }
    bool is_confined(std::string_view name) const override { return confined.contains(name); }
    bool is_complete() const override { return true; }
    std::vector<std::string> claimants_of(std::string_view domain) const override {
        std::vector<std::string> claimants;
        for (const auto& [service, own] : domains_) {
            if (own == domain) {
                claimants.push_back(service);
            }
        }
        return claimants;
    }
    std::optional<std::vector<Instance>> find(std::string_view service) const override {
        const auto found = services_.find(service);
        return found == services_.end() ? std::nullopt : std::optional(found->second);
    }
    const ServiceIndex& index() override { return index_; }
    std::optional<std::uint32_t> door(const std::string& /*destination*/) override { return 1; }
    bool has_had_door(const std::string& to) const override { return doors.contains(to); }

    std::map<std::string, std::vector<Instance>, std::less<>> services_;
    std::map<std::string, std::string> domains_;
    ServiceIndex index_;
};

// Every name that a resolver may ask for when a program means `db` or its instance.
const std::vector<std::string> names_of_db = {"db.mesh.internal", "store.db.mesh.internal",
                                              "_db._tcp.mesh.internal", "books.internal"};
const std::vector<std::string> searched_names = {"db.mesh.internal.mesh.internal",
                                                 "books.internal.mesh.internal",
                                                 "store.db.mesh.internal.mesh.internal",
                                                 "db.corp.lan",
                                                 "store.db.corp.lan",
                                                 "books.internal.corp.lan",
                                                 "db.mesh.internal.corp.lan",
                                                 "ns.mesh.internal"};

void check_names_stay_with_db(GuardedMesh& mesh) {
    for (const std::string& name : names_of_db) {
        CHECK_MESSAGE(mesh.at(name) == "db", name);
    }
    for (const std::string& name : searched_names) {
        CHECK_MESSAGE(mesh.at(name).empty(), name);
    }
    mesh.lose("db");
    for (const auto* names : {&names_of_db, &searched_names}) {
        for (const std::string& name : *names) {
            CHECK_MESSAGE(mesh.at(name).empty(), name, " while db is down");
        }
    }
}

const std::vector<std::vector<AccessRule>> rule_sets = {
    {db_at_store},
    {mine_at_guest, db_at_store},
    {{.service = "*"}, db_at_store},
    {{.service = "d*", .offer = Machines{"sto*"}}, {.service = "*"}},
    {{.service = "*", .offer = Machines{"guest"}}, db_at_store}};

}  // namespace

TEST_SUITE("names.protected") {
    TEST_CASE("a confined member's service gets no name that also means another service") {
        GuardedMesh mesh({});
        mesh.offer("db", "render-1", "render-books.internal");
        mesh.offer("Render-Log", "store");
        mesh.confined = {"render-1.db",           "render-1.DB", "render-1.db.mesh.internal",
                         "render-books.internal", "render-log",  "render-3.1",
                         "render-v2.db"};
        for (const std::string& service : mesh.confined) {
            mesh.offer(service, "rented");
        }
        CHECK(mesh.at("render-1.db.mesh.internal") == "db");
        CHECK(mesh.at("render-log.mesh.internal") == "Render-Log");
        CHECK(mesh.at("render-1.db.mesh.internal.mesh.internal").empty());
        CHECK(mesh.at("render-books.internal.mesh.internal").empty());
        CHECK(mesh.at("render-3.1.mesh.internal") == "render-3.1");
        CHECK(mesh.at("render-v2.db.mesh.internal") == "render-v2.db");
        mesh.doors.insert("db@render-1");
        mesh.lose("db");
        CHECK(mesh.at("render-1.db.mesh.internal").empty());

        GuardedMesh with_rule({{.service = "render-*", .offer = Machines{"rented"}}});
        with_rule.confined = mesh.confined;
        with_rule.offer("db", "render-1");
        with_rule.offer("render-1.db", "rented");
        CHECK(with_rule.at("render-1.db.mesh.internal").empty());
    }

    TEST_CASE("no domain takes a name of a protected service") {
        for (const std::vector<AccessRule>& rules : rule_sets) {
            for (const auto* names : {&names_of_db, &searched_names}) {
                for (const std::string& domain : *names) {
                    for (const char* thief : {"a-copy", "mine"}) {
                        INFO(rules.front().text(), ": ", thief, " with ", domain);
                        GuardedMesh mesh(rules, {{"books.internal", "db"}});
                        mesh.offer("db", "store", "books.internal");
                        mesh.offer(thief, "guest", domain);
                        check_names_stay_with_db(mesh);
                    }
                }
            }
        }
    }

    TEST_CASE("no service's name takes a name of a protected service") {
        for (const std::vector<AccessRule>& rules : rule_sets) {
            for (const std::string thief :
                 {"DB", "Db", "store.db", "Store.DB", "books.internal", "Db.mesh.internal",
                  "store.db.mesh.internal", "internal"}) {
                INFO(rules.front().text(), ": ", thief);
                GuardedMesh mesh(rules);
                mesh.offer(thief, thief == "internal" ? "books" : "guest");
                mesh.offer("db", "store", "books.internal");
                check_names_stay_with_db(mesh);
            }
        }
    }

    TEST_CASE("a protected service's domain beats that of a service that anybody may offer") {
        for (const std::vector<AccessRule>& rules : {rule_sets[0], rule_sets[2], rule_sets[3]}) {
            GuardedMesh mesh(rules);
            mesh.offer("a-copy", "guest", "books.internal");
            mesh.offer("db", "store", "books.internal");
            check_names_stay_with_db(mesh);
        }
    }

    TEST_CASE("if protected services of different machines want a domain, neither gets it") {
        GuardedMesh mesh({db_at_store, mine_at_guest});
        mesh.offer("mine", "guest", "books.internal");
        mesh.offer("db", "store", "books.internal");
        CHECK(mesh.at("books.internal").empty());
        mesh.lose("db");
        CHECK(mesh.at("books.internal").empty());
        mesh.offer("db", "store", "books.internal");
        mesh.offer("mine", "guest");
        CHECK(mesh.at("books.internal") == "db");
    }

    TEST_CASE("a protected service with capitals keeps its name") {
        for (const char* rule : {"Vault-1", "Vault-*"}) {
            GuardedMesh mesh({{.service = rule, .offer = Machines{"Safe"}}});
            mesh.offer("vault-1", "guest");
            mesh.offer("VAULT-1", "safe");
            CHECK(mesh.at("vault-1.mesh.internal").empty());
            mesh.offer("Vault-1", "Safe");
            CHECK(mesh.at("vault-1.mesh.internal") == "Vault-1");
            CHECK(mesh.at("safe.vault-1.mesh.internal") == "Vault-1");
        }
    }

    TEST_CASE("a protected service with a dot isn't taken by an instance") {
        GuardedMesh mesh({{.service = "db.eu", .offer = Machines{"store"}},
                          {.service = "vault-*", .offer = Machines{"store"}}});
        mesh.offer("eu", "db");
        CHECK(mesh.at("db.eu.mesh.internal").empty());
        mesh.offer("eu", "vault-1");
        CHECK(mesh.at("vault-1.eu.mesh.internal") == "eu");
        mesh.doors.insert("vault-1.eu");
        CHECK(mesh.at("vault-1.eu.mesh.internal").empty());
    }

    TEST_CASE("names that no protected service can have work as without rules") {
        GuardedMesh mesh({db_at_store, {.service = "db-*", .offer = Machines{"db-*"}}});
        mesh.offer("db", "store");
        mesh.offer("eu.db", "guest");
        mesh.offer("ssh", "db-1");
        mesh.offer("Web", "guest", "db.example");
        mesh.offer("shop", "guest", "www.mesh.internal");
        CHECK(mesh.at("eu.db.mesh.internal") == "eu.db");
        CHECK(mesh.at("db-1.ssh.mesh.internal") == "ssh");
        CHECK(mesh.at("web.mesh.internal") == "Web");
        CHECK(mesh.at("db.example") == "Web");
        CHECK(mesh.at("www.mesh.internal") == "shop");
    }

    TEST_CASE("a rule for all services takes no name from them") {
        for (const std::optional<Machines>& offer : {std::optional<Machines>(), {Machines{"eu"}}}) {
            GuardedMesh mesh({{.service = "*", .offer = offer}});
            mesh.offer("eu.db", "eu", "www.mesh.internal");
            mesh.offer("Web", "eu", "web.example");
            CHECK(mesh.at("eu.db.mesh.internal") == "eu.db");
            CHECK(mesh.at("www.mesh.internal") == "eu.db");
            CHECK(mesh.at("eu.web.mesh.internal") == "Web");
            CHECK(mesh.at("web.example") == "Web");
        }
    }

    TEST_CASE(
        "a domain passes on when its service gives it up, or to a service of the same machines") {
        GuardedMesh mesh({db_at_store, {.service = "db2", .offer = Machines{"store"}}});
        mesh.offer("a-copy", "guest", "books.internal");
        CHECK(mesh.at("books.internal") == "a-copy");
        mesh.offer("db", "store", "books.internal");
        CHECK(mesh.at("books.internal") == "db");
        mesh.lose("db");
        mesh.offer("db2", "store", "books.internal");
        CHECK(mesh.at("books.internal") == "db2");
        mesh.offer("db2", "store");
        CHECK(mesh.at("books.internal").empty());
        mesh.offer("db", "store");
        CHECK(mesh.at("books.internal") == "a-copy");
    }

    TEST_CASE("a router that has never seen the service knows its domain from a file") {
        GuardedMesh before({db_at_store});
        before.offer("db", "store", "books.internal");
        GuardedMesh restarted({db_at_store, mine_at_guest});
        restarted.responder.protected_names().read_holders(
            before.responder.protected_names().holders_text());
        GuardedMesh listed({db_at_store, mine_at_guest}, {{"books.internal", "db"}});
        for (GuardedMesh* mesh : {&restarted, &listed}) {
            mesh->offer("mine", "guest", "books.internal");
            CHECK(mesh->at("books.internal").empty());
        }
        listed.offer("db", "store", "books.internal");
        CHECK(listed.at("books.internal") == "db");
    }
}

}  // namespace jetway::names::testing
