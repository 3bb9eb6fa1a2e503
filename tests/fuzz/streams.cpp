// Streams with another machine that sends anything. Whatever comes, the programs are told what
// happens in the right order, memory and work stay bounded, and everything comes to an end.
#include "router/streams/streams.h"

#include <map>
#include <string>

#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

using namespace std::chrono_literals;
using streams::Message;
using streams::StreamId;

class Program : public streams::Handler {
public:
    void on_opened() override { ensure(!opened_ && !ended_ && !over, "a stream opens first"); }
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>*) override {
        ensure(!ended_ && !over && !bytes.empty(), "bytes come before the end");
        unread += bytes.size();
        opened_ = true;
    }
    void on_end() override {
        ensure(!ended_ && !over, "a stream ends once");
        ended_ = true;
    }
    void on_room() override { ensure(!over, "nothing comes after the last call"); }
    void on_finished() override {
        ensure(ended_ && said_end && unread == 0 && !over, "both sides have ended");
        over = true;
    }
    void on_broken(const base::Error&) override {
        ensure(!over, "a stream breaks once");
        over = true;
    }

    std::size_t unread = 0;
    bool said_end = false;
    bool over = false;

private:
    bool opened_ = false;
    bool ended_ = false;
};

class Machine : public streams::Carrier {
public:
    Machine()
        : streams_(
              small(), "m", *this,
              [this](StreamId id, std::string_view, base::ByteView) { asked_.push_back(id); },
              base::Random(1)) {}

    Sent send(std::string_view, base::ByteView head, base::ByteView bytes,
              const std::shared_ptr<base::Bytes>*) override {
        if (answer_ == Sent::yes) {
            base::Bytes body(head.begin(), head.end());
            base::append(body, bytes);
            const auto message = streams::read_message(body, nullptr);
            ensure(message && message->machine == "m", "what it says can be read");
            ensure(bytes.size() <= streams::Streams::most_request * 8, "and is bounded");
            Said& said = said_[message->from];
            said.to = message->to;
            said.received = message->received;
            said.sent = message->sequence + bytes.size() + (message->has(Message::end) ? 1 : 0);
            ++messages_;
        }
        return answer_;
    }

    void step(Input& input) {
        switch (input.below(10)) {
            case 0:
                streams_.on_message(input.bytes(input.byte()), nullptr, now_);
                break;
            case 1: {
                const StreamId id = new_program([&](Program& program) {
                    const auto opened = streams_.open("a", input.bytes(4), program, now_);
                    return opened ? *opened : 0;
                });
                ensure(id != 0 || streams_.size() >= small().most / 2, "there is a place");
                break;
            }
            case 2:
                if (!asked_.empty()) {
                    new_program([&](Program& program) {
                        const StreamId id = asked_.back();
                        asked_.pop_back();
                        return streams_.accept(id, program) ? id : 0;
                    });
                }
                break;
            case 3:
                use(input);
                break;
            case 4:
                answer_ = static_cast<Sent>(input.below(3));
                break;
            case 5:
                now_ += input.pair() * 1ms;
                break;
            case 6:
                streams_.on_way_changed("a", now_);
                break;
            default:
                hear(input);
        }
        turn();
    }

    void finish() {
        answer_ = Sent::yes;
        for (const StreamId id : asked_) {
            streams_.reset(id, {});
        }
        for (int i = 0; i < 1'000 && streams_.next_deadline() != base::never; ++i) {
            now_ = std::max(now_, streams_.next_deadline());
            turn();
        }
        for (auto& [id, program] : programs_) {
            // The other ends never answer, so all streams must break. Only those whose program does
            // not read may stay.
            ensure(program->over || program->unread > 0, "every stream comes to an end");
            streams_.reset(id, {});
        }
        turn();
        ensure(streams_.size() == 0 && streams_.held() == 0, "nothing is left");
    }

private:
    // The latest message of a stream to the other machine.
    struct Said {
        std::uint64_t to = 0;
        std::uint64_t sent = 0;
        std::uint64_t received = 0;
    };

    static streams::Options small() {
        streams::Options options;
        options.most = 12;
        options.memory = 100'000;
        return options;
    }

    template <typename Open>
    StreamId new_program(Open&& open) {
        auto program = std::make_unique<Program>();
        const StreamId id = open(*program);
        if (id != 0) {
            programs_.emplace(id, std::move(program));
        }
        return id;
    }

    // A program does something.
    void use(Input& input) {
        if (programs_.empty()) {
            return;
        }
        const auto at = std::next(programs_.begin(),
                                  static_cast<std::ptrdiff_t>(input.below(programs_.size())));
        const auto& [id, program] = *at;
        if (program->over) {
            return;
        }
        switch (input.below(4)) {
            case 0:
                if (!program->said_end && streams_.room(id) > 0) {
                    streams_.send(id, base::Bytes(input.pair()), nullptr);
                }
                break;
            case 1:
                program->said_end = true;
                streams_.end(id);
                break;
            case 2: {
                const std::size_t taken = std::min<std::size_t>(program->unread, input.pair());
                program->unread -= taken;
                streams_.passed_on(id, taken);
                break;
            }
            default:
                program->over = true;
                streams_.reset(id, {"ECONNRESET", ""});
        }
    }

    // The other machine sends a message that fits what it has heard, more or less.
    void hear(Input& input) {
        Message message;
        message.kind = static_cast<Message::Kind>(input.below(16) < 12 ? 0 : input.below(4));
        message.machine = "a";
        if (message.kind != Message::Kind::open && !said_.empty()) {
            const auto at =
                std::next(said_.begin(), static_cast<std::ptrdiff_t>(input.below(said_.size())));
            message.to = at->first;
            message.from = at->second.to;
            message.sequence = near(at->second.received, input);
            message.received = near(at->second.sent, input);
        }
        if (message.from == 0) {
            message.from = 1 + input.below(8);
        }
        message.window = input.pair() * 16U;
        message.flags = input.byte();
        const base::Bytes bytes(input.pair());
        base::Bytes body;
        append_head(body, message);
        base::append(body, bytes);
        streams_.on_message(body, nullptr, now_);
    }

    // Mostly the expected number, or one close to it, and sometimes another one.
    static std::uint64_t near(std::uint64_t expected, Input& input) {
        const std::uint8_t choice = input.byte();
        if (choice < 160) {
            return expected;
        }
        return choice < 240 ? expected + choice - 200 : ~std::uint64_t{0} >> (choice - 240U);
    }

    void turn() {
        for (int i = 0; i == 0 || streams_.next_deadline() <= now_; ++i) {
            ensure(i < 1'000, "work comes to an end");
            const std::size_t before = messages_;
            streams_.turn(now_);
            ensure(messages_ - before < 2'200, "a turn is bounded");
        }
        ensure(streams_.size() <= small().most, "streams are bounded");
        ensure(streams_.held() <= small().memory + small().most * 200'000, "memory is bounded");
        for (const auto& view : streams_.list()) {
            ensure(view.machine.size() < 256 && !view.state.empty(), "every stream can be shown");
        }
    }

    streams::Streams streams_;
    base::Instant now_{1'000s};
    Sent answer_ = Sent::yes;
    std::size_t messages_ = 0;
    std::vector<StreamId> asked_;
    std::map<StreamId, std::unique_ptr<Program>> programs_;
    std::map<StreamId, Said> said_;
};

}  // namespace

void streams(base::ByteView bytes) {
    Input input(bytes);
    Machine machine;
    for (std::size_t turns = 0; turns < 400 && !input.empty(); ++turns) {
        machine.step(input);
    }
    machine.finish();
}

}  // namespace jetway::fuzz
