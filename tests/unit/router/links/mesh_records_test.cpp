// A router takes the mesh configuration, signed policies and members from a neighbour's RECORDS.
#include <doctest/doctest.h>

#include "envelope/digest.h"
#include "sim/world/host_records.h"
#include "tests/unit/router/asking.h"

namespace jetway::router::testing {

namespace {

envelope::MeshDocument ca_document(std::uint64_t serial, const std::string& text = "",
                                   std::uint64_t signed_at = 1) {
    envelope::MeshDocument document{.serial = serial,
                                    .signed_unix_ms = signed_at,
                                    .issuer = "hub",
                                    .previous = envelope::sha256_hex({}),
                                    .text = text};
    document.statement = envelope::mesh_statement(document);
    document.signature = sim::HostRecords::ca_signature_of(document.statement);
    return document;
}

// The router `a`, and a neighbour that sends what the test wants.
struct RouterWithNeighbour {
    RouterWithNeighbour() {
        mesh.add("a", {}, [](Options& options) { options.keeps_members = true; });
        records.on_start(mesh["a"], mesh["a"].options(), nullptr, mesh.now);
        neighbour = &mesh.connect("a", Entry::network_listener);
        neighbour->hello_router("b");
    }

    void send(const envelope::Records& sent) {
        Bytes body;
        envelope::append_records(body, sent);
        neighbour->say(Kind::records, body);
        mesh.run();
    }
    void send(const envelope::MeshDocument& document) {
        send({.mesh = envelope::pack_mesh_document(document)});
    }
    const envelope::MeshDocument& held() { return *mesh["a"].records().document().held(); }
    bool has_reported(const std::string& words) {
        return std::ranges::any_of(mesh.reports("a"), [&](const base::Report& report) {
            return std::ranges::any_of(report.fields, [&](const auto& field) {
                return field.second.find(words) != std::string::npos;
            });
        });
    }

    Mesh mesh;
    sim::HostRecords records;
    Peer* neighbour = nullptr;
};

envelope::PolicyRecord policy_signed_by(const std::string& signer, envelope::PolicyRecord record) {
    const std::string proof =
        signer + " " + envelope::sha256_hex(envelope::policy_statement(record));
    record.proof.assign(proof.begin(), proof.end());
    return record;
}

}  // namespace

TEST_SUITE("router.mesh_records") {
    TEST_CASE_FIXTURE(RouterWithNeighbour, "a bad document is refused with its reason") {
        const envelope::MeshDocument good = ca_document(2, "access: {db: {}}");
        send(good);
        Bytes bad;
        std::string reason;
        SUBCASE("forged") {
            envelope::MeshDocument forged = ca_document(3);
            forged.signature = good.signature;
            bad = envelope::pack_mesh_document(forged);
            reason = "serial 3 is not signed by a CA";
        }
        SUBCASE("replayed") {
            bad = envelope::pack_mesh_document(ca_document(1));
            reason = "serial 1 is older than the one in force";
        }
        SUBCASE("damaged") {
            bad = envelope::pack_mesh_document(ca_document(3));
            bad.pop_back();
            reason = "is damaged";
        }
        SUBCASE("oversized") {
            bad = envelope::pack_mesh_document(
                ca_document(3, std::string(envelope::MeshDocument::text_bytes_max + 1, '#')));
            reason = "has 1048577 bytes, and the limit is 1048576";
        }
        send({.mesh = bad});
        mesh.wait(seconds(1));
        CHECK(has_reported(reason));
        CHECK(held() == good);
        CHECK_FALSE(neighbour->closed());
    }

    TEST_CASE("a large document travels in parts that fit the neighbour's frames and our queue") {
        Mesh mesh;
        const auto small = [](Options& options) {
            options.terminal.max_frame = 4'096;
            options.terminal.queue = 16'384;
        };
        line(mesh, small, small);
        std::map<std::string, sim::HostRecords> hosts;
        for (const char* name : {"a", "b", "c"}) {
            hosts[name].on_start(mesh[name], mesh[name].options(), nullptr, mesh.now);
        }
        const auto document = ca_document(1, std::string(100'000, '#'));
        REQUIRE(mesh["a"].records(mesh.now).add_document(document));
        mesh.wait(seconds(60));
        CHECK(mesh["c"].records().document().held() == document);
    }

    TEST_CASE_FIXTURE(RouterWithNeighbour, "a document with a missing part can begin again") {
        const Bytes packed = envelope::pack_mesh_document(ca_document(1));
        const auto send_part = [&](std::size_t offset, std::size_t size) {
            const ByteView part = ByteView(packed).subspan(offset, size);
            send({.mesh_part =
                      envelope::MeshPart{packed.size(), offset, {part.begin(), part.end()}}});
        };
        send_part(0, 10);
        send_part(20, packed.size() - 20);
        CHECK_FALSE(mesh["a"].records().document().held());
        send_part(0, 20);
        send_part(20, packed.size() - 20);
        CHECK(mesh["a"].records().document().held() == ca_document(1));
    }

    TEST_CASE_FIXTURE(RouterWithNeighbour, "of two equal serials, the later one wins") {
        for (const std::uint64_t signed_at : {5U, 9U, 7U}) {
            send(ca_document(4, "", signed_at));
        }
        CHECK(held().signed_unix_ms == 9);
    }

    TEST_CASE_FIXTURE(RouterWithNeighbour, "with owners, a policy needs its author's signature") {
        send(ca_document(1, "access: {db: {offer: [store]}}\npolicy_authors: owners"));
        records.on_new_document(mesh["a"], Options(mesh["a"].options()), mesh.now);
        const auto is_taken = [this](const envelope::PolicyRecord& record) {
            send({.policies = {record}});
            const envelope::PolicyRecord* kept =
                mesh["a"].services().policies().record(record.service);
            return kept != nullptr && *kept == record;
        };
        CHECK_FALSE(is_taken({"db", 90, "store", "random"}));
        CHECK_FALSE(is_taken(policy_signed_by("b", {"db", 91, "store", "random"})));
        CHECK_FALSE(is_taken(policy_signed_by("b", {"db", 92, "b", "random"})));
        CHECK_FALSE(is_taken(policy_signed_by("store", {"wiki", 93, "store", "random"})));
        envelope::PolicyRecord changed = policy_signed_by("store", {"db", 94, "store", "random"});
        changed.policy.clear();
        CHECK_FALSE(is_taken(changed));
        CHECK(is_taken(policy_signed_by("store", {"db", 1, "store", "random"})));
        CHECK(is_taken(policy_signed_by("hub", {"db", 2, "hub", "fastest"})));
        CHECK(is_taken(policy_signed_by("hub", {"wiki", 1, "hub", "fastest"})));
    }

    TEST_CASE_FIXTURE(RouterWithNeighbour, "a member is missing for 30 days at most") {
        const auto ttl = static_cast<std::uint64_t>(Roster::missing_ttl.count());
        send({.members = {{"old", 1, ttl, {}}, {"store", 1, ttl - 5, {"db"}}, {"a", 1, 0, {}}}});
        const Roster& roster = mesh["a"].records().roster();
        CHECK(roster.missing(mesh.now) ==
              std::vector<envelope::MemberRecord>{{"store", 1, ttl - 5, {"db"}}});
        CHECK(roster.missing(mesh.now + seconds(5)).empty());
    }

    TEST_CASE_FIXTURE(RouterWithNeighbour,
                      "an issuer believes a GOODBYE only if the CA has signed its revocation") {
        mesh["a"].set_keys({.own = {.names = {"a"}}}, mesh.now);
        mesh["a"].records(mesh.now).set_holds_ca_key(true);
        mesh["a"].set_revocation_check(
            [](const envelope::Revocation& one) { return one.signature == Bytes{1}; });
        envelope::Revocation record{.machine = "a", .issued_until = 1, .signature = {1}};
        bool is_believed = false;
        SUBCASE("signed") {
            is_believed = true;
        }
        SUBCASE("forged") {
            record.signature = {2};
        }
        SUBCASE("of another machine") {
            record.machine = "c";
        }
        record.statement = envelope::revocation_statement(record);
        Bytes body;
        envelope::append_goodbye(
            body, {"forbidden", "", {}, envelope::base64(envelope::pack_revocation(record))});
        neighbour->say(Kind::goodbye, body);
        mesh.run();
        CHECK(mesh["a"].records().is_self_revoked() == is_believed);
        CHECK(mesh["a"].revocations().all().empty() != is_believed);
    }

    TEST_CASE("a full roster takes no more members") {
        const Revocations none;
        Roster roster(none);
        for (std::size_t number = 0; number < Roster::size_max; ++number) {
            REQUIRE(roster.merge({"m" + std::to_string(number), 1, 1, {}}, {}));
        }
        CHECK_FALSE(roster.merge({"one-more", 1, 1, {}}, {}));
        CHECK(roster.all({}).size() == Roster::size_max);
    }
}

}  // namespace jetway::router::testing
