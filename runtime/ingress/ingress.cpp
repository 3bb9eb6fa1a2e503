#include "runtime/ingress/ingress.h"

#include <algorithm>
#include <csignal>
#include <list>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "base/units.h"
#include "config/yaml.h"
#include "faces/console/moment.h"
#include "faces/console/text.h"
#include "faces/ingress/placements.h"
#include "runtime/haproxy/access_sweep.h"
#include "runtime/haproxy/control.h"
#include "runtime/ingress/endpoint_resolver.h"
#include "runtime/ingress/file_watch.h"
#include "runtime/ingress/http_messages.h"
#include "runtime/ingress/mesh_services.h"
#include "runtime/ingress/plane_link.h"
#include "runtime/ingress/presence.h"
#include "runtime/ingress/span_relay.h"
#include "runtime/io/files/file.h"
#include "runtime/io/files/state_file.h"
#include "runtime/io/loop/signals.h"
#include "runtime/io/processes/orphan_reaper.h"
#include "runtime/io/processes/process.h"

namespace jetway::ingress {

namespace {

// What HAProxy is to know.
struct Rules {
    Routing routing{};
    std::string text{};          // as it was written; empty if there are no rules yet
    std::string loaded{};        // when it came
    std::string certificates{};  // FileWatch::state()
};

// True if a part of the policy can only apply to a whole placement.
bool has_placement_settings(const services::Policy& policy) {
    return policy.needs_http() || policy.retry != services::Retry() ||
           policy.timeout > base::Duration{} || policy.key == services::Policy::Key::header ||
           policy.breaker.pending > 0;
}

class Ingress {
public:
    Ingress(client::Runtime& runtime, const RunOptions& options, const Output& output)
        : options_(options),
          site_(options.site),
          folder_(options.site.folder),
          runtime_(runtime),
          output_(output),
          haproxy_(runtime_.loop(), {folder_},
                   options.starts_haproxy ? haproxy::Control::Start::detached
                                          : haproxy::Control::Start::never),
          sweep_(runtime_.loop(), {folder_}, local_access_),
          resolver_(runtime_.loop(), output, [this] { apply(); }),
          signals_(runtime_.loop(), {SIGINT, SIGTERM}, [this](int) { ended_ = true; }),
          look_(runtime_.loop(), [this] { look(); }),
          retry_(runtime_.loop(), [this] { apply(); }),
          retry_refused_(runtime_.loop(), [this] { want(Rules(*refused_)); }),
          file_(options.file, output),
          certificates_(options.site.certificate, output) {
        for (const std::string& file : std::set{last_rules(), last_rules_file(folder_)}) {
            const auto durable = file == options.kept_rules ? io::Durable::yes : io::Durable::no;
            copies_.emplace_back(runtime_.loop(),
                                 io::StateFile::Options{.path = file, .durable = durable},
                                 [this](const base::Error& why) { output_.complain(why.detail); });
        }
        set_tracing(options.site.tracing);
    }

    // Ends after a signal, or at once if there are no rules that can be used.
    Ending run() {
        look();
        if (wanted_ == nullptr) {
            take_last();
        }
        runtime_.wait_until([this] { return ended_; }, base::never);
        return failure_.value_or(accepted_ != nullptr ? Ending::serving : Ending::idle);
    }

    // Follows a control plane instead of a file.
    void follow(const base::Address& plane, transport::Security security) {
        plane_ = std::make_unique<PlaneLink>(
            runtime_.loop(), output_, plane, std::move(security),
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
        if (!options_.site.certificate.empty() && certificates_.has_changed() &&
            wanted_ != nullptr) {
            want(retry_refused_.is_set() ? *refused_ : *wanted_);
        }
        if (messages_ != nullptr && messages_->fault()) {
            messages_ = nullptr;
            follow_mesh(wanted_->routing);
        }
        if (lacks_router_ && options_.has_router()) {
            follow_mesh(wanted_->routing);
            apply();
        }
        if (const auto text = options_.file.empty() ? std::nullopt : file_.read_if_changed()) {
            take(*text, options_.file);
        }
        if (const auto settings = options_.poll_tracing ? options_.poll_tracing() : std::nullopt;
            settings && (settings->endpoint != site_.tracing.endpoint ||
                         settings->sampled_per_million != site_.tracing.sampled_per_million)) {
            set_tracing(*settings);
            apply();
        }
    }

    // The relay stays when tracing is turned off, because an old HAProxy process still writes to it.
    void set_tracing(const tracing::Options& settings) {
        site_.tracing = settings;
        if (spans_) {
            spans_->set_endpoint(settings.endpoint);
        } else if (settings.is_on()) {
            spans_.emplace(runtime_.loop(), site_, options_.machine, output_);
        }
    }

    void take_last() {
        const base::Result<std::string> text = io::read_file(last_rules(), config::max_yaml_bytes);
        if (text && take(*text, last_rules())) {
            output_.complain("the last good rules are in use");
        } else if (plane_ == nullptr) {
            end(Ending::invalid_rules);
        } else if (!text) {
            want({});  // HAProxy says that there are no rules yet
        }
    }

    // Returns false if the rules make no sense. Then the earlier ones stay.
    bool take(const std::string& text, const std::string& from) {
        config::Problems problems;
        // The control plane has refused those that it could.
        const bool is_change = wanted_ != nullptr && plane_ == nullptr && text != wanted_->text;
        std::optional<Routing> routing =
            parse_routing(text, problems, is_change ? DeadRules::refuse : DeadRules::warn);
        if (routing) {
            refused_delay_ = {};
            for (const config::Problem& warning : problems.take_warnings()) {
                output_.complain("warning: " + config::format(warning, from));
            }
            want({.routing = std::move(*routing),
                  .text = text,
                  .loaded = console::timestamp(std::chrono::system_clock::now())});
            return true;
        }
        envelope::Json lines = envelope::Json::array();
        for (const config::Problem& problem : problems.take()) {
            lines.push_back(config::format(problem, from));
            output_.complain(config::format(problem, from));
        }
        if (accepted_ != nullptr) {
            output_.complain("the rules from before stay in use");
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

    void follow_mesh(const Routing& routing) {
        std::set<std::string> services;
        for (const auto& [name, placement] : routing.placements) {
            services.insert(placement.services.begin(), placement.services.end());
        }
        const bool needs_router =
            !services.empty() || !routing.services.empty() || options_.needs_router;
        if (needs_router && !access_) {
            access_ = options_.find_router();
            lacks_router_ = !access_;
            if (lacks_router_) {
                return;
            }
            io::raise_most_open_files();
            presence_.emplace(runtime_, *access_, output_);
        }
        if (!routing.services.empty() && messages_ == nullptr) {
            messages_ =
                std::make_unique<HttpMessages>(runtime_, *access_, folder_ + "/messages.sock");
            if (messages_->fault()) {
                output_.complain("requests for /svc: " + messages_->fault()->detail);
            }
        }
        if (messages_ != nullptr) {
            messages_->allow(routing.services);
        }
        if (!services.empty() && mesh_ == nullptr) {
            mesh_ = std::make_unique<MeshServices>(runtime_, *access_, output_, folder_,
                                                   [this] { apply(); });
        }
        if (mesh_ != nullptr) {
            services.merge(local_access_.services());
            mesh_->follow(services);
            mesh_->set_via_router(routing.is_via_router);
        }
    }

    // --- How HAProxy gets them

    void want(Rules rules) {
        retry_refused_.cancel();
        rules.certificates = certificates_.state();
        wanted_ = std::make_shared<const Rules>(std::move(rules));
        follow_mesh(wanted_->routing);
        resolver_.follow(wanted_->routing);
        apply();
    }

    void apply() {
        again_ = applying_;
        if (wanted_ == nullptr || applying_ || (mesh_ != nullptr && !mesh_->is_ready()) ||
            !resolver_.is_ready()) {
            return;
        }
        applying_ = true;
        Site site = site_;
        site.certificate_state = wanted_->certificates;
        HaproxyConfig config =
            haproxy_config(wanted_->routing, site,
                           mesh_ != nullptr ? mesh_->services() : Services(), resolver_.resolved());
        config.map = haproxy_map(wanted_->routing, wanted_->loaded);
        const bool sweeps =
            mesh_ != nullptr && local_access_.update(config.backends, mesh_->services());
        haproxy_.apply(std::move(config), [this, sweeps, rules = wanted_](const auto& done) {
            if (sweeps) {  // even if HAProxy keeps its old configuration
                sweep_.start();
            }
            applying_ = false;
            done ? on_accepted(rules, *done) : on_refused(rules, done.error());
        });
    }

    void on_refused(const std::shared_ptr<const Rules>& rules, const base::Error& why) {
        constexpr base::Duration refused_delay_min = std::chrono::seconds(2);
        constexpr base::Duration refused_delay_max = std::chrono::minutes(1);
        if (std::exchange(complained_, why.detail) != why.detail) {
            output_.complain(why.detail);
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
            // The cause may pass: a port is in use, a certificate is half written.
            refused_delay_ = std::clamp(2 * refused_delay_, refused_delay_min, refused_delay_max);
            output_.complain("the rules from before stay in use; the next try is in " +
                             base::format_duration(refused_delay_));
            refused_ = rules;
            retry_refused_.set(runtime_.loop().now() + refused_delay_);
            wanted_ = accepted_;  // its files must come back
            follow_mesh(wanted_->routing);
            return apply();
        }
        if (accepted_ == nullptr && plane_ == nullptr && why.code != "no-haproxy") {
            return end(Ending::refused);
        }
        retry_.set(runtime_.loop().now() + std::chrono::seconds(1));
    }

    void on_accepted(const std::shared_ptr<const Rules>& rules, haproxy::Control::Change change) {
        complained_.clear();
        if (change != haproxy::Control::Change::keys) {
            local_access_.on_reloaded(runtime_.loop().now());
            if (haproxy_.has_failed_self_test()) {
                output_.complain("warning: " + std::string(haproxy::unsteered_retries));
            }
        }
        const std::shared_ptr<const Rules> before = std::exchange(accepted_, rules);
        if (rules == wanted_ && before != rules) {
            resolver_.keep_only(rules->routing);
        }
        if (mesh_ != nullptr) {
            warn_of_ignored_rules(rules->routing);
        }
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

    void warn_of_ignored_rules(const Routing& routing) {
        for (const auto& [name, placement] : routing.placements) {
            for (const std::string& service : placement.services) {
                const auto known = mesh_->services().find(service);
                if (known != mesh_->services().end() &&
                    has_placement_settings(known->second.policy) &&
                    policy_service(placement).empty() && warned_.emplace(name, service).second) {
                    output_.complain(
                        "warning: the rules and retries of " + service + " don't hold in " + name +
                        ", which has other endpoints, too: give it `policy_from: " + service + "`");
                }
            }
        }
    }

    // HAProxy has other rules than before.
    void tell(const Rules& rules, haproxy::Control::Change change) {
        const std::string how = change == haproxy::Control::Change::keys ? "\n"
                                : change == haproxy::Control::Change::reloaded
                                    ? " (HAProxy reloaded)\n"
                                    : " (HAProxy started)\n";
        if (rules.text.empty()) {
            return output_.print("no rules yet" + how);
        }
        for (io::StateFile& copy : copies_) {
            copy.save(rules.text);
        }
        const Routing& routing = rules.routing;
        output_.print("table " + (routing.version.empty() ? "without a version" : routing.version) +
                      ": " +
                      (routing.routes.empty()
                           ? ""
                           : console::format_plural(routing.routes.size(), "route") + ", ") +
                      console::format_plural(routing.keys.size(), "key") + ", " +
                      console::format_plural(routing.placements.size(), "placement") + how);
    }

    void end(Ending failure) {
        failure_ = failure;
        ended_ = true;
    }

    const RunOptions& options_;
    Site site_;  // with the current tracing settings
    const std::string folder_;
    client::Runtime& runtime_;
    const Output& output_;
    std::list<io::StateFile> copies_;        // of the last good rules
    std::shared_ptr<const Rules> wanted_;    // null before the first good ones
    std::shared_ptr<const Rules> accepted_;  // those that HAProxy has
    std::shared_ptr<const Rules> refused_;   // newer ones that it hasn't taken
    std::optional<client::RouterAccess> access_;
    std::optional<Presence> presence_;
    std::unique_ptr<MeshServices> mesh_;
    std::unique_ptr<HttpMessages> messages_;
    std::unique_ptr<PlaneLink> plane_;
    std::optional<SpanRelay> spans_;
    haproxy::Control haproxy_;
    LocalAccess local_access_;
    haproxy::AccessSweep sweep_;
    EndpointResolver resolver_;
    io::Signals signals_;
    io::OrphanReaper orphans_{runtime_.loop()};
    io::Timer look_;
    io::Timer retry_;
    io::Timer retry_refused_;
    base::Duration refused_delay_{};
    FileWatch file_;
    FileWatch certificates_;
    std::set<std::pair<std::string, std::string>> warned_;  // placements and services
    std::string complained_;
    bool waits_ = false;         // the control plane, for an answer
    bool lacks_router_ = false;  // the rules need one, and there is none yet
    bool applying_ = false;
    bool again_ = false;  // something has changed since
    bool ended_ = false;
    std::optional<Ending> failure_;
};

}  // namespace

Ending run(client::Runtime& runtime, const RunOptions& options, const Output& output) {
    Ingress ingress(runtime, options, output);
    if (options.plane) {
        ingress.follow(*options.plane, options.plane_security);
    }
    return ingress.run();
}

}  // namespace jetway::ingress
