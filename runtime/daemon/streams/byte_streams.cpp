#include "runtime/daemon/streams/byte_streams.h"

#include <fcntl.h>
#include <unistd.h>

#include <functional>
#include <utility>

#include "base/file_limit.h"
#include "base/hex.h"
#include "runtime/daemon/clients.h"
#include "runtime/daemon/instance_probes.h"
#include "runtime/daemon/streams/proxy_header.h"
#include "runtime/io/files/file.h"
#include "runtime/io/tls/issuer.h"
#include "runtime/transport/data_stream.h"

namespace jetway::daemon {

namespace {
constexpr base::Duration instance_dial_timeout = std::chrono::seconds(5);
constexpr std::size_t ticket_secret_size = 16;
constexpr const char* untrusted_client = "the client is outside `trusted_networks`";
}  // namespace

ByteStreams::ByteStreams(Carriers& carriers, std::string proxy_folder)
    : carriers_(carriers),
      waiting_callers_([this](const std::string& ticket) { ends().forget_ticket(ticket); }),
      mesh_sockets_(carriers),
      proxy_(carriers, std::move(proxy_folder), std::bind_front(&ByteStreams::on_haproxy, this)) {
    carriers_.before_effects(
        [this] { turn(); },
        [this] { return to_flush_.empty() && ended_.empty() && !mesh_sockets_.has_news(); });
    carriers_.on_connect(std::bind_front(&ByteStreams::on_client, this));
}

ByteStreams::~ByteStreams() {
    carriers_.before_effects({});
    carriers_.on_connect({});
}

void ByteStreams::turn() {
    proxy_.follow_table();
    workers_.follow_table();
    mesh_sockets_.turn();
    for (StreamSocket* socket : std::exchange(to_flush_, {})) {
        socket->flush();
    }
    if (to_flush_.empty()) {
        ended_.clear();
    }
}

void ByteStreams::remove(const router::StreamEnd& end) {
    if (auto program = programs_.extract(&end)) {
        ended_.push_back(std::move(program.mapped()));  // its socket may be the caller
    }
}

// Streams may always have a quarter of the file descriptors. They get more only while an eighth
// stays free for links, clients and files.
base::Result<void> ByteStreams::check_spare_files() {
    const std::size_t all = io::most_open_files();
    if (programs_.size() < all / 4) {
        return {};
    }
    if (const int lowest_free = ::fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0); lowest_free >= 0) {
        ::close(lowest_free);
        if (static_cast<std::size_t>(lowest_free) < all - all / 8) {
            return {};
        }
    }
    router::Router& router = carriers_.router();
    const std::string why =
        "the router of " + router.options().machine + " may open only " + std::to_string(all) +
        " files and sockets, and has none left for byte streams: " + base::raise_file_limit;
    router.note_limit("files", "byte streams", why, carriers_.loop().now());
    return base::Error{"overloaded", why};
}

// --- Programs that connect

std::unique_ptr<StreamSocket> ByteStreams::socket_for(std::unique_ptr<io::Stream> program,
                                                      std::function<void()> on_opened) {
    return std::make_unique<StreamSocket>(static_cast<StreamSocket::Owner&>(*this),
                                          carriers_.loop(), std::move(program),
                                          std::move(on_opened));
}

template <typename Destination>
router::StreamCaller ByteStreams::with_watch(StreamSocket& socket, const Destination& destination,
                                             router::StreamCaller caller) {
    if constexpr (std::is_same_v<Destination,
                                 std::string>) {  // HAProxy's targets have had their rules
        if (http::RequestWatch::Test test = proxy_.test_of_rules(destination)) {
            socket.watch_requests(std::move(test));
            caller.has_watched_rules = true;
        }
    }
    return caller;
}

template <typename Destination>
base::Result<StreamSocket*> ByteStreams::connect(std::unique_ptr<StreamSocket> socket,
                                                 const Destination& destination,
                                                 const router::StreamCaller& caller) {
    const base::Result<void> spare = check_spare_files();
    const router::StreamEnds::Opened end =
        spare ? ends().connect(destination, with_watch(*socket, destination, caller), *socket)
              : spare.error();
    if (!end) {
        socket->reset(end.error());
        return end.error();
    }
    socket->join(*end);
    return (programs_[end->get()].socket = std::move(socket)).get();
}

void ByteStreams::on_client(const router::Router::Connect& asked,
                            std::unique_ptr<io::Stream> client) {
    auto bytes = std::make_unique<transport::DataStream>(std::move(client));
    if (!asked.is_accepting) {
        const router::StreamCaller caller{
            .owner = asked.owner, .peer = bytes->peer_name(), .client = asked.arrival};
        const auto on_opened = [to = bytes.get(), hello = asked.hello] { to->say_hello(hello); };
        if (queue_.takes(asked.service)) {
            on_opened();
            return enqueue(
                {.socket = std::move(bytes), .destination = asked.service, .caller = caller});
        }
        static_cast<void>(connect(socket_for(std::move(bytes), on_opened), asked.service, caller));
        return;
    }
    const base::Result<std::string> ticket =
        ends().issue_ticket(asked.service, asked.owner,
                            base::to_hex(io::random_secret(ticket_secret_size)), asked.can_retry);
    if (!ticket) {
        return bytes->reset(ticket.error());
    }
    envelope::Hello hello = asked.hello;
    hello.address = *ticket;
    bytes->say_hello(hello);
    waiting_callers_.add(*ticket, std::move(bytes));
}

void ByteStreams::forward(std::unique_ptr<io::Stream> program, const std::string& service,
                          router::Arrival who, std::function<void()> on_opened,
                          base::Bytes first_bytes) {
    who.user = who.user ? who.user : who.tcp_user;  // each user has its own limits
    if (!guard_.admits(*program)) {
        return program->reset({"forbidden", untrusted_client});
    }
    if (const router::Refused why =
            carriers_.router().why_not_connect(who, service, "forwards", carriers_.loop().now())) {
        program->reset(base::forbidden(*why));
        return;
    }
    const router::StreamCaller caller{.owner = router::owner_of(who),
                                      .peer = who.peer_address,
                                      .client = std::make_shared<router::Arrival>(who)};
    if (queue_.takes(service)) {
        if (on_opened) {
            on_opened();
        }
        return enqueue({.socket = std::move(program),
                        .destination = service,
                        .caller = caller,
                        .first_bytes = std::move(first_bytes),
                        .is_forwarded = true});
    }
    const base::Result<StreamSocket*> socket =
        connect(socket_for(std::move(program), std::move(on_opened)), service, caller);
    if (!socket) {
        return;
    }
    programs_.at(&(*socket)->end()).is_forwarded = true;
    if (!first_bytes.empty()) {
        (*socket)->send_first(std::move(first_bytes));
    }
}

void ByteStreams::set_trusted_networks(const std::vector<std::string>& networks) {
    if (!guard_.set_networks(networks)) {
        return;
    }
    std::vector<StreamSocket*> untrusted;
    for (const auto& [end, program] : programs_) {
        if (program.is_forwarded && !guard_.trusts(program.socket->socket())) {
            untrusted.push_back(program.socket.get());
        }
    }
    for (StreamSocket* socket : untrusted) {
        socket->abort({"forbidden", untrusted_client});
    }
}

base::Result<router::StreamUse> ByteStreams::join(std::unique_ptr<io::Stream> program,
                                                  const std::string& service,
                                                  const router::StreamCaller& caller) {
    const base::Result<StreamSocket*> socket =
        connect(socket_for(std::move(program)), service, caller);
    if (!socket) {
        return socket.error();
    }
    return (*socket)->use();
}

void ByteStreams::on_haproxy(std::unique_ptr<io::Stream> haproxy, base::Bytes first_bytes,
                             router::StreamTarget target, const router::StreamCaller& caller) {
    target.named = caller.named;
    if (caller.named.empty() && queue_.takes(target.to)) {
        return enqueue({.socket = std::move(haproxy),
                        .destination = target.to,
                        .caller = caller,
                        .first_bytes = std::move(first_bytes)});
    }
    const base::Result<StreamSocket*> socket =
        connect(socket_for(std::move(haproxy)), target, caller);
    if (socket && !first_bytes.empty()) {
        (*socket)->send_first(std::move(first_bytes));
    }
}

// --- Servers with slots

void ByteStreams::enqueue(QueuedConnections::Program program) {
    const base::Result<std::string> ticket =
        ends().issue_ticket(envelope::split_port(program.destination).address, program.caller.owner,
                            base::to_hex(io::random_secret(ticket_secret_size)));
    queue_.add(std::move(program), ticket);
}

// Without a worker's stream, it connects in the ordinary way.
void ByteStreams::dequeue(QueuedConnections::Program program,
                          const std::shared_ptr<router::StreamEnd>& from_worker) {
    std::unique_ptr<StreamSocket> socket = socket_for(std::move(program.socket));
    const router::StreamEnds::Opened end =
        !from_worker
            ? ends().connect(program.destination,
                             with_watch(*socket, program.destination, program.caller), *socket)
        : ends().accept(*from_worker, *socket) ? router::StreamEnds::Opened(from_worker)
                                               : base::Error{"no-instance", "the server has gone"};
    if (!end) {
        return socket->reset(end.error());
    }
    Program& joined =
        programs_[end->get()] = {.socket = std::move(socket), .is_forwarded = program.is_forwarded};
    joined.socket->join(*end, std::move(program.first_bytes), program.has_ended);
}

base::Result<StreamSocket*> ByteStreams::join_caller(std::unique_ptr<io::Stream> server,
                                                     const std::string& ticket,
                                                     const std::string& owner,
                                                     std::shared_ptr<const void> lifetime) {
    base::Result<StreamSocket*> socket =
        connect(socket_for(std::move(server)), ticket, {.owner = owner});
    if (socket) {
        programs_.at(&(*socket)->end()).admitted = std::move(lifetime);
    }
    return socket;
}

// --- Streams that have come

void ByteStreams::carry_out(const router::StreamEnds::Effects& effects) {
    using Purpose = router::StreamUse::Purpose;
    for (const Incoming& incoming : effects.incoming) {
        const router::StreamUse& use = incoming.end->use();
        switch (use.purpose) {
            case Purpose::instance:
                if (!incoming.is_query) {
                    dial(incoming, endpoint_of(incoming.address));
                    break;
                }
                workers_.when_ready({use.service, use.address},
                                    [this, incoming](const auto& ready) {
                                        ready ? dial(incoming, endpoint_of(incoming.address))
                                              : ends().on_dial_failed(*incoming.end, ready.error());
                                    });
                break;
            case Purpose::proxy:
                proxy_.when_ready(use.service, [this, incoming](const auto& frontend) {
                    frontend ? dial(incoming, *frontend) : on_dialled(incoming, frontend.error());
                });
                break;
            case Purpose::call:
                if (QueuedConnections::Program program = queue_.take(use.address, use.machine);
                    program.socket) {
                    dequeue(std::move(program), incoming.end);
                } else {
                    accept(incoming, waiting_callers_.take(use.address));
                }
                break;
            case Purpose::router:
                on_router_stream_(incoming.end);
                break;
        }
    }
    for (const auto& [ticket, why] : effects.ended_tickets) {
        queue_.refuse(ticket, why);
        if (const std::unique_ptr<io::Stream> caller = waiting_callers_.take(ticket)) {
            caller->reset(why);
        }
    }
    if (effects.has_opened_breaker) {
        proxy_.update_soon();
    }
}

void ByteStreams::dial(const Incoming& incoming, const io::Endpoint& endpoint) {
    if (const base::Result<void> spare = check_spare_files(); !spare) {
        return incoming.end->reset(spare.error(), carriers_.loop().now());
    }
    programs_[incoming.end.get()].dialler = std::make_unique<io::Dialler>(
        carriers_.loop(), endpoint, instance_dial_timeout,
        [this, incoming](Dialled socket) { on_dialled(incoming, std::move(socket)); });
}

void ByteStreams::on_dialled(const Incoming& incoming, Dialled socket) {
    remove(*incoming.end);
    const router::StreamUse& use = incoming.end->use();
    if (!socket) {
        const base::Error& why = socket.error();
        ends().on_dial_failed(*incoming.end, why);
        if (incoming.is_checked_port) {
            carriers_.router().on_probed({use.service, use.address}, outcome_of(why), why.detail,
                                         carriers_.loop().now());
        }
        return;
    }
    base::Bytes header;
    if (use.purpose == router::StreamUse::Purpose::proxy) {
        const ServiceProxy::Admitted admitted = proxy_.admit(incoming.caller);
        programs_[incoming.end.get()].admitted = admitted.caller;
        header.assign(admitted.line.begin(), admitted.line.end());
    } else {
        header = proxy_header_for(use, **socket);
    }
    if (!header.empty()) {
        (*socket)->write({{.own = std::move(header), .shared = {}}});  // a new socket takes it all
    }
    if (incoming.is_query) {
        *socket = workers_.for_query({use.service, use.address}, std::move(*socket));
    }
    accept(incoming, std::move(*socket));
}

// Empty unless the service wants the PROXY protocol.
base::Bytes ByteStreams::proxy_header_for(const router::StreamUse& use,
                                          const io::Stream& server) const {
    const services::ConfiguredService* listed =
        carriers_.router().services().configured(use.service);
    if (listed == nullptr || !listed->sends_proxy_header) {
        return {};
    }
    const auto version = tls_versions_.find(use.machine);
    return proxy_header({.source = use.peer,
                         .destination = server.peer_name(),
                         .machine = use.machine,
                         .is_authenticated = use.is_protected,
                         .tls_version = version != tls_versions_.end()
                                            ? std::string_view(version->second)
                                            : std::string_view()});
}

void ByteStreams::accept(const Incoming& incoming, std::unique_ptr<io::Stream> socket) {
    if (!socket) {
        return incoming.end->reset({"cancelled", "the caller no longer waits"},
                                   carriers_.loop().now());
    }
    StreamSocket& joined = *(programs_[incoming.end.get()].socket = socket_for(std::move(socket)));
    if (ends().accept(*incoming.end, joined)) {
        joined.join(incoming.end);
    } else {
        remove(*incoming.end);
    }
}

}  // namespace jetway::daemon
