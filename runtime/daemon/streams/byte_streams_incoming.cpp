// The part of ByteStreams that connects the streams of other machines to the instances here.
#include <algorithm>

#include "runtime/daemon/instance_probes.h"
#include "runtime/daemon/streams/byte_streams.h"
#include "runtime/daemon/streams/proxy_header.h"

namespace jetway::daemon {

namespace {
constexpr base::Duration instance_dial_timeout = std::chrono::seconds(5);
}  // namespace

streams::Streams::OnOpen ByteStreams::queue_asked(bool is_protected) {
    return [this, is_protected](StreamId stream, std::string_view machine, base::ByteView request) {
        asked_.push_back({stream, std::string(machine), base::Bytes(request.begin(), request.end()),
                          is_protected});
    };
}

void ByteStreams::dial(const Asked& asked) {
    streams::Streams& mesh = streams_for(asked.is_protected);
    router::Router& router = carriers_.router();
    const base::Result<envelope::StreamRequest> request =
        envelope::read_stream_request(asked.request);
    if (!request) {
        return mesh.reset(asked.stream, request.error());
    }
    if (const std::optional<envelope::Ticket> ticket = envelope::read_ticket(request->address)) {
        return accept_handler(asked, *ticket);
    }
    if (request->service == "router" && !asked.is_protected && on_router_stream_) {
        return on_router_stream_(asked.stream, asked.machine, request->address);
    }
    if (asked.is_protected && is_for_proxy(asked.machine, *request)) {
        return dial_proxy(asked.stream, *request);
    }
    Program program{.service = request->service,
                    .owner = request->from + " at " + asked.machine,
                    .machine = asked.machine,
                    .chosen_at = carriers_.loop().now(),
                    .is_protected = asked.is_protected,
                    .is_authorized = true,  // if it is from here, its other end was checked
                    .address = request->address,
                    .peer = request->peer};
    if (const router::Refused why = why_forbidden(program)) {
        ++refused_;
        count_refused(program.service);
        router.note_forbidden(program.service, program.owner, "streams", *why,
                              carriers_.loop().now());
        return mesh.reset(asked.stream, {"forbidden", *why});
    }
    const services::Registration* instance =
        router.services().registrations().find(request->service, request->address);
    if (instance == nullptr) {
        return mesh.reset(asked.stream,
                          {std::string(not_reached), "`" + request->service + "` is not at " +
                                                         request->address + " any more"});
    }
    io::Endpoint endpoint = endpoint_of(instance->where);
    if (request->port != 0) {
        if (std::ranges::count(instance->service.capabilities,
                               envelope::port_capability(request->port)) == 0) {
            return mesh.reset(asked.stream,
                              {std::string(not_reached), "`" + request->service + "` has no port " +
                                                             std::to_string(request->port)});
        }
        endpoint.port = request->port;
    }
    if (request->port == 0 && instance->where.scheme == envelope::InstanceAddress::Scheme::http) {
        program.watch.emplace(router.options().request_timeout);
    }
    begin_span(program, *request);
    program.dialler = std::make_unique<io::Dialler>(
        carriers_.loop(), endpoint, instance_dial_timeout,
        [this, stream = asked.stream, is_checked = request->port == 0,
         key = services::InstanceKey(request->service, request->address)](auto socket) {
            on_dialled(stream, key, is_checked, std::move(socket));
        });
    programs_.emplace(asked.stream, std::move(program));
}

// `is_checked`: it has dialled the port that decides the instance's health.
void ByteStreams::on_dialled(StreamId stream, const services::InstanceKey& instance,
                             bool is_checked, base::Result<std::unique_ptr<io::Stream>> socket) {
    streams::Streams& mesh = streams_of(stream);
    router::Router& router = carriers_.router();
    if (!socket) {
        const base::Error& why = socket.error();
        const base::Error refusal{
            std::string(not_reached),
            instance.first + " at " + router.options().machine + ": " + why.detail};
        mesh.reset(stream, refusal);
        count_refused(instance.first);
        if (is_checked) {
            router.on_probed(instance, outcome_of(why), why.detail, carriers_.loop().now());
        }
        remove(stream, &refusal);
        return;
    }
    Program& program = programs_.at(stream);
    if (const services::ConfiguredService* listed = router.services().configured(program.service);
        listed != nullptr && listed->sends_proxy_header) {
        const auto version = tls_versions_.find(program.machine);
        base::Bytes header = proxy_header({.source = program.peer,
                                           .destination = (*socket)->peer_name(),
                                           .machine = program.machine,
                                           .is_authenticated = program.is_protected,
                                           .tls_version = version != tls_versions_.end()
                                                              ? std::string_view(version->second)
                                                              : std::string_view()});
        (*socket)->write({{.own = std::move(header), .shared = {}}});  // a new socket takes it all
    }
    accept(stream, std::move(*socket));
}

void ByteStreams::accept(StreamId stream, std::unique_ptr<io::Stream> socket) {
    streams::Streams& mesh = streams_of(stream);
    Program& program = programs_.at(stream);
    program.dialler = nullptr;
    program.socket = std::make_unique<StreamSocket>(*this, mesh, std::move(socket));
    if (mesh.accept(stream, *program.socket)) {
        if (!program.address.empty()) {
            begin_metering(program);
        }
        program.socket->join(mesh, stream, true);
    } else {
        remove(stream);  // the other end has given up
    }
}

void ByteStreams::log_finished(const Program& program, const base::Error* why) {
    const services::ConfiguredService* listed =
        program.opened_here || program.is_proxied || program.is_call
            ? nullptr
            : carriers_.router().services().configured(program.service);
    if (listed == nullptr || !listed->logs_connections) {
        return;
    }
    const auto duration = std::chrono::duration_cast<std::chrono::milliseconds>(
        carriers_.loop().now() - program.chosen_at);
    carriers_.report({base::Report::Level::info,
                      "connection finished",
                      {{"service", program.service},
                       {"address", program.address},
                       {"caller", program.machine},
                       {"authenticated", program.is_protected ? "true" : "false"},
                       {"from", program.owner},
                       {"peer", program.peer},
                       {"duration_ms", std::to_string(duration.count())},
                       {"bytes_in", std::to_string(program.socket->bytes_for_program())},
                       {"bytes_out", std::to_string(program.socket->bytes_read())},
                       {"end", why != nullptr ? why->code : "closed"}}});
}

}  // namespace jetway::daemon
