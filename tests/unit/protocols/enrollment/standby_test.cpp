#include <doctest/doctest.h>

#include <array>
#include <map>
#include <set>

#include "base/random.h"
#include "envelope/revocation_expiry.h"
#include "protocols/enrollment/admission.h"
#include "protocols/enrollment/appointment.h"
#include "protocols/enrollment/shares.h"

namespace jetway::enrollment::standby_test {

constexpr std::uint64_t token_uses = 24;

struct Node {
    std::string copy_id{};
    std::map<std::string, Invitation> invitations{};
    std::map<std::string, Member> members{};
    std::map<std::string, Member> renewed{};
    std::map<std::string, std::int64_t> revoked_before{};
    std::int64_t synced_at = 0;
    bool is_full = false;
    bool is_revoked = false;
    std::map<std::string, std::uint64_t> unheard_uses{};  // by token; the other machine lacks them

    std::optional<Invitation> find(const std::string& token) const {
        return invitations.contains(token) ? std::optional(invitations.at(token)) : std::nullopt;
    }
};

// An issuer and its standby, and what the members know.
struct Pair {
    explicit Pair(std::uint64_t seed) : random(seed) { invite(); }

    void invite() {
        issuer.invitations[std::to_string(tokens++)] = {
            .name = "gpu-*", .expires = INT32_MAX, .uses_left = token_uses, .is_ephemeral = true};
    }

    Facts facts(Node& node) {
        Facts known{.now = now, .lifetime = std::chrono::seconds(600)};
        known.is_self_revoked = node.is_revoked;
        known.member_named = [&node](const std::string& name) {
            return node.members.contains(name) ? std::optional(node.members[name]) : std::nullopt;
        };
        known.name_revoked_before = known.key_revoked_before = [&node](const std::string& key) {
            return node.revoked_before.contains(key) ? node.revoked_before[key] : 0;
        };
        known.presence = [this](const std::string& name) {
            return holders.contains(name) ? Presence::missing : Presence::unknown;
        };
        (&node == &standby ? known.copied_at : known.standby_heard_at) = node.synced_at;
        return known;
    }

    // The issuer's answer can be lost.
    void sync(bool is_answered) {
        if (issuer.is_full) {
            return;
        }
        standby.unheard_uses.clear();
        for (auto& [token, own] : issuer.invitations) {
            own = settled_at_issuer(own, standby.find(token), standby.copy_id);
        }
        take_renewals(issuer);
        issuer.synced_at = now;
        if (!is_answered || standby.is_full) {
            return;
        }
        for (const auto& [token, theirs] : issuer.invitations) {
            standby.invitations[token] =
                settled_at_standby(standby.find(token), theirs, standby.copy_id);
        }
        standby.members = issuer.members;
        standby.revoked_before = issuer.revoked_before;
        standby.renewed.clear();
        standby.synced_at = now;
        issuer.unheard_uses.clear();
        unheard.clear();
    }

    void take_renewals(Node& node) const {
        for (const auto& [name, member] : standby.renewed) {
            if (node.members.contains(name) && node.members[name].key == member.key) {
                node.members[name].validity.until =
                    std::max(node.members[name].validity.until, member.validity.until);
            }
        }
    }

    bool store(Node& node, const base::Result<Verdict>& verdict) {
        if (!verdict ||
            (node.is_full && (verdict->invitation || !verdict->member.claims.is_ephemeral))) {
            return false;
        }
        CHECK_FALSE(node.is_revoked);
        const Member& member = verdict->member;
        if (verdict->invitation) {
            node.invitations[member.claims.token] =
                *parse_invitation(invitation_text(*verdict->invitation));
        }
        if (!member.claims.is_ephemeral) {
            (&node == &standby ? node.renewed : node.members)[member.name] = member;
            if (&node == &issuer) {
                unheard.insert(member.name);
            }
        }
        const auto former = holders.find(member.name);
        if (former != holders.end() && former->second.key != member.key &&
            !lost.contains(member.name)) {
            CHECK((former->second.validity.until < now || revoked.contains(former->second.key)));
        }
        if (revoked.contains(member.key)) {
            CHECK(member.validity.from < revoked[member.key]);
        } else {
            holders[member.name] = member;
        }
        return true;
    }

    bool join(Node& node, const std::string& token) {
        const bool has_joined = store(node, decide_join({.token = token,
                                                         .invitation = node.find(token),
                                                         .key = std::to_string(random.next())},
                                                        facts(node)));
        used[token] += has_joined ? 1 : 0;
        node.unheard_uses[token] += has_joined ? 1 : 0;
        CHECK(used[token] <= token_uses + forgotten_uses[token]);
        CHECK_FALSE((has_joined && cancelled.contains(token)));
        return has_joined;
    }

    void join_permanently(Node& node) {
        const std::string token = "for " + std::to_string(random.next());
        node.invitations[token] = {
            .name = "db" + std::to_string(random.below(3)), .expires = INT32_MAX, .uses_left = 1};
        CHECK_FALSE((join(node, token) && &node == &standby));
        node.invitations.erase(token);
    }

    // The standby lacks the issuer's changes since the last copy, as the commands have warned.
    void promote() {
        take_renewals(standby);
        lost.merge(unheard);
        std::erase_if(revoked, [this](const auto& one) { return one.second > standby.synced_at; });
        former_issuer = issuer;
        former_issuer.is_revoked = true;
        standby.is_full = false;
        backups.reset();
        issuer = std::exchange(standby, {.copy_id = std::to_string(now)});
        for (auto& [token, own] : issuer.invitations) {
            own = without_share(own);
        }
        sync(true);
    }

    // A use counts twice only if it was lost with the disk before the other machine had heard of it.
    void restore(Node& node) {
        const Node copy = standby;
        const Node& backup = &node == &issuer ? backups->first : backups->second;
        for (const auto& [token, count] : std::exchange(node.unheard_uses, {})) {
            forgotten_uses[token] += count;
        }
        node.invitations = backup.invitations;
        if (&node == &issuer) {
            lost.merge(unheard);
            issuer.members = copy.members;
            for (const auto& [token, theirs] : copy.invitations) {
                issuer.invitations[token] = recovered_at_issuer(issuer.find(token), theirs);
            }
        }
        sync(true);
        for (const auto& [token, theirs] : copy.invitations) {
            CHECK(issuer.invitations.contains(token));
        }
        ++restores;
    }

    bool can_sync() const { return !is_partitioned && !issuer.is_full && !standby.is_full; }

    void draw_fault(Node& node, const std::string& token) {
        const std::uint64_t fault = random.below(6);
        if (fault == 0) {
            backups.emplace(issuer, standby);
        } else if (fault == 1 && backups && can_sync()) {
            restore(node);
        } else if (fault == 2) {
            join(former_issuer, token);
            if (!holders.empty()) {
                use_member(former_issuer, false);
            }
        } else {
            node.is_full = random.below(6) == 0;
        }
        const std::optional<Invitation> share = standby.find(token);
        if (issuer.is_full && !standby.is_full && share && share->uses_left > 0 &&
            !share->is_cancelled) {
            CHECK_FALSE(join(issuer, token));
            CHECK(join(standby, token));
            ++takeovers;
        }
    }

    void use_member(Node& node, bool revokes) {
        const Member member =
            std::next(holders.begin(), static_cast<std::ptrdiff_t>(random.below(holders.size())))
                ->second;
        if (revokes) {
            revoked.try_emplace(member.key, now);
            issuer.revoked_before[member.name] = now;
        } else if (member.validity.until >= now) {
            renewals +=
                store(node, decide_renewal(member, member.key, facts(node))) && &node == &standby
                    ? 1
                    : 0;
        }
    }

    void step() {
        now += static_cast<std::int64_t>(1 + random.below(20));
        Node& node = random.below(2) == 0 ? issuer : standby;
        const std::string token = std::to_string(random.below(tokens));
        const std::uint64_t action = random.below(115);
        if (action >= 100) {
            draw_fault(node, token);
        } else if (action < 2) {
            is_partitioned = !is_partitioned;
        } else if (action < 3) {
            random.below(2) == 0 ? promote() : invite();
        } else if (action < 4 && can_sync() && issuer.invitations.contains(token)) {
            issuer.invitations[token].is_cancelled = true;
            sync(true);
            cancelled.insert(token);
            invite();
        } else if (action < 6) {
            issuer.synced_at = 0;  // a restart
        } else if (action < 20 && !is_partitioned) {
            sync(random.below(3) > 0);
        } else if (action < 40) {
            join(node, token);
        } else if (action < 50) {
            join_permanently(node);
        } else if (!holders.empty()) {
            use_member(node, action < 53);
        }
    }

    base::Random random;
    std::int64_t now = 1'000'000;
    Node issuer;
    Node standby{.copy_id = "first"};
    Node former_issuer{.is_revoked = true};
    std::optional<std::pair<Node, Node>> backups;  // of the issuer and of the standby
    int restores = 0;
    int takeovers = 0;
    std::map<std::string, std::uint64_t> forgotten_uses;
    bool is_partitioned = false;
    std::uint64_t tokens = 0;
    int renewals = 0;  // by a standby
    std::map<std::string, std::uint64_t> used;
    std::map<std::string, Member> holders;
    std::map<std::string, std::int64_t> revoked;  // by key
    std::set<std::string> cancelled;
    std::set<std::string> unheard;  // names whose newest certificate the standby lacks
    std::set<std::string> lost;
};

TEST_SUITE("enrollment.standby") {
    TEST_CASE(
        "partitions, restarts, promotions, restores, full disks and revoked issuers overuse no "
        "token, give no name twice, and undo no "
        "revocation") {
        int renewals = 0;
        int restores = 0;
        int takeovers = 0;
        for (std::uint64_t seed = 1; seed <= 200; ++seed) {
            CAPTURE(seed);
            Pair pair(seed);
            pair.sync(true);
            for (int i = 0; i < 460; ++i) {
                pair.step();
            }
            renewals += pair.renewals;
            restores += pair.restores;
            takeovers += pair.takeovers;
        }
        CHECK(renewals > 1'000);
        CHECK(restores > 100);
        CHECK(takeovers > 100);
    }

    TEST_CASE("the issuer gets all uses back, and a standby alone has half of them") {
        Pair linked(1);
        Pair alone(1);
        alone.sync(true);
        for (std::uint64_t i = 0; i < 2 * token_uses; ++i) {
            linked.sync(true);
            linked.join(linked.issuer, "0");
            alone.join(alone.standby, "0");
        }
        CHECK(linked.used["0"] == token_uses);
        CHECK(alone.used["0"] == token_uses / 2);
        alone.standby = {.copy_id = "after a lost disk"};
        alone.sync(true);
        CHECK(alone.issuer.invitations["0"].all_uses_left() == token_uses / 2);
    }

    TEST_CASE("a promotion overrules later appointments of the former issuer, and never expires") {
        const Appointment first =
            Appointment{.issuer = "hub"}.with_standby("second", std::string(64, 'a'));
        CHECK(first.promoted() > first.with_standby({}, {}).with_standby("third", "b"));
        CHECK_FALSE(first.is_standby("second", std::string(64, 'b')));
        CHECK(read_appointment(*record_of(first)) == first);
        CHECK_FALSE(envelope::has_expired(*record_of(first), INT32_MAX));
        CHECK_FALSE(record_of({.issuer = std::string(128, 'a'), .standby = std::string(128, 'b')}));
    }
}

}  // namespace jetway::enrollment::standby_test
