#include "cli/agent/agent_watch.h"

#include <algorithm>

#include "base/backoff.h"
#include "base/plain_text.h"
#include "cli/output.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/io/tls/issuer.h"

namespace jetway::cli {

namespace {

std::atomic<AgentWatch*> watch_of_process{nullptr};

bool awaits_first_check(const router::Router& router) {
    using services::Registration;
    return std::ranges::any_of(
        router.services().registrations().services(), [](const auto& service) {
            return std::ranges::count(service.second, Registration::not_checked,
                                      &Registration::reason) > 0;
        });
}

}  // namespace

// The event loop handles signals after sockets, so it could see a job's failure before its cause.
AgentWatch::AgentWatch(const AgentMember& member, io::Loop& loop, daemon::Server& server)
    : member_(member), loop_(loop), server_(server), departure_(member, loop, server) {
    watch_of_process = this;
    struct sigaction action {};
    action.sa_flags = SA_RESTART;
    action.sa_handler = [](int) {
        if (AgentWatch* watch = watch_of_process) {
            watch->on_stop_signal();
        }
    };
    ::sigaction(SIGTERM, &action, nullptr);
    timer_.set(loop.now());
}

AgentWatch::~AgentWatch() {
    watch_of_process = nullptr;
}

void AgentWatch::look() {
    constexpr base::Duration interval_min = std::chrono::milliseconds(5);
    constexpr base::Duration interval_max = std::chrono::seconds(1);
    constexpr base::Duration check_delay_max = std::chrono::seconds(30);
    const base::Instant now = loop_.now();
    const bool has_link = !router_.gossip().links().empty();
    if (!is_ready_ && knows_mesh()) {
        on_ready();
    }
    note_issuer_addresses();
    if (member_.board.has_new_certificate.exchange(false)) {
        server_.take_certificate(member_.board.new_certificate.get());
    }
    name_refusals_ = has_link ? 0 : name_refusals_;
    // A neighbour that loses its own name ends the link with the same code, but only once.
    if (name_refusals_ > 1) {
        on_name_taken();
    }
    if (check_at_ == base::never || (has_link && !has_expired())) {
        member_.board.checks_with_other_ca = 0;
        check_delay_ = interval_max;
        check_at_ = now + 2 * interval_max;
    } else if (now >= check_at_) {
        check_delay_ = base::next_backoff(check_delay_, interval_max, check_delay_max);
        check_at_ = now + check_delay_;
        ask_for_check();
    }
    is_ready_ ? timer_.set_next_poll(interval_max)
              : timer_.set(now + std::clamp((now - started_at_) / 10, interval_min, interval_max));
}

// An expired member has no links, so it must know these beforehand.
void AgentWatch::note_issuer_addresses() {
    std::string text;
    for (const std::string& machine :
         {server_.appointment().issuer, server_.appointment().standby}) {
        std::vector<std::string>& addresses = issuer_addresses_[machine];
        if (const auto view = router_.gossip().find(machine);
            view && view->catalog != nullptr && !view->catalog->addresses.empty()) {
            addresses = view->catalog->addresses;
        }
        for (const std::string& address : addresses) {
            text += address + " ";
        }
    }
    for (const base::Address& seed : server_.seeds()) {
        text += seed.text() + " ";
    }
    member_.board.issuer_addresses.set(text);
}

void AgentWatch::ask_for_check() const {
    AgentBoard& board = member_.board;
    const std::string certificate = base::plain_text(server_.tls()->certificate_text());
    if (is_ephemeral() && certificate != board.certificate.get()) {
        const base::Result<std::string> request = io::signing_request(server_.tls()->key_text());
        board.signing_request.set(request ? *request : "");
        board.certificate.set(certificate);
    }
    board.raise(board.needs_check);
}

bool AgentWatch::is_ephemeral() const {
    return envelope::read_claims(server_.tls()->own()->uris).is_ephemeral;
}

// Catalogs follow the routes. The timeout is for one that never comes.
bool AgentWatch::knows_mesh() {
    constexpr base::Duration catalog_timeout = std::chrono::seconds(5);
    const gossip::Gossip& gossip = router_.gossip();
    if (std::ranges::none_of(gossip.links(),
                             [&gossip](const auto& one) { return gossip.heard_whole(one.link); })) {
        heard_at_ = base::never;
        return false;
    }
    heard_at_ = std::min(heard_at_, loop_.now());
    bool has_all = true;
    gossip.for_each_selected([&](std::string_view machine, const auto&) {
        has_all = has_all && gossip.has_catalog(machine);
    });
    return has_all || loop_.now() >= heard_at_ + catalog_timeout;
}

void AgentWatch::on_ready() {
    is_ready_ = true;
    if (member_.router.log_level != "error") {
        complain("connected as " + router_.options().machine +
                 ", with JETWAY_SOCKET=" + member_.router.socket);
    }
    for (const std::string& why : forbidden_uses()) {
        complain("warning: " + why);
    }
    member_.board.raise(member_.board.is_ready);
}

void AgentWatch::on_report(const base::Report& report) {
    const std::pair<std::string, std::string> code("code", base::event::duplicate_machine);
    name_refusals_ +=
        report.event == "goodbye received" && std::ranges::count(report.fields, code) > 0 ? 1U : 0U;
}

void AgentWatch::on_name_taken() {
    const std::string& name = router_.options().machine;
    const std::string taken =
        "another machine runs as " + name + ", with a copy of " + member_.folder.path();
    if (is_ephemeral()) {
        complain(taken + ", so this agent joins as a new member");
        member_.board.is_clone = true;
        loop_.stop();
    } else if (!std::exchange(has_warned_of_name_, true)) {
        complain("warning: " + taken +
                 ". This agent waits until that one stops. To join under another name, remove the "
                 "folder");
    }
}

bool AgentWatch::has_expired() const {
    return daemon::unix_seconds() > server_.tls()->own()->not_after;
}

std::vector<std::string> AgentWatch::forbidden_uses() const {
    const router::Options& options = router_.options();
    std::vector<std::string> reasons;
    for (const std::string& service : member_.registered) {
        if (const auto why = options.access.why_not_offer(service, options.machine)) {
            reasons.push_back("the server of --register gets no calls, because " + why->text);
        }
    }
    for (const std::string& service : member_.forwarded) {
        if (const auto why = options.access.why_not_call(service, options.machine)) {
            reasons.push_back("a --forward is refused, because " + why->text);
        }
    }
    return reasons;
}

bool AgentWatch::serves() const {
    return std::ranges::any_of(router_.services().catalog(),
                               [this](const envelope::CatalogService& entry) {
                                   return entry.health == envelope::Health::up &&
                                          router_.options().access.may_offer(
                                              entry.service.name, router_.options().machine);
                               });
}

// By default, one unhealthy or forbidden server doesn't count, because the rest still works.
std::string AgentWatch::why_not_ready() {
    bool has_route = false;
    router_.gossip().for_each_selected([&has_route](std::string_view, const auto& route) {
        has_route = has_route || !gossip::is_suspect(route.cost);
    });
    if (!is_ready_ || !has_route) {
        return "no route to the mesh";
    }
    has_checked_servers_ = has_checked_servers_ || !awaits_first_check(router_);
    if (!has_checked_servers_) {
        return "checking the servers";
    }
    if (has_expired()) {
        return "the certificate has expired";
    }
    if (router_.services().drains().all() != nullptr) {
        return {};  // the router has the reason
    }
    const std::vector<std::string> forbidden = forbidden_uses();
    const bool has_other_use =
        member_.stop.has_command || member_.has_proxy ||
        forbidden.size() < member_.registered.size() + member_.forwarded.size();
    if (!forbidden.empty() && (member_.is_strict || (!has_other_use && !serves()))) {
        return forbidden.front();
    }
    const bool must_serve =
        member_.stop.has_command || (member_.forwarded.empty() && !member_.has_proxy);
    return member_.is_strict && must_serve && !serves() ? "nothing serves here yet" : "";
}

}  // namespace jetway::cli
