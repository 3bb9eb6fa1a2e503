#include "protocols/http/server_exchange.h"

#include <algorithm>

namespace jetway::http {

std::optional<std::string> ServerExchange::from_client(std::string_view bytes) {
    if (method_.empty()) {
        method_ = bytes.substr(0, std::min<std::size_t>(bytes.find(' '), 16));
        beginning_ = bytes.substr(0, 64);
        response_.emplace(method_, SIZE_MAX);
    }
    if (!response_ || status() == 101) {
        return std::nullopt;
    }
    if (method_ == "PRI" || !request_.from_client(bytes)) {
        response_.reset();
    } else if (std::string rewritten = request_.take_for_service(); rewrites_) {
        return rewritten;
    }
    return std::nullopt;
}

void ServerExchange::from_server(std::string_view bytes) {
    if (response_) {
        response_->feed(base::as_bytes(bytes));
        response_->take_body();
    }
}

void ServerExchange::on_server_end() {
    if (response_) {
        response_->feed_eof();
    }
}

bool ServerExchange::awaits_response() const {
    return response_ && request_.has_whole_request() && status() != 101 &&
           (!response_->done() || (response_->error() && response_->error()->code == "truncated"));
}

}  // namespace jetway::http
