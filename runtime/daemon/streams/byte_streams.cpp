#include "runtime/daemon/streams/byte_streams.h"

#include <algorithm>
#include <functional>
#include <random>
#include <utility>

#include "runtime/daemon/clients.h"
#include "runtime/transport/data_stream.h"

namespace jetway::daemon {

namespace {

constexpr int most_local_rounds = 4;  // in one turn, because messages to this machine cause others

base::Random random_of_streams() {
    std::random_device device;
    return base::Random((std::uint64_t{device()} << 32U) | device());
}

}  // namespace

ByteStreams::ByteStreams(Carriers& carriers, const streams::Options& options,
                         std::string proxy_folder)
    : carriers_(carriers),
      most_(options.most),
      timer_(carriers.loop(), [] {}),  // the turn that follows does the work
      waiting_callers_(carriers.loop()),
      streams_(options, carriers.router().options().machine, *this, queue_asked(false),
               random_of_streams()),
      protected_(options, carriers.router().options().machine, tunnel_carrier_, queue_asked(true),
                 random_of_streams()),
      mesh_sockets_(carriers.loop(), streams_, [this] { wake(); }),
      proxy_(carriers, std::move(proxy_folder),
             std::bind_front(&ByteStreams::join_from_proxy, this)) {
    watch_tunnels();
    carriers_.before_effects([this] { turn(); }, [this] { return is_idle(); });
    carriers_.on_connect(
        [this](const router::Router::Connect& asked, std::unique_ptr<io::Stream> client) {
            connect(asked, std::move(client));
        });
    carriers_.router().set_stream_list([this] { return list(); });
    router::StreamForwarder& messages = carriers_.router().streams();
    messages.on_message([this](base::ByteView body, const std::shared_ptr<base::Bytes>* owner,
                               base::Instant now) { streams_.on_message(body, owner, now); });
    messages.on_way_changed([this](std::string_view machine, base::Instant now) {
        streams_.on_way_changed(machine, now);
        protected_.on_way_changed(machine, now);
    });
    messages.on_way_suspect([this](std::string_view machine, base::Instant now) {
        streams_.on_way_suspect(machine, now);
        protected_.on_way_suspect(machine, now);
    });
}

ByteStreams::~ByteStreams() {
    carriers_.router().set_stream_list({});
    carriers_.before_effects({});
    carriers_.on_connect({});
    carriers_.router().tunnels(carriers_.loop().now()).watch_streams({});
    carriers_.router().streams().on_message({});
    carriers_.router().streams().on_way_changed({});
    carriers_.router().streams().on_way_suspect({});
}

void ByteStreams::set_options(const streams::Options& options) {
    most_ = options.most;
    streams_.set_options(options);
    protected_.set_options(options);
}

streams::Streams& ByteStreams::streams_of(StreamId stream) {
    const auto program = programs_.find(stream);
    return streams_for(program != programs_.end() && program->second.is_protected);
}

// --- Programs of this machine

void ByteStreams::connect(const router::Router::Connect& asked,
                          std::unique_ptr<io::Stream> client) {
    auto bytes = std::make_unique<transport::DataStream>(std::move(client));
    if (asked.is_accepting) {
        return await_handler(asked, std::move(bytes));
    }
    transport::DataStream* const to = bytes.get();
    auto program = std::make_unique<StreamSocket>(
        *this, streams_, std::move(bytes), [to, hello = asked.hello] { to->say_hello(hello); });
    if (const std::optional<envelope::Ticket> ticket = envelope::read_ticket(asked.service)) {
        return join_caller(std::move(program), *ticket, asked.owner);
    }
    const Caller caller{.owner = asked.owner, .peer = program->peer_name()};
    static_cast<void>(join(std::move(program), asked.service, caller));  // reports a refusal
}

void ByteStreams::forward(std::unique_ptr<io::Stream> program, const std::string& service) {
    router::Arrival who = arrival_of(router::Entry::local_listener, *program);
    if (!who.user) {
        if (const std::optional<uid_t> user = peers_.user_of(*program)) {
            constexpr std::uint32_t unknown_group = UINT32_MAX;
            who.user = {.uid = *user, .gid = unknown_group};
        }
    }
    if (const router::Refused why = carriers_.router().why_not_connect(who, {}, service, "forwards",
                                                                       carriers_.loop().now())) {
        program->reset({"forbidden", *why});
        return;
    }
    static_cast<void>(join(std::make_unique<StreamSocket>(*this, streams_, std::move(program)),
                           service,
                           Caller{.owner = router::owner_of(who), .peer = who.peer_address}));
}

base::Result<std::string> ByteStreams::join(std::unique_ptr<io::Stream> program,
                                            const std::string& service, const std::string& owner,
                                            std::string_view traceparent) {
    return join(
        std::make_unique<StreamSocket>(*this, streams_, std::move(program)), service,
        Caller{.owner = owner, .is_authorized = true, .traceparent = std::string(traceparent)});
}

base::Result<std::string> ByteStreams::join(std::unique_ptr<StreamSocket> program,
                                            const std::string& service, const Caller& caller) {
    const base::Result<StreamTarget> target = target_of(service);
    if (!target) {
        program->reset(target.error());
        ++refused_;
        report("stream refused", service, caller.owner, target.error());
        return target.error();
    }
    return join(std::move(program), *target, caller);
}

base::Result<StreamTarget> ByteStreams::target_of(const std::string& destination) const {
    const auto [address, port] = envelope::split_port(destination);
    StreamTarget target{.to = std::string(address)};
    const router::ServiceEntry* service =
        port == 0 ? nullptr
                  : carriers_.router().table().service(envelope::split_address(address).service);
    if (service == nullptr) {
        return target;
    }
    if (service->has_further_port(port)) {
        target.port = port;
        target.wanted.capability = services::capability_number(envelope::port_capability(port));
    } else if (!service->has_main_port(port)) {
        return base::Error{"no-route", service->name + " has no port " + std::to_string(port) +
                                           ": add it to its `ports`"};
    }
    return target;
}

base::Result<std::string> ByteStreams::join(std::unique_ptr<StreamSocket> program,
                                            const StreamTarget& target, const Caller& caller) {
    const base::Result<StreamId> stream = choose(target, caller, *program);
    if (!stream) {
        program->reset(stream.error());
        ++refused_;
        count_refused(target.to);
        report("stream refused", target.to, caller.owner, stream.error());
        return stream.error();
    }
    program->join(streams_of(*stream), *stream, false);
    Program& joined = programs_.at(*stream);
    joined.socket = std::move(program);
    return joined.machine;
}

base::Result<streams::StreamId> ByteStreams::choose(const StreamTarget& target,
                                                    const Caller& caller, StreamSocket& socket,
                                                    std::vector<std::uint64_t> tried) {
    router::Router& router = carriers_.router();
    if (const router::ServiceEntry* service = tried.empty() ? proxied_service(target) : nullptr) {
        base::Result<StreamId> stream = open_to_proxy(service->name, caller, socket);
        if (stream) {
            programs_.at(*stream).to = target;
            programs_.at(*stream).peer = caller.peer;
        }
        return stream;
    }
    const bool has_first = !target.first.empty() && tried.empty();
    auto instance = router.choose_instance(has_first ? target.first : target.to, caller.owner,
                                           tried, target.wanted);
    if (!instance && has_first) {
        instance = router.choose_instance(target.to, caller.owner, tried, target.wanted);
    }
    if (!instance) {
        return instance.error();
    }
    const base::Result<StreamId> stream =
        open(instance->machine,
             {.service = instance->service,
              .address = instance->address.text(),
              .from = caller.owner,
              .peer = routable_peer(caller.peer, instance->machine),
              .port = target.port,
              .traceparent = caller.traceparent},
             socket, caller.is_authorized, target.named);
    if (stream) {
        tried.push_back(instance->id);
        Program& program = programs_.at(*stream);
        program.to = target;
        program.peer = caller.peer;
        program.traceparent = caller.traceparent;
        program.tried = std::move(tried);
        program.chosen_at = carriers_.loop().now();
        program.chosen = std::move(instance->stream);
        program.watch = target.port == 0 ? watch_for(*instance) : std::nullopt;
        if (program.watch) {
            socket.watch();
        }
    }
    return stream;
}

base::Result<streams::StreamId> ByteStreams::open(const std::string& machine,
                                                  const envelope::StreamRequest& instance,
                                                  streams::Handler& handler) {
    const base::Result<StreamId> stream = open(machine, instance, handler, false);
    if (stream) {
        programs_.at(*stream).handler = &handler;
    }
    return stream;
}

base::Result<streams::StreamId> ByteStreams::open(const std::string& machine,
                                                  const envelope::StreamRequest& instance,
                                                  streams::Handler& handler, bool is_authorized,
                                                  const std::string& named) {
    const bool is_proxied = is_for_proxy(machine, instance);
    return open({.service = instance.service,
                 .named = named,
                 .owner = instance.from,
                 .machine = machine,
                 .opened_here = true,
                 .is_protected = is_proxied || !named.empty() ||
                                 carriers_.router().options().access.protects(instance.service),
                 .is_authorized = is_authorized,
                 .is_proxied = is_proxied},
                instance, handler);
}

base::Result<streams::StreamId> ByteStreams::open(Program program,
                                                  const envelope::StreamRequest& instance,
                                                  streams::Handler& handler) {
    if (const router::Refused why = why_forbidden(program)) {
        return base::Error{"forbidden", *why};
    }
    if (const std::optional<base::Error> why = why_no_place(instance.from)) {
        return *why;
    }
    uses_protected_ = uses_protected_ || program.is_protected;
    base::Bytes request;
    envelope::StreamRequest traced = instance;
    if (std::string own = begin_span(program, instance); !own.empty()) {
        traced.traceparent = std::move(own);
    }
    envelope::append_stream_request(request, traced);
    const base::Result<StreamId> stream =
        streams_for(program.is_protected)
            .open(program.machine, request, handler, carriers_.loop().now());
    if (stream) {
        programs_.emplace(*stream, std::move(program));
        ++owners_[instance.from];
        ++opened_;
    }
    return stream;
}

// Half of all places are for streams that are opened here. An owner may have as many of them as are
// still free.
std::optional<base::Error> ByteStreams::why_no_place(const std::string& owner) {
    const auto found = owners_.find(owner);
    const std::size_t has =
        (found == owners_.end() ? 0 : found->second) + waiting_callers_.count(owner);
    if (has + opened_ + waiting_callers_.size() < most_ / 2) {
        return std::nullopt;
    }
    const std::string why = owner + " has " + std::to_string(has) +
                            " byte streams, and the other places are kept for others: raise "
                            "limits.streams";
    carriers_.router().note_limit("streams", owner, why, carriers_.loop().now());
    return base::Error{"overloaded", why};
}

void ByteStreams::close(StreamId stream) {
    streams_of(stream).reset(stream, {"closed", "the connection was closed"});
    remove(stream);
    wake();
}

void ByteStreams::report(const std::string& event, const std::string& service,
                         const std::string& owner, const base::Error& why) {
    const auto report = failures_.note(
        event + owner + ' ' + service + ' ' + why.code,
        {base::Report::Level::info,
         event,
         {{"to", service}, {"from", owner}, {"code", why.code}, {"why", why.detail}}},
        carriers_.loop().now());
    if (report) {
        carriers_.report(*report);
    }
}

// --- Messages, and the turn

streams::Carrier::Sent ByteStreams::send(std::string_view machine, base::ByteView head,
                                         base::ByteView bytes,
                                         const std::shared_ptr<base::Bytes>* owner) {
    router::Router& router = carriers_.router();
    if (machine == router.options().machine) {
        return send_to_self(streams_, head, bytes);
    }
    return router.streams().send(machine, head, bytes, owner, carriers_.loop().now());
}

streams::Carrier::Sent ByteStreams::send_to_self(streams::Streams& to, base::ByteView head,
                                                 base::ByteView bytes) {
    const auto message = std::make_shared<base::Bytes>();
    message->reserve(head.size() + bytes.size());
    base::append(*message, head);
    base::append(*message, bytes);
    local_.push_back({message, &to});
    return Sent::yes;
}

base::Instant ByteStreams::next_deadline() const {
    return std::min(
        {streams_.next_deadline(), protected_.next_deadline(), mesh_sockets_.next_deadline()});
}

bool ByteStreams::has_news() const {
    return !local_.empty() || !asked_.empty() || !to_flush_.empty() || mesh_sockets_.has_news();
}

bool ByteStreams::is_idle() const {
    return !has_news() && ended_.empty() && streams_.is_idle() &&
           (!uses_protected_ || protected_.is_idle()) && next_deadline() >= timer_.at();
}

void ByteStreams::turn() {
    const base::Instant now = carriers_.loop().now();
    proxy_.follow_table();
    bool more = true;
    for (int round = 0; more && round < most_local_rounds; ++round) {
        for (std::size_t left = local_.size(); left > 0; --left) {
            const Local local = std::move(local_.front());
            local_.pop_front();
            local.to->on_message(*local.message, &local.message, now);
        }
        if (mesh_sockets_.has_news() || mesh_sockets_.next_deadline() <= now) {
            mesh_sockets_.turn();
        }
        for (const Asked& asked : std::exchange(asked_, {})) {
            dial(asked);
        }
        for (StreamSocket* socket : std::exchange(to_flush_, {})) {
            socket->flush();
        }
        if (uses_protected_) {
            protected_.turn(now);
        }
        streams_.turn(now);
        more = has_news();
    }
    timer_.set(more ? now : next_deadline());
    if (to_flush_.empty()) {
        ended_.clear();
    }
}

void ByteStreams::on_reached(StreamSocket& socket) {
    const Program& program = programs_.at(socket.stream());
    if (!program.tried.empty() && !program.watch) {
        note_outcome(program, true, program.chosen_at);
    }
}

bool ByteStreams::on_refused(StreamSocket& socket, const base::Error& why) {
    const auto found = programs_.find(socket.stream());
    if (why.code != not_reached || found == programs_.end() ||
        (found->second.tried.empty() && !found->second.is_proxied)) {
        return false;
    }
    Program& refused = found->second;
    refused.to.is_direct = true;
    if (!refused.is_proxied) {
        note_outcome(refused, false, refused.chosen_at);
    }
    const base::Result<StreamId> next = choose(
        refused.to, {refused.owner, refused.peer, refused.is_authorized, refused.traceparent},
        socket, refused.tried);
    if (!next) {
        return false;
    }
    const StreamId before = socket.stream();
    programs_.at(*next).socket = std::move(programs_.at(before).socket);
    socket.try_again(streams_of(*next), *next);
    remove(before, &why);
    return true;
}

void ByteStreams::on_gone(StreamSocket& socket, const base::Error* why) {
    // Programs break their connections all the time. Anything else is worth a report.
    if (why != nullptr && (!socket.has_reached() || !why->code.starts_with("E"))) {
        const Program& program = programs_.at(socket.stream());
        report(socket.has_reached() ? "stream broken" : "stream refused", program.service,
               program.owner, *why);
    }
    if (const auto program = programs_.find(socket.stream()); program != programs_.end()) {
        log_finished(program->second, why);
    }
    remove(socket.stream(), why);
}

void ByteStreams::remove(StreamId stream, const base::Error* why) {
    const auto found = programs_.find(stream);
    if (found == programs_.end()) {
        return;
    }
    Program& program = found->second;
    end_span(program, why);
    end_metering(program);
    if (program.opened_here) {
        const auto owner = owners_.find(program.owner);
        if (--owner->second == 0) {
            owners_.erase(owner);
        }
        --opened_;
    }
    ended_.push_back(std::move(program));  // its socket may be the caller
    programs_.erase(found);
}

std::vector<router::StreamRow> ByteStreams::list() const {
    std::vector<router::StreamRow> rows;
    std::vector<streams::Streams::View> all = streams_.list();
    std::ranges::copy(protected_.list(), std::back_inserter(all));
    for (const streams::Streams::View& one : all) {
        const auto program = programs_.find(one.id);
        const bool known = program != programs_.end();
        rows.push_back({.name = one.name,
                        .service = known ? program->second.service : std::string("router"),
                        .from = known ? program->second.owner : std::string(),
                        .machine = std::string(one.machine),
                        .opened_here = one.opened_here,
                        .state = one.state,
                        .since = one.since,
                        .sent = one.sent,
                        .received = one.received,
                        .kept = one.kept,
                        .unread = one.unread});
    }
    return rows;
}

router::ProcessFigures::Streams ByteStreams::figures() const {
    using streams::Counters;
    const auto sum = [this](std::uint64_t Counters::*counter) {
        return streams_.counters().*counter + protected_.counters().*counter;
    };
    return {.open = streams_.size() + protected_.size(),
            .held_bytes = streams_.held() + protected_.held(),
            .events = {{"opened", sum(&Counters::opened)},
                       {"asked", sum(&Counters::asked)},
                       {"finished", sum(&Counters::finished)},
                       {"broken", sum(&Counters::broken)},
                       {"refused", sum(&Counters::refused) + refused_}},
            .sent_bytes = sum(&Counters::bytes_sent),
            .received_bytes = sum(&Counters::bytes_received),
            .repeated_bytes = sum(&Counters::bytes_repeated)};
}

void ByteStreams::reset_if(
    const std::function<std::optional<base::Error>(const Program&)>& why_reset) {
    std::vector<std::pair<StreamId, base::Error>> all;
    for (const auto& [stream, program] : programs_) {
        if (std::optional<base::Error> why = why_reset(program)) {
            all.emplace_back(stream, std::move(*why));
        }
    }
    for (const auto& [stream, why] : all) {
        const auto found = programs_.find(stream);
        if (found == programs_.end()) {
            continue;
        }
        Program& program = found->second;
        streams_for(program.is_protected).reset(stream, why);
        streams::Handler* const handler = program.handler;
        if (program.socket) {
            program.socket->reset(why);
            log_finished(program, &why);
        }
        remove(stream, &why);
        if (handler != nullptr && why.code != "shutdown") {
            handler->on_broken(why);
        }
    }
    wake();
}

base::Error ByteStreams::shutting_down() const {
    return {"shutdown",
            "the router of " + carriers_.router().options().machine + " is shutting down"};
}

void ByteStreams::reset_protected() {
    reset_if([this](const Program& program) {
        return program.is_protected && !program.is_proxied ? std::optional(shutting_down())
                                                           : std::nullopt;
    });
}

void ByteStreams::reset_all() {
    waiting_callers_.reset_all(shutting_down());
    reset_if([this](const Program&) { return shutting_down(); });
}

}  // namespace jetway::daemon
