#include "runtime/daemon/admin/admin_server.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/json.h"
#include "envelope/packer.h"
#include "protocols/http/http.h"
#include "router/connections/permissions.h"
#include "runtime/daemon/admin/http_connection.h"
#include "runtime/io/file.h"

namespace jetway::daemon {

namespace {

constexpr base::Duration between_denials = std::chrono::minutes(1);

}  // namespace

class AdminServer::Connection {
public:
    Connection(AdminServer& server, std::unique_ptr<io::Stream> stream, bool write,
               http::Entrance entrance)
        : server_(server),
          http_(server.carriers_.loop(), std::move(stream), {}, patience,
                {.on_request = [this](const http::HttpRequest& request) { on_request(request); },
                 .on_end = [this](bool stalled) { server_.remove(this, stalled); }}),
          arrival_(arrival_of_client(http_.stream(), write)),
          entrance_(std::move(entrance)),
          owner_(router::owner_of(arrival_)) {}

    const router::Arrival& arrival() const { return arrival_; }
    const std::string& owner() const { return owner_; }
    // A request that takes long counts as idle, too: whoever asks now is in more of a hurry.
    base::Instant idle_since() const { return http_.since(); }
    void leave() {
        http_.leave();
        server_.remove(this);
    }
    void answer(const http::HttpResponse& response) { http_.answer(response); }

private:
    void on_request(const http::HttpRequest& request) {
        const router::Refused why =
            router::why_not_control(server_.carriers_.router().options().control, arrival_);
        const std::variant<http::Question, http::HttpResponse> read =
            http::read(request, {.may_change = !why, .why_not = why.value_or("")}, entrance_);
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
};

AdminServer::AdminServer(Carriers& carriers, ByteStreams& streams)
    : carriers_(carriers),
      streams_(streams),
      way_requests_(carriers),
      timeout_(carriers.loop(), [this] { on_timeout(); }),
      clients_(carriers.loop(), std::min(client_limit, io::most_open_files() / 16)) {}

AdminServer::~AdminServer() = default;

void AdminServer::accept(std::unique_ptr<io::Stream> stream, bool write,
                         const http::Entrance& entrance) {
    if (clients_.make_room(router::owner_of(arrival_of_client(*stream, write)), carriers_.router(),
                           "httpClients", "HTTP connections")) {
        clients_.add(std::make_unique<Connection>(*this, std::move(stream), write, entrance));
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
                      "HTTP request refused",
                      {{"from", client.arrival().peer_address}, {"why", why}}});
}

// Reads the metrics of an instance that offers them.
void AdminServer::scrape(Connection& client, const http::Question& question) {
    router::Router& router = carriers_.router();
    const std::string& machine =
        question.machine.empty() ? router.options().machine : question.machine;
    const auto view = router.gossip().find(machine);
    std::string path;
    std::string address;
    for (const envelope::CatalogService& one : view && view->catalog != nullptr
                                                   ? view->catalog->services
                                                   : std::vector<envelope::CatalogService>()) {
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
    const std::uint64_t id = add_pending(client, question);
    pending_.set_deadline(id, carriers_.loop().now() + question.scrape.timeout);
    timeout_.set(pending_.next_deadline());
    const auto on_done = [this, id](const base::Result<http::HttpResponse>& page) {
        const std::optional<PendingQuestion> asked = pending_.take(id);
        if (!asked) {
            return;
        }
        if (!page) {
            return asked->client->answer(http::respond(asked->question, page.error()));
        }
        asked->client->answer(*page);
    };
    pending_.find(id)->scrape = std::make_unique<Scrape>(
        carriers_, streams_, machine,
        envelope::StreamRequest{
            .service = question.service, .address = address, .from = client.owner()},
        http::ScrapePlan(question.service, *where, path, question.scrape), scraped_bytes_, on_done);
}

void AdminServer::ask(Connection& client, const http::Question& question) {
    router::Router& router = carriers_.router();
    if (question.made_for == http::Question::For::instance) {
        return scrape(client, question);
    }
    if (question.made_for == http::Question::For::doctor) {
        return doctor_.run(&client,
                           [&client, question](const base::Result<envelope::Json>& answer) {
                               client.answer(http::respond(question, answer));
                           });
    }
    if (router::find_request(question.request.name)->answer ==
        router::RequestKind::Answer::reports) {
        way_requests_.ask(&client, question.request,
                          question.machine.empty() ? router.options().machine : question.machine,
                          [&client, question](const base::Result<envelope::Json>& answer) {
                              client.answer(http::respond(question, answer));
                          });
        return;
    }
    if (!question.machine.empty() && question.machine != router.options().machine) {
        ask_elsewhere(client, question);
        return;
    }
    const base::Instant now = carriers_.loop().now();
    if (question.request.changes_router()) {
        client.answer(
            http::respond_packed(question, router.ask(question.request, client.arrival(), now)));
        carriers_.turn();
        return;
    }
    const std::uint64_t id = add_pending(client, question);
    router.ask_in_turn(question.request, client.arrival(), "HTTP request " + std::to_string(id),
                       now, [this, id](const base::Result<base::Bytes>& answer) {
                           if (const std::optional<PendingQuestion> asked = pending_.take(id)) {
                               asked->client->answer(http::respond_packed(asked->question, answer));
                           }
                       });
}

std::uint64_t AdminServer::add_pending(Connection& client, const http::Question& question) {
    const std::uint64_t id = pending_.add(carriers_.loop().now() + ask_timeout,
                                          {.client = &client, .question = question});
    timeout_.set(pending_.next_deadline());
    return id;
}

// The answer may come before this returns, for example when this router refuses the request.
void AdminServer::ask_elsewhere(Connection& client, const http::Question& question) {
    if (terminal_ == nullptr || !terminal_->is_open()) {
        terminal_ = std::make_unique<InProcessClient>(
            carriers_, std::vector<envelope::ServiceEntry>{},
            [this](const envelope::EnvelopeView& view) {
                std::uint64_t id = 0;
                if (!envelope::Cursor(view.in_reply_to).read_unsigned(id)) {
                    return;
                }
                const PendingQuestion* asked = pending_.find(id);
                if (asked == nullptr || asked->question.made_for != http::Question::For::api ||
                    !view.error.empty()) {
                    return answer(id, envelope::answer_of(view));
                }
                const PendingQuestion taken = *pending_.take(id);
                taken.client->answer(http::respond_packed(
                    taken.question, base::Bytes(view.data.begin(), view.data.end())));
            });
    }
    const std::uint64_t id = add_pending(client, question);
    base::Bytes raw_id;
    envelope::Packer(raw_id).number(id);
    const base::Bytes data = http::pack(question.request);
    const std::string to = envelope::make_address("router", question.machine);
    envelope::EnvelopeFields fields;
    fields.destination = to;
    fields.id = raw_id;
    fields.data = data;
    if (const base::Result<void> sent = terminal_->send(fields); !sent) {
        answer(id, sent.error());
    }
}

void AdminServer::answer(std::uint64_t id, const base::Result<envelope::Json>& answer) {
    if (const std::optional<PendingQuestion> asked = pending_.take(id)) {
        asked->client->answer(http::respond(asked->question, answer));
    }
}

void AdminServer::on_timeout() {
    while (const std::uint64_t id = pending_.due(carriers_.loop().now())) {
        const std::string who = pending_.find(id)->scrape ? "the instance" : "the router";
        answer(id, base::Error{"timeout", who + " did not answer in time"});
    }
    timeout_.set(pending_.next_deadline());
}

void AdminServer::remove(Connection* client, bool stalled) {
    way_requests_.forget(client);
    doctor_.cancel(client);
    for (const std::uint64_t id : pending_.ids()) {
        if (pending_.find(id)->client == client) {
            pending_.take(id);
        }
    }
    if (stalled) {
        clients_.remove_stalled(client);
    } else {
        clients_.remove(client);
    }
}

}  // namespace jetway::daemon
