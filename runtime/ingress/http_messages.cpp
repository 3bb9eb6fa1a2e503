#include "runtime/ingress/http_messages.h"

#include <utility>

#include "runtime/daemon/admin/http_connection.h"

namespace jetway::ingress {

namespace {

constexpr http::HttpSession::Limits limits{.head = 32U << 10U,
                                           .body = std::size_t{1} << 20U,
                                           .request = std::chrono::minutes(1),
                                           .idle = std::chrono::minutes(5)};
constexpr base::Duration patience_with_readers = std::chrono::seconds(60);

}  // namespace

class HttpMessages::Connection {
public:
    Connection(HttpMessages& owner, std::uint64_t number, std::unique_ptr<io::Stream> stream)
        : owner_(owner),
          http_(owner.runtime_.loop(), std::move(stream), limits, patience_with_readers,
                {.on_request = [this](const http::HttpRequest& request) { on_request(request); },
                 .on_end = [this, number](bool) { owner_.remove(number); },
                 .ends_on_hang_up = true}) {}
    ~Connection() {
        if (owner_.router_.waits_for(asked_)) {
            owner_.router_.cancel_handler(message_.destination, asked_);
        }
        owner_.router_.forget(asked_);
    }
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;

private:
    void on_request(const http::HttpRequest& request) {
        auto read = http::read_message(request, owner_.services_);
        if (const auto* refusal = std::get_if<http::HttpResponse>(&read)) {
            return http_.answer(*refusal);
        }
        message_ = std::move(std::get<http::MessageRequest>(read));
        list_ = {};
        envelope::EnvelopeFields fields;
        fields.destination = message_.destination;
        fields.headers = message_.headers;
        fields.data = message_.data;
        asked_ = owner_.router_.ask(
            fields, owner_.runtime_.loop().now() + message_.timeout,
            [this](const base::Result<envelope::EnvelopeView>& view) { return on_answer(view); });
    }

    // Returns true if more answers can follow.
    bool on_answer(const base::Result<envelope::EnvelopeView>& view) {
        const bool is_last =
            !view && (!owner_.router_.waits_for(asked_) || view.error().code == "no-route" ||
                      view.error().code == "no-instance");
        if (message_.everywhere() && !is_last) {
            view ? list_.add(*view) : list_.add(view.error());
            return true;
        }
        asked_ = 0;
        const bool over = message_.everywhere() && view.error().code == "timeout";
        http_.answer(over ? list_.response(message_) : http::respond(message_, view));
        return false;
    }

    HttpMessages& owner_;
    daemon::HttpConnection http_;
    http::MessageRequest message_;
    http::MessageList list_;
    std::uint64_t asked_ = 0;  // the request that the router hasn't answered yet
};

HttpMessages::HttpMessages(client::Runtime& runtime, const client::RouterAccess& access,
                           const std::string& socket)
    : runtime_(runtime),
      router_(runtime, access.router, access.options),
      reaper_(runtime.loop(), [this] { ended_.clear(); }) {
    auto listener = io::Listener::open(runtime.loop(), io::Endpoint::unix_socket(socket),
                                       [this](std::unique_ptr<io::Stream> stream) {
                                           const std::uint64_t number = ++last_;
                                           connections_[number] = std::make_unique<Connection>(
                                               *this, number, std::move(stream));
                                       });
    if (listener) {
        listener_ = std::move(*listener);
    } else {
        fault_ = listener.error();
    }
}

HttpMessages::~HttpMessages() = default;

// It may be the caller.
void HttpMessages::remove(std::uint64_t connection) {
    const auto found = connections_.find(connection);
    if (found != connections_.end()) {
        ended_.push_back(std::move(found->second));
        connections_.erase(found);
        reaper_.set(runtime_.loop().now());
    }
}

}  // namespace jetway::ingress
