#include "runtime/daemon/streams/queued_connections.h"

#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "router/table/queries.h"
#include "runtime/daemon/streams/proxied_stream.h"

namespace jetway::daemon {

using router::Queueing;

namespace {

bool has_ordinary_servers(const router::ServiceEntry* service, const services::Policy* pool) {
    return service != nullptr && service->streams && queueing_of(service, pool) == Queueing::none;
}

}  // namespace

// A call to the router can lead back here. So its events only set the timer, and review() acts.
struct QueuedConnections::Waiting final : io::StreamHandler {
    static constexpr std::size_t buffered_bytes_max = std::size_t{128} << 10U;
    static constexpr std::uint64_t attempts_max = 16;

    Waiting(io::Loop& own_loop, Program own, std::function<void()> review)
        : loop(own_loop), program(std::move(own)), timer(loop, std::move(review)) {}

    std::string_view pool() const {
        const std::string_view address = envelope::split_port(program.destination).address;
        return address.substr(0, address.find('#'));
    }
    bool is_http() const {
        return queueing != Queueing::connections && parsed && session->target();
    }
    bool must_be_http() const {
        return queueing == Queueing::requests &&
               !base::as_text(program.first_bytes).starts_with("PRI * HTTP/2");
    }
    bool needs_slot() const {
        return must_be_http() ? is_http()
                              : queueing != Queueing::undecided || !program.first_bytes.empty();
    }

    bool is_query() const {
        return is_http() && router::is_query(base::as_text(program.first_bytes));
    }

    Program release(bool as_one_request) {
        if (as_one_request) {
            const std::string request = session->take_for_service();
            program.first_bytes.assign(request.begin(), request.end());
            program.socket =
                std::make_unique<ProxiedStream>(loop, std::move(program.socket), std::move(session),
                                                [](const base::Error&, bool) {});
        }
        return std::exchange(program, {});
    }

    void fail(const base::Error& why) {
        failure = failure.value_or(why);
        timer.set(loop.now());
    }

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) override {
        base::append(program.first_bytes, bytes);
        asked_at = loop.now();
        if (parsed) {
            parsed = session->from_client(base::as_text(bytes));
        }
        if (program.first_bytes.size() >= buffered_bytes_max) {
            program.socket->stop_reading();
        }
        timer.set(loop.now());
    }
    std::size_t read_bytes_max() const override { return buffered_bytes_max / 2; }
    void on_writable() override {}
    bool on_end() override {
        program.has_ended = true;
        timer.set(loop.now());
        return true;
    }
    void on_closed(const base::Error& why) override { fail(why); }

    io::Loop& loop;
    Program program;
    std::unique_ptr<http::ProxySession> session =
        std::make_unique<http::ProxySession>(std::string(envelope::split_address(pool()).service));
    base::Result<void> parsed;
    Queueing queueing = Queueing::undecided;
    base::Instant since = loop.now();
    base::Instant asked_at = since;  // of its last bytes
    std::string ticket;
    base::Bytes request_id;  // empty unless its call waits
    std::uint64_t attempts = 0;
    std::optional<base::Error> failure;
    io::Timer timer;
};

QueuedConnections::QueuedConnections(Carriers& carriers, std::function<void(Program)> on_unqueued)
    : carriers_(carriers),
      on_unqueued_(std::move(on_unqueued)),
      sweep_timer_(carriers.loop(), [this] { ended_.clear(); }) {}

QueuedConnections::~QueuedConnections() = default;

const router::ServiceEntry* QueuedConnections::service_of(std::string_view destination) const {
    return carriers_.router().table().service(envelope::split_address(destination).service);
}

const services::Policy* QueuedConnections::pool_of(std::string_view destination) const {
    return carriers_.router().availability().pool_policy(
        envelope::split_address(destination).service);
}

bool QueuedConnections::takes(std::string_view destination) const {
    const auto [address, port] = envelope::split_port(destination);
    const services::Policy* pool = pool_of(address);
    const router::ServiceEntry* service = pool != nullptr ? service_of(address) : nullptr;
    const Queueing queueing = queueing_of(service, pool);
    return queueing == Queueing::undecided ||
           (queueing != Queueing::none && service != nullptr &&
            (port == 0 || (service->has_main_port(port) && !service->has_further_port(port))));
}

void QueuedConnections::add(Program program, const base::Result<std::string>& ticket) {
    const std::uint64_t number = ++last_number_;
    Waiting& one = *(waiting_[number] = std::make_unique<Waiting>(
                         carriers_.loop(), std::move(program), [this, number] { review(number); }));
    one.program.socket->set_handler(&one);
    one.program.socket->start_reading();
    one.on_read(std::exchange(one.program.first_bytes, {}), nullptr);
    if (!ticket) {
        return one.fail(ticket.error());
    }
    one.ticket = *ticket;
    by_ticket_[*ticket] = &one;
}

QueuedConnections::Waiting* QueuedConnections::find(const std::string& ticket) const {
    const auto found = by_ticket_.find(ticket);
    return found != by_ticket_.end() ? found->second : nullptr;
}

void QueuedConnections::refuse(const std::string& ticket, const base::Error& why) {
    if (Waiting* one = find(ticket)) {
        one->fail(why);
    }
}

QueuedConnections::Program QueuedConnections::take(const std::string& ticket,
                                                   std::string_view machine) {
    Waiting* one = find(ticket);
    if (one == nullptr || one->failure) {
        return {};
    }
    const router::ServiceEntry* service = service_of(one->pool());
    if (service == nullptr ||
        std::ranges::none_of(service->offers, [&](const router::Offer& offer) {
            return is_pooled(offer) &&
                   carriers_.router().table().machine_at(offer.machine).name == machine;
        })) {
        one->fail({"no-instance", "the pool's worker is a program, and no server with slots"});
        return {};
    }
    one->queueing = queueing_of(service, pool_of(one->pool()));
    const bool is_http = one->parsed && (one->must_be_http() || one->is_http());
    one->request_id.clear();
    one->timer.set(carriers_.loop().now());
    return one->release(is_http);
}

void QueuedConnections::on_answer(const envelope::EnvelopeView& answer) {
    std::uint64_t id = 0;
    const auto found = envelope::Cursor(answer.in_reply_to).read_unsigned(id)
                           ? waiting_.find(id / Waiting::attempts_max)
                           : waiting_.end();
    if (found == waiting_.end() ||
        !std::ranges::equal(found->second->request_id, answer.in_reply_to)) {
        return;
    }
    Waiting& one = *found->second;
    one.request_id.clear();
    const envelope::ErrorFields error = envelope::read_error(answer.error);
    const bool is_from_queue =
        answer.source == envelope::make_address("router", carriers_.router().options().machine) &&
        error.code != "link-lost";
    if (!has_ordinary_servers(service_of(one.pool()), pool_of(one.pool())) &&
        (is_from_queue || error.code == "forbidden" || one.attempts >= Waiting::attempts_max)) {
        one.fail(
            {error.code == "forbidden" || error.code == "overloaded" ? error.code : "no-instance",
             error.message});
    }
    one.timer.set(carriers_.loop().now() + (one.attempts - 1) * std::chrono::milliseconds(50));
}

void QueuedConnections::ask(std::uint64_t number, Waiting& one) {
    if (!client_ || !client_->is_open()) {
        for (const auto& [key, other] : waiting_) {
            other->request_id.clear();
        }
        client_ = std::make_unique<InProcessClient>(
            carriers_,
            InProcessClient::Handlers{std::bind_front(&QueuedConnections::on_answer, this), {}});
    }
    base::Bytes headers;
    envelope::Packer(headers).map(1).text(router::connection_header).text("1");
    envelope::Packer(one.request_id)
        .number(number * Waiting::attempts_max + one.attempts++ % Waiting::attempts_max);
    envelope::EnvelopeFields fields;
    fields.destination = one.pool();
    fields.id = one.request_id;
    fields.headers = headers;
    fields.stream = one.ticket;
    if (const base::Result<void> sent = client_->send(fields); !sent) {
        one.fail({"overloaded", sent.error().detail});
    }
}

// While no server is up, a query waits outside the pool at first. So a monitor causes no demand, but a
// program that waits for the list of models still makes a scaler start a server.
bool QueuedConnections::holds_query(Waiting& one) {
    constexpr base::Duration uncounted_time = std::chrono::seconds(30);
    constexpr base::Duration wait_min = std::chrono::seconds(6);
    const router::ServiceEntry* service = service_of(one.pool());
    const services::Policy* pool = pool_of(one.pool());
    if (pool == nullptr || !pool->has_direct_queries() || !one.is_query() ||
        (service != nullptr && std::ranges::any_of(service->offers, &router::Offer::up))) {
        return false;
    }
    const base::Duration waited = carriers_.loop().now() - one.asked_at;
    if (waited >= std::max(pool->wait, wait_min)) {
        one.fail({"no-instance", "no server of the pool is up"});
    }
    return waited < uncounted_time;
}

void QueuedConnections::review(std::uint64_t number) {
    constexpr base::Duration idle_timeout = std::chrono::minutes(10);
    const base::Instant now = carriers_.loop().now();
    Waiting& one = *waiting_.at(number);
    io::Stream* socket = one.program.socket.get();
    if (socket != nullptr) {
        const router::ServiceEntry* service = service_of(one.pool());
        const services::Policy* pool = pool_of(one.pool());
        one.queueing = queueing_of(service, pool);
        const bool is_http = one.is_http() || one.must_be_http();
        if (is_http && (one.program.has_ended || socket->tcp_statistics().has_peer_closed)) {
            one.fail({"bad-request", "the client has closed its side while the request waited"});
        } else if (is_http && !one.parsed) {
            one.fail(one.parsed.error());
        } else if (!one.needs_slot() &&
                   (one.program.has_ended ||
                    now - one.since >= (is_http || pool == nullptr ? idle_timeout : pool->wait))) {
            one.fail({"slow-request", "no request has come"});
        }
        if (one.failure) {
            is_http ? refuse_client(*one.session, *socket, *one.failure)
                    : socket->reset(*one.failure);
        } else if (one.is_query() &&
                   machine_for_query(carriers_.router().table(), one.pool()) != nullptr) {
            one.program.caller.is_query = true;
        } else if (!has_ordinary_servers(service, pool)) {
            one.timer.set(now + std::chrono::milliseconds(500));
            return one.needs_slot() && !holds_query(one) &&
                           (one.request_id.empty() || !client_->is_open())
                       ? ask(number, one)
                       : void();
        } else if (service != nullptr && !service->has_sound && pool != nullptr &&
                   now - one.since < pool->wait) {
            return one.timer.set(now + std::chrono::milliseconds(500));
        }
    }
    one.timer.cancel();
    by_ticket_.erase(one.ticket);
    ended_.push_back(std::move(waiting_.extract(number).mapped()));
    sweep_timer_.set(now);
    carriers_.router().stream_ends(now).forget_ticket(one.ticket);
    if (!one.request_id.empty()) {
        client_->cancel(one.pool(), one.request_id);
    }
    if (socket != nullptr && !one.failure) {
        on_unqueued_(one.release(one.program.caller.is_query));
    }
}

}  // namespace jetway::daemon
