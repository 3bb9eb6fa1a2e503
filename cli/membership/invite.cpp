// `jetway invite`: makes a token, and leaves its invitation where the issuer's router finds it.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>

#include "base/hex.h"
#include "base/in_quotes.h"
#include "base/units.h"
#include "cli/deployment_file.h"
#include "cli/membership/invite_warnings.h"
#include "cli/membership/machine_setup.h"
#include "cli/options.h"
#include "cli/verbs.h"
#include "envelope/address.h"
#include "envelope/digest.h"
#include "envelope/pattern.h"
#include "protocols/enrollment/admission.h"
#include "protocols/enrollment/ephemeral.h"
#include "protocols/enrollment/token.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/certificates/mesh_copies.h"
#include "runtime/io/files/file.h"
#include "runtime/io/sockets/listener.h"

namespace jetway::cli {

namespace {

struct InviteOptions {
    std::string name;
    std::string file = packaged_deployment;
    std::vector<std::string> addresses;
    std::vector<std::string> hosts;
    std::vector<std::string> roles;
    envelope::Limits limits;
    bool is_ephemeral = false;
    std::uint64_t uses = 1;
    base::Duration expires = std::chrono::hours(1);
    base::Duration lifetime{};
};

base::Result<void> check_invited_name(const InviteOptions& options) {
    constexpr std::size_t hosts_max = 8;  // each signed record carries the certificate
    for (const std::string& host : options.hosts) {
        const bool is_numeric = host.find_first_not_of("0123456789.") == std::string::npos;
        if ((is_numeric || !envelope::valid_name(host)) && io::canonical_ip(host).empty()) {
            return base::Error{"usage",
                               "--host " + base::in_quotes(host) +
                                   ": expected a DNS name or an IP address, without a port"};
        }
    }
    if (options.hosts.size() > hosts_max) {
        return base::Error{"usage", "--host: expected at most " + std::to_string(hosts_max)};
    }
    if (const auto roles = enrollment::checked_roles(options.roles); !roles) {
        return roles.error();
    }
    if (const base::Result<void> valid = enrollment::check_limits(options.limits); !valid) {
        return valid.error();
    }
    if (options.is_ephemeral) {
        return options.hosts.empty()
                   ? enrollment::check_ephemeral_pattern(options.name)
                   : base::Error{"usage", "ephemeral members have no host names: leave out --host"};
    }
    if (options.name.find('*') != std::string::npos) {
        return envelope::valid_name_pattern(options.name)
                   ? base::Result<void>()
                   : base::Error{"usage", base::in_quotes(options.name) +
                                              ": expected a pattern of names such as `edge-*`"};
    }
    if (options.uses > 1) {
        return base::Error{"usage",
                           "one name is for one machine: with --uses, give a pattern such "
                           "as 'edge-*'"};
    }
    return enrollment::check_machine_name(options.name);
}

base::Result<std::vector<base::Address>> token_addresses(const InviteOptions& options,
                                                         const config::MachineConfig& machine) {
    const daemon::CaFolder folder(ca_folder_of(machine, options.file));
    const std::string standby = folder.appointment().value_or(enrollment::Appointment()).standby;
    std::vector<std::string> texts = options.addresses;
    const auto add = [&texts](const std::string& text, std::size_t most) {
        const base::Result<base::Address> address = base::parse_address(text);
        if (address && address->is_encrypted() && texts.size() < most &&
            std::ranges::count(texts, text) == 0) {
            texts.push_back(text);
        }
    };
    if (texts.empty()) {
        std::vector<std::string> own = folder.words_of("addresses/" + machine.name);
        std::ranges::transform(machine.seeds, std::back_inserter(own), &base::Address::text);
        for (const std::string& text : own) {
            add(text, enrollment::Token::addresses_max - (standby.empty() ? 0 : 2));
        }
    }
    for (const std::string& text : folder.words_of("addresses/" + standby)) {
        add(text, enrollment::Token::addresses_max);
    }
    // mesh.yml announces the new address of an issuer that moves.
    if (options.addresses.empty()) {
        const auto combined = daemon::with_stored_mesh_file(machine, io::folder_of(options.file));
        for (const base::Address& seed : combined.seeds) {
            add(seed.text(), enrollment::Token::addresses_max);
        }
    }
    if (texts.empty()) {
        return base::Error{"usage", options.file +
                                        " has no `seeds` with TLS: say with --address "
                                        "where other machines reach the issuer"};
    }
    return parse_issuer_addresses(texts);
}

base::Result<enrollment::Token> make_invitation(const InviteOptions& options,
                                                const config::MachineConfig& machine) {
    constexpr std::size_t secret_bytes = 16;
    const std::string& issuer = machine.security.issuer;
    if (issuer.empty()) {
        return base::Error{
            "usage",
            options.file + " has no `security.issuer`: " +
                (is_replaceable(options.file) ? "run `jetway init` first"
                 : machine.security.complete()
                     ? "write `issuer: MACHINE` there, for the machine that has ca.key, and reload"
                     : "move it away, and run `jetway init`")};
    }
    const daemon::CaFolder folder(ca_folder_of(machine, options.file));
    const AsOwnerOf owner(ca_folder_of(machine, options.file));
    const base::Result<io::Issuer> ca = folder.issuer();
    if (!ca) {
        return ca.error().code == "ENOENT" && machine.name != issuer
                   ? base::Error{"forbidden", "only " + issuer + " has the CA: invite there"}
                   : ca.error();
    }
    if (const base::Result<void> valid = daemon::check_ca_is_valid(ca->certificate()); !valid) {
        return valid.error();
    }
    const auto addresses = token_addresses(options, machine);
    const base::Result<std::string> ca_text = folder.ca_text();
    const auto revocations = folder.revocations();
    if (!addresses || !ca_text || !revocations) {
        return !addresses ? addresses.error() : !ca_text ? ca_text.error() : revocations.error();
    }
    if (const auto free = folder.check_name_is_free(options.name, *revocations, options.hosts);
        !free) {
        return free.error();
    }
    const enrollment::Token token{.addresses = *addresses,
                                  .issuer = issuer,
                                  .ca_hash = envelope::sha256_hex(base::as_bytes(*ca_text)),
                                  .secret = io::random_secret(secret_bytes)};
    const std::int64_t now = daemon::unix_seconds();
    folder.remove_invitations_expired_before(now - enrollment::kept_after_expiry);
    std::vector<std::string> texts;
    std::ranges::transform(*addresses, std::back_inserter(texts), &base::Address::text);
    const base::Result<void> stored = folder.store_invitation(
        base::to_hex(token.secret),
        {.name = options.name,
         .expires = now + std::chrono::ceil<std::chrono::seconds>(options.expires).count(),
         .uses_left = options.uses,
         .hosts = options.hosts,
         .roles = *enrollment::checked_roles(options.roles),
         .is_ephemeral = options.is_ephemeral,
         .uses = options.uses,
         .salt = base::to_hex(io::random_secret(secret_bytes)),
         .limits =
             options.limits == envelope::Limits{} ? std::nullopt : std::optional(options.limits),
         .lifetime = options.lifetime / std::chrono::seconds(1),
         .made = now,
         .ca_hash = token.ca_hash,
         .addresses = texts,
         .has_seeds = options.addresses.empty()});
    return stored ? base::Result<enrollment::Token>(token) : stored.error();
}

int invite_machine(const InviteOptions& options) {
    if (const base::Result<void> valid = check_invited_name(options); !valid) {
        return fail_setup(valid.error());
    }
    if (options.expires <= base::Duration::zero()) {
        return fail_setup({"usage", "--expires: expected a time above 0, such as 1h"});
    }
    if (options.lifetime != base::Duration{} && options.lifetime < std::chrono::seconds(10)) {
        return fail_setup({"usage", "--lifetime: expected at least 10s, such as 7d"});
    }
    int exit_code = exit_yes;
    const std::optional<config::Deployment> deployment = read_deployment(options.file, exit_code);
    if (!deployment) {
        return exit_code;
    }
    const config::MachineConfig machine =
        with_appointment(own_machine_of(*deployment), options.file);
    const base::Result<enrollment::Token> token = make_invitation(options, machine);
    if (!token) {
        return fail_setup(token.error());
    }
    warn_if_unusable(*token, machine, options.file, options.addresses.empty());
    warn_of_rights(*token, machine, options.file);
    if (options.is_ephemeral) {
        complain(
            "start a worker with the token below: JETWAY_JOIN_TOKEN=TOKEN jetway agent -- COMMAND");
    }
    complain(
        (options.is_ephemeral ? "or run this on " : "run this on ") +
        (options.uses == 1 ? options.name : "up to " + std::to_string(options.uses) + " machines") +
        " within " + base::format_duration(options.expires) + ", and keep it secret:");
    print("sudo jetway join " + enrollment::token_text(*token) + "\n");
    return exit_yes;
}

}  // namespace

void add_invite(CLI::App& verb, Context& context) {
    verb.footer(
        "Run it on the machine of `jetway init`. It prints the line for the new machine.\n"
        "Without --call or --offer, that machine may call and offer every open service.\n"
        "With only --call, it can offer nothing, which suits a laptop.\n\n"
        "Examples:\n"
        "  sudo jetway invite laptop --call '*'\n"
        "  sudo jetway invite store\n"
        "  sudo jetway invite 'edge-*' --uses 200 --expires 7d > token\n"
        "  sudo jetway invite 'gpu-*' --ephemeral --uses 1000 --offer render --call archive");
    const auto options = std::make_shared<InviteOptions>();
    verb.add_option("NAME", options->name, "the new machine, or a pattern with *")->required();
    verb.add_option("--uses", options->uses, "how many machines can join with the token")
        ->capture_default_str()
        ->check(CLI::Range(1, 1'000'000));
    add_duration(verb, "--expires", options->expires, "how long the token is valid");
    add_duration(
        verb, "--lifetime", options->lifetime,
        "how long its certificates are valid; 0 for the default, which is 24h if ephemeral");
    verb.add_option("--address", options->addresses,
                    "where the new machine reaches this one; the seeds by default")
        ->type_name("HOST:PORT")
        ->allow_extra_args(false);
    verb.add_option("--host", options->hosts,
                    "a DNS name or IP address for the new machine's certificate; may be repeated")
        ->type_name("HOST")
        ->allow_extra_args(false);
    verb.add_option("--role", options->roles, "a role for access rules; may be repeated")
        ->type_name("ROLE")
        ->allow_extra_args(false);
    verb.add_option(
            "--offer", options->limits.offer,
            "confine the machines, and let them offer this service or pattern; may be repeated")
        ->type_name("SERVICE")
        ->allow_extra_args(false);
    verb.add_option(
            "--call", options->limits.call,
            "confine the machines, and let them call this service or pattern; may be repeated")
        ->type_name("SERVICE")
        ->allow_extra_args(false);
    verb.add_flag("--ephemeral", options->is_ephemeral,
                  "the issuer names the machines, and the mesh forgets them when they stop");
    add_file_option(verb, options->file);
    verb.callback([options, &context] { context.exit_code = invite_machine(*options); });
}

}  // namespace jetway::cli
