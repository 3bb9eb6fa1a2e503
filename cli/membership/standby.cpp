#include "cli/membership/standby.h"

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/apply/apply.h"
#include "cli/find_router.h"
#include "cli/membership/issuer_folder.h"
#include "cli/mesh_facts.h"
#include "cli/verbs.h"
#include "envelope/digest.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"
#include "runtime/client/control.h"
#include "runtime/daemon/certificates/folder_copy.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

struct StandbyOptions {
    std::string machine;
    bool accept = false;
    bool promote = false;
    bool remove = false;
    bool force = false;
    std::vector<std::string> addresses;
    std::string file = packaged_deployment;
    RouterOptions router;
};

constexpr const char* standby_risk =
    " Whoever controls that machine controls the mesh, and if it is stolen, the mesh needs a new "
    "CA.\n";

base::Result<envelope::Json> issuer_state_at(client::Client& router, const std::string& machine,
                                             base::Duration timeout) {
    const auto status = client::control(router, {"status", nullptr, machine}, timeout);
    if (!status) {
        return status.error();
    }
    return console::object_at(*status, "certificate");
}

bool await_issuer_state(client::Client& router, const std::string& machine, base::Duration timeout,
                        const std::function<bool(const envelope::Json&)>& is_reached) {
    client::Runtime& runtime = router.runtime();
    for (const base::Instant until = runtime.now() + timeout; runtime.now() < until;) {
        if (const auto state = issuer_state_at(router, machine, timeout);
            state && is_reached(*state)) {
            return true;
        }
        runtime.wait_until([] { return false; }, runtime.now() + std::chrono::milliseconds(100));
    }
    return false;
}

bool await_copy(client::Client& router, base::Duration timeout) {
    return await_issuer_state(router, {}, timeout,
                              [since = io::wall_clock_ms()](const envelope::Json& state) {
                                  return console::number_at(state, "copiedUnixMs") > since;
                              });
}

// One run of `jetway standby`. Root acts as the owner of the folder.
class StandbyCommand {
public:
    StandbyCommand(const StandbyOptions& options, const config::MachineConfig& machine,
                   client::Client& router)
        : options_(options),
          router_(router),
          self_(machine.name),
          path_(ca_folder_of(machine, options.file)),
          owner_(std::in_place, path_),
          folder_(path_),
          present_(folder_.appointment().value_or(enrollment::Appointment{
              .issuer = machine.security.issuer,
              .lifetime_seconds = static_cast<std::uint64_t>(machine.security.lifetime /
                                                             std::chrono::seconds(1))})) {}

    base::Result<void> run() {
        if (present_.issuer.empty() || router_.machine_id() != self_) {
            return base::Error{"usage",
                               "this command needs the deployment file and the router of one "
                               "member of a joined mesh"};
        }
        return options_.accept             ? accept()
               : options_.promote          ? promote()
               : options_.remove           ? remove()
               : !options_.machine.empty() ? appoint()
                                           : show();
    }

private:
    base::Result<void> show() {
        const auto here = issuer_state_at(router_, {}, timeout_);
        if (!here) {
            return here.error();
        }
        const envelope::Json& own = *here;
        const std::string issuer = console::text_at(own, "issuer");
        const std::string standby = console::text_at(own, "standby");
        if (issuer == self_ && !console::flag_at(own, "issuing") && own.contains("problem")) {
            return base::Error{"failed", console::text_at(own, "problem")};
        }
        print("The issuer is " + issuer +
              (standby.empty() ? ", and it has no standby.\n"
                               : ", and its standby is " + standby + ".\n"));
        if (standby.empty()) {
            return {};
        }
        if (const auto state = issuer_state_at(router_, issuer, timeout_);
            state && console::number_at(*state, "copiedUnixMs") > 0) {
            print("The copy was current " +
                  console::format_age(console::number_at(*state, "copyAgeMs")) + " ago.\n");
        }
        const std::string problem = problem_at(standby);
        return problem.empty() ? base::Result<void>()
                               : base::Error{"failed", "the copy is not updated" + problem};
    }

    std::string problem_at(const std::string& machine) {
        const auto state = issuer_state_at(router_, machine, timeout_);
        if (!state && state.error().code == "forbidden") {
            return {};  // by `state_readers`
        }
        const std::string problem = !state ? state.error().detail
                                    : console::flag_at(*state, "acceptsStandby")
                                        ? console::text_at(*state, "problem")
                                        : machine + " has withdrawn its consent";
        return problem.empty() ? "" : ": " + console::printable(problem);
    }

    base::Result<void> check_is_eligible(const std::string& machine) const {
        const std::optional<io::Certificate> certificate = folder_.certificate(machine);
        const envelope::Claims claims =
            certificate ? envelope::read_claims(certificate->uris) : envelope::Claims();
        if (!certificate || claims.is_ephemeral || claims.limits || machine == present_.issuer) {
            return base::Error{"usage", machine +
                                            " can't be the standby: expected a permanent member "
                                            "that is neither confined nor the issuer"};
        }
        return {};
    }

    base::Result<void> accept() const {
        const auto addresses = options_.addresses.empty()
                                   ? std::vector<base::Address>()
                                   : parse_issuer_addresses(options_.addresses);
        if (const base::Result<void> fits =
                addresses ? check_is_eligible(self_) : addresses.error();
            !fits) {
            return fits.error();
        }
        std::string text;
        for (const base::Address& address : *addresses) {
            text += address.text() + "\n";
        }
        base::Result<void> done = io::write_file(folder_.consent_path(), text, 0644);
        print(done ? self_ + " may now get the CA's key." + standby_risk + "At " + present_.issuer +
                         ", run: sudo jetway standby " + self_ + "\n"
                   : "");
        return done;
    }

    base::Result<void> publish(const daemon::CaFolder& signer,
                               const enrollment::Appointment& next) {
        const base::Result<envelope::Revocation> record = signer.sign(next);
        const auto answer =
            record ? client::control(
                         router_,
                         {"certificates",
                          {{"revoke", envelope::base64(envelope::pack_revocation(*record))}},
                          {}},
                         timeout_)
                   : record.error();
        if (!answer) {
            return answer.error();
        }
        const bool is_obeyed =
            await_issuer_state(router_, {}, timeout_, [&](const envelope::Json& state) {
                return console::flag_at(state, "issuing") && folder_.appointment() >= next &&
                       folder_.issuer();
            });
        return is_obeyed ? base::Result<void>()
                         : base::Error{"timeout", "the router has not taken its new role yet" +
                                                      problem_at(self_)};
    }

    base::Result<void> appoint() {
        const std::string& machine = options_.machine;
        if (self_ != present_.issuer) {
            return base::Error{"forbidden",
                               "only " + present_.issuer + " has the CA: run this command there"};
        }
        if (!present_.standby.empty() && present_.standby != machine) {
            return base::Error{
                "usage", present_.standby + " is the standby: first run `jetway standby --remove`"};
        }
        base::Result<void> done = check_is_eligible(machine);
        const auto state = done ? issuer_state_at(router_, machine, timeout_) : done.error();
        if (!state || !console::flag_at(*state, "acceptsStandby")) {
            return state ? base::Error{"forbidden", machine +
                                                        " has not consented: run "
                                                        "`sudo jetway standby --accept` there"}
                         : state.error();
        }
        if (const std::string key = folder_.certificate(machine).value_or(io::Certificate()).key;
            !present_.is_standby(machine, key)) {
            // Routers would ignore an appointment that a former CA has signed in the same words.
            enrollment::Appointment next = present_.with_standby(machine, key);
            if (const auto status =
                    client::control(router_, {"status", nullptr, machine}, timeout_)) {
                next.serial =
                    std::max(next.serial, console::number_at(*status, "formerRevocations") + 1);
            }
            done = publish(folder_, next);
        }
        if (!done || !await_copy(router_, timeout_)) {
            return done ? base::Error{"timeout",
                                      machine + " is appointed, but its copy is not complete yet" +
                                          problem_at(machine)}
                        : done;
        }
        print(machine + " is the standby, and has a copy of the CA's key." + standby_risk);
        const std::vector<std::string> addresses = folder_.words_of("addresses/" + machine);
        print(addresses.empty()
                  ? "It has no known address, so it can only renew. To let it admit machines, "
                    "repeat --accept there with --address.\n"
                  : "New tokens also have its address " + console::printable(addresses.front()) +
                        ", so give your fleets new ones.\n");
        return {};
    }

    base::Result<void> remove() {
        const std::string machine = self_ == present_.issuer ? present_.standby : self_;
        if (machine.empty()) {
            return base::Error{"no-route", "the issuer has no standby"};
        }
        base::Result<void> done = machine == self_
                                      ? io::remove_file(folder_.consent_path())
                                      : publish(folder_, present_.with_standby({}, {}));
        done = done && machine != self_ ? daemon::write_off_shares(folder_) : done;
        if (done) {
            const bool has_heard = await_issuer_state(
                router_, machine, std::min<base::Duration>(timeout_, std::chrono::seconds(5)),
                [](const envelope::Json& state) { return !console::flag_at(state, "issuing"); });
            print(machine + " is no longer a standby, and " +
                  (has_heard ? "has deleted its copy" : "deletes its copy when it hears of that") +
                  ". Tokens lose its share of their uses.\n");
            print(machine == self_ && present_.standby == self_
                      ? "Run this command at " + present_.issuer + ", too.\n"
                      : "");
        }
        return done;
    }

    base::Result<void> promote() {
        if (self_ == present_.issuer) {
            print(self_ + " is the issuer already.\n");
            return {};
        }
        const std::optional<std::int64_t> copied = daemon::copied_at(folder_.standby_copy());
        if (self_ != present_.standby || !copied) {
            return base::Error{
                "forbidden",
                self_ + " is no standby with a complete copy, or this user can't read it"};
        }
        if (const auto answer =
                options_.force
                    ? base::Error{}
                    : issuer_state_at(router_, present_.issuer,
                                      std::min<base::Duration>(timeout_, std::chrono::seconds(5)));
            answer || answer.error().code == "forbidden" || answer.error().code == "overloaded") {
            return base::Error{"forbidden", "the issuer " + present_.issuer +
                                                " still answers: add --force to replace it anyway"};
        }
        base::Result<void> done = publish(folder_.standby_copy(), present_.promoted());
        print(done ? self_ + " is the issuer now, with the copy of " +
                         io::date_and_time_of(*copied) +
                         ". It has no standby.\nEphemeral tokens keep this machine's share of "
                         "their uses, and all other tokens have ended.\nIf you have a mesh.yml, "
                         "apply it again here. If " +
                         present_.issuer + " is gone for good, revoke it.\n"
                   : "");
        if (const base::Result<void> kept = done ? inherit_policies() : base::Result<void>();
            !kept) {
            complain(console::printable(
                "warning: not all policies of " + present_.issuer +
                " are taken over, so set the others again: " + kept.error().detail));
        }
        return done;
    }

    // The former issuer's policies become this machine's, because its revocation would clear them.
    base::Result<void> inherit_policies() {
        owner_.reset();  // apply_again() connects to the router as the user
        const base::Result<MeshFacts> mesh = read_mesh_facts(router_, timeout_);
        if (!mesh) {
            return mesh.error();
        }
        base::Result<void> done = repeat_policies(*mesh);
        if (const auto document = read_document_at(router_, {}, timeout_);
            !done && document && *document) {
            print("To keep the policies of " + present_.issuer + ", mesh.yml is applied here.\n");
            apply_again({path_, self_}, options_.router);
            done = repeat_policies(*mesh);
        }
        return done;
    }

    base::Result<void> repeat_policies(const MeshFacts& mesh) {
        base::Result<void> done;
        for (const auto& [service, policy] : mesh.commanded) {
            if (policy.set_at == present_.issuer) {
                const envelope::Json arguments = {{"service", service}, {"policy", policy.text}};
                const auto answer = client::control(router_, {"policy", arguments, {}}, timeout_);
                done = answer || !done ? done : answer.error();
            }
        }
        return done;
    }

    const StandbyOptions& options_;
    client::Client& router_;
    base::Duration timeout_ = options_.router.timeout;
    std::string self_;
    std::string path_;
    std::optional<AsOwnerOf> owner_;
    daemon::CaFolder folder_;
    enrollment::Appointment present_;
};

int run_standby(const StandbyOptions& options) {
    int exit_code = exit_yes;
    client::Runtime runtime;
    const std::optional<config::Deployment> deployment = read_deployment(options.file, exit_code);
    const auto router = deployment ? reach_router(runtime, options.router, exit_code) : nullptr;
    if (!router) {
        return exit_code;
    }
    const base::Result<void> done =
        StandbyCommand(options, own_machine_of(*deployment), *router).run();
    return done ? exit_yes : fail_setup(done.error());
}

}  // namespace

bool confirm_at_standby(client::Client& router, base::Duration timeout) {
    const auto state = issuer_state_at(router, {}, timeout);
    const std::string standby = state ? console::text_at(*state, "standby") : "";
    if (standby.empty()) {
        return true;
    }
    if (!await_copy(router, timeout)) {
        complain("the standby " + standby +
                 " has NOT heard of it yet. It will when it reaches this machine. If you promote "
                 "it before that, repeat this command there");
        return false;
    }
    complain("the standby " + standby + " has heard of it");
    return true;
}

void add_standby(CLI::App& verb, Context& context) {
    verb.footer(
        "A standby renews certificates and admits ephemeral members while the issuer is off.\n"
        "It gets the CA's key. Without arguments, the command shows the present state.\n\n"
        "Examples:\n"
        "  sudo jetway standby --accept\n"
        "  sudo jetway standby second\n"
        "  sudo jetway standby --promote");
    const auto options = std::make_shared<StandbyOptions>();
    options->router.timeout = std::chrono::seconds(30);
    CLI::Option* name =
        verb.add_option("NAME", options->machine, "at the issuer: make this member the standby");
    CLI::Option* accept =
        verb.add_flag("--accept", options->accept, "at that member: consent to it")->excludes(name);
    verb.add_option("--address", options->addresses,
                    "where new machines reach this one; the addresses that it announces by default")
        ->type_name("HOST:PORT")
        ->allow_extra_args(false)
        ->needs(accept);
    CLI::Option* promote =
        verb.add_flag("--promote", options->promote, "at the standby: become the issuer")
            ->excludes(name, accept);
    verb.add_flag("--force", options->force, "also if the issuer still answers")->needs(promote);
    verb.add_flag("--remove", options->remove, "at either machine: end the standby's role")
        ->excludes(name, accept, promote);
    add_file_option(verb, options->file);
    add_router_options(verb, options->router);
    verb.callback([options, &context] { context.exit_code = run_standby(*options); });
}

}  // namespace jetway::cli
