#include "protocols/enrollment/admission.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <set>

#include "base/random.h"
#include "envelope/pattern.h"
#include "protocols/enrollment/ephemeral.h"

namespace jetway::enrollment {

namespace {

using Roles = std::vector<std::string>;
constexpr std::int64_t day = 86'400;
constexpr std::int64_t start = 1'800'000'000;

// An issuer in memory. A token's ID is its key in `invitations`.
struct MemoryIssuer {
    std::int64_t now = start;
    std::map<std::string, Invitation> invitations{
        {"gpu",
         {.name = "gpu-*",
          .expires = start + day,
          .uses_left = 3,
          .roles = {"a", "b"},
          .is_ephemeral = true,
          .salt = "1"}},
        {"any", {.name = "*", .expires = start + 999 * day, .uses_left = 3, .roles = {"a", "b"}}}};
    std::map<std::string, Member> members{};
    std::map<std::string, std::int64_t> revoked_before{};
    Presence presence = Presence::unknown;

    Facts facts() {
        Facts known{.now = now};
        known.member_named = [this](const std::string& name) {
            return members.contains(name) ? std::optional(members[name]) : std::nullopt;
        };
        known.members_with = [this](const std::string& key) {
            Facts::Members found;
            for (const auto& [name, member] : members) {
                found.insert(found.end(), member.key == key ? 1 : 0, member);
            }
            return found;
        };
        known.is_invited = [this](const std::string& name) {
            return invitations.contains("for " + name);
        };
        known.presence = [this](const std::string&) { return presence; };
        known.name_revoked_before = [this](const std::string& key) { return revoked_before[key]; };
        known.key_revoked_before = known.name_revoked_before;
        return known;
    }

    base::Result<Member> store(const base::Result<Verdict>& verdict) {
        if (!verdict) {
            return verdict.error();
        }
        if (verdict->invitation) {
            invitations[verdict->member.claims.token] =
                *parse_invitation(invitation_text(*verdict->invitation));
        }
        if (!verdict->member.claims.is_ephemeral) {
            members[verdict->member.name] = verdict->member;
        }
        return verdict->member;
    }

    JoinRequest request(const std::string& token, const std::string& key, const std::string& name) {
        return {token,
                invitations.contains(token) ? std::optional(invitations[token]) : std::nullopt, key,
                name};
    }

    base::Result<Member> join(const std::string& token, const std::string& key,
                              const std::string& name = "",
                              const std::optional<Member>& earlier = {}) {
        JoinRequest asked = request(token, key, name);
        asked.earlier = earlier;
        return store(decide_join(asked, facts()));
    }

    base::Result<Member> renew(const Member& member) {
        return store(decide_renewal(member, member.key, facts(), invitations[member.claims.token]));
    }

    bool change(const Member& member, const Roles& added, const Roles& removed) {
        const auto change = change_roles(member, added, removed, facts());
        if (!change) {
            return false;
        }
        for (const envelope::Revocation& revocation : change->revocations) {
            CHECK(revocation.keys.size() < envelope::Revocation::keys_max);
            for (const std::string& key : revocation.keys) {
                revoked_before[key] = revocation.issued_until + 1;
            }
        }
        return static_cast<bool>(store(Verdict{change->member}));
    }
};

// Random joins, renewals, revocations and removals. Machines keep every certificate that they get.
struct RandomHistory {
    base::Random random;
    MemoryIssuer issuer{};
    std::vector<Member> issued{};
    std::set<std::string> revoked{};  // these two have keys
    std::set<std::string> demoted{};

    void note(const base::Result<Member>& member) {
        if (!member) {
            return;
        }
        CHECK_FALSE(revoked.contains(member->key));
        CHECK(member->validity.includes(issuer.now));
        CHECK(member->claims.is_ephemeral == (member->claims.token == "gpu"));
        CHECK(member->claims.is_ephemeral == is_ephemeral_name(member->name));
        CHECK(member->claims.roles ==
              (demoted.contains(member->key) ? Roles{"b"} : Roles{"a", "b"}));
        for (const Member& other : issued) {
            if (!revoked.contains(other.key)) {
                CHECK((other.name == member->name) == (other.key == member->key));
            }
        }
        issued.push_back(*member);
    }

    void step() {
        issuer.now += 1 + static_cast<std::int64_t>(random.below(2) * random.below(day / 8));
        const std::string token = random.below(2) == 0 ? "gpu" : "any";
        const std::string key = token + std::to_string(random.below(12));
        if (issued.empty() || random.below(3) == 0) {
            note(issuer.join(token, key, "m" + std::to_string(random.below(4))));
            return;
        }
        const Member old = issued[random.below(issued.size())];
        if (const std::uint64_t kind = random.below(8); kind < 2) {
            note(issuer.join(token, key, old.name, old));
        } else if (kind < 4) {
            note(issuer.join(old.claims.token, old.key, "", old));
        } else if (kind < 6 || revoked.contains(old.key)) {
            note(issuer.renew(old));
        } else if (kind == 6) {
            CHECK(issuer.change(issuer.facts().member_named(old.name).value_or(old), {}, {"a"}));
            demoted.insert(old.key);
        } else {
            issuer.revoked_before[old.name] = issuer.now + 1;
            issuer.revoked_before[old.key] = old.claims.is_ephemeral ? 0 : issuer.now;
            revoked.insert(old.key);
        }
    }
};

}  // namespace

TEST_SUITE("enrollment.admission") {
    TEST_CASE_FIXTURE(MemoryIssuer, "an ephemeral member gets a reserved name for a day") {
        const Member member = *join("gpu", "k", "gpu-boss");
        CHECK(envelope::matches("gpu-*", member.name));
        CHECK(member.name.size() == 18);
        CHECK(member.claims == envelope::Claims{{"a", "b"}, true, "gpu"});
        CHECK(member.validity.until == now + day);
        CHECK_FALSE(join("any", "thief", member.name));
        invitations["gpu"].salt = "2";
        CHECK(join("gpu", "k")->name != member.name);
        for (const char* pattern : {"gpu", "*-*", "a_*", "a.*", "-*", "*-", "a/*"}) {
            CHECK_FALSE(check_ephemeral_pattern(pattern));
        }
    }

    TEST_CASE_FIXTURE(MemoryIssuer, "a lost answer takes no use, also after other joins") {
        for (const std::string token : {"gpu", "any"}) {
            const std::string name = join(token, "k1", "m1")->name;
            members.clear();  // the issuer has crashed before it stored the certificate
            CHECK(join(token, "k2", "m2"));
            CHECK(join(token, "k3", "m3"));
            CHECK(join(token, "k1", "m1")->name == name);
            CHECK(join(token, "k2", "m2"));
            CHECK_FALSE(join(token, "k4", "m4"));
        }
        now += day + 1;
        CHECK_FALSE(join("gpu", "k1"));
    }

    TEST_CASE_FIXTURE(MemoryIssuer, "an invitation doesn't grow with its uses") {
        invitations["gpu"].recent_uses.assign(Invitation::recent_uses_max, {1, now});
        CHECK(join("gpu", "k"));
        CHECK(invitations["gpu"].recent_uses.size() == Invitation::recent_uses_max);
    }

    TEST_CASE_FIXTURE(MemoryIssuer, "an ephemeral member returns for a week, with key and token") {
        const Member member = *join("gpu", "k");
        now = member.validity.until + return_seconds_max;
        CHECK(join("gpu", "k", "", member)->name == member.name);
        CHECK(invitations["gpu"].uses_left == 2);
        CHECK(invitations["gpu"].last_renewal == now);
        invitations.clear();
        CHECK(join("gpu", "k", "", member));
        CHECK_FALSE(join("gpu", "other", "", member));
        CHECK_FALSE(join("other", "k", "", member));
        SUBCASE("too late") {
            ++now;
        }
        SUBCASE("revoked") {
            revoked_before[member.name] = start;
        }
        SUBCASE("locked out") {
            revoked_before["gpu"] = start;
        }
        CHECK_FALSE(join("gpu", "k", "", member));
    }

    TEST_CASE_FIXTURE(MemoryIssuer,
                      "a pattern takes no name that is invited, or that the mesh knows") {
        invitations["for m"] = {"m", now + 999 * day, 9};
        CHECK_FALSE(join("any", "k", "m"));
        presence = Presence::missing;
        CHECK_FALSE(join("any", "k", "n"));
        CHECK_FALSE(join("for m", "k"));
        revoked_before["m"] = now;
        CHECK(join("for m", "k"));
        now += 400 * day;
        presence = Presence::reachable;
        CHECK(decide_join(request("for m", "k2", ""), facts()));
        invitations.erase("for m");
        Facts witness = facts();
        witness.settled_seconds = 100 * day;
        CHECK(decide_join(request("any", "k2", "m"), witness));
        CHECK_FALSE(join("any", "k2", "m"));
        presence = Presence::missing;
        CHECK(join("any", "k2", "m"));
    }

    TEST_CASE_FIXTURE(MemoryIssuer,
                      "only permanent members wait for an issuer that has just started") {
        Facts early = facts();
        SUBCASE("settling") {
            early.is_settling = true;
        }
        SUBCASE("reading") {
            early.is_indexed = false;
        }
        CHECK(decide_join(request("any", "k", "m"), early).error().code == undecided);
        CHECK(decide_join(request("gpu", "k", "m"), early));
    }

    TEST_CASE_FIXTURE(MemoryIssuer, "a restored issuer waits before it admits ephemeral members") {
        Facts early = facts();
        early.is_settling = true;
        early.is_restored = true;
        CHECK(decide_join(request("gpu", "k", "m"), early).error().code == undecided);
    }

    TEST_CASE_FIXTURE(MemoryIssuer, "a cancellation closes a token, and revokes no member") {
        const Member member = *join("any", "k", "m");
        for (const char* token : {"any", "gpu"}) {
            revoked_before[cancellation_key(token)] = 1;
            CHECK(join(token, "k2", "other").error().code == "forbidden");
        }
        CHECK(decide_renewal(member, "k", facts()));
    }

    TEST_CASE_FIXTURE(MemoryIssuer, "a name is revoked until another machine gets it") {
        REQUIRE(join("any", "k", "m"));
        CHECK_FALSE(is_revoked_name("m", facts()));
        revoked_before["m"] = now;
        CHECK(is_revoked_name("m", facts()));
        REQUIRE(join("any", "k2", "m"));
        CHECK_FALSE(is_revoked_name("m", facts()));
    }

    TEST_CASE_FIXTURE(MemoryIssuer, "changes of roles within one second count in their order") {
        const Member first = *join("any", "k", "m");
        CHECK(change(members["m"], {"c"}, {"1", "2", "3", "4", "5", "6", "7", "a", "b"}));
        CHECK(change(members["m"], {"a"}, {}));
        CHECK(remaining_roles(first, facts()).empty());
        const Member next = *renew(first);
        CHECK(remaining_roles(next, facts()) == Roles{"a", "c"});
        CHECK(next.validity.from < now - clock_skew_max);
        CHECK_FALSE(decide_renewal(first, "other", facts()));
        CHECK_FALSE(change(*join("gpu", "e"), {"c"}, {}));
    }

    TEST_CASE_FIXTURE(MemoryIssuer, "one wrong clock removes no certificate") {
        const Member member = *join("any", "k", "m");
        CHECK_FALSE(can_forget(member, now + 400 * day, facts()));
        now += 400 * day;
        CHECK_FALSE(can_forget(member, start, facts()));
        CHECK(can_forget(member, now, facts()));
        presence = Presence::missing;
        CHECK_FALSE(can_forget(member, now, facts()));
    }

    TEST_CASE("an invitation of 0.2.0 opens, and a malformed field is never ignored") {
        const std::string old = R"({"format":1,"name":"a","expires":9,"usesLeft":2)";
        CHECK(*parse_invitation(old + "}") == Invitation{"a", 9, 2});
        for (const char* field : {R"("ephemeral":1)", R"("ephemeral":true)", R"("roles":["A"])",
                                  R"("cancelled":"yes")", R"("recentUses":[[1]])"}) {
            CHECK_FALSE(parse_invitation(old + "," + field + "}"));
        }
    }

    TEST_CASE("no history gives a name twice, a use too many, or a lost right back") {
        for (std::uint64_t seed = 0; seed < 200; ++seed) {
            CAPTURE(seed);
            RandomHistory history{base::Random(seed)};
            for (int step = 0; step < 100; ++step) {
                history.step();
            }
            std::map<std::string, std::set<std::string>> keys;
            for (const Member& member : history.issued) {
                keys[member.claims.token].insert(member.key);
            }
            for (const auto& [token, invitation] : history.issuer.invitations) {
                CHECK(keys[token].size() + invitation.uses_left == 3);
            }
        }
    }
}

}  // namespace jetway::enrollment
