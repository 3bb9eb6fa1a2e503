// `jetway certs`: makes a CA for a deployment, and a certificate for each machine.
#include <arpa/inet.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>
#include <set>

#include "base/in_quotes.h"
#include "cli/deployment_file.h"
#include "cli/output.h"
#include "cli/verbs.h"
#include "envelope/address.h"
#include "protocols/enrollment/validity.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/io/files/file.h"
#include "runtime/io/files/file_lock.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/tls/certificate.h"
#include "runtime/io/tls/issuer.h"
#include "runtime/io/tls/tls_context.h"

namespace jetway::cli {

namespace {

constexpr std::int64_t day = 24 * 60 * 60;
constexpr std::int64_t soon = 30 * day;
constexpr const char* ca_name_prefix = "Jetway CA ";
constexpr std::int64_t ca_days = 3650;
constexpr std::int64_t clocks_differ =
    60 * 60;  // seconds; certificates are valid that much earlier
constexpr std::size_t max_file = std::size_t{1} << 20U;
constexpr unsigned for_all = 0644;
constexpr const char* next_ca_file = "ca.pem.next";

struct CertsOptions {
    std::string file;
    std::string out;
    std::vector<std::string> machines;  // that the file has only as `*`
    std::int64_t days = 365;
    bool force = false;
};

// The names and addresses that a certificate must contain.
struct Needs {
    std::vector<std::string> names;  // the machine's own name first
    std::vector<std::string> addresses;
};

bool is_ip(const std::string& host) {
    in6_addr bytes{};
    return inet_pton(AF_INET, host.c_str(), &bytes) == 1 ||
           inet_pton(AF_INET6, host.c_str(), &bytes) == 1;
}

// Routers check a machine's name, and tools check the host that they connect to. A host with the
// name of another machine is left out: the certificate would be valid for both.
Needs needs_of(const config::MachineConfig& machine, const config::Deployment& deployment) {
    std::set<std::string> hosts;
    for (const config::MachineConfig& other : deployment.machines) {
        for (const config::LinkConfig& link : other.links) {
            if (link.has_address && link.peer == machine.name) {
                hosts.insert(link.address.host);
            }
        }
    }
    for (const config::Address& address : machine.listen) {
        hosts.insert(address.host);
    }
    for (const config::LocalTerminalConfig& local : machine.locals) {
        if (!local.address.is_unix_socket()) {
            hosts.insert(local.address.host);
        }
    }
    Needs needs{{machine.name}, {}};
    for (const std::string& written : hosts) {
        const std::string host = written.substr(0, written.find('%'));
        if (config::is_wildcard_host(host) || host == machine.name) {
            continue;
        }
        if (is_ip(host)) {
            needs.addresses.push_back(host);
        } else if (deployment.find(host) != nullptr) {
            complain("the host " + host + " of " + machine.name +
                     " is also the name of another machine, so the certificate leaves it out");
        } else {
            needs.names.push_back(host);
        }
    }
    return needs;
}

class Certs {
public:
    explicit Certs(const CertsOptions& options)
        : options_(options),
          out_(options.out),
          now_(static_cast<std::int64_t>(io::wall_clock_ms() / 1000)) {}

    base::Result<void> make(const config::Deployment& deployment) {
        if (base::Result<void> made = io::make_private_folder(out_); !made) {
            return made;
        }
        const base::Result<io::FileLock> lock = io::lock_file(out_);
        if (const base::Result<void> done = lock ? finish_ca() : lock.error(); !done) {
            return done;
        }
        if (const base::Result<void> done = open_ca(); !done) {
            return done;
        }
        auto revocations = daemon::CaFolder(out_).revocations();
        if (!revocations) {
            return revocations.error();
        }
        revocations_ = std::move(*revocations);
        for (const config::MachineConfig& machine : deployment.machines) {
            if (machine.name == "ca") {
                return base::Error{"usage",
                                   "a machine can't be named `ca`, because the CA's files have "
                                   "that name"};
            }
            if (const base::Result<void> done =
                    make_one(machine.name, needs_of(machine, deployment));
                !done) {
                return done;
            }
        }
        return io::sync_folder(out_);  // a run that was cut off may have made what this one keeps
    }

    const std::string& said() const { return said_; }

private:
    std::string path(const std::string& file) const { return (out_ / file).string(); }

    bool there(const std::string& file) const {
        std::error_code ignored;
        return std::filesystem::exists(out_ / file, ignored);
    }

    base::Result<void> write(const std::string& name, const io::Issued& pem) {
        if (const auto key = io::write_key_file(path(name + ".key"), pem.key); !key) {
            return key;
        }
        return io::write_file(path(name + ".pem"), pem.certificate, for_all);
    }

    void say(const std::string& verb, const std::string& name, std::int64_t until,
             const std::string& why) {
        said_ += verb + " " + path(name + ".pem") + ", valid until " + io::date_of(until) +
                 (why.empty() ? "" : ": " + why) + "\n";
    }

    // A new CA's certificate waits under another name until its key is written. So the next run
    // can complete the pair, or go on with the former one.
    base::Result<void> finish_ca() {
        const auto pem = io::read_file(path(next_ca_file), max_file);
        const auto key = io::read_file(path("ca.key"), max_file);
        return pem && key && io::Issuer::load({*pem, *key})
                   ? io::rename_file(path(next_ca_file), path("ca.pem"))
                   : base::Result<void>();
    }

    base::Result<void> open_ca() {
        if (there("ca.pem") || there("ca.key")) {
            const auto pem = io::read_file(path("ca.pem"), max_file);
            if (!pem) {
                return pem.error();
            }
            const auto key = io::read_file(path("ca.key"), max_file);
            if (!key) {
                return base::Error{key.error().code,
                                   key.error().detail +
                                       ": restore the CA's key, or remove ca.pem too to make a "
                                       "new CA and new certificates"};
            }
            auto ca = io::Issuer::load({*pem, *key});
            if (!ca) {
                return base::Error{"certificate",
                                   path("ca.pem") + " and ca.key: " + ca.error().detail};
            }
            // The key of a CA that another program has made is never overwritten.
            const io::Certificate facts = ca->certificate();
            const bool is_foreign = !facts.common_name.starts_with(ca_name_prefix);
            if (is_foreign && facts.not_after <= now_) {
                return base::Error{"certificate",
                                   path("ca.pem") + " expired " + io::date_of(facts.not_after) +
                                       ": renew it, or remove it and ca.key to make a new CA"};
            }
            if (facts.not_before > now_) {
                return daemon::check_ca_is_valid(facts);
            }
            if (is_foreign || facts.not_after - now_ >= soon) {
                ca_ = std::move(*ca);
                ca_until_ = facts.not_after;
                say("kept", "ca", ca_until_, "");
                return {};
            }
        }
        const enrollment::Validity validity =
            enrollment::new_ca_validity(now_, std::max(ca_days, options_.days) * day);
        ca_until_ = validity.until;
        auto made = io::Issuer::make({.name = ca_name_prefix + io::date_of(now_),
                                      .names = {},
                                      .addresses = {},
                                      .from = validity.from,
                                      .until = ca_until_});
        if (!made) {
            return made.error();
        }
        ca_ = std::move(*made);
        say("made", "ca", ca_until_, "every machine needs it");
        base::Result<void> done =
            io::write_file(path(next_ca_file), ca_->pem().certificate, for_all);
        done = done ? io::write_key_file(path("ca.key"), ca_->pem().key) : done;
        return done ? io::rename_file(path(next_ca_file), path("ca.pem")) : done;
    }

    // Why the existing certificate can't be kept; empty if it can.
    std::string why_anew(const std::string& name, const Needs& needs) const {
        if (!there(name + ".pem") || !there(name + ".key")) {
            return "it was not there";
        }
        const auto pem = io::read_file(path(name + ".pem"), max_file);
        const auto facts = io::read_certificate(path(name + ".pem"));
        if (!pem || !facts) {
            return "the old file was not a certificate";
        }
        if (daemon::is_revoked(*facts, revocations_)) {
            return "the old one is revoked";
        }
        if (options_.force) {
            return "because of --force";
        }
        if (facts->not_after - now_ < soon) {
            return "the old one " + std::string(facts->not_after < now_ ? "expired " : "expires ") +
                   io::date_of(facts->not_after);
        }
        if (facts->not_before > now_ + enrollment::clock_skew_max) {
            return "the old one is not valid before " + io::date_and_time_of(facts->not_before);
        }
        if (!io::TlsContext::load({path("ca.pem"), path(name + ".pem"), path(name + ".key")}) &&
            ::access(path(name + ".key").c_str(), R_OK) == 0) {
            return "the old key doesn't belong to the certificate";
        }
        if (!ca_->has_signed(*pem)) {
            return "the old one was not made by this CA";
        }
        const bool all =
            std::all_of(needs.names.begin(), needs.names.end(),
                        [&](const auto& one) {
                            return facts->names_dns(one) ||
                                   std::ranges::count(facts->hosts, one) > 0;
                        }) &&
            std::all_of(needs.addresses.begin(), needs.addresses.end(), [&](const auto& one) {
                return std::find(facts->addresses.begin(), facts->addresses.end(), one) !=
                       facts->addresses.end();
            });
        return all ? "" : "its names or addresses have changed";
    }

    base::Result<void> make_one(const std::string& name, const Needs& needs) {
        const std::string why = why_anew(name, needs);
        if (why.empty()) {
            const auto facts = io::read_certificate(path(name + ".pem"));
            say("kept", name, facts ? facts->not_after : 0, "");
            return {};
        }
        const std::int64_t until = std::min(ca_until_, now_ + options_.days * day);
        const std::int64_t from =
            enrollment::after_revocations(revocations_, name, now_ - clocks_differ);
        if (from > now_ + enrollment::clock_skew_max) {
            complain("warning: a revocation covers all certificates of " + name + " until " +
                     io::date_and_time_of(from) + ", so the new one begins then: check the clock");
        }
        const auto issued = ca_->issue({.name = name,
                                        .names = needs.names,
                                        .addresses = needs.addresses,
                                        .from = from,
                                        .until = until});
        if (!issued) {
            return issued.error();
        }
        say("made", name, until, why);
        return write(name, *issued);
    }

    const CertsOptions& options_;
    std::filesystem::path out_;
    std::int64_t now_;
    std::optional<io::Issuer> ca_;
    std::int64_t ca_until_ = 0;
    std::vector<envelope::Revocation> revocations_;
    std::string said_;
};

// The folder as the deployment file would name it: relative, if it is below the file.
std::string folder_for_file(const CertsOptions& options) {
    namespace fs = std::filesystem;
    std::error_code failed;
    const fs::path base = fs::weakly_canonical(fs::absolute(options.file, failed), failed);
    const fs::path out = fs::weakly_canonical(fs::absolute(options.out, failed), failed);
    const fs::path relative = out.lexically_relative(base.parent_path());
    return relative.empty() || *relative.begin() == ".." ? out.string() : relative.string();
}

int certs(const CertsOptions& options) {
    int exit_code = exit_yes;
    auto deployment = read_deployment(options.file, exit_code);
    if (!deployment) {
        return exit_code;
    }
    for (const std::string& name : options.machines) {
        auto machine = envelope::valid_name(name) ? deployment->machine(name) : std::nullopt;
        if (!machine) {
            complain("--machine " + base::in_quotes(name) + ": expected a machine of " +
                     options.file + ", or any machine name if the file has `*`");
            return exit_code_of("usage");
        }
        if (deployment->find(name) == nullptr) {
            deployment->machines.push_back(std::move(*machine));
        }
    }
    const bool has_issuer = deployment->others && !deployment->others->security.issuer.empty();
    if (deployment->others && options.machines.empty() && !has_issuer) {
        complain("the machines of `*` get no certificate: name each of them with --machine");
    }
    Certs all(options);
    const base::Result<void> made = all.make(*deployment);
    print(all.said());
    if (!made) {
        complain(made.error().detail);
        return exit_code_of(made.error().code);
    }
    if (has_issuer && options.machines.empty()) {
        return exit_yes;  // the issuer gives the machines their certificates
    }
    print(
        "\nCopy ca.pem, MACHINE.pem and MACHINE.key to each machine. Keep ca.key here, and keep it "
        "secret: it makes certificates for any machine.\n"
        "To load new certificates, send SIGHUP to the routers.\n");
    const bool configured =
        std::all_of(deployment->machines.begin(), deployment->machines.end(),
                    [](const auto& machine) { return machine.security.complete(); });
    if (!configured) {
        print("\nAdd this to " + options.file +
              " to encrypt all links between machines:\n\n"
              "security:\n  certificates: " +
              folder_for_file(options) + "\n  network: tls\n");
    }
    return exit_yes;
}

}  // namespace

void add_certs(CLI::App& verb, Context& context) {
    verb.footer(
        "Run it again to renew certificates that expire within 30 days, or that lack a name\n"
        "or address of their machine. Everything else is kept.\n\n"
        "Examples:\n"
        "  jetway certs deployment.yml --out certs\n"
        "  jetway certs deployment.yml --out certs --force --days 90");
    const auto options = std::make_shared<CertsOptions>();
    verb.add_option("FILE", options->file, "the deployment file")->required();
    verb.add_option("--out", options->out, "the folder for the certificates")
        ->required()
        ->type_name("DIR");
    verb.add_option("--machine", options->machines,
                    "also for this machine, which the file has as `*`; may be repeated")
        ->type_name("NAME")
        ->allow_extra_args(false);
    verb.add_option("--days", options->days, "how long the certificates are valid")
        ->capture_default_str()
        ->check(CLI::Range(1, 36'500));
    verb.add_flag("--force", options->force, "reissue all certificates, but keep the CA");
    verb.callback([options, &context] { context.exit_code = certs(*options); });
}

}  // namespace jetway::cli
