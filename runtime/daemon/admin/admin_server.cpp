#include "runtime/daemon/admin/admin_server.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "envelope/json.h"
#include "faces/console/topic_views.h"
#include "protocols/http/http.h"
#include "router/connections/key_rights.h"
#include "router/connections/permissions.h"
#include "runtime/daemon/admin/http_connection.h"
#include "runtime/daemon/admin/scrape.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {

constexpr base::Duration between_denials = std::chrono::minutes(1);

}  // namespace

class AdminServer::Connection {
public:
    Connection(AdminServer& server, std::unique_ptr<io::Stream> stream, router::Arrival who,
               const WantedListener& at)
        : server_(server),
          http_(server.carriers_.loop(), std::move(stream), {}, patience,
                {.on_request = [this](const http::HttpRequest& request) { on_request(request); },
                 .on_end = [this](bool stalled) { server_.remove(this, stalled); }}),
          arrival_(std::move(who)),
          entrance_(at.entrance),
          owner_(router::owner_of(arrival_)),
          listener_(at.key()),
          write_(at.write) {}

    void apply_listener_rules(const std::vector<WantedListener>& listeners) {
        const WantedListener* at = find_listener(listeners, listener_);
        if (at == nullptr || (at->target.is_encrypted() && !arrival_.encrypted) ||
            (was_admitted_ && !admit() && (token_.empty() || token_ != at->entrance.token))) {
            return leave();
        }
        write_ = at->write;
        entrance_ = at->entrance;
    }

    base::Result<router::ClientRules> admit() const {
        return server_.carriers_.admit(arrival_, http_.stream());
    }
    // With the rights of its present request.
    const router::Arrival& arrival() const { return asker_; }
    const std::string& owner() const { return owner_; }
    // A request that takes long counts as idle, too: whoever asks now is in more of a hurry.
    base::Instant idle_since() const { return http_.since(); }
    void leave() {
        http_.leave();
        server_.remove(this);
    }
    void answer(const http::HttpResponse& response) {
        cancel();
        http_.answer(response);
    }
    void cancel() {
        scrape = nullptr;
        command = nullptr;
    }

    // The work on its present request.
    std::unique_ptr<Scrape> scrape;
    std::unique_ptr<CommandRun> command;

private:
    void on_request(const http::HttpRequest& request) {
        const router::Options& options = server_.carriers_.router().options();
        token_ = http::has_token(request, entrance_) ? entrance_.token : "";
        const bool is_admitted = entrance_.is_monitor || !token_.empty();
        const base::Result<router::ClientRules> rules =
            is_admitted ? router::ClientRules() : admit();
        const auto why_not_call = [&](std::string_view service) -> router::Refused {
            return !rules   ? rules.error().detail
                   : *rules ? router::why_not_send(**rules, service, options.machine)
                            : router::Refused();
        };
        was_admitted_ = rules && !entrance_.is_monitor;
        asker_ = with_write_right(arrival_, write_ && rules, rules ? *rules : nullptr);
        router::Refused why = router::why_not_control(options.control, asker_);
        if (why && write_ && rules && *rules && !(*rules)->why_no_offers.empty()) {
            why = (*rules)->why_no_offers;
        }
        std::variant<http::Question, http::HttpResponse> read =
            http::read(request,
                       {.may_change = !why,
                        .why_not = why.value_or("").text,
                        .why_not_read = why_not_call("router").value_or("").text},
                       entrance_);
        if (const auto* asked = std::get_if<http::Question>(&read);
            asked != nullptr && !asked->service.empty()) {
            if (const router::Refused refused = why_not_call(asked->service)) {
                read = http::http_error(403, "forbidden", refused->text);
            }
        }
        if (const auto* question = std::get_if<http::Question>(&read)) {
            server_.ask(*this, *question);
        } else {
            const auto& response = std::get<http::HttpResponse>(read);
            if (response.status == 401 || response.status == 403) {
                server_.note_denied(*this, response.why);
            }
            answer(response);
        }
    }

    AdminServer& server_;
    HttpConnection http_;
    router::Arrival arrival_;
    http::Entrance entrance_;
    std::string owner_;
    std::string listener_;  // its key
    bool write_;
    router::Arrival asker_ = arrival_;
    bool was_admitted_ = false;  // at its last request
    std::string token_;          // that it gave there
};

AdminServer::AdminServer(Carriers& carriers)
    : carriers_(carriers),
      requests_(carriers),
      clients_(carriers.loop(), std::min(client_limit, io::most_open_files() / 16)) {}

AdminServer::~AdminServer() = default;

void AdminServer::accept(std::unique_ptr<io::Stream> stream, router::Arrival who,
                         const WantedListener& at) {
    if (clients_.make_room(router::owner_of(who), carriers_.router(), "httpClients",
                           "HTTP connections")) {
        clients_.add(std::make_unique<Connection>(*this, std::move(stream), std::move(who), at));
    }
}

void AdminServer::apply_listener_rules(const std::vector<WantedListener>& listeners) {
    for (Connection* client : clients_.all()) {
        client->apply_listener_rules(listeners);
    }
}

void AdminServer::note_denied(const Connection& client, const std::string& why) {
    ++denied_;
    const base::Instant now = carriers_.loop().now();
    if (denial_reported_ != base::never && now < denial_reported_ + between_denials) {
        return;
    }
    denial_reported_ = now;
    carriers_.report({base::Report::Level::warning,
                      base::event::http_request_refused,
                      {{"from", client.arrival().peer_address}, {"why", why}}});
}

// Reads the metrics of an instance that offers them.
void AdminServer::scrape(Connection& client, const http::Question& question,
                         const std::string& machine) {
    const auto view = carriers_.router().gossip().find(machine);
    std::string path;
    std::string address;
    for (const envelope::CatalogService& one :
         view && view->catalog != nullptr ? view->catalog->services : envelope::CatalogEntries()) {
        if (one.service.name == question.service && one.instance == question.instance) {
            path = http::metrics_path(one.service.capabilities, one.address);
            address = one.address;
        }
    }
    const auto where = envelope::parse_instance_address(address);
    if (path.empty() || !where) {
        return client.answer(
            http::respond(question, base::Error{"no-instance",
                                                "no such instance has metrics: /sd/prometheus "
                                                "lists those that do"}));
    }
    client.scrape = std::make_unique<Scrape>(
        carriers_, machine,
        envelope::StreamRequest{
            .service = question.service, .address = address, .from = client.owner()},
        http::ScrapePlan(question.service, *where, path, question.scrape), question.scrape.timeout,
        scraped_bytes_, [&client, question](const base::Result<http::HttpResponse>& page) {
            client.answer(page ? *page : http::respond(question, page.error()));
        });
}

void AdminServer::ask_doctor(Connection& client, const http::Question& question) {
    doctor_clients_.emplace(&client, question);
    if (doctor_ != nullptr) {
        return;
    }
    doctor_ = std::make_unique<CommandRun>(
        carriers_.loop(), requests_, "doctor", "", carriers_.router().options().machine,
        [this](const base::Result<envelope::Json>& findings) {
            doctor_ = nullptr;
            for (const auto& [waiting, asked] : std::exchange(doctor_clients_, {})) {
                const bool shows_all =
                    !findings || router::may_visitor_see_keys(carriers_.router().options(),
                                                              waiting->arrival(), {});
                waiting->answer(http::respond(
                    asked, shows_all ? findings : console::without_filters(*findings)));
            }
        });
}

void AdminServer::ask(Connection& client, const http::Question& question) {
    const std::string& machine =
        question.machine.empty() ? carriers_.router().options().machine : question.machine;
    const router::ControlRequest& request = question.request;
    if (question.made_for == http::Question::For::instance) {
        scrape(client, question, machine);
    } else if (question.made_for == http::Question::For::doctor) {
        ask_doctor(client, question);
    } else if (router::find_request(request.name)->answer == router::RequestKind::Answer::reports) {
        client.command = std::make_unique<CommandRun>(
            carriers_.loop(), requests_, request.name, std::string(request.text("destination")),
            machine, [&client, question](const base::Result<envelope::Json>& answer) {
                client.answer(http::respond(question, answer));
            });
    } else {
        requests_.ask(&client, request, machine, client.arrival(),
                      [&client, question](const RouterRequests::Answer& answer) {
                          client.answer(http::respond_packed(question, answer.data));
                      });
    }
}

void AdminServer::remove(Connection* client, bool stalled) {
    client->cancel();
    requests_.cancel(client);
    doctor_clients_.erase(client);
    if (stalled) {
        clients_.remove_stalled(client);
    } else {
        clients_.remove(client);
    }
}

}  // namespace jetway::daemon
