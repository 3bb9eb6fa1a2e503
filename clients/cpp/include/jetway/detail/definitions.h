// The methods of Client and Subscription. The compiled library has them, and other programs compile
// them inline.
#pragma once

#include "jetway/client.h"
#include "jetway/detail/engine.h"
#include "jetway/detail/stream_definitions.h"

namespace jetway {

namespace detail {

inline void fill_call(Call& call, const Options& options, const std::string& destination,
                      const Value& data, Duration timeout, const Headers& headers) {
    call.destination = destination;
    call.timeout = timeout > Duration::zero() ? timeout : options.timeout;
    pack_fields(call, headers, TraceScope::current(), nullptr, data);
}

inline Call call_of(Call::Kind kind, const Options& options, const std::string& destination,
                    const Value& data, Duration timeout, const Headers& headers) {
    Call made;
    made.kind = kind;
    fill_call(made, options, destination, data, timeout, headers);
    return made;
}

inline Call message_of(const std::string& reply_to, const Value& id) {
    Call sent;
    sent.kind = Call::Kind::send;
    sent.has_call_key = !reply_to.empty() || !id.is_nil();
    Packer packer(sent.rest);
    if (!reply_to.empty()) {
        packer.text("replyTo").text(reply_to);
        ++sent.fields;
    }
    if (!id.is_nil()) {
        packer.text("id").value(id);
        ++sent.fields;
    }
    return sent;
}

inline void throw_error(const Outcome& outcome) {
    if (outcome.error) {
        throw JetwayError(*outcome.error);
    }
}

inline void send_batch(Engine& engine, Call batch, const Options& options,
                       const std::string& destination, const std::vector<Value>& items,
                       const Headers& headers) {
    if (!items.empty()) {
        fill_call(batch, options, destination, {}, {}, headers);
        pack_batch(batch, items);
        throw_error(engine.wait(std::move(batch)));
    }
}

inline Envelope open_answer(const Incoming& answer) {
    try {
        return answer.open();
    } catch (const JetwayError& error) {
        Envelope failed = answer.envelope;
        failed.error = error;
        return failed;
    }
}

inline Envelope answer_in(const Outcome& outcome) {
    if (!outcome.error) {
        return open_answer(outcome.answers.front());
    }
    Envelope failed;
    failed.error = outcome.error;
    return failed;
}

}  // namespace detail

JETWAY_INLINE std::optional<TopicMessage> Subscription::next(Duration timeout) {
    return engine_->next(*state_, timeout);
}

JETWAY_INLINE std::uint64_t Subscription::dropped() const {
    return engine_->dropped(*state_);
}

JETWAY_INLINE void Subscription::close() {
    if (!is_closed()) {
        engine_->unsubscribe(*state_);
    }
}

JETWAY_INLINE bool Subscription::is_closed() const {
    return !engine_ || engine_->is_foreign() || !engine_->is_open(*state_);
}

JETWAY_INLINE void Client::attach(const std::string& name, detail::Handler handler,
                                  const Serving& serving) {
    if (serving.concurrency < 1 || serving.weight < 1 || serving.weight > 65535) {
        throw JetwayError(
            "usage", "`" + name + "` needs a concurrency from 1, and a weight from 1 to 65535");
    }
    const detail::ServiceEntry entry{
        name,       serving.weight, serving.version, serving.capabilities, serving.concurrency,
        serving.own};
    const bool has_threads =
        !handler.answers_later && (serving.concurrency > 1 || handler.takes_stream);
    engine().serve(entry, std::move(handler), serving.concurrency,
                   has_threads ? detail::Runner::threads : detail::Runner::main);
}

JETWAY_INLINE Client::Client(std::string router, Options options)
    : router_(std::move(router)), options_(std::move(options)) {
    const char* variable = std::getenv("JETWAY_SOCKET");
    if (router_.empty() && variable != nullptr) {
        router_ = variable;
    }
    const char* token = std::getenv("JETWAY_TOKEN");
    if (options_.token.empty() && token != nullptr) {
        options_.token = token;
    }
    is_network_ = !router_.empty() && detail::parse_endpoint(router_).is_network();
}

JETWAY_INLINE Client::~Client() {
    // The engine can't be closed in a child of fork(), or if a signal has interrupted its work.
    if (engine_ && !engine_->topics().lock_at_exit()) {
        static_cast<void>(new (std::nothrow) std::shared_ptr<detail::Engine>(std::move(engine_)));
    } else if (engine_) {
        engine_->close(detail::usual_drain);
    }
}

JETWAY_INLINE Envelope Client::request(const std::string& destination, const Value& data,
                                       Duration timeout, const Headers& headers) {
    Envelope answer = detail::answer_in(engine().wait(detail::call_of(
        detail::Call::Kind::request, options_, destination, data, timeout, headers)));
    if (answer.error) {
        throw JetwayError(*answer.error);
    }
    return answer;
}

JETWAY_INLINE std::uint64_t Client::request(const std::string& destination, const Value& data,
                                            std::function<void(const Envelope&)> done,
                                            Duration timeout, const Headers& headers) {
    return engine().start(
        detail::call_of(detail::Call::Kind::request, options_, destination, data, timeout, headers),
        [done = std::move(done),
         trace = detail::TraceScope::current()](const detail::Outcome& outcome) {
            const detail::TraceScope scope(trace);
            done(detail::answer_in(outcome));
        });
}

JETWAY_INLINE void Client::cancel(std::uint64_t request) {
    engine().cancel(request);
}

JETWAY_INLINE Stream Client::stream(const std::string& destination, const Value& data,
                                    Duration timeout, const Headers& headers) {
    return engine().stream(detail::call_of(detail::Call::Kind::request, options_, destination, data,
                                           timeout, headers));
}

JETWAY_INLINE std::vector<Envelope> Client::request_all(const std::string& destination,
                                                        const Value& data, Duration timeout,
                                                        const Headers& headers) {
    const std::string to = destination + (destination.find('@') == std::string::npos ? "@*" : "");
    const detail::Outcome outcome = engine().wait(
        detail::call_of(detail::Call::Kind::gather, options_, to, data, timeout, headers));
    if (outcome.error) {
        throw JetwayError(*outcome.error);
    }
    std::vector<Envelope> answers;
    answers.reserve(outcome.answers.size());
    for (const detail::Incoming& answer : outcome.answers) {
        answers.push_back(detail::open_answer(answer));
    }
    return answers;
}

JETWAY_INLINE void Client::send(const std::string& destination, const Value& data,
                                const std::string& reply_to, const Value& id,
                                const Headers& headers) {
    detail::Call sent = detail::message_of(reply_to, id);
    detail::fill_call(sent, options_, destination, data, {}, headers);
    if (detail::Engine& running = engine(); !running.pass(sent)) {
        detail::throw_error(running.wait(std::move(sent)));
    }
}

JETWAY_INLINE void Client::send(Durable how, const std::string& destination, const Value& data,
                                const std::string& reply_to, const Value& id,
                                const Headers& headers) {
    detail::Call sent = detail::message_of(reply_to, id);
    detail::make_durable(sent, how.expires);
    detail::fill_call(sent, options_, destination, data, {}, headers);
    detail::throw_error(engine().wait(std::move(sent)));
}

JETWAY_INLINE void Client::send_many(const std::string& destination,
                                     const std::vector<Value>& items, const Headers& headers) {
    detail::send_batch(engine(), detail::message_of({}, {}), options_, destination, items, headers);
}

JETWAY_INLINE void Client::send_many(Durable how, const std::string& destination,
                                     const std::vector<Value>& items, const Headers& headers) {
    detail::Call batch = detail::message_of({}, {});
    detail::make_durable(batch, how.expires);
    detail::send_batch(engine(), std::move(batch), options_, destination, items, headers);
}

JETWAY_INLINE void Client::publish(std::string_view topic, const Value& data) {
    topics().publish(topic, &data);
}

JETWAY_INLINE void Client::end_value(std::string_view topic) {
    topics().publish(topic, nullptr);
}

JETWAY_INLINE void Client::flush(Duration timeout) {
    topics().flush(timeout > Duration::zero() ? timeout : options_.timeout);
}

JETWAY_INLINE void Client::flush_handled(Duration timeout) {
    const Duration limit = std::min<Duration>(
        timeout > Duration::zero() ? timeout : options_.timeout, std::chrono::hours(24 * 365));
    const detail::Time deadline = detail::Clock::now() + limit;
    if (topics_ != nullptr) {
        flush(limit);
    }
    engine().flush_handled(deadline);
}

JETWAY_INLINE Subscription Client::subscribe(const std::string& filter,
                                             const Subscribing& subscribing,
                                             std::function<void(const TopicMessage&)> callback) {
    detail::TopicEngine& running = topics();
    Subscribing asked = subscribing;
    asked.wait_for_router = asked.wait_for_router && !engine().is_stopping();
    return {{engine_, &running}, running.subscribe(filter, asked, std::move(callback))};
}

JETWAY_INLINE void Client::run() {
    if (options_.batch_writes) {
        topics();  // lets exit() write the last answers
    }
    engine().run();
}

JETWAY_INLINE int Client::fd() {
    return engine().fd();
}

JETWAY_INLINE void Client::process() {
    engine().process();
}

JETWAY_INLINE void Client::close(Duration timeout) {
    if (const detail::Engine* running = started(); running == nullptr || !running->is_foreign()) {
        if (const std::optional<JetwayError> failure = engine().close(timeout)) {
            throw JetwayError(*failure);
        }
    }
}

JETWAY_INLINE bool Client::is_stopping() const {
    detail::Engine* running = started();
    return running != nullptr && (running->is_foreign() || running->is_stopping());
}

JETWAY_INLINE std::string Client::address() const {
    detail::Engine* running = started();
    return running != nullptr && !running->is_foreign() ? running->address() : std::string();
}

JETWAY_INLINE detail::Engine* Client::started() const {
    return started_;
}

JETWAY_INLINE detail::Engine& Client::engine() {
    if (started_ == nullptr) {
        const detail::ForkGuard guard;
        if (!engine_) {
            engine_ = std::make_shared<detail::Engine>(router_, is_network_, options_);
            started_ = engine_.get();
        }
    }
    if (engine_->is_foreign()) {
        throw detail::foreign_client();
    }
    return *engine_;
}

JETWAY_INLINE detail::TopicEngine& Client::topics() {
    if (topics_ == nullptr) {
        detail::TopicEngine& running = engine().topics();
        const detail::ForkGuard guard;
        detail::flush_at_exit({engine_, &running});
        topics_ = &running;
    }
    return *topics_;
}

}  // namespace jetway
