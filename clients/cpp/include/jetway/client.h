// The class Client. Programs include `jetway/jetway.h`, which has all names of the library.
//
//     jetway::Client client;
//     client.serve("adder", [](const jetway::Envelope& asked) {
//         return asked.data[0].as<int>() + asked.data[1].as<int>();
//     });
//     client.run();
#pragma once

#include <atomic>
#include <cstdlib>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "jetway/detail/engine.h"
#include "jetway/detail/subscription.h"
#include "jetway/version.h"

namespace jetway {

// A connection to a Jetway router that looks after itself: it connects at the first call, and again whenever the
// connection breaks.
//
// All methods can be called from any thread. Handlers and callbacks run on the threads that are in run(),
// process() or close(), and on no others. So a program that only calls request() and send() needs none of them.
class Client {
public:
    // `router` is unix:///path, /path or tcp://host:port. Without it, the client uses $JETWAY_SOCKET, or finds
    // the router of this machine as the command line does. Throws JetwayError `usage` if it is no address.
    explicit Client(std::string router = {}, Options options = {})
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
    Client(const Client&) = delete;
    Client& operator=(const Client&) = delete;

    ~Client() {
        if (engine_ &&
            engine_->is_foreign()) {  // its thread and its connection belong to the parent process
            static_cast<void>(new std::shared_ptr<detail::Engine>(std::move(engine_)));
        } else if (engine_) {
            close();
        }
    }

    // Makes this program an instance of the service `name`. Returns when the router has the name, however long it
    // takes to find a router. Throws JetwayError, such as `forbidden`, if the router refuses it.
    //
    // `handler` is one of these. What it throws is the answer, too.
    //     Value handler(const Envelope&)          returns the answer. Without a result, the answer is nil
    //     void handler(const Envelope&, Answer)   answers when it likes, and on any thread
    //     void handler(const Envelope&, Stream&)  answers a streamed call in parts, on a thread of its own
    //
    // run() calls handlers on its own thread. A handler that returns its answer, and has a `concurrency` above 1,
    // gets that many threads of its own.
    template <class Function>
    void serve(const std::string& name, Function handler, const Serving& serving = {}) {
        if (serving.concurrency < 1 || serving.weight < 1 || serving.weight > 65535) {
            throw JetwayError(
                "usage", "`" + name + "` needs a concurrency from 1, and a weight from 1 to 65535");
        }
        const detail::ServiceEntry entry{
            name,       serving.weight, serving.version, serving.capabilities, serving.concurrency,
            serving.own};
        constexpr bool answers_later = std::is_invocable_v<Function&, const Envelope&, Answer>;
        const bool has_threads =
            !answers_later && (serving.concurrency > 1 || takes_stream<Function>());
        engine().serve(entry, {wrap(std::move(handler)), answers_later, takes_stream<Function>()},
                       serving.concurrency,
                       has_threads ? detail::Runner::threads : detail::Runner::main);
    }

    // Asks a service, and waits for the answer. Throws JetwayError if there is none within `timeout`, or if the
    // service or a router refuses.
    Envelope request(const std::string& destination, const Value& data = {}, Duration timeout = {},
                     const Headers& headers = {}) {
        Envelope answer = read(
            engine().wait(call(detail::Call::Kind::request, destination, data, timeout, headers)));
        if (answer.error) {
            throw JetwayError(*answer.error);
        }
        return answer;
    }

    // The same without waiting. run() or process() calls `done` with the answer, or with an envelope that has an
    // `error`. Returns a number for cancel().
    std::uint64_t request(const std::string& destination, const Value& data,
                          std::function<void(const Envelope&)> done, Duration timeout = {},
                          const Headers& headers = {}) {
        return engine().start(
            call(detail::Call::Kind::request, destination, data, timeout, headers),
            [done = std::move(done),
             trace = detail::TraceScope::current()](const detail::Outcome& outcome) {
                const detail::TraceScope scope(trace);
                done(read(outcome));
            });
    }

    // For member pointers with the result `void`, which request() had at first. An ordinary call
    // prefers the function above, because that is no template.
    template <class = void>
    void request(const std::string& destination, const Value& data,
                 std::function<void(const Envelope&)> done, Duration timeout,
                 const Headers& headers) {
        request(destination, data, std::move(done), timeout, headers);
    }

    // Ends a request with the error `cancelled`, and tells its handler. Does nothing if it has ended.
    void cancel(std::uint64_t request) { engine().cancel(request); }

    // Makes a streamed call. Returns when the handler has begun; `timeout` is for that.
    Stream stream(const std::string& destination, const Value& data = {}, Duration timeout = {},
                  const Headers& headers = {}) {
        return engine().stream(
            call(detail::Call::Kind::request, destination, data, timeout, headers));
    }

    // Asks every machine that has the service: `name@*`. Waits for the whole `timeout`, since nobody knows how many
    // will answer, and returns the answers that have come. Some can have an `error`.
    std::vector<Envelope> request_all(const std::string& destination, const Value& data = {},
                                      Duration timeout = {}, const Headers& headers = {}) {
        const detail::Outcome outcome =
            engine().wait(call(detail::Call::Kind::gather, destination, data, timeout, headers));
        if (outcome.error) {
            throw JetwayError(*outcome.error);
        }
        std::vector<Envelope> answers;
        for (const detail::Incoming& answer : outcome.answers) {
            answers.push_back(open(answer));
        }
        return answers;
    }

    // Sends without an answer. Returns when the operating system has the bytes; whether they arrive is unknown. If
    // that matters, use request(). With `reply_to`, the answer goes to that service, with `id` to know it by.
    void send(const std::string& destination, const Value& data = {},
              const std::string& reply_to = {}, const Value& id = {}, const Headers& headers = {}) {
        detail::Call sent;
        sent.kind = detail::Call::Kind::send;
        sent.has_call_key = !reply_to.empty() || !id.is_nil();
        detail::Packer packer(sent.rest);
        if (!reply_to.empty()) {
            packer.text("replyTo").text(reply_to);
            ++sent.fields;
        }
        if (!id.is_nil()) {
            packer.text("id").value(id);
            ++sent.fields;
        }
        fill(sent, destination, data, {}, headers);
        const detail::Outcome outcome = engine().wait(std::move(sent));
        if (outcome.error) {
            throw JetwayError(*outcome.error);
        }
    }

    // Sends each item as a message of its own, in order, and much faster than a send() for each. Returns when the
    // operating system has all of them. With their addresses and headers, they can have 1 MiB together.
    // After a JetwayError without `may_have_run`, none of them was sent.
    void send_many(const std::string& destination, const std::vector<Value>& items,
                   const Headers& headers = {}) {
        if (items.empty()) {
            return;
        }
        detail::Call batch = call(detail::Call::Kind::send, destination, {}, {}, headers);
        detail::pack_batch(batch, items);
        if (const detail::Outcome outcome = engine().wait(std::move(batch)); outcome.error) {
            throw JetwayError(*outcome.error);
        }
    }

    // Publishes a message on a topic, such as `video/door`. It never waits for subscribers. The first message of a
    // name waits for the router, and throws JetwayError if that refuses it. Later ones are written in the
    // background. Without a router, the client keeps the newest 8 MiB.
    void publish(std::string_view topic, const Value& data = {}) { topics().publish(topic, &data); }

    // Ends the topic's current value on this machine. Subscribers with `latest` get `gone`.
    void end_value(std::string_view topic) { topics().publish(topic, nullptr); }

    // Returns when the router has read all published messages. close() and exit() wait for that, too.
    void flush(Duration timeout = {}) {
        topics().flush(timeout > Duration::zero() ? timeout : options_.timeout);
    }

    // Also waits until handlers have finished all that was sent. It then throws the error of the first
    // message that has failed since the last such flush, also by its handler's exception.
    void flush_handled(Duration timeout = {}) {
        const Duration limit = std::min<Duration>(
            timeout > Duration::zero() ? timeout : options_.timeout, std::chrono::hours(24 * 365));
        const detail::Time deadline = detail::Clock::now() + limit;
        if (topics_ != nullptr) {
            flush(limit);
        }
        engine().flush_handled(deadline);
    }

    // Subscribes to topics. After the name, `*` matches one part, and a final `**` the rest. Returns when the
    // router has the subscription, and throws JetwayError if it refuses. Without a router, it throws `no-router`
    // after Options::timeout. With `wait_for_router`, it waits until one comes or the shutdown begins.
    //
    // With a `callback`, run() or process() calls it with each message, one at a time, while the Subscription
    // lives. If the router ends such a subscription, Options::on_error gets the reason.
    [[nodiscard]] detail::Subscription subscribe(const std::string& filter,
                                         const detail::Subscribing& subscribing = {},
                                         std::function<void(const detail::TopicMessage&)> callback = {}) {
        detail::TopicEngine& running = topics();
        detail::Subscribing asked = subscribing;
        asked.wait_for_router = asked.wait_for_router && !engine().is_stopping();
        return {{engine_, &running}, running.subscribe(filter, asked, std::move(callback))};
    }

    // The same with the default options.
    template <class Function, class = detail::IfTopicCallback<Function>>
    [[nodiscard]] detail::Subscription subscribe(const std::string& filter, Function callback) {
        return subscribe(filter, {}, std::move(callback));
    }

    // Calls handlers and callbacks until close(), SIGTERM or SIGINT. After a signal it finishes what has come,
    // until a second signal or Options::shutdown_timeout. Signals that the program handles itself are left to it.
    void run() {
        if (options_.batch_writes) {
            topics();  // lets exit() write the last answers
        }
        engine().run();
    }

    // For a loop of the program's own: when this descriptor is readable, call process(). It stays the same for as
    // long as the client lives.
    int fd() { return engine().fd(); }

    // Calls what is due, and never waits for more.
    void process() { engine().process(); }

    // Detaches all services, finishes what has come for them, and says goodbye to the router. After `timeout` it
    // refuses what is left. Calls handlers itself, unless another thread is in run().
    // The default timeout doesn't shorten that of an earlier close().
    void close(Duration timeout = detail::Services::usual_drain) {
        if (const detail::Engine* running = started();
            running == nullptr || !running->is_foreign()) {
            engine().close(timeout);
        }
    }

    // True once a signal or close() has begun the shutdown. An endless handler should then return.
    bool is_stopping() const {
        detail::Engine* running = started();
        return running != nullptr && (running->is_foreign() || running->is_stopping());
    }

    // The connection's own address, or nothing while there is no connection. Usable as a health check.
    std::string address() const {
        detail::Engine* running = started();
        return running != nullptr && !running->is_foreign() ? running->address() : std::string();
    }

private:
    detail::Engine* started() const {
        const detail::ForkGuard guard;
        return engine_.get();
    }

    detail::Engine& engine() {
        const detail::ForkGuard guard;
        if (!engine_) {
            engine_ = std::make_shared<detail::Engine>(router_, is_network_, options_);
        }
        if (engine_->is_foreign()) {
            throw detail::foreign_client();
        }
        return *engine_;
    }

    detail::TopicEngine& topics() {
        if (topics_ == nullptr) {
            detail::TopicEngine& running = engine().topics();
            const detail::ForkGuard guard;
            detail::flush_at_exit({engine_, &running});
            topics_ = &running;
        }
        return *topics_;
    }

    template <class Function>
    static constexpr bool takes_stream() {
        return std::conjunction_v<
            std::negation<std::is_invocable<Function&, const Envelope&, Answer>>,
            std::negation<std::is_invocable<Function&, const Envelope&>>,
            std::is_invocable<Function&, const Envelope&, Stream&>>;
    }

    template <class Function>
    static auto wrap(Function handler) {
        return [handler = std::move(handler)](const Envelope& asked, const Answer& answer,
                                              [[maybe_unused]] Stream* stream) mutable {
            if constexpr (std::is_invocable_v<Function&, const Envelope&, Answer>) {
                handler(asked, answer);
            } else if constexpr (takes_stream<Function>()) {
                if (stream == nullptr) {
                    throw JetwayError("unsupported", "it answers in parts: use a streamed call");
                }
                answer_with(answer, handler, asked, *stream);
            } else {
                static_assert(std::is_invocable_v<Function&, const Envelope&>,
                              "a handler takes a const jetway::Envelope&, and perhaps a "
                              "jetway::Answer or a jetway::Stream&");
                answer_with(answer, handler, asked);
            }
        };
    }

    template <class Function, class... Arguments>
    static void answer_with(const Answer& answer, Function& handler, Arguments&... arguments) {
        using Result = std::decay_t<std::invoke_result_t<Function&, Arguments&...>>;
        if constexpr (std::is_void_v<Result>) {
            handler(arguments...);
            answer(Value());
        } else if constexpr (std::is_same_v<Result, Reply>) {
            answer(handler(arguments...));
        } else {
            answer(Value(handler(arguments...)));
        }
    }

    detail::Call call(detail::Call::Kind kind, const std::string& destination, const Value& data,
                      Duration timeout, const Headers& headers) const {
        detail::Call made;
        made.kind = kind;
        fill(made, destination, data, timeout, headers);
        return made;
    }

    void fill(detail::Call& call, const std::string& destination, const Value& data,
              Duration timeout, const Headers& headers) const {
        call.destination = destination;
        call.timeout = timeout > Duration::zero() ? timeout : options_.timeout;
        detail::pack_fields(call, headers, detail::TraceScope::current(), nullptr, data);
    }

    static Envelope open(const detail::Incoming& answer) {
        try {
            return answer.open();
        } catch (const JetwayError& error) {
            Envelope failed = answer.envelope;
            failed.error = error;
            return failed;
        }
    }

    static Envelope read(const detail::Outcome& outcome) {
        if (!outcome.error) {
            return open(outcome.answers.front());
        }
        Envelope failed;
        failed.error = outcome.error;
        return failed;
    }

    std::string router_;
    Options options_;
    bool is_network_ = false;
    std::shared_ptr<detail::Engine> engine_;             // set under a ForkGuard
    std::atomic<detail::TopicEngine*> topics_{nullptr};  // a shortcut, since engine() is slow
};

}  // namespace jetway
