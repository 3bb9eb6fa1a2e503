#include "runtime/daemon/streams/local_proxy.h"

#include <functional>
#include <utility>

#include "envelope/address.h"
#include "runtime/daemon/streams/proxied_stream.h"

namespace jetway::daemon {

// A client that has not named its target yet.
class LocalProxy::Handshake final : private io::StreamHandler {
public:
    Handshake(LocalProxy& proxy, std::unique_ptr<io::Stream> socket, router::Arrival who,
              base::Duration timeout)
        : proxy_(proxy),
          socket_(std::move(socket)),
          who_(std::move(who)),
          owner_(router::owner_of(who_)),
          since_(proxy.carriers_.loop().now()),
          deadline_(proxy.carriers_.loop(), [this] {
              refuse({"slow-request", "no request came within limits.handshake_timeout"});
          }) {
        deadline_.set(since_ + timeout);
        socket_->set_handler(this);
        socket_->start_reading();
    }

    const std::string& owner() const { return owner_; }
    base::Instant idle_since() const { return since_; }
    void leave() { refuse({"overloaded", "more clients wait than limits.handshakes allows"}); }

private:
    std::size_t read_bytes_max() const override { return std::size_t{16} << 10U; }
    void on_writable() override {}
    void on_closed(const base::Error& /*why*/) override { finish(); }

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) override {
        if (const base::Result<void> read = session_->from_client(base::as_text(bytes)); !read) {
            return refuse(read.error());
        }
        write_to_client(*session_, *socket_);
        if (socket_->busy()) {  // only a broken socket doesn't take the first two bytes
            finish();
        } else if (session_->target()) {
            resolve();
        }
    }

    void resolve() {
        if (const auto rules = proxy_.carriers_.router().admit(who_); !rules) {
            return refuse(rules.error());  // a stranger doesn't learn which services exist
        }
        lookup_ = proxy_.names_.prepare(session_->target()->host, [this] {
            socket_->start_reading();
            connect();
        });
        lookup_ ? socket_->stop_reading() : connect();
    }

    void connect() {
        const base::Result<std::string> destination = proxy_.destination_of(*session_->target());
        if (!destination) {
            return refuse(destination.error());
        }
        const std::string first = session_->take_for_service();
        auto stream = std::make_unique<ProxiedStream>(
            proxy_.carriers_.loop(), std::move(socket_), std::move(session_),
            std::bind_front(&LocalProxy::note_refused, &proxy_, owner_));
        const auto on_opened = [to = stream.get()] { to->on_opened(); };
        proxy_.streams_.forward(std::move(stream), *destination, who_, on_opened,
                                {first.begin(), first.end()});
        finish();
    }

    void refuse(const base::Error& why) {
        proxy_.note_refused(owner_, why, false);
        refuse_client(*session_, *socket_, why);
        finish();
    }

    void finish() {
        socket_ = nullptr;
        lookup_ = nullptr;
        deadline_.cancel();
        proxy_.handshakes_.remove(this);
    }

    LocalProxy& proxy_;
    std::unique_ptr<io::Stream> socket_;
    std::unique_ptr<http::ProxySession> session_ = std::make_unique<http::ProxySession>();
    router::Arrival who_;
    std::string owner_;
    base::Instant since_;
    std::shared_ptr<const void> lookup_;  // while the LAN is asked about the target
    io::Timer deadline_;
};

LocalProxy::LocalProxy(Carriers& carriers, ByteStreams& streams, NameServer& names)
    : carriers_(carriers), streams_(streams), names_(names), handshakes_(carriers.loop(), 0) {}

LocalProxy::~LocalProxy() = default;

router::ProcessFigures::Clients LocalProxy::clients() const {
    return handshakes_.counters();
}

void LocalProxy::accept(std::unique_ptr<io::Stream> client, router::Arrival who,
                        const config::HandshakeBounds& bounds) {
    if (!streams_.guard().admits(*client)) {
        return client->reset({"forbidden", {}});
    }
    who.user = who.user ? who.user : who.tcp_user;
    handshakes_.set_limit(bounds.at_once);
    if (handshakes_.make_room(router::owner_of(who), carriers_.router(), "proxyClients",
                              "connections to the proxy without a request")) {
        handshakes_.add(
            std::make_unique<Handshake>(*this, std::move(client), std::move(who), bounds.timeout));
    }
}

base::Result<std::string> LocalProxy::destination_of(const http::ProxyTarget& target) {
    base::Result<std::string> name = names_.resolve(target.host);
    if (!name) {
        return name;
    }
    // A service has no port if it is on a Unix socket, or if it has no instance at the moment.
    const router::ServiceEntry* service =
        carriers_.router().table().service(envelope::split_address(*name).service);
    const bool has_no_port = service != nullptr && !service->has_further_port(target.port) &&
                             (service->has_main_port(0) || service->offers.empty());
    return has_no_port ? *name : *name + ":" + std::to_string(target.port);
}

void LocalProxy::note_refused(const std::string& owner, const base::Error& why, bool is_logged) {
    handshakes_.count_refused();
    if (is_logged) {
        return;
    }
    const base::Report report{base::Report::Level::info,
                              "proxy request refused",
                              {{"from", owner}, {"code", why.code}, {"why", why.detail}}};
    if (const auto due = failures_.note(owner + why.detail, report, carriers_.loop().now())) {
        carriers_.report(*due);
    }
}

}  // namespace jetway::daemon
