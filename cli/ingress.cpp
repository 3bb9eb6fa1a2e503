// `jetway ingress`: the way in for HTTP requests from outside. It keeps a HAProxy up to date with a
// routing file.
#include <algorithm>
#include <csignal>
#include <filesystem>
#include <list>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "base/listen_address.h"
#include "cli/file_watch.h"
#include "cli/find_router.h"
#include "cli/http_messages.h"
#include "cli/ingress_options.h"
#include "cli/ingress_questions.h"
#include "cli/mesh_services.h"
#include "cli/options.h"
#include "cli/output.h"
#include "cli/plane_link.h"
#include "cli/presence.h"
#include "cli/queued_output.h"
#include "cli/verbs.h"
#include "config/yaml.h"
#include "faces/console/moment.h"
#include "faces/console/text.h"
#include "runtime/haproxy/control.h"
#include "runtime/io/file.h"
#include "runtime/io/process.h"
#include "runtime/io/signals.h"
#include "runtime/io/state_file.h"

namespace jetway::cli {

namespace {

// What HAProxy is to know.
struct Rules {
    ingress::Routing routing{};
    std::string text{};          // as it was written; empty if there are no rules yet
    std::string loaded{};        // when it came
    std::string certificates{};  // FileWatch::state()
};

class Ingress {
public:
    Ingress(const IngressOptions& options, ingress::Site site)
        : options_(options),
          folder_(site.folder),
          haproxy_(runtime_.loop(), std::move(site), !options.no_start),
          signals_(runtime_.loop(), {SIGINT, SIGTERM}, [this](int) { ended_ = true; }),
          look_(runtime_.loop(), [this] { look(); }),
          retry_(runtime_.loop(), [this] { apply(); }),
          file_(options.file),
          certificates_(options.certificate) {
        for (const std::string& file : std::set{last_rules(), last_rules_file(folder_)}) {
            const auto durable = file == options.kept_rules ? io::Durable::yes : io::Durable::no;
            copies_.emplace_back(runtime_.loop(),
                                 io::StateFile::Options{.path = file, .durable = durable},
                                 [](const base::Error& why) { complain(why.detail); });
        }
    }

    // Ends after a signal, or at once if there are no rules that can be used.
    int run() {
        look();
        if (wanted_ == nullptr) {
            take_last();
        }
        runtime_.wait_until([this] { return ended_; }, base::never);
        if (accepted_ != nullptr && options_.parent == 0) {
            complain("HAProxy goes on with these rules. To stop it: jetway ingress --stop");
        }
        return exit_code_;
    }

    // Follows a control plane instead of a file.
    void follow(const base::Address& plane, transport::Security security) {
        plane_ = std::make_unique<PlaneLink>(
            runtime_.loop(), plane, std::move(security),
            [this] {
                return envelope::write_json(
                    {{"ingress", io::host_name()},
                     {"version", accepted_ != nullptr ? accepted_->routing.version : ""}});
            },
            [this](const std::string& text) {
                waits_ = true;
                take(text, "the control plane's rules");
            });
    }

private:
    // --- Where rules come from

    // The folder is gone after a reboot, so the copy in `state` comes first.
    std::string last_rules() const {
        return options_.kept_rules.empty() ? last_rules_file(folder_) : options_.kept_rules;
    }

    void look() {
        constexpr base::Duration between_looks = std::chrono::seconds(1);
        look_.set(runtime_.loop().now() + between_looks);
        if (!options_.certificate.empty() && certificates_.has_changed() && wanted_ != nullptr) {
            Rules rules = *wanted_;
            rules.certificates = certificates_.state();
            want(std::move(rules));
        }
        if (messages_ != nullptr && messages_->fault()) {
            messages_ = nullptr;
            follow_mesh(wanted_->routing);
        }
        if (lacks_router_ && choose_router(options_.router.socket, read_environment())) {
            follow_mesh(wanted_->routing);
            apply();
        }
        if (const auto text = options_.file.empty() ? std::nullopt : file_.read_if_changed()) {
            take(*text, options_.file);
        }
    }

    void take_last() {
        const base::Result<std::string> text = io::read_file(last_rules(), config::max_yaml_bytes);
        if (text && take(*text, last_rules())) {
            complain("the last good rules are in use");
        } else if (plane_ == nullptr) {
            end(exit_invalid);
        } else if (!text) {
            want({});  // HAProxy says that there are no rules yet
        }
    }

    // Returns false if the rules make no sense. Then the earlier ones stay.
    bool take(const std::string& text, const std::string& from) {
        config::Problems problems;
        std::optional<ingress::Routing> routing = ingress::parse_routing(text, problems);
        if (routing) {
            for (const config::Problem& warning : problems.take_warnings()) {
                complain("warning: " + config::format(warning, from));
            }
            want({.routing = std::move(*routing),
                  .text = text,
                  .loaded = console::timestamp(std::chrono::system_clock::now()),
                  .certificates = certificates_.state()});
            return true;
        }
        envelope::Json lines = envelope::Json::array();
        for (const config::Problem& problem : problems.take()) {
            lines.push_back(config::format(problem, from));
            complain(config::format(problem, from));
        }
        if (accepted_ != nullptr) {
            complain("the rules from before stay in use");
        }
        answer_plane({{"accepted", false}, {"problems", std::move(lines)}});
        return false;
    }

    // The control plane gets one answer to each of its messages.
    void answer_plane(const envelope::Json& what) {
        if (std::exchange(waits_, false)) {
            plane_->say(envelope::write_json(what));
        }
    }

    // --- What the mesh has to do with them

    void follow_mesh(const ingress::Routing& routing) {
        std::set<std::string> services;
        for (const auto& [name, placement] : routing.placements) {
            services.insert(placement.services.begin(), placement.services.end());
        }
        const bool needs_router =
            !services.empty() || !routing.services.empty() || !options_.machine.empty();
        if (needs_router && !access_) {
            int ignored = exit_yes;
            access_ = find_router(options_.router, ignored);
            lacks_router_ = !access_;
            if (lacks_router_) {
                return;
            }
            io::raise_most_open_files();
            presence_.emplace(runtime_, *access_);
        }
        if (!routing.services.empty() && messages_ == nullptr) {
            messages_ =
                std::make_unique<HttpMessages>(runtime_, *access_, folder_ + "/messages.sock");
            if (messages_->fault()) {
                complain("requests for /svc: " + messages_->fault()->detail);
            }
        }
        if (messages_ != nullptr) {
            messages_->allow(routing.services);
        }
        if (!services.empty() && mesh_ == nullptr) {
            mesh_ =
                std::make_unique<MeshServices>(runtime_, *access_, folder_, [this] { apply(); });
        }
        if (mesh_ != nullptr) {
            mesh_->follow(services);
        }
    }

    // --- How HAProxy gets them

    void want(Rules rules) {
        wanted_ = std::make_shared<const Rules>(std::move(rules));
        follow_mesh(wanted_->routing);
        apply();
    }

    void apply() {
        again_ = applying_;
        if (wanted_ == nullptr || applying_ || (mesh_ != nullptr && !mesh_->is_ready())) {
            return;
        }
        applying_ = true;
        haproxy_.set_certificate_state(wanted_->certificates);
        haproxy_.apply(wanted_->routing, mesh_ != nullptr ? mesh_->servers() : ingress::Servers(),
                       wanted_->loaded, [this, rules = wanted_](const auto& done) {
                           applying_ = false;
                           done ? on_accepted(rules, *done) : on_refused(rules, done.error());
                       });
    }

    void on_refused(const std::shared_ptr<const Rules>& rules, const base::Error& why) {
        if (std::exchange(complained_, why.detail) != why.detail) {
            complain(why.detail);
        }
        // An errno name, as for a full disk, says nothing against the rules.
        if (why.code.starts_with('E') && (accepted_ != nullptr || plane_ != nullptr)) {
            return retry_.set(runtime_.loop().now() + std::chrono::seconds(1));
        }
        answer_plane({{"accepted", false}, {"problems", {why.detail}}});
        if (wanted_ != rules) {
            return apply();  // there are newer ones
        }
        if (accepted_ != nullptr && accepted_ != rules) {
            complain("the rules from before stay in use");
            wanted_ = accepted_;  // its files must come back
            return apply();
        }
        if (accepted_ == nullptr && plane_ == nullptr && why.code != "no-haproxy") {
            return end(exit_negative);
        }
        retry_.set(runtime_.loop().now() + std::chrono::seconds(1));
    }

    void on_accepted(const std::shared_ptr<const Rules>& rules, haproxy::Control::Change change) {
        complained_.clear();
        const std::shared_ptr<const Rules> before = std::exchange(accepted_, rules);
        if (presence_) {
            presence_->tell(rules->routing.version);
        }
        if (!rules->text.empty()) {
            answer_plane({{"accepted", true}, {"version", rules->routing.version}});
        }
        if (before == nullptr || before->text != rules->text) {
            tell(*rules, change);
        }
        if (again_) {
            apply();
        }
    }

    // HAProxy has other rules than before.
    void tell(const Rules& rules, haproxy::Control::Change change) {
        const std::string how = change == haproxy::Control::Change::keys ? "\n"
                                : change == haproxy::Control::Change::reloaded
                                    ? " (HAProxy reloaded)\n"
                                    : " (HAProxy started)\n";
        if (rules.text.empty()) {
            return print("no rules yet" + how);
        }
        for (io::StateFile& copy : copies_) {
            copy.save(rules.text);
        }
        const ingress::Routing& routing = rules.routing;
        print("table " + (routing.version.empty() ? "without a version" : routing.version) + ": " +
              console::format_plural(routing.keys.size(), "key") + ", " +
              console::format_plural(routing.placements.size(), "placement") + how);
    }

    void end(ExitCode code) {
        exit_code_ = code;
        ended_ = true;
    }

    const IngressOptions& options_;
    const std::string folder_;
    client::Runtime runtime_;
    QueuedOutput output_{runtime_.loop()};
    std::list<io::StateFile> copies_;        // of the last good rules
    std::shared_ptr<const Rules> wanted_;    // null before the first good ones
    std::shared_ptr<const Rules> accepted_;  // those that HAProxy has
    std::optional<RouterAccess> access_;
    std::optional<Presence> presence_;
    std::unique_ptr<MeshServices> mesh_;
    std::unique_ptr<HttpMessages> messages_;
    std::unique_ptr<PlaneLink> plane_;
    haproxy::Control haproxy_;
    io::Signals signals_;
    io::Timer look_;
    io::Timer retry_;
    FileWatch file_;
    FileWatch certificates_;
    std::string complained_;
    bool waits_ = false;         // the control plane, for an answer
    bool lacks_router_ = false;  // the rules need one, and there is none yet
    bool applying_ = false;
    bool again_ = false;  // something has changed since
    bool ended_ = false;
    int exit_code_ = exit_yes;
};

int run_ingress(const IngressOptions& options) {
    ingress::Site site{.folder = std::filesystem::absolute(options.folder), .listen = {}};
    if (!options.certificate.empty()) {
        site.certificate = std::filesystem::absolute(options.certificate);
    }
    for (const std::string& text : options.listen) {
        using Scheme = envelope::InstanceAddress::Scheme;
        const auto address = envelope::parse_instance_address(base::with_listen_host(text));
        if (!address || (address->scheme != Scheme::http && address->scheme != Scheme::https)) {
            complain("--listen: expected an address such as http://0.0.0.0:8080, not " +
                     console::escaped(text));
            return exit_usage;
        }
        if (address->scheme == Scheme::https && options.certificate.empty()) {
            complain("--listen " + text +
                     " needs --certificate, a file with a certificate and its key");
            return exit_usage;
        }
        site.listen.push_back(*address);
    }
    if (const base::Result<void> made = io::make_own_folder(site.folder); !made) {
        return fail("the folder for HAProxy", made.error());
    }
    // Whoever reaches its sockets reaches the mesh with our rights.
    std::filesystem::permissions(site.folder, std::filesystem::perms::owner_all);
    // https:// sorts last. If it is there, http:// only redirects.
    std::string address;
    for (const envelope::InstanceAddress& listener : site.listen) {
        address = std::max(address, listener.text());
    }
    if (const auto kept = io::write_file(ingress_address_file(site.folder), address, 0600); !kept) {
        return fail("the folder for HAProxy", kept.error());
    }
    Ingress ingress(options, std::move(site));
    if (!options.plane.empty()) {
        const base::Result<base::Address> plane = base::parse_address(options.plane);
        if (!plane || !plane->is_websocket()) {
            complain("--control-plane: expected ws://HOST:PORT or wss://HOST:PORT, not " +
                     console::escaped(options.plane));
            return exit_usage;
        }
        transport::Security security;
        if (plane->is_encrypted()) {
            auto tls = io::TlsContext::load({.ca = options.router.ca,
                                             .certificate = options.router.cert,
                                             .key = options.router.key});
            if (!tls) {
                complain(tls.error().detail);
                return exit_usage;
            }
            security = {.tls = std::move(*tls), .machine = options.router.tls_name};
        }
        ingress.follow(*plane, std::move(security));
    }
    return ingress.run();
}

// Ends the HAProxy that `jetway ingress` has started.
int stop_haproxy(const IngressOptions& options) {
    io::Loop loop;
    int exit_code = exit_yes;
    const haproxy::Command command(
        loop, options.folder + "/master.sock", "show proc\n", [&](const auto& processes) {
            const std::size_t line = processes ? processes->find('\n') : std::string::npos;
            if (line == std::string::npos) {
                complain("no HAProxy runs with the folder " + options.folder);
                exit_code = exit_negative;
            } else if (::kill(std::stoi(processes->substr(line + 1)), SIGTERM) != 0) {
                complain("this user may not stop HAProxy");
                exit_code = exit_not_permitted;
            }
            loop.stop();
        });
    loop.run();
    return exit_code;
}

}  // namespace

void add_ingress(CLI::App& verb, Context& context) {
    verb.footer(
        "Puts several web applications behind one address. The header X-Routing-Key says which\n"
        "one gets a request, and FILE lists the keys. Changes are used\n"
        "within a second. HAProxy carries the requests. It is a process of its own, and goes on\n"
        "when this command ends.\n\n"
        "Examples:\n"
        "  jetway ingress config/routing.json\n"
        "  jetway ingress config/routing.json --listen http://0.0.0.0:80\n"
        "  jetway ingress config/routing.json --listen https://0.0.0.0:443 --certificate site.pem\n"
        "  jetway ingress deployment.yml --machine machine-a\n"
        "  jetway ingress status      # the version of the routing file at each machine\n"
        "  jetway ingress --stop");
    const auto options = std::make_shared<IngressOptions>();
    CLI::Option* file = verb.add_option("FILE", options->file, "the routing file, JSON or YAML");
    verb.add_option("--listen", options->listen,
                    "where to take requests, http:// or https://HOST:PORT")
        ->type_name("URL")
        ->capture_default_str();
    verb.add_option("--folder", options->folder, "for HAProxy's files and sockets")
        ->type_name("DIR")
        ->capture_default_str();
    verb.add_option("--certificate", options->certificate,
                    "that browsers see, for https://: a PEM file with its key, or a folder of them")
        ->type_name("PATH");
    CLI::Option* plane = verb.add_option("--control-plane", options->plane,
                                         "take the rules from there, not from FILE")
                             ->type_name("URL");
    verb.add_flag("--no-start", options->no_start, "don't start HAProxy: something else does");
    CLI::Option* stop = verb.add_flag("--stop", options->stop, "stop HAProxy");
    add_router_options(verb, options->router);
    verb.add_option("--machine", options->machine,
                    "take the rules and all addresses from this machine's `ingress` in the "
                    "deployment file, which is then FILE")
        ->type_name("NAME")
        ->needs(file);
    // Hidden, for `jetway up`.
    verb.add_option("--map-loopback", options->map_loopback)->group("");
    verb.add_option("--parent", options->parent)->group("");
    verb.callback([options, file, plane, stop, &context] {
        if (file->count() + plane->count() + stop->count() != 1) {
            complain("ingress: expected one of FILE, --control-plane and --stop");
            context.exit_code = exit_usage;
            return;
        }
        if (options->file == "status") {
            context.exit_code = show_ingress_status(options->router);
            return;
        }
        if (!options->machine.empty() && !read_ingress(*options, context.exit_code)) {
            return;
        }
        if (options->parent != 0 && !io::end_with_parent(options->parent)) {
            return;
        }
        context.exit_code = options->stop ? stop_haproxy(*options) : run_ingress(*options);
        if (options->parent != 0) {
            stop_haproxy(*options);
        }
    });
}

}  // namespace jetway::cli
