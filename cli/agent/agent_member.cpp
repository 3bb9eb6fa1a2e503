#include "cli/agent/agent_member.h"

#include <algorithm>
#include <random>
#include <set>
#include <thread>

#include "base/backoff.h"
#include "cli/agent/agent_supervisor.h"
#include "cli/membership/join_client.h"
#include "cli/output.h"
#include "envelope/claims.h"
#include "router/router.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/listeners.h"
#include "runtime/io/files/file.h"
#include "runtime/io/lookup/lookup.h"
#include "runtime/io/sockets/listener.h"
#include "terminal/backoff.h"

namespace jetway::cli {

namespace {

// Paths start at the agent's folder. The router's file also has the options of this start.
constexpr const char* agent_joined_file = "./deployment.yml";
constexpr const char* agent_router_file = "./router.yml";

// Looks at the running router, and tells the supervisor what it must do.
class AgentWatch {
public:
    AgentWatch(const AgentMember& member, const io::Certificate& certificate)
        : member_(member), name_(certificate.subject()), expires_(certificate.not_after) {}

    base::Duration operator()(const router::Router& router, base::Instant now) {
        started_at_ = std::min(started_at_, now);
        if (!is_ready_ && knows_mesh(router.gossip(), now)) {
            is_ready_ = true;
            if (member_.router.log_level != "error") {
                complain("connected as " + name_ + ", with JETWAY_SOCKET=" + member_.router.socket);
            }
            for (const router::ConfiguredService& service : router.options().services) {
                if (const auto why = router.options().access.why_not_offer(service.name, name_)) {
                    complain("warning: the server of --register gets no calls, because " + *why);
                }
            }
            notify_supervisor(member_.supervisor, AgentNotice::ready);
        }
        if (now == started_at_ || (!router.gossip().links().empty() && !has_expired())) {
            check_delay_ = interval_max;
            check_at_ = now + 2 * interval_max;
        } else if (now >= check_at_) {
            check_delay_ = base::next_backoff(check_delay_, interval_max, check_delay_max);
            check_at_ = now + check_delay_;
            notify_supervisor(member_.supervisor, AgentNotice::needs_check);
        }
        why_not_ready_ = find_why_not_ready(router);
        if (is_drained(router, now)) {
            notify_supervisor(member_.supervisor, AgentNotice::drained);
        }
        return is_ready_ ? interval_max
                         : std::clamp((now - started_at_) / 10, interval_min, interval_max);
    }

    // Empty if the agent can carry calls.
    std::string why_not_ready() const { return why_not_ready_; }

private:
    static constexpr base::Duration interval_min = std::chrono::milliseconds(5);
    static constexpr base::Duration interval_max = std::chrono::seconds(1);
    static constexpr base::Duration check_delay_max = std::chrono::seconds(30);
    static constexpr base::Duration catalog_timeout = std::chrono::seconds(5);

    // Catalogs follow the routes. The timeout is for one that never comes.
    bool knows_mesh(const gossip::Gossip& gossip, base::Instant now) {
        if (std::ranges::none_of(gossip.links(), [&gossip](const auto& one) {
                return gossip.heard_whole(one.link);
            })) {
            heard_at_ = base::never;
            return false;
        }
        heard_at_ = std::min(heard_at_, now);
        bool has_all = true;
        gossip.for_each_selected([&](std::string_view machine, const auto&) {
            has_all = has_all && gossip.has_catalog(machine);
        });
        return has_all || now >= heard_at_ + catalog_timeout;
    }

    // An unhealthy server doesn't count, because the other servers and the forwards still work.
    const char* find_why_not_ready(const router::Router& router) {
        bool has_route = false;
        router.gossip().for_each_selected([&has_route](std::string_view, const auto& route) {
            has_route = has_route || !gossip::is_suspect(route.cost);
        });
        if (!is_ready_ || !has_route) {
            return "no route to the mesh";
        }
        has_checked_servers_ = has_checked_servers_ || !awaits_first_check(router);
        if (!has_checked_servers_) {
            return "checking the servers";
        }
        return has_expired() ? "the certificate has expired" : "";
    }

    static bool awaits_first_check(const router::Router& router) {
        using services::Registration;
        return std::ranges::any_of(
            router.services().registrations().services(), [](const auto& service) {
                return std::ranges::count(service.second, Registration::not_checked,
                                          &Registration::reason) > 0;
            });
    }

    // A command closes its own connections only when it gets the signal.
    bool is_drained(const router::Router& router, base::Instant now) const {
        const auto* drain = router.services().drains().all();
        const auto is_awaited = [this](const router::StreamUse* use) {
            return use->purpose != router::StreamUse::Purpose::router &&
                   (use->is_server() || !member_.has_command);
        };
        return drain != nullptr && drain->ending && now >= drain->since + member_.drain_delay &&
               std::ranges::none_of(router.stream_ends().uses(), is_awaited);
    }

    bool has_expired() {
        if (daemon::unix_seconds() > expires_) {
            const auto renewed = io::read_certificate(
                NewMachine{agent_joined_file}.certificates_folder() + "/" + name_ + ".pem");
            expires_ = renewed ? renewed->not_after : expires_;
        }
        return daemon::unix_seconds() > expires_;
    }

    const AgentMember& member_;
    std::string name_;
    std::int64_t expires_;
    bool is_ready_ = false;
    bool has_checked_servers_ = false;
    const char* why_not_ready_ = "starting";
    base::Instant started_at_ = base::never;
    base::Instant heard_at_ = base::never;
    base::Instant check_at_ = base::never;
    base::Duration check_delay_{};
};

// After the command's end, the router is still the owner of the jobs that the command has sent, and
// may keep answers through an outage.
class UnfinishedJobs {
public:
    bool operator()(const router::Router& router, bool is_urgent, base::Instant now) {
        since_ = std::min(since_, now);
        const router::JobKeeper& keeper = router.calls().jobs();
        const auto is_awaited = [](const auto& job) {
            return !job.second.is_cancelled && job.second.request.is_hairpin();
        };
        const bool has_jobs =
            keeper.answers().is_sending_large() ||
            (!is_urgent &&
             (router.calls().pools().waiting() > 0 ||
              std::ranges::any_of(keeper.owned().jobs(), is_awaited) ||
              (keeper.answers().has_one_under_way() && now < since_ + answer_timeout)));
        if (has_jobs && now >= since_ + notice_delay && !std::exchange(has_said_, true)) {
            complain(
                "the command has ended, and the agent waits for the outcomes of its jobs. "
                "SIGTERM or Ctrl-C gives them up");
        }
        return has_jobs;
    }

private:
    static constexpr base::Duration notice_delay = std::chrono::seconds(2);
    static constexpr base::Duration answer_timeout = std::chrono::minutes(1);

    base::Instant since_ = base::never;
    bool has_said_ = false;
};

// A host name can have addresses that this machine lacks.
base::Result<std::unique_ptr<io::Listener>> open_trial_listener(io::Loop& loop,
                                                                const io::Endpoint& at) {
    const auto endpoints = io::look_up_now(at, std::chrono::seconds(5));
    if (!endpoints) {
        return endpoints.error();
    }
    for (const io::Endpoint& one : *endpoints) {
        auto listener = io::Listener::open(loop, one, [](std::unique_ptr<io::Stream>) {});
        if (listener || listener.error().code == "EADDRINUSE" || &one == &endpoints->back()) {
            return listener;
        }
    }
    return base::Error{"ENOENT", at.text() + " has no address"};
}

daemon::WantedListener monitor_listener(const base::Address& at,
                                        std::function<std::string()> why_not_ready) {
    transport::Target target(at);
    target.left_free = daemon::kept_for_neighbours;
    return {.serves = daemon::Serves::admin,
            .target = target,
            .entrance = {.any_name = !base::is_loopback_host(at.host),
                         .is_monitor = true,
                         .why_not_ready = std::move(why_not_ready)}};
}

// The log shares standard error with the command. A program at a forward sees only a reset, so its
// user needs the reason. A link that ends in an orderly way is no news.
base::Report::Level level_for_agent(const base::Report& report) {
    using Level = base::Report::Level;
    const auto has = [&report](const std::string& key, const std::string& value) {
        return std::ranges::count(report.fields, std::pair(key, value)) > 0;
    };
    if (report.event == base::event::link_down && has("code", "shutdown")) {
        return Level::info;
    }
    const bool is_refusal = (report.event == "stream refused" && !has("to", "router")) ||
                            (report.event == "refused" && has("terminal", "forwards")) ||
                            report.event == "proxy request refused";
    return is_refusal ? Level::warning : report.level;
}

// Finds what would keep the router from starting, before the token is used.
base::Result<void> check_agent_router(const AgentMember& member) {
    const config::Checked checked = config::parse_deployment(member.deployment("agent"));
    if (!checked.deployment) {
        return base::Error{"usage", checked.problems.front().text};
    }
    const config::MachineConfig machine = *checked.deployment->machine("agent");
    if (const auto open = config::insecure_listeners(machine); !open.empty()) {
        return base::Error{
            "usage",
            open.front().text() +
                " would be open to other hosts without encryption: use a loopback address, "
                "or name the clients of a forward or proxy with --trusted-network"};
    }
    io::Loop loop;
    std::vector<std::unique_ptr<io::Listener>> listeners;
    auto all = daemon::wanted_listeners(machine, member.router.socket, false);
    if (member.monitor) {
        all.push_back(monitor_listener(*member.monitor, {}));
    }
    for (const auto& wanted : all) {
        auto listener = open_trial_listener(loop, wanted.target.endpoint);
        if (!listener) {
            const base::Error& why = listener.error();
            return base::Error{why.code,
                               why.detail + (why.code == "ENAMETOOLONG" ? ": see --socket" : "")};
        }
        listeners.push_back(std::move(*listener));
    }
    return {};
}

base::Result<JoinOutcome> join_as_agent(const AgentMember& member, JoinRequest::Rejoin rejoin) {
    base::Result<JoinOutcome> joined =
        join_machine({.setup = {.file = agent_joined_file, .machine = member.machine, .listen = {}},
                      .token = member.token,
                      .relays = false,
                      .listens = false,
                      .rejoin = rejoin});
    if (!joined && joined.error().code == "EEXIST") {
        return base::Error{
            "EEXIST",
            member.folder.path() +
                " belongs to another mesh, or is damaged: remove it, or choose another --state"};
    }
    if (joined && joined->journal) {
        if (envelope::read_claims(joined->certificate.uris).is_ephemeral) {
            static_cast<void>(
                io::write_file(AgentFolder::ephemeral_mark, "", 0600, io::Durable::no));
        }
        joined->journal->finish();
    }
    return joined;
}

base::Result<io::Certificate> wait_to_join(const AgentMember& member, JoinRequest::Rejoin rejoin) {
    constexpr unsigned attempts_per_message = 16;
    base::Random random(std::random_device{}());
    terminal::Backoff backoff;
    for (unsigned attempt = 0;; ++attempt) {
        const base::Result<JoinOutcome> joined = join_as_agent(member, rejoin);
        if (joined) {
            const std::string ignored = ignored_part_of(member.token, member.machine, *joined);
            if (!ignored.empty() && rejoin != JoinRequest::Rejoin::never) {
                complain("warning: " + ignored);
            }
            return joined->certificate;
        }
        if (joined.error().cause.code != issuer_unavailable) {
            return joined.error();
        }
        if (attempt % attempts_per_message == 0) {
            complain("waiting for the issuer " + member.token.issuer + ": " +
                     joined.error().detail);
        }
        std::this_thread::sleep_for(backoff.next(random));
    }
}

int fail_as_agent(const AgentMember& member, const base::Error& error) {
    if (error.cause.code == base::cause::revoked) {
        complain(error.detail +
                 ", so the agent stops. To join as a new member, use a new token, or remove " +
                 member.folder.path());
        return agent_exit_revoked;
    }
    // The paths in such errors are relative to the folder.
    static const std::set<std::string> file_errors{"EACCES", "EDQUOT", "EEXIST",  "EIO",   "EISDIR",
                                                   "ENOENT", "ENOSPC", "ENOTDIR", "EPERM", "EROFS"};
    const bool has_relative_path = file_errors.contains(error.code);
    complain((has_relative_path ? "in " + member.folder.path() + ": " : "") + error.detail);
    return error.code.empty() ? exit_negative : exit_code_of(error.code);
}

}  // namespace

int AgentMember::run_router(bool is_restart) const {
    using Rejoin = JoinRequest::Rejoin;
    base::Result<void> done = folder.enter();
    done = done && !is_restart ? check_agent_router(*this) : done;
    const base::Result<io::Certificate> certificate =
        done ? wait_to_join(*this, is_restart ? Rejoin::never : Rejoin::with_another_token)
             : done.error();
    done = certificate ? io::write_file(agent_router_file, deployment(certificate->subject()), 0600,
                                        io::Durable::no)
                       : certificate.error();
    if (!done) {
        return fail_as_agent(*this, done.error());
    }
    daemon::RunOptions options = router;
    options.file = agent_router_file;
    AgentWatch watch(*this, *certificate);
    options.watch = std::ref(watch);
    std::optional<daemon::WantedListener> listener;
    if (monitor) {
        listener = monitor_listener(*monitor, [&watch] { return watch.why_not_ready(); });
        options.monitor = &*listener;
    }
    options.drains_on_signal = true;
    options.is_needed = UnfinishedJobs();
    options.level_of = level_for_agent;
    return daemon::run(options);
}

int AgentMember::check() const {
    const base::Result<void> entered = folder.enter();
    const base::Result<JoinOutcome> joined =
        entered ? join_as_agent(*this, JoinRequest::Rejoin::never) : entered.error();
    if (joined) {
        return joined->journal ? agent_exit_renewed : exit_yes;
    }
    // Only the issuer's refusal is final. A wrong certificate can be that of a captive portal.
    if (joined.error().code == "forbidden") {
        return fail_as_agent(*this, joined.error());
    }
    complain("waiting for a new certificate: " + joined.error().detail);
    return exit_yes;
}

}  // namespace jetway::cli
