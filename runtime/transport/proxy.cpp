#include "runtime/transport/proxy.h"

#include <cstdlib>

#include "protocols/http/client.h"

namespace jetway::transport {

namespace {

std::string either_variable(const char* name, const char* other_name) {
    const char* value = std::getenv(name);
    value = value != nullptr && *value != '\0' ? value : std::getenv(other_name);
    return value != nullptr ? value : "";
}

const char* advice_for(unsigned status) {
    if (status == 401 || status == 407) {
        return ": check the user name and password in its URL";
    }
    if (status == 403) {
        return ": its rules forbid that host or port; many proxies allow only 443";
    }
    return status >= 500 ? ": it can't resolve or reach that address" : "";
}

class ProxyLayer final : public Layer, private io::StreamHandler {
public:
    ProxyLayer(http::Proxy proxy, std::string target)
        : proxy_(std::move(proxy)), target_(std::move(target)) {}

    void begin(io::Loop& /*loop*/, std::unique_ptr<io::Stream> below, Done done) override {
        below_ = std::move(below);
        done_ = std::move(done);
        below_->set_handler(this);
        std::vector<io::WriteChunk> chunks(1);
        base::append(chunks.front().own, base::as_bytes(http::connect_request(proxy_, target_)));
        below_->write(std::move(chunks));
        below_->start_reading();
    }

private:
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) override {
        const std::size_t used = response_.feed(bytes);
        if (const auto& error = response_.error()) {
            return fail(error->detail);
        }
        if (!response_.done()) {
            return;
        }
        const unsigned status = response_.head().status;
        if (status / 100 != 2) {
            return fail("it answered " + std::to_string(status) + advice_for(status));
        }
        if (used < bytes.size() || below_->busy()) {
            return fail("the server there spoke first, so it isn't Jetway");
        }
        below_->stop_reading();
        below_->set_handler(nullptr);
        const Done done = std::move(done_);
        done(std::move(below_));  // may destroy this
    }
    void on_writable() override {}
    void on_closed(const base::Error& why) override { fail(why.detail); }

    void fail(const std::string& why) {
        below_->close();
        const Done done = std::move(done_);
        done(base::Error{"proxy", "no tunnel to " + target_ + ": " + why});  // may destroy this
    }

    http::Proxy proxy_;
    std::string target_;
    http::ResponseReader response_{"CONNECT", 0};
    std::unique_ptr<io::Stream> below_;
    Done done_;
};

}  // namespace

std::vector<DialRoute> dial_routes(const Target& to, const ProxySettings& settings) {
    const DialRoute direct;
    const bool of_environment = settings.url.empty();
    if (to.scheme == Scheme::unix_socket || settings.url == "none" ||
        (of_environment && !to.is_encrypted())) {
        return {direct};
    }
    const auto proxy = http::parse_proxy(
        of_environment ? either_variable("https_proxy", "HTTPS_PROXY") : settings.url);
    const std::string bypass =
        settings.bypass + "," + (of_environment ? either_variable("no_proxy", "NO_PROXY") : "");
    if (!proxy || http::bypasses_proxy(bypass, to.named_endpoint().host, to.endpoint.port)) {
        return {direct};
    }
    if (!of_environment) {
        return {*proxy};
    }
    if (to.is_websocket()) {
        return {*proxy, direct};
    }
    return {direct, *proxy};
}

std::unique_ptr<Layer> proxy_layer(const http::Proxy& proxy, const Target& to) {
    return std::make_unique<ProxyLayer>(proxy, to.named_endpoint().text());
}

}  // namespace jetway::transport
