#include "runtime/daemon/admin/debug_server.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "faces/console/debug_session.h"
#include "router/connections/permissions.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {

using console::DebugSession;

// The token of the client's listener; empty if there is none.
std::string token_for(const router::Router& router, const router::Arrival& who) {
    const router::TerminalRules* rules = router::rules_for(router.options().locals, who);
    return rules != nullptr ? rules->token : "";
}

}  // namespace

class DebugServer::Connection final : private io::StreamHandler {
public:
    Connection(DebugServer& server, std::unique_ptr<io::Stream> stream, router::Arrival arrival)
        : server_(server),
          arrival_(std::move(arrival)),
          stream_(server.carriers_.loop(), std::move(stream), *this, patience,
                  [this] { server_.clients_.remove_stalled(this); }),
          session_(options()),
          timer_(server.carriers_.loop(),
                 [this] {
                     session_.on_time(moment());
                     go_on();
                 }),
          idle_since_(server.carriers_.loop().now()),
          owner_(router::owner_of(arrival_)) {}

    const std::string& owner() const { return owner_; }
    base::Instant idle_since() const { return session_.idle() ? idle_since_ : base::never; }
    void leave() {
        stream_.end(
            "\nerror: overloaded: this terminal was closed to make room for another one "
            "(limits.debug_sessions)\n");
        server_.clients_.remove(this);
    }
    void apply_listener_rules() {
        router::Arrival who = arrival_;
        if (lacks_token_) {
            who.token = token_for(server_.carriers_.router(), who);
        }
        if (const auto rules = server_.carriers_.admit(who, stream_.get()); !rules) {
            stream_.end("\nerror: forbidden: " + rules.error().detail + "\n");
            server_.clients_.remove(this);
        }
    }

private:
    DebugSession::Options options() {
        const router::Router& router = server_.carriers_.router();
        DebugSession::Options options{.machine = router.options().machine};
        options.address = [this] { return terminal().address(); };
        if (lacks_token_) {
            options.check_token = [this](std::string_view token) {
                arrival_.token = token;
                lacks_token_ = false;
                return static_cast<bool>(server_.carriers_.router().admit(arrival_));
            };
        }
        return options;
    }

    DebugSession::Moment moment() const {
        return {server_.carriers_.loop().now(),
                console::WallTime(std::chrono::milliseconds(io::wall_clock_ms()))};
    }

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) override {
        idle_since_ = server_.carriers_.loop().now();
        session_.on_bytes(bytes, moment());
        go_on();
    }
    bool on_end() override {
        session_.on_end(moment());
        go_on();
        return true;
    }
    void on_writable() override { go_on(); }
    void on_closed(const base::Error& /*why*/) override { server_.clients_.remove(this); }

    // Sends the session's questions, writes its output, and reads on when it has room for input.
    void go_on() {
        if (in_go_on_ || !stream_.is_open()) {
            again_ = true;
            return;
        }
        in_go_on_ = true;
        do {
            again_ = false;
            ask();
            write();
        } while (again_);
        in_go_on_ = false;
        if (session_.ended() && session_.output_size() == 0 && !stream_.busy()) {
            stream_.end();
            server_.clients_.remove(this);
            return;
        }
        stream_.read_while(session_.wants_input());
        timer_.set(session_.has_requests() ? std::min(session_.wake_at(), time().next())
                                           : session_.wake_at());
    }

    router::TimeShare& time() { return server_.time_.of(owner_, server_.carriers_.loop().now()); }

    // The session's own terminal, opened when it is first needed.
    InProcessClient& terminal() {
        if (terminal_ == nullptr || !terminal_->is_open()) {
            terminal_ = std::make_unique<InProcessClient>(
                server_.carriers_, arrival_, arrival_.token,
                [this](const envelope::EnvelopeView& view) { on_envelope(view); });
        }
        return *terminal_;
    }

    void ask() {
        const base::Instant now = server_.carriers_.loop().now();
        if (!session_.has_requests()) {
            return;
        }
        if (!time().has_time(now)) {
            if (time().is_used_up()) {
                server_.carriers_.router().note_limit(
                    "debugTime", owner_,
                    owner_ +
                        " asks so much at debug terminals that writing the answers takes more than "
                        "its share of the time, so the next questions wait: ask less often",
                    now);
            }
            return;
        }
        for (const DebugSession::SentRequest& sent : session_.take_requests()) {
            const console::Request& request = sent.request;
            const std::string destination = request.destination();
            const base::Bytes data = request.packed();
            base::Bytes id;
            envelope::EnvelopeFields fields;
            fields.destination = destination;
            fields.reply_to = request.reply_to;
            if (sent.id != 0) {
                envelope::Packer(id).number(sent.id);
                fields.id = id;
            }
            fields.data = data;
            const base::Result<void> done =
                terminal().send(fields, request.traced ? envelope::flag::trace : std::uint8_t{0});
            if (!done) {
                session_.on_answer(sent.id, done.error(), {}, moment());
                again_ = true;
            }
        }
    }

    void on_envelope(const envelope::EnvelopeView& view) {
        envelope::Cursor cursor(view.in_reply_to);
        std::uint64_t number = 0;
        if (cursor.read_unsigned(number) && session_.waits_for(number)) {
            const base::Instant began = io::cpu_time();
            session_.on_answer(number, envelope::answer_of(view), view.source, moment());
            time().spend(io::cpu_time() - began);
            go_on();
        }
    }

    void write() {
        if (stream_.busy()) {
            return;
        }
        const std::string text = session_.take_output(moment());
        if (!text.empty()) {
            const base::ByteView bytes = base::as_bytes(text);
            stream_.write({bytes.begin(), bytes.end()});
            again_ = true;  // the session may have more output
        }
    }

    DebugServer& server_;
    router::Arrival arrival_;
    bool lacks_token_ = !token_for(server_.carriers_.router(), arrival_).empty();
    ClientStream stream_;
    DebugSession session_;
    std::unique_ptr<InProcessClient> terminal_;
    io::Timer timer_;
    base::Instant idle_since_;  // when the last input came
    std::string owner_;
    bool in_go_on_ = false;
    bool again_ = false;
};

DebugServer::DebugServer(Carriers& carriers, std::size_t client_limit)
    : carriers_(carriers), clients_(carriers.loop(), client_limit) {}

DebugServer::~DebugServer() = default;

void DebugServer::apply_listener_rules() {
    for (Connection* client : clients_.all()) {
        client->apply_listener_rules();
    }
}

void DebugServer::accept(std::unique_ptr<io::Stream> stream, router::Arrival arrival) {
    router::Arrival with_token = arrival;
    with_token.token = token_for(carriers_.router(), arrival);  // the user types it later
    if (const auto rules = carriers_.router().admit(with_token); !rules) {
        clients_.count_refused();
        refuse(std::move(stream), "forbidden: " + rules.error().detail);
        return;
    }
    if (!clients_.make_room(router::owner_of(arrival), carriers_.router(), "debugTerminals",
                            "debug terminals (limits.debug_sessions)")) {
        refuse(std::move(stream), "overloaded: there are " + std::to_string(clients_.limit()) +
                                      " debug terminals already (limits.debug_sessions)");
        return;
    }
    clients_.add(std::make_unique<Connection>(*this, std::move(stream), std::move(arrival)));
}

void DebugServer::refuse(std::unique_ptr<io::Stream> stream, const std::string& why) {
    const std::string line = "error: " + why + "\n";
    const base::ByteView bytes = base::as_bytes(line);
    const auto report = failures_.note(why,
                                       {base::Report::Level::warning,
                                        base::event::debug_terminal_refused,
                                        {{"peer", stream->peer_name()}, {"why", why}}},
                                       carriers_.loop().now());
    if (report) {
        carriers_.report(*report);
    }
    stream->end_with({bytes.begin(), bytes.end()}, std::chrono::seconds(2));
}

}  // namespace jetway::daemon
