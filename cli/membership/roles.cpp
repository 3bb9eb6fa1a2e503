// `jetway roles`: shows and changes the roles of a member, at the issuer.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/spelling.h"
#include "cli/find_router.h"
#include "cli/membership/issuer_folder.h"
#include "cli/membership/revoking.h"
#include "cli/membership/standby.h"
#include "cli/mesh_facts.h"
#include "cli/verbs.h"
#include "faces/console/text.h"
#include "protocols/enrollment/ephemeral.h"

namespace jetway::cli {

namespace {

using RoleList = std::vector<std::string>;

struct RolesOptions {
    std::string name;
    RoleList added;
    RoleList removed;
    std::string file = packaged_deployment;
    bool json = false;
    RouterOptions router;

    bool has_changes() const { return !added.empty() || !removed.empty(); }
};

base::Result<void> check_roles_options(const RolesOptions& options) {
    for (const RoleList* list : {&options.added, &options.removed}) {
        if (const auto roles = enrollment::checked_roles(*list); !roles) {
            return roles.error();
        }
    }
    if (const auto both = std::ranges::find_first_of(options.added, options.removed);
        both != options.added.end()) {
        return base::Error{"usage", "the role " + *both + " is both added and removed"};
    }
    return enrollment::check_machine_name(options.name);
}

// The roles that the machine has proved to the router, or nothing if it is unreachable.
std::optional<RoleList> proved_roles(const MeshFacts& mesh, const std::string& machine) {
    const auto found = std::ranges::find_if(mesh.reachable, [&machine](const std::string& name) {
        return base::lower_case(name) == base::lower_case(machine);
    });
    if (found == mesh.reachable.end()) {
        return std::nullopt;
    }
    const auto roles = mesh.roles.find(*found);
    return roles != mesh.roles.end() ? RoleList(roles->second.begin(), roles->second.end())
                                     : RoleList();
}

// The member with its present roles.
base::Result<enrollment::Member> find_role_holder(const RolesOptions& options,
                                                  const MeshFacts& mesh,
                                                  const enrollment::Facts& facts) {
    const std::optional<RoleList> proved = proved_roles(mesh, options.name);
    std::optional<enrollment::Member> member = facts.member_named(options.name);
    if (!member && enrollment::is_ephemeral_name(options.name) &&
        (proved || options.has_changes())) {
        // An unreachable one may come back with any role.
        member = {.name = options.name,
                  .claims = {.roles = proved ? RoleList() : options.removed, .is_ephemeral = true}};
    }
    if (!member) {
        return base::Error{
            "no-route",
            "the issuer has no certificate of " + options.name +
                (proved ? " until that machine renews: revoke it with --force, and invite it again"
                        : ": see `jetway members`")};
    }
    if (enrollment::is_revoked(*member, facts)) {
        return base::Error{"no-route", member->name + " is revoked, so it has no roles"};
    }
    // A certificate from a backup lacks the roles that were added since.
    std::set<std::string> roles(member->claims.roles.begin(), member->claims.roles.end());
    std::ranges::copy(proved.value_or(RoleList()), std::inserter(roles, roles.end()));
    member->claims.roles.assign(roles.begin(), roles.end());
    member->claims.roles = enrollment::remaining_roles(*member, facts);
    return *member;
}

// The revocations come first, so that a run that is cut off can be repeated.
base::Result<void> carry_out_role_change(const enrollment::RoleChange& change, IssuerFolder& folder,
                                         client::Client& router, base::Duration timeout) {
    const enrollment::Member& member = change.member;
    RevocationOrder order;
    order.lifetime = folder.machine().security.lifetime;
    order.covers_ephemeral = member.claims.is_ephemeral;
    base::Result<std::string> next = std::string();
    if (!member.claims.is_ephemeral) {
        const base::Result<std::string> pem = folder.files().certificate_text(member.name);
        const auto earlier = pem ? io::parse_certificate(*pem) : pem.error();
        const auto ca = earlier ? folder.files().issuer() : earlier.error();
        next = ca ? ca->certify_again(daemon::request_for(member, &*earlier), *pem) : ca.error();
        if (!next) {
            return next.error();
        }
        order.covered = {*earlier};
    }
    base::Result<void> done;
    for (const envelope::Revocation& revocation : change.revocations) {
        order.revocation = revocation;
        done = done ? issue_revocation(router, folder.path(), order, timeout) : done;
    }
    return done && !next->empty() ? folder.files().store_certificate(member.name, *next) : done;
}

// Returns the member as it is afterwards.
base::Result<enrollment::Member> update_roles(const RolesOptions& options, IssuerFolder& folder,
                                              client::Client& router) {
    const base::Result<io::FileLock> lock = folder.begin_change(router);
    const auto mesh = lock ? read_mesh_facts(router, options.router.timeout) : lock.error();
    const enrollment::Facts facts = folder.facts();
    auto member = mesh ? find_role_holder(options, *mesh, facts) : mesh.error();
    if (!member) {
        return member;
    }
    const auto has = [&member](const std::string& role) {
        return std::ranges::count(member->claims.roles, role) > 0;
    };
    for (const std::string& role : options.removed) {
        // A typo must not look like success, but a repeated command may.
        if (!has(role) && facts.key_revoked_before(envelope::role_key(member->name, role)) == 0) {
            return base::Error{"no-route",
                               member->name + " has no role " + role + ", so nothing was changed"};
        }
    }
    if (std::ranges::all_of(options.added, has) && options.removed.empty()) {
        return member;
    }
    const auto change = enrollment::change_roles(*member, options.added, options.removed, facts);
    const base::Result<void> done =
        change ? carry_out_role_change(*change, folder, router, options.router.timeout)
               : change.error();
    return done ? base::Result<enrollment::Member>(change->member) : done.error();
}

// Returns false if the member is unreachable.
base::Result<bool> await_roles(const enrollment::Member& member, client::Runtime& runtime,
                               client::Client& router, base::Duration timeout) {
    constexpr base::Duration poll_interval = std::chrono::milliseconds(200);
    for (const base::Instant until = runtime.now() + timeout; runtime.now() < until;) {
        const base::Result<MeshFacts> mesh = read_mesh_facts(router, timeout);
        if (!mesh) {
            return mesh.error();
        }
        if (const auto proved = proved_roles(*mesh, member.name);
            !proved || *proved == member.claims.roles) {
            return proved.has_value();
        }
        runtime.wait_until([] { return false; }, runtime.now() + poll_interval);
    }
    return base::Error{"timeout", "the change is stored, but " + member.name +
                                      " hasn't proved its new roles yet: see its log"};
}

void print_roles(const enrollment::Member& member, bool as_json) {
    const envelope::Claims& claims = member.claims;
    if (as_json) {
        print(console::json_line({{"schema", "jetway.roles/1"},
                                  {"machineId", member.name},
                                  {"roles", claims.roles},
                                  {"ephemeral", claims.is_ephemeral},
                                  {"tokenId", claims.token}}) +
              "\n");
    } else {
        print(console::printable(member.name) +
              (claims.roles.empty() ? " has no roles"
                                    : " has these roles: " + name_list(claims.roles)) +
              "\n");
    }
}

int run_roles(const RolesOptions& options) {
    if (const base::Result<void> valid = check_roles_options(options); !valid) {
        return fail_setup(valid.error());
    }
    int exit_code = exit_yes;
    client::Runtime runtime;
    const auto router = reach_router(runtime, options.router, exit_code);
    const auto folder = router ? IssuerFolder::open(options.file, exit_code) : nullptr;
    if (!folder) {
        return exit_code;
    }
    const base::Result<enrollment::Member> member = update_roles(options, *folder, *router);
    if (!member) {
        return fail_setup(member.error());
    }
    const base::Result<bool> is_done =
        options.has_changes() ? await_roles(*member, runtime, *router, options.router.timeout)
                              : base::Result<bool>(true);
    if (!is_done) {
        return fail_setup(is_done.error());
    }
    if (!*is_done && member->claims.is_ephemeral) {
        complain(member->name +
                 " is unreachable, so its roles are unknown. Check the spelling: only these have "
                 "ended: " +
                 name_list(options.removed));
    } else if (!*is_done) {
        complain(member->name +
                 " is unreachable: removed roles have ended, and it gets its new certificate when "
                 "it is back");
    }
    if (*is_done || !member->claims.is_ephemeral) {  // otherwise its other roles aren't known
        print_roles(*member, options.json);
    }
    return !options.has_changes() || confirm_at_standby(*router, options.router.timeout)
               ? exit_yes
               : exit_some_missing;
}

}  // namespace

void add_roles(CLI::App& verb, Context& context) {
    verb.footer(
        "Run it at the issuer. A removed role ends at once, also if the machine is off.\n"
        "The machine fetches its new certificate by itself.\n\n"
        "Examples:\n"
        "  sudo jetway roles laptop\n"
        "  sudo jetway roles laptop --add admin --remove guest");
    const auto options = std::make_shared<RolesOptions>();
    options->router.timeout = std::chrono::seconds(15);
    verb.add_option("MACHINE", options->name, "the member")->required();
    verb.add_option("--add", options->added, "give it this role; may be repeated")
        ->type_name("ROLE")
        ->allow_extra_args(false);
    verb.add_option("--remove", options->removed, "take this role away; may be repeated")
        ->type_name("ROLE")
        ->allow_extra_args(false);
    verb.add_flag("--json", options->json, "print JSON");
    add_file_option(verb, options->file);
    add_router_options(verb, options->router);
    verb.callback([options, &context] { context.exit_code = run_roles(*options); });
}

}  // namespace jetway::cli
