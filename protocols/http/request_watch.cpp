#include "protocols/http/request_watch.h"

#include "protocols/http/parser.h"

namespace jetway::http {

class RequestWatch::Request final : public Parser {
public:
    Request() : Parser(Kind::relayed_request) {}

    bool has_ended() const { return has_ended_; }

private:
    AfterHead on_head() override { return AfterHead::body; }
    void on_end() override {
        has_ended_ = true;
        pause(true);
    }

    bool has_ended_ = false;
};

RequestWatch::RequestWatch(Test test) : test_(std::move(test)) {}

RequestWatch::~RequestWatch() = default;

base::Result<void> RequestWatch::feed(std::string_view bytes, std::string& passed) {
    constexpr std::size_t watched_head_bytes_max = std::size_t{32} << 10U;
    while (!bytes.empty()) {
        // If the server has declined an upgrade, the name of a method follows. No frame of WebSocket
        // begins with one of these letters.
        has_upgraded_ |= std::exchange(may_upgrade_, false) && (bytes[0] < 'C' || bytes[0] > 'Z');
        if (has_upgraded_) {
            passed += bytes;
            return {};
        }
        if (!request_) {
            request_ = std::make_unique<Request>();
        }
        const bool is_in_head = !request_->head_whole;
        const std::string_view piece =
            is_in_head ? bytes.substr(0, std::min(bytes.find('\n'), watched_head_bytes_max) + 1)
                       : bytes;
        const std::size_t used = request_->feed(piece);
        (is_in_head ? head_ : passed) += piece.substr(0, used);
        bytes.remove_prefix(used);
        if (request_->failed() || (used == 0 && !request_->has_ended()) ||
            head_.size() > watched_head_bytes_max || head_.starts_with("PRI ")) {
            return base::Error{"bad-request",
                               "the request is no HTTP/1, or its head exceeds 32 KiB"};
        }
        if (is_in_head && request_->head_whole) {
            if (base::Result<void> allowed = test_(request_->head); !allowed) {
                return allowed;
            }
            passed += std::exchange(head_, {});
        }
        if (request_->has_ended()) {
            may_upgrade_ = request_->head.count("upgrade") > 0;
            request_.reset();
        }
    }
    return {};
}

}  // namespace jetway::http
