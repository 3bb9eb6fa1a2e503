#include "runtime/daemon/streams/server_workers.h"

#include <list>

#include "envelope/call_id.h"
#include "protocols/http/headers.h"
#include "router/services/slots.h"
#include "runtime/daemon/instance_probes.h"
#include "runtime/daemon/streams/http_services.h"
#include "runtime/daemon/streams/proxy_header.h"

namespace jetway::daemon {

class ServerWorkers::Worker {
public:
    Worker(ServerWorkers& owner, const services::Registration& server)
        : owner_(owner),
          key_(server.service.name, server.address),
          address_(server.where),
          client_(owner.carriers_, {std::bind_front(&Worker::on_job, this),
                                    std::bind_front(&Worker::on_cancel, this)}) {}

    // Attaches or detaches it. Returns false when it is no longer needed.
    bool follow(const services::Registration* server) {
        std::optional<envelope::ServiceEntry> wanted;
        if (server != nullptr &&
            server->health(carriers_.router().services().drains()) == envelope::Health::up) {
            wanted = server->service;
            wanted->concurrency = services::slots_of(*wanted);
            std::ranges::replace(wanted->capabilities,
                                 services::slots_capability(wanted->concurrency),
                                 std::string(services::slots_marker));
        }
        if (std::exchange(attached_, wanted) != wanted && client_.is_open()) {
            wanted ? client_.attach(*wanted) : client_.detach(key_.first);
        }
        return !jobs_.empty() || (server != nullptr && client_.is_open());
    }

private:
    struct Job {
        std::string source{};
        std::string answer_to{};
        base::Bytes id{};
        std::string ticket{};
        http::ClientRequest request{};  // without a ticket
        std::unique_ptr<io::Dialler> dialler{};
        std::unique_ptr<HttpCall> call{};
        StreamSocket* socket = nullptr;
        base::Result<base::Bytes> outcome = base::Bytes{0xc0};
        base::Bytes headers{};
        base::Instant ends_at = base::never;
        bool has_response = false;
        bool is_cancelled = false;
        bool is_duplicate = false;
    };

    // A server notices only at one of its next writes that its client has gone.
    static constexpr base::Duration hang_up_time = std::chrono::seconds(1);

    bool is_http() const { return address_.scheme == envelope::InstanceAddress::Scheme::http; }

    void end(Job& job, base::Duration delay = {}) {
        job.ends_at = std::min(job.ends_at, carriers_.loop().now() + delay);
        timer_.set(carriers_.loop().now());
    }

    void fail(Job& job, const base::Error& why) {
        job.outcome = why;
        end(job);
    }

    void on_job(const envelope::EnvelopeView& asked) {
        if (!asked.error.empty() || envelope::split_address(asked.source).service == "router") {
            return;
        }
        const std::shared_ptr<Job> job = jobs_.emplace_back(std::make_shared<Job>());
        const base::ByteView id = asked.answer_id();
        job->source = asked.source;
        job->answer_to = asked.is_answer() || (asked.id.empty() && asked.reply_to.empty())
                             ? ""
                             : asked.answer_to();
        job->id.assign(id.begin(), id.end());
        job->ticket = asked.stream;
        job->is_duplicate = (client_.frame().flags & envelope::flag::possible_duplicate) != 0;
        if (asked.stream.empty()
                ? !is_http()
                : envelope::find_header(asked.headers, router::connection_header).empty() ||
                      !envelope::read_ticket(asked.stream)) {
            return fail(*job, {"unsupported", key_.first + " is a server: use `jetway connect`"});
        }
        // A message without an answer is no job of the pool, so it needs a bound of its own.
        if (!attached_ || jobs_.size() > attached_->concurrency + HttpServices::most) {
            refused_ += job->answer_to.empty() ? 1U : 0U;
            return fail(*job, {"no-instance", "the server takes no job now"});
        }
        if (asked.stream.empty()) {
            base::Result<http::ClientRequest> request = http::to_http(asked);
            if (!request) {
                return fail(*job, {"bad-envelope", request.error().detail});
            }
            job->request = std::move(*request);
            job->request.host = key_.first;
            http::mark_call(job->request, envelope::call_id(client_.frame().body, asked),
                            job->is_duplicate);
        }
        job->dialler = std::make_unique<io::Dialler>(
            carriers_.loop(), endpoint_of(address_), std::chrono::seconds(5),
            [this, weak = std::weak_ptr(job)](base::Result<std::unique_ptr<io::Stream>> server) {
                on_dialled(weak.lock(), std::move(server));
            });
    }

    void on_cancel(const envelope::EnvelopeView& cancel) {
        for (const std::shared_ptr<Job>& job : jobs_) {
            if (job->source == cancel.source && std::ranges::equal(job->id, cancel.id) &&
                job->ends_at == base::never) {
                job->is_cancelled = true;
                job->outcome = base::Error{"cancelled", "the job was cancelled"};
                end(*job, job->socket != nullptr || job->call ? hang_up_time : base::Duration{});
            }
        }
    }

    void on_dialled(const std::shared_ptr<Job>& job,
                    base::Result<std::unique_ptr<io::Stream>> server) {
        if (!server) {
            carriers_.router().on_probed(key_, outcome_of(server.error()), server.error().detail,
                                         carriers_.loop().now());
            follow(carriers_.router().services().registrations().find(key_.first, key_.second));
            return fail(*job, {"no-instance", server.error().detail});
        }
        if (const services::ConfiguredService* listed =
                carriers_.router().services().configured(key_.first);
            listed != nullptr && listed->sends_proxy_header) {
            (*server)->write({{.own = local_proxy_header(), .shared = {}}});
        }
        if (job->ticket.empty()) {
            return call(*job, std::move(*server));
        }
        const std::weak_ptr<Job> weak = job;
        const std::shared_ptr<const void> lifetime(nullptr, [this, weak](const void*) {
            if (const auto gone = weak.lock()) {
                gone->socket = nullptr;
                end(*gone, hang_up_time);
            }
        });
        const base::Result<StreamSocket*> socket = owner_.streams_.join_caller(
            std::move(*server), job->ticket, "server " + key_.first, lifetime);
        if (!socket) {
            return fail(*job, socket.error());
        }
        job->socket = *socket;
        job->socket->observe([this, weak](base::ByteView bytes) {
            if (const auto running = weak.lock()) {
                on_bytes(*running, base::as_text(bytes));
            }
        });
    }

    // The slot is free when the server has closed, however slowly the caller reads. The pool learns of a
    // broken server from its status.
    void on_bytes(Job& job, std::string_view bytes) {
        if (!std::exchange(job.has_response, true) && is_http() &&
            (bytes.starts_with("HTTP/1.1 5") || bytes.starts_with("HTTP/1.0 5"))) {
            job.outcome =
                base::Error{"failed", "the server has answered with a status of 500 or more"};
        }
        if (bytes.empty()) {
            end(job);
        }
    }

    void call(Job& job, std::unique_ptr<io::Stream> server) {
        job.call = std::make_unique<HttpCall>(
            carriers_.loop(),
            HttpCall::Request{.message = std::move(job.request),
                              .body_bytes_max = HttpServices::longest},
            std::move(server), std::chrono::hours(24),
            [this, &job](const base::Result<unsigned>& status) {
                if (!status) {
                    return fail(job,
                                {"failed", "no complete answer came: " + status.error().detail});
                }
                job.outcome = http::from_http(job.call->head(), job.call->body());
                job.headers = http::headers_of(job.call->head(), {});
                end(job);
            });
    }

    void answer(const Job& job) {
        const std::string source =
            envelope::make_address(key_.first, carriers_.router().options().machine);
        envelope::ErrorFields error;
        envelope::EnvelopeFields fields;
        fields.source = source;
        fields.destination = job.answer_to;
        fields.in_reply_to = job.id;
        fields.headers = job.headers;
        if (job.outcome) {
            fields.data = *job.outcome;
        } else {
            error.code = job.outcome.error().code;
            error.message = job.outcome.error().detail;
            // A detached worker's `no-instance` counts as a loss, but only without this mark.
            error.has_begun = job.is_duplicate && attached_;
            fields.error = &error;
        }
        if (!job.answer_to.empty()) {
            static_cast<void>(client_.send(fields));
        }
    }

    // An answer can bring the next job at once, so this goes through a copy.
    void review() {
        for (; refused_ > 0; --refused_) {
            carriers_.router().note_limit("slots", key_.first,
                                          "a message came while the server could take none",
                                          carriers_.loop().now());
        }
        for (const std::shared_ptr<Job>& job : std::list(jobs_)) {
            if (job->is_cancelled) {
                job->dialler.reset();
                job->call.reset();
                if (StreamSocket* socket = std::exchange(job->socket, nullptr)) {
                    socket->abort({"timeout", "the pool has cancelled the job"});
                }
            }
            if (job->ends_at <= carriers_.loop().now()) {
                jobs_.remove(job);
                answer(*job);
            }
        }
        base::Instant next = timer_.is_set() ? timer_.at() : base::never;
        for (const std::shared_ptr<Job>& job : jobs_) {
            next = std::min(next, job->ends_at);
        }
        timer_.set(next);
        if (jobs_.empty() && !(attached_ && client_.is_open())) {
            owner_.timer_.set(carriers_.loop().now());
        }
    }

    ServerWorkers& owner_;
    Carriers& carriers_ = owner_.carriers_;
    services::InstanceKey key_;
    envelope::InstanceAddress address_;
    std::optional<envelope::ServiceEntry> attached_;
    std::size_t refused_ = 0;  // until review() has reported them
    std::list<std::shared_ptr<Job>> jobs_;
    io::Timer timer_{carriers_.loop(), [this] { review(); }};
    InProcessClient client_;
};

ServerWorkers::ServerWorkers(Carriers& carriers, ByteStreams& streams)
    : carriers_(carriers), streams_(streams), timer_(carriers.loop(), [this] { review(); }) {}

ServerWorkers::~ServerWorkers() = default;

void ServerWorkers::review() {
    const router::Router& router = carriers_.router();
    std::map<services::InstanceKey, services::Registration> servers;
    for (const auto& [name, instances] : router.services().registrations().services()) {
        for (const services::Registration& one : instances) {
            if (services::slots_of(one.service) > 0 &&
                router.calls().pools().policy_of(name) != nullptr &&
                router.options().access.may_offer(name, router.options().machine)) {
                servers.try_emplace({name, one.address}, one);
            }
        }
    }
    for (const auto& [key, server] : servers) {
        if (!workers_.contains(key)) {
            workers_.emplace(key, std::make_unique<Worker>(*this, server));
        }
    }
    std::erase_if(workers_, [&servers](const auto& one) {
        const auto server = servers.find(one.first);
        return !one.second->follow(server != servers.end() ? &server->second : nullptr);
    });
    if (workers_.size() < servers.size()) {  // the router has had no room for a client
        timer_.set(carriers_.loop().now() + std::chrono::seconds(1));
    }
}

}  // namespace jetway::daemon
