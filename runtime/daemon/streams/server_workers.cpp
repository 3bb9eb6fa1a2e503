#include "runtime/daemon/streams/server_workers.h"

#include <list>

#include "envelope/call_id.h"
#include "protocols/http/headers.h"
#include "router/pools/worker_records.h"
#include "router/services/slots.h"
#include "router/table/queries.h"
#include "runtime/daemon/instance_probes.h"
#include "runtime/daemon/streams/http_services.h"
#include "runtime/daemon/streams/proxy_header.h"
#include "runtime/daemon/streams/server_connection.h"
#include "runtime/daemon/streams/server_readiness.h"

namespace jetway::daemon {

class ServerWorkers::Worker {
public:
    Worker(ServerWorkers& owner, const services::Registration& server)
        : owner_(owner),
          key_(server.service.name, server.address),
          address_(server.where),
          client_(owner.carriers_, {.on_envelope = std::bind_front(&Worker::on_job, this),
                                    .on_cancel = std::bind_front(&Worker::on_cancel, this),
                                    .settles_messages = true}) {}

    // Attaches or detaches it. Returns false when it is no longer needed.
    bool follow(const services::Registration* server) {
        std::optional<envelope::ServiceEntry> wanted;
        if (server != nullptr &&
            server->health(carriers_.router().services().drains()) == envelope::Health::up) {
            wanted = server->service;
            host_ = std::erase(wanted->capabilities, services::rewrite_host_option) > 0
                        ? http_host(address_)
                        : "";
            finishes_ = std::erase(wanted->capabilities, services::finish_requests_option) > 0;
            readiness_.set_check(server->check);
            wanted->concurrency = services::slots_of(*wanted);
            std::ranges::replace(wanted->capabilities,
                                 services::slots_capability(wanted->concurrency),
                                 std::string(services::slots_marker));
        }
        if (std::exchange(attached_, wanted) != wanted && client_.is_open()) {
            wanted ? client_.attach(*wanted) : client_.detach(key_.first);
        }
        return !jobs_.empty() || readiness_.is_probing() ||
               (server != nullptr && client_.is_open());
    }

    const std::string& host() const { return host_; }

    void when_ready(OnReady then) { readiness_.when_ready(preface(), std::move(then)); }

private:
    struct Job {
        std::string source{};
        std::string answer_to{};
        base::Bytes id{};
        std::string ticket{};
        router::ReportTo report_to{};   // of a message
        http::ClientRequest request{};  // without a ticket
        std::unique_ptr<io::Dialler> dialler{};
        std::unique_ptr<HttpCall> call{};
        std::shared_ptr<ServerConnection> connection{};
        StreamSocket* socket = nullptr;
        base::Result<base::Bytes> outcome = base::Bytes{0xc0};
        base::Bytes headers{};
        base::Instant ends_at = base::never;
        base::Instant overdue_at = base::never;
        bool is_cancelled = false;
        bool is_duplicate = false;
    };

    // A server notices only at one of its next writes that its client has gone.
    static constexpr base::Duration hang_up_time = std::chrono::seconds(1);

    bool is_http() const { return address_.scheme == envelope::InstanceAddress::Scheme::http; }

    base::Bytes preface() const {
        const services::ConfiguredService* listed =
            carriers_.router().services().configured(key_.first);
        return listed != nullptr && listed->sends_proxy_header ? local_proxy_header()
                                                               : base::Bytes();
    }

    base::Duration run_timeout() const {
        const services::Policy* pool = carriers_.router().availability().pool_policy(key_.first);
        return pool != nullptr && pool->run_timeout > base::Duration{} ? pool->run_timeout
                                                                       : std::chrono::hours(24);
    }

    void note_failure(services::ProbeOutcome outcome, const std::string& why) {
        readiness_.on_failure();
        carriers_.router().on_probed(key_, outcome, why, carriers_.loop().now());
        follow(carriers_.router().services().registrations().find(key_.first, key_.second));
    }

    void on_probed(const base::Result<void>& ready) {
        if (!ready) {
            note_failure(services::ProbeOutcome::refused, ready.error().detail);
        }
        timer_.set(carriers_.loop().now());
    }

    // The caller has gone.
    void abandon(Job& job) {
        const bool must_finish =
            job.connection ? job.connection->must_finish() : job.call && finishes_;
        end(job, must_finish                  ? job.overdue_at - carriers_.loop().now()
                 : job.connection || job.call ? hang_up_time
                                              : base::Duration{});
    }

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
            return carriers_.router().settle(client_.report_to(), {}, carriers_.loop().now());
        }
        const std::shared_ptr<Job> job = jobs_.emplace_back(std::make_shared<Job>());
        const base::ByteView id = asked.answer_id();
        job->source = asked.source;
        job->answer_to = asked.is_answer() || (asked.id.empty() && asked.reply_to.empty())
                             ? ""
                             : asked.answer_to();
        job->id.assign(id.begin(), id.end());
        job->ticket = asked.stream;
        job->report_to = client_.report_to();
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
            job->request.host = host_.empty() ? key_.first : host_;
            http::mark_call(job->request, envelope::call_id(client_.frame().body, asked),
                            job->is_duplicate);
        }
        job->overdue_at = carriers_.loop().now() + run_timeout();
        when_ready([this, weak = std::weak_ptr(job)](const base::Result<void>& ready) {
            if (const auto waiting = weak.lock(); waiting && !waiting->is_cancelled) {
                ready ? dial(waiting) : fail(*waiting, ready.error());
            }
        });
    }

    void dial(const std::shared_ptr<Job>& job) {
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
                abandon(*job);
            }
        }
    }

    void on_dialled(const std::shared_ptr<Job>& job,
                    base::Result<std::unique_ptr<io::Stream>> server) {
        if (!server) {
            note_failure(outcome_of(server.error()), server.error().detail);
            return fail(*job, {"no-instance", server.error().detail});
        }
        if (base::Bytes header = preface(); !header.empty()) {
            (*server)->write({{.own = std::move(header), .shared = {}}});
        }
        if (job->ticket.empty()) {
            return call(*job, std::move(*server));
        }
        const std::weak_ptr<Job> weak = job;
        const std::shared_ptr<const void> lifetime(nullptr, [this, weak](const void*) {
            if (const auto gone = weak.lock()) {
                gone->socket = nullptr;
                abandon(*gone);
            }
        });
        // The slot is free when the server has closed, however slowly the caller reads.
        const auto on_ended = [this, weak] {
            if (const auto running = weak.lock()) {
                end(*running);
            }
        };
        job->connection = std::make_shared<ServerConnection>(
            std::move(*server),
            ServerConnection::Options{
                .is_http = is_http(), .host = host_, .finishes = finishes_, .on_ended = on_ended});
        const base::Result<StreamSocket*> socket = owner_.streams_.join_caller(
            job->connection->stream(), job->ticket, "server " + key_.first, lifetime);
        if (!socket) {
            return fail(*job, socket.error());
        }
        job->socket = *socket;
    }

    // The caller has its response already, so this outcome is only for WorkerRecords::on_server_error().
    void judge(Job& job) {
        // A server without its model still serves pages. So after a failure, this many GETs prove nothing.
        constexpr unsigned ignored_reads_max = 4;
        const http::ServerExchange& exchange = job.connection->exchange();
        const unsigned status = exchange.status();
        const bool is_cut = exchange.awaits_response() && !job.connection->has_caller_hung_up();
        if (status >= 500 || (is_cut && status < 400)) {
            job.outcome =
                base::Error{"failed", "the server's answer is incomplete, or has a status of 5xx"};
            readiness_.on_failure();
            if (status == 503 || status < 400) {
                readiness_.on_lost_request();
            }
        } else if (status > 0 && status < 400 && router::is_query(exchange.beginning())) {
            job.outcome = base::Error{router::WorkerRecords::unjudged_code,
                                      "a broken server answers a query, too"};
            return;
        } else if (exchange.awaits_request() || (exchange.awaits_response() && status == 0) ||
                   (exchange.only_reads() && (status == 404 || ignored_reads_ > 0))) {
            job.outcome =
                base::Error{status == 0 ? "cancelled" : router::WorkerRecords::unjudged_code,
                            "the request says nothing about the server"};
            ignored_reads_ -= ignored_reads_ > 0 ? 1U : 0U;
            return;
        } else if (status >= 400) {
            job.outcome = base::Error{"http-" + std::to_string(status), "the server refuses it"};
        }
        ignored_reads_ = job.outcome || exchange.only_reads() ? 0 : ignored_reads_max;
    }

    void call(Job& job, std::unique_ptr<io::Stream> server) {
        job.call = std::make_unique<HttpCall>(
            carriers_.loop(),
            HttpCall::Request{.message = std::move(job.request),
                              .body_bytes_max = HttpServices::longest},
            std::move(server), std::chrono::hours(24),
            [this, &job](const base::Result<unsigned>& status) {
                if (!status || *status == 503) {
                    readiness_.on_lost_request();
                }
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
        if (job.report_to.is_set()) {
            using enum envelope::Fate::Kind;
            envelope::Fate fate;
            if (!job.outcome) {
                fate.kind = job.answer_to == job.source ? raised : failed;
                fate.error = envelope::shared_error(
                    {error.code, error.message, carriers_.router().options().machine, key_.first});
            }
            carriers_.router().settle(job.report_to, fate, carriers_.loop().now());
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
                if (!finishes_) {
                    job->call.reset();
                }
                if (StreamSocket* socket = std::exchange(job->socket, nullptr)) {
                    socket->abort({"timeout", "the pool has cancelled the job"});
                }
            }
            if (job->ends_at <= carriers_.loop().now()) {
                if (job->connection && job->outcome) {
                    judge(*job);
                }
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
    std::string host_;  // empty if requests keep theirs
    bool finishes_ = false;
    ServerReadiness readiness_{carriers_.loop(), address_,
                               std::bind_front(&Worker::on_probed, this)};
    unsigned ignored_reads_ = 0;
    std::size_t refused_ = 0;  // until review() has reported them
    std::list<std::shared_ptr<Job>> jobs_;
    io::Timer timer_{carriers_.loop(), [this] { review(); }};
    InProcessClient client_;
};

ServerWorkers::ServerWorkers(Carriers& carriers, ByteStreams& streams)
    : carriers_(carriers), streams_(streams), timer_(carriers.loop(), [this] { review(); }) {}

ServerWorkers::~ServerWorkers() = default;

void ServerWorkers::when_ready(const services::InstanceKey& server, OnReady then) {
    const auto found = workers_.find(server);
    found != workers_.end() ? found->second->when_ready(std::move(then)) : then({});
}

std::unique_ptr<io::Stream> ServerWorkers::for_query(const services::InstanceKey& server,
                                                     std::unique_ptr<io::Stream> socket) {
    const auto found = workers_.find(server);
    const ServerConnection::Options options{.host = found != workers_.end() ? found->second->host()
                                                                            : ""};
    return std::make_shared<ServerConnection>(std::move(socket), options)->stream();
}

void ServerWorkers::review() {
    const router::Router& router = carriers_.router();
    std::map<services::InstanceKey, services::Registration> servers;
    for (const auto& [name, instances] : router.services().registrations().services()) {
        for (const services::Registration& one : instances) {
            if (services::slots_of(one.service) > 0 &&
                router.availability().pool_policy(name) != nullptr &&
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
