// Client: the C++ client library (clients/cpp) on this program's event loop and streams.
//
// The library's core has all the rules: the greeting, PINGs, holds, timeouts, reconnecting, and the
// drain of a service. This class moves its bytes, also over TLS and WebSocket. Data stays packed.
//
// Calls wait for a connection until their deadline. Their errors are the library's: see
// docs/calls.md. Callbacks come at the end of a turn of the loop. They must not destroy the
// Client, or call the functions under "Blocking".
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/result.h"
#include "envelope/envelope.h"
#include "envelope/hello.h"
#include "runtime/client/endpoint.h"
#include "runtime/client/runtime.h"
#include "runtime/transport/dialler.h"

namespace jetway::client {

struct Options {
    std::string token;                                 // if the terminal needs one
    base::Duration timeout = std::chrono::seconds(5);  // to connect, to be greeted, and to send
    std::shared_ptr<const io::TlsContext> tls;         // for tls:// and wss://
    std::string tls_name;        // name in the router's certificate; empty: the host
    base::Bytes call_session{};  // for a streamed call, which then waits for a router that restarts
};

// How to connect to a router.
struct RouterAccess {
    transport::Target router;
    Options options;
};

// An answer that outlives its frame. `headers` and `data` are raw msgpack; empty if not there.
struct Answer {
    std::string source;
    base::Bytes headers;
    base::Bytes data;
};

// Why and where a handler has failed. It isn't part of base::Error, so that no gateway passes it on.
struct FailureDetail {
    std::string host{};
    std::string text{};

    // From the msgpack map of an error.
    static FailureDetail of(base::ByteView error);
};
base::Bytes pack_failure(const base::Error& error, const FailureDetail& detail);

// A message of a topic. Its views are valid until the next one is taken.
struct Publication {
    std::string_view topic;
    std::string_view source;
    base::ByteView data;  // raw msgpack
    std::optional<std::uint64_t> missed;
    bool is_gone = false;
};

struct TopicFilter {
    std::string text;
    bool latest = false;
    bool direct = false;
};

// The error is `bad-topic`.
base::Result<void> check_topic(std::string_view text, bool is_filter);

class Client final : private io::StreamHandler, private TurnEnd {
public:
    // Called with an answer, or with the error that came instead. Return true to wait for more
    // answers (`@*`, traces). The last call then has the error `timeout`.
    using OnAnswer = std::function<bool(const base::Result<envelope::EnvelopeView>&)>;
    // Handles an envelope. answer() or skip() must follow with `job`, now or later.
    // `timeout_ms` is what is left of it. Expired envelopes don't come.
    using Handler = std::function<void(const envelope::EnvelopeView&, std::uint64_t job)>;

    struct Events {
        std::function<void()> connected{};                  // each time
        std::function<void(const base::Error&)> refused{};  // what no request waits for
        std::function<void(const std::string&)> warning{};  // for the log
    };

    // Starts to connect.
    Client(Runtime& runtime, transport::Target router, Options options);
    // Says GOODBYE, without a drain. No callback follows.
    ~Client() override;
    Client(const Client&) = delete;
    Client& operator=(const Client&) = delete;

    void set_events(Events events) { events_ = std::move(events); }

    bool is_open() const;
    // Why the last connection has ended or failed: the code of GOODBYE, `closed`, `no-router`,
    // `bad-frame`, `version`, or one of runtime/transport/dialler.h. Empty if none has.
    const base::Error& why_closed() const { return why_closed_; }
    // The last connection's address (`client-…@machine`), and its router's machine.
    const std::string& address() const { return address_; }
    const std::string& machine_id() const { return machine_id_; }
    Runtime& runtime() { return runtime_; }

    // Sends one way. Failures go to Events::refused.
    // With a `lifetime`, the message is durable. Zero means that it never expires.
    void send(const envelope::EnvelopeFields& fields, std::optional<base::Duration> lifetime = {});
    // The bytes that send() has taken, and that are not written yet, or not stored.
    std::size_t unsent() const { return unsent_; }
    // Sends a request with a new `id`, which it returns. The only flag that a router accepts from a
    // client is TRACE.
    std::uint64_t ask(const envelope::EnvelopeFields& fields, base::Instant deadline,
                      OnAnswer on_answer, std::uint8_t flags = 0);
    // False once the request's OnAnswer has got, or is getting, its last call.
    bool waits_for(std::uint64_t id) const { return requests_.contains(id); }
    // Drops a request: late answers are ignored.
    void forget(std::uint64_t id);
    // Tells the handlers of all open requests that nobody waits. No callback follows for them.
    void cancel_handlers();
    // The same for the handler of one request, even if it was forgotten.
    void cancel_handler(const std::string& destination, std::uint64_t id);
    // Hears of jobs whose caller has cancelled. They still need an answer.
    void on_cancelled(std::function<void(std::uint64_t job)> callback) {
        on_cancelled_ = std::move(callback);
    }
    // Hears of streamed calls to this client's own address. If it returns true, the call is no job,
    // and gets no answer. It must not send anything.
    void on_direct_call(std::function<bool(const envelope::EnvelopeView&)> callback) {
        on_direct_call_ = std::move(callback);
    }
    // For the connections of streamed calls.
    RouterAccess access() const;

    // Attaches this client's one service, now and after each reconnect. Call it again to change its
    // version. `done` hears when the router has taken or refused the name.
    void serve(const envelope::ServiceEntry& service, int concurrency, Handler handler,
               std::function<void(const base::Result<void>&)> done);
    void set_concurrency(const envelope::ServiceEntry& service, int concurrency);
    // Ends a job. The answer is sent if the envelope asked for one. Data is raw msgpack.
    void answer(std::uint64_t job, const base::Result<base::ByteView>& data,
                base::ByteView headers = {});
    void fail(std::uint64_t job, const base::Error& error, const FailureDetail& detail,
              base::ByteView headers = {});
    // That of the latest error that a request has got.
    const FailureDetail& failure_detail() const { return failure_detail_; }
    // Whether a handler may have got the call of the latest error.
    bool may_have_run() const { return may_have_run_; }
    // The machine that the latest error of a request to many is about.
    const std::string& failed_machine() const { return failed_machine_; }
    // Restarts the clock of the pool's `run_timeout` for a job.
    void renew(std::uint64_t job);
    // Ends a job that was not begun.
    void refuse(std::uint64_t job, const base::Error& why);
    // Ends a job without an answer.
    void skip(std::uint64_t job);
    // The first call finishes all jobs, within `timeout` unless that is zero, and then ends the
    // client. The second one gives the jobs up.
    void stop(base::Duration timeout = {});
    // Calls stop(), unless this signal is a duplicate of the one before.
    void on_stop_signal(int number, base::Duration timeout);
    // In a Handler: whether its envelope may have come before.
    bool is_duplicate() const { return is_duplicate_; }
    // In a Handler: 2 or more if a pool runs its job again.
    std::uint64_t attempt() const { return attempt_; }
    // In a Handler: the same text for all runs of one call. It is empty for a one-way message.
    std::string call_id() const;
    bool has_given_up_jobs() const;
    bool has_stopped() const;

    using OnConfirmed = std::function<void(const base::Result<void>&)>;
    // Data is raw msgpack. The caller must keep unpublished() small.
    // Without `data`, it ends the topic's value.
    base::Result<void> publish(std::string_view topic, std::optional<base::ByteView> data);
    // The bytes that publish() has taken and not written yet.
    std::size_t unpublished() const;
    // `done` hears when a router has taken or refused the topic's messages so far.
    void confirm_published(std::string_view topic, OnConfirmed done);
    // Begins this client's one subscription. `done` hears when a router has taken or refused it.
    void subscribe(const TopicFilter& filter, OnConfirmed done);
    // Takes a message, or asks the router for one. Fails if the subscription has ended.
    base::Result<std::optional<Publication>> next_publication();
    std::uint64_t dropped_publications() const;

    // Blocking.

    // Returns an open client, or the reason why the first try has failed.
    static base::Result<std::unique_ptr<Client>> connect(Runtime& runtime,
                                                         const transport::Target& router,
                                                         Options options);
    base::Result<Answer> request(const envelope::EnvelopeFields& fields, base::Duration timeout);
    // Returns when the router has read everything that was sent. Refusals that it gave at once have
    // arrived by then. Fails if a connection broke meanwhile, because envelopes may be lost.
    base::Result<void> settle();
    // Returns when all messages outside pools have their outcomes, which go to Events::refused if they are
    // failures. Without a `timeout`, it gives up when no outcome has come for 30 s.
    base::Result<void> await_outcomes(std::optional<base::Duration> timeout);
    // Returns when all durable messages are stored, or have gone to Events::refused.
    base::Result<void> await_stored();
    // If the destination is on HOLD, waits until it has made room for so many bytes, or no progress
    // within the timeout. Then it does what settle() does.
    base::Result<void> await_room(const std::string& destination, std::size_t bytes);

private:
    struct Core;

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override { wake(); }
    void on_closed(const base::Error& why) override;
    void on_turn_end() override;

    void wake();
    void later(std::function<void()> callback);
    void call_what_is_due();
    void begin_to_connect();
    void dial();
    void on_dialled(base::Result<std::unique_ptr<io::Stream>> stream);
    void on_greeted(const std::string& address);
    void on_answer(std::uint64_t id, const base::Result<envelope::EnvelopeView>& answer, bool last);
    void refused(base::Error why, bool may_have_run);
    void flush();
    void disconnect(base::Error why);
    void say_goodbye();

    Runtime& runtime_;
    const transport::Target router_;
    const Options options_;
    const std::unique_ptr<Core> core_;
    Events events_;
    Handler handler_;
    bool is_duplicate_ = false;
    bool may_have_run_ = true;
    std::uint64_t attempt_ = 1;
    std::function<void(std::uint64_t job)> on_cancelled_;
    std::function<bool(const envelope::EnvelopeView&)> on_direct_call_;
    // Shared, because an OnAnswer may forget its own request while it runs.
    std::map<std::uint64_t, std::shared_ptr<OnAnswer>> requests_;
    std::deque<std::function<void()>> due_;  // callbacks; the core must not call them itself
    std::size_t unsent_ = 0;
    bool may_have_lost_ = false;  // a connection broke since the last settle()

    base::Error why_closed_;
    FailureDetail failure_detail_;
    std::string failed_machine_;
    std::string address_;
    std::string machine_id_;
    bool is_woken_ = false;
    bool is_stopping_ = false;
    base::Instant dial_until_{};
    io::Timer redial_;
    io::Timer timer_;
    std::unique_ptr<io::Stream> stream_;
    std::unique_ptr<transport::Dialler> dialler_;
};

}  // namespace jetway::client
