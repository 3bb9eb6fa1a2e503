#include "sim/program.h"

#include <jetway/detail/services.h>

namespace jetway::sim {

namespace {

detail::Time time_of(base::Instant instant) {
    return detail::Time(instant.time_since_epoch());
}

detail::Call call_of(detail::Call::Kind kind, const std::string& destination,
                     base::Duration timeout) {
    detail::Call call;
    call.kind = kind;
    call.destination = destination;
    call.timeout = std::chrono::ceil<Duration>(timeout);
    return call;
}

}  // namespace

struct Program::Core {
    Core(Program& program, std::uint32_t seed)
        : protocol(
              {.token = {}, .seed = seed},
              {.connected = [](const std::string& /*address*/) {},
               .envelope =
                   [this, &program](detail::Incoming one) {
                       services.put(std::move(one), time_of(program.world_.now()));
                   },
               .refused =
                   [&program](const JetwayError& why) { program.events_.on_trouble(why.what()); },
               .log =
                   [&program](int /*level*/, const std::string& text) {
                       if (text.starts_with("dropped") || text.starts_with("gave up")) {
                           program.events_.on_trouble(text);
                       }
                   },
               .cancelled =
                   [&program](const std::string& source, const Value& /*id*/) {
                       program.events_.on_trouble("a job from " + source + " is cancelled");
                   }}) {}

    detail::Protocol protocol;
    detail::Services services{protocol};
};

Program::Program(World& world, HostId host, std::uint32_t seed, Events events)
    : world_(world),
      host_(host),
      events_(std::move(events)),
      core_(std::make_unique<Core>(*this, seed)) {
    turn();
}

Program::~Program() = default;

void Program::serve(const std::string& service, int concurrency) {
    core_->services.inbox().add(service, {}, concurrency, detail::Runner::main, {});
    core_->protocol.attach({service, 1, {}, {}, concurrency}, [](const auto& /*refusal*/) {});
    turn();
}

void Program::request(const std::string& destination, std::uint64_t number, base::Duration timeout,
                      std::function<void(const std::string& error)> on_done) {
    detail::Call call = call_of(detail::Call::Kind::request, destination, timeout);
    detail::pack_fields(call, {}, nullptr, number);
    call.done = [number, on_done = std::move(on_done)](const detail::Outcome& outcome) {
        if (outcome.error) {
            return on_done(outcome.error->what());
        }
        const Envelope answer = outcome.answers.front().open();
        on_done(answer.error                   ? answer.error->what()
                : answer.data != Value(number) ? "the answer of another job"
                                               : "");
    };
    core_->protocol.calls().start(std::move(call), time_of(world_.now()));
    turn();
}

void Program::send(const std::string& destination, std::uint64_t number,
                   const std::string& reply_to) {
    detail::Call call = call_of(detail::Call::Kind::send, destination, std::chrono::minutes(1));
    if (!reply_to.empty()) {
        detail::Packer(call.rest).text("replyTo").text(reply_to).text("id").number(number);
        call.fields += 2;
    }
    detail::pack_fields(call, {}, nullptr, number);
    call.done = [this](const detail::Outcome& outcome) {
        if (outcome.error) {
            events_.on_trouble(outcome.error->what());
        }
    };
    core_->protocol.calls().start(std::move(call), time_of(world_.now()));
    turn();
}

void Program::terminate() {
    core_->services.on_stop_signal(time_of(world_.now()));
    turn();
}

bool Program::has_ended() const {
    return core_->protocol.has_ended();
}

std::size_t Program::jobs() const {
    std::size_t count = 0;
    for (const auto& [service, load] : core_->services.inbox().loads()) {
        count += load.count;
    }
    return count;
}

void Program::on_bytes(World& /*world*/, base::ByteView bytes) {
    try {
        core_->protocol.received(bytes.data(), bytes.size(), time_of(world_.now()));
    } catch (const JetwayError& error) {
        disconnect(error.code, error.message);
    }
    turn();
}

void Program::on_closed(World& /*world*/) {
    disconnect("closed", "the router ended the connection");
    turn();
}

void Program::disconnect(const std::string& code, const std::string& why) {
    world_.hang_up(*this);
    core_->protocol.disconnected(JetwayError(code, why), time_of(world_.now()));
}

void Program::flush() {
    while (connection != 0) {
        const auto [bytes, size] = core_->protocol.output(time_of(world_.now()));
        if (size == 0) {
            return;
        }
        world_.send(*this, base::Bytes(bytes, bytes + size));
        core_->protocol.written(size);
    }
}

void Program::begin_jobs() {
    while (core_->services.has_job(detail::Runner::any)) {
        const detail::Job taken = core_->services.inbox().take(detail::Runner::any);
        const Envelope envelope = taken.incoming.open();
        const bool is_answer = !envelope.in_reply_to.is_nil();
        const Job job{
            .number = (is_answer ? envelope.in_reply_to : envelope.data).as<std::uint64_t>(),
            .is_duplicate = envelope.duplicate,
            .is_answer = is_answer,
            .error = envelope.error ? envelope.error->what() : ""};
        world_.at(world_.now() + events_.on_job(job),
                  [this, id = taken.number, number = job.number] {
                      detail::Call call;
                      detail::pack_fields(call, {}, nullptr, number);
                      core_->services.answer(id, std::move(call), time_of(world_.now()));
                      turn();
                  });
    }
}

void Program::turn() {
    detail::Protocol& protocol = core_->protocol;
    const detail::Time now = time_of(world_.now());
    try {
        protocol.tick(now);
    } catch (const JetwayError& error) {
        disconnect(error.code, error.message);
    }
    if (connection == 0 && !has_ended() && now >= protocol.dial_at()) {
        if (world_.connect(host_, router::Entry::local_listener, *this) != 0) {
            protocol.connected(now);
        } else {
            disconnect("no-router", "no router listens");
        }
    }
    begin_jobs();
    detail::Time next = core_->services.turn(now, [this] { flush(); });
    if (has_ended()) {
        flush();
        return world_.hang_up(*this);
    }
    next = std::min({next, protocol.next_tick(), connection == 0 ? protocol.dial_at() : next});
    if (next != detail::Time::max() && base::Instant(next.time_since_epoch()) < wakes_at_) {
        wakes_at_ = base::Instant(next.time_since_epoch());
        world_.at(wakes_at_, [this] {
            if (wakes_at_ <= world_.now()) {
                wakes_at_ = base::never;
                turn();
            }
        });
    }
}

}  // namespace jetway::sim
