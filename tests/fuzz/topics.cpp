// One router with two clients, between the neighbours `up`, which publishes, and `down`. The input
// writes the clients' TOPIC frames, and both directions of feeds. The router must keep its limit and
// its sums, give `down` nothing protected, and free everything when all have left.
#include <array>
#include <deque>

#include "envelope/announce.h"
#include "envelope/packer.h"
#include "router/router.h"
#include "router/topics/report.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

using envelope::Kind;
using envelope::Packer;

constexpr std::array topic_names = {"t/a", "t/b", "t/a/b", "t", "u/a", "db/secret", "t//", "t/*"};
constexpr std::array filters = {"t/**", "t/*", "t/a", "t/*/b", "u/**", "db/**", "t/**/a", "*"};
constexpr std::array sources = {"up", "here", "down", "nobody"};
constexpr std::array codes = {"no-route", "not-relayed", "forbidden", "overloaded"};
constexpr std::string_view secret = "only this machine may read it";

template <std::size_t Size>
std::string_view any(Input& input, const std::array<const char*, Size>& texts) {
    return texts[input.below(Size)];
}

std::uint64_t any_number(Input& input) {
    const std::uint64_t byte = input.byte();
    return byte < 224 ? byte % 8 : UINT64_MAX >> (2 * (byte - 224));
}

void pack_value(Packer& packer, Input& input) {
    const std::string_view topic = any(input, topic_names);
    const std::size_t size = input.byte();
    base::Bytes data;
    Packer(data).text(topic == "db/secret" ? std::string(secret) : std::string(size * size, 'x'));
    packer.text(topic).binary(data);
}

base::Bytes damaged(base::Bytes body, Input& input) {
    if (const std::size_t kind = input.below(16); kind == 15) {
        body.resize(input.below(body.size()));
        base::append(body, input.bytes(input.byte()));
    } else if (kind == 14) {
        const std::size_t at = input.below(body.size());
        body[at] = input.byte();
    }
    return body;
}

base::Bytes client_body(Input& input) {
    base::Bytes body;
    Packer packer(body);
    const std::size_t verb = input.below(8);
    if (verb < 2) {
        pack_value(packer.array(3).text(verb == 0 ? "publish" : "restore"), input);
        if (base::as_text(body).ends_with(secret)) {
            return body;  // damage could give it an open name
        }
    } else if (verb < 4) {
        packer.array(4).text("subscribe").number(any_number(input)).text(any(input, filters));
        packer.map(verb == 2 ? 2 : 5).text("latest").boolean(input.below(2) == 1);
        packer.text("direct").boolean(input.below(2) == 1);
        if (verb == 3) {
            packer.text("ageMs").number(any_number(input));
            packer.text("after")
                .map(1)
                .text(any(input, sources))
                .binary(input.bytes(input.below(20)));
            packer.text("shown").map(1).text(any(input, sources));
            packer.array(1).text(any(input, topic_names));
        }
    } else if (verb < 6) {
        packer.array(3).text("credit").number(any_number(input)).number(any_number(input));
    } else {
        packer.array(2).text(verb == 6 ? "unsubscribe" : "sync").number(any_number(input));
    }
    return damaged(body, input);
}

base::Bytes feed_record(Input& input) {
    base::Bytes body;
    Packer packer(body);
    const std::size_t verb = input.below(6);
    constexpr std::array<std::size_t, 6> sizes = {7, 2, 9, 3, 3, 4};
    packer.array(sizes[verb]).number(verb);
    (verb == 2 ? packer.array(2) : packer).number(any_number(input));
    if (verb == 0) {
        packer.text(any(input, sources)).number(any_number(input)).text(any(input, filters));
        packer.number(any_number(input)).number(any_number(input));
    } else if (verb == 2) {
        for (int i = 0; i < 6; ++i) {
            packer.number(any_number(input));
        }
        const std::size_t size = input.byte();
        packer.text(any(input, topic_names)).binary(base::Bytes(1 + size * size));
    } else if (verb == 5) {
        packer.text(any(input, codes)).text("because");
    } else if (verb != 1) {
        packer.number(any_number(input));
    }
    return damaged(body, input);
}

// A client or a neighbour. A neighbour takes every stream.
struct Party final : streams::Carrier, streams::Handler {
    explicit Party(const std::string& machine)
        : name(machine),
          ends(
              {}, machine, *this,
              [this](streams::StreamId id, std::string_view, base::ByteView) {
                  ends.accept(feeds.emplace_front(id), *this);
              },
              base::Random(machine.size())) {}

    void say(Kind kind, base::ByteView body) {
        const bool is_stream = kind == Kind::stream;
        envelope::append_frame(unsent, {.kind = kind, .hops = 1, .pin = is_stream ? "here" : ""},
                               body);
    }
    Sent send(std::string_view, base::ByteView head, base::ByteView bytes,
              const std::shared_ptr<base::Bytes>*) override {
        base::Bytes body(head.begin(), head.end());
        base::append(body, bytes);
        say(Kind::stream, body);
        return Sent::yes;
    }
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>*) override {
        received += base::as_text(bytes);
    }
    void on_opened() override {}
    void on_end() override {}
    void on_room() override {}
    void on_finished() override {}
    void on_broken(const base::Error&) override {}

    std::string name;
    streams::Streams ends;
    std::deque<streams::StreamId> feeds;  // the newest first
    router::TerminalId terminal = 0;
    envelope::FrameReader reader{64U << 20U};
    base::Bytes unsent;
    std::string received;
};

router::Options tight_options() {
    router::Options options;
    options.machine = "here";
    options.incarnation = 1;
    options.topic_memory = 65'536;
    options.terminal.queue = 32'768;
    options.access.rules = {{"db", std::vector<std::string>{"here"}}};
    return options;
}

class Relay {
public:
    Relay() {
        for (Party* party : parties_) {
            connect(*party);
        }
        pass(std::chrono::milliseconds(100));
    }

    void run(base::ByteView bytes, bool with_feeds) {
        for (Input input(bytes); !input.empty();) {
            step(input, input.below(with_feeds ? 16 : 8));
        }
    }

    void finish(base::ByteView input) {
        ensure((up.received + down.received).find(secret) == std::string::npos ||
                   base::as_text(input).find("only this") != std::string::npos,
               "no protected value leaves in an open feed");
        for (Party* party : parties_) {
            router_.on_closed(std::exchange(party->terminal, 0), "closed", now_);
        }
        for (int i = 0; i < 20; ++i) {
            pass(std::chrono::seconds(15));
        }
        const router::topics::Report report = router_.topics().report();
        ensure(report.memory == 0 && report.receivers.empty() && report.wants.empty(),
               "nothing of topics outlives the clients and the neighbours");
    }

    Party up{"up"};
    Party down{"down"};
    Party client{"client"};

private:
    void connect(Party& party) {
        const bool is_router = &party == &up || &party == &down;
        router::Arrival arrival;
        arrival.by = is_router ? router::Entry::network_listener : router::Entry::local_listener;
        party.terminal = router_.accepted(arrival, now_);
        party.reader = envelope::FrameReader(64U << 20U);
        party.unsent.clear();
        envelope::Hello hello;
        hello.protocol = {envelope::protocol_version};
        hello.topics = !is_router;
        if (is_router) {
            hello.role = envelope::Role::router;
            hello.release = JETWAY_VERSION;
            hello.machine_id = party.name;
            hello.incarnation = 1;
        }
        base::Bytes body;
        envelope::append_hello(body, hello);
        party.say(Kind::hello, body);
        if (is_router) {
            announce(party, &party == &up);
        }
    }

    void announce(Party& party, bool publishes) {
        envelope::Announce news;
        envelope::Catalog& catalog = news.catalogs.emplace_back();
        news.machine_id = catalog.machine_id = party.name;
        news.incarnation = catalog.incarnation = 1;
        news.full = true;
        news.routes = {{party.name, 1, 0, 0}};
        catalog.revision = ++revision_;
        if (publishes) {
            catalog.topics = std::vector{envelope::CatalogService{
                .service = {.name = "t", .capabilities = {}, .version = {}},
                .address = std::string(envelope::topic_address)}};
        }
        catalog.pack();
        base::Bytes body;
        envelope::append_announce(body, news);
        party.say(Kind::announce, body);
    }

    void step(Input& input, std::size_t kind) {
        const std::uint8_t choice = input.byte();
        Party& local = choice % 2 == 0 ? client : other_client_;
        Party& neighbour = choice % 2 == 0 ? up : down;
        const streams::StreamId feed =
            neighbour.feeds.empty() ? 0
                                    : neighbour.feeds[choice / 2U % 4U % neighbour.feeds.size()];
        base::Bytes bytes;
        if (kind < 6) {
            local.say(Kind::topic, client_body(input));
        } else if (kind == 6) {
            router_.on_closed(local.terminal, "closed", now_);
            connect(local);
        } else if (kind == 7) {
            for (int left = choice % 16; left > 0; --left) {
                pass(std::chrono::seconds(1));
            }
        } else if (kind == 8) {
            envelope::append_stream_request(
                bytes,
                {std::string(any(input, std::array{"t", "t", "db", "u"})),
                 std::string(any(input, std::array{"topic://all", "topic://latest", "topic://"}))});
            if (const auto opened = neighbour.ends.open("here", bytes, neighbour, now_)) {
                neighbour.feeds.push_front(*opened);
            }
        } else if (kind < 15) {
            envelope::append_frame(bytes, {.kind = Kind::topic, .pin = {}}, feed_record(input));
            neighbour.ends.send(feed, kind == 14 ? damaged(bytes, input) : bytes, nullptr);
        } else if (const std::size_t event = input.below(4); event < 2) {
            event == 0 ? neighbour.ends.end(feed)
                       : neighbour.ends.reset(feed, {std::string(any(input, codes)), "no"});
            std::erase(neighbour.feeds, feed);
        } else {
            announce(neighbour, event == 2);
        }
        if (choice < 192) {  // or else the next step comes in the same turn
            pass(std::chrono::milliseconds(1));
        }
    }

    void pass(base::Duration time) {
        now_ += time;
        router_.on_deadline(now_);
        for (int i = 0; i < 4; ++i) {
            for (Party* party : parties_) {
                party->ends.turn(now_);
                if (party->terminal != 0 && !party->unsent.empty()) {
                    router_.on_bytes(party->terminal, std::exchange(party->unsent, {}), nullptr,
                                     now_);
                }
            }
            router_.end_turn(now_);
            const router::Router::Effects effects = router_.take_effects();
            for (Party* party : parties_) {
                read(*party);
            }
            for (const router::TerminalId closed : effects.closes) {
                router_.on_closed(closed, "closed", now_);
            }
        }
        const router::topics::Report report = router_.topics().report();
        std::uint64_t waiting = 0;
        for (const auto& receiver : report.receivers) {
            waiting += receiver.counts.waiting();
        }
        ensure(waiting == report.counters.queues.waiting(), "every message is accounted for");
        ensure(report.memory <= router_.options().topic_memory, "topics keep their limit");
    }

    void read(Party& party) {
        auto* output = router_.output(party.terminal);
        if (output == nullptr || output->waiting() == 0) {
            return;
        }
        base::Bytes bytes;
        for (const base::Chunk& chunk : output->take()) {
            base::append(bytes, chunk.view());
        }
        output->written(bytes.size());
        party.reader.feed(bytes, nullptr, [&](const envelope::Frame& frame) {
            if (frame.kind == Kind::ping) {
                party.say(Kind::pong, frame.body);
            } else if (frame.kind == Kind::stream) {
                party.ends.on_message(frame.body, nullptr, now_);
            } else if (frame.kind == Kind::topic) {
                party.received += base::as_text(frame.body);
            }
            return true;
        });
    }

    base::Instant now_{std::chrono::seconds(1'000)};
    router::Router router_{tight_options(), base::Random(1), now_,
                           [] { return router::ProcessFigures{}; }};
    Party other_client_{"other"};
    std::array<Party*, 4> parties_{&up, &down, &client, &other_client_};
    std::uint64_t revision_ = 0;
};

}  // namespace

// Both begin with a message that must arrive, because a router that refused everything would pass.
void topic_frames(base::ByteView bytes) {
    Relay relay;
    relay.run(base::Bytes{0, 0, 2, 1, 0, 0, 0, 0}, false);  // subscribe
    relay.run(base::Bytes{0, 0, 4, 1, 1, 0}, false);        // credit
    relay.run(base::Bytes{0, 1, 0, 0, 1, 0}, false);        // publish
    ensure(relay.client.received.find("t/a") != std::string::npos, "a subscriber gets a message");
    relay.run(bytes, false);
    relay.finish(bytes);
}

void topic_feeds(base::ByteView bytes) {
    Relay relay;
    relay.run(base::Bytes{8, 1, 0, 0}, true);                             // `down` opens a feed
    relay.run(base::Bytes{9, 1, 0, 1, 0, 1, 0, 0, 0, 0}, true);           // it wants `up`
    relay.run(base::Bytes{9, 0, 2, 1, 0, 1, 0, 1, 1, 1, 1, 0, 0}, true);  // `up` sends
    ensure(relay.down.received.find("t/a") != std::string::npos, "a relay passes a message on");
    relay.run(bytes, true);
    relay.finish(bytes);
}

}  // namespace jetway::fuzz
