// The shortcut for usual envelopes, and turns in which envelopes only pass.
#include "base/random.h"
#include "envelope/usual_envelope.h"
#include "tests/unit/router/asking.h"

namespace jetway::router::testing {

namespace {

// Keys and values that are mostly right, in any order.
Bytes nearly_usual_envelope(base::Random& random) {
    static constexpr std::array<std::string_view, 7> keys = {
        "source", "id", "inReplyTo", "timeoutMs", "destination", "data", "replyTo"};
    Bytes body;
    envelope::Packer packer(body);
    const std::size_t others = random.below(4);
    packer.map(others + 2).text("destination").text(std::string(random.below(300), 'd'));
    for (std::size_t i = 0; i < others; ++i) {
        const std::string_view key = keys[random.below(keys.size())];
        packer.text(key);
        if ((key == "source") != (random.below(10) == 0)) {
            packer.text(std::string(random.below(40), 's'));
        } else {
            packer.number(random.next() >> random.below(64));
        }
    }
    packer.text("data").number(7);
    if (random.below(4) == 0) {
        body[random.below(body.size())] = static_cast<std::uint8_t>(random.next());
    }
    body.resize(random.below(8) == 0 ? random.below(body.size()) : body.size());
    return {body.begin(), body.end()};  // without spare capacity, for the sanitizer
}

// Everything that services receive, and what the routers count.
std::vector<std::string> traffic_of(std::uint64_t seed, bool takes_shortcuts) {
    Mesh mesh;
    const auto set = [takes_shortcuts, seed](Options& options) {
        options.tracing = {seed % 2 == 0 ? "http://collector" : "", 200'000};
        options.takes_shortcuts = takes_shortcuts;
    };
    line(mesh, set, set);
    std::vector<Peer*> peers;
    std::vector<std::string> addresses{"pair", "far",  "pair@a", "pair@c", "pair@*",    "far@a",
                                       "echo", "none", "far@",   "far@x",  "client-1@a"};
    for (const auto& [machine, name] : {std::pair("a", "pair"), std::pair("a", "pair"),
                                        std::pair("c", "pair"), std::pair("c", "far")}) {
        peers.push_back(&mesh.service(machine, {name}));
    }
    mesh.wait(seconds(1));
    base::Random random(seed);
    std::vector<std::string> seen;
    for (std::uint64_t step = 0; step < 400; ++step) {
        const Bytes id = number(step);
        const std::string to = addresses[random.below(addresses.size())];
        envelope::EnvelopeFields one = fields(to);
        one.source = random.below(3) == 0 ? "pair@a" : "";
        one.reply_to = random.below(8) == 0 ? "far" : "";
        (random.below(3) == 0 ? one.in_reply_to : one.id) = id;
        peers[random.below(peers.size())]->send(one);
        mesh.run();
        for (std::size_t i = 0; i < peers.size(); ++i) {
            for (const Got& got : peers[i]->envelopes()) {
                seen.push_back(std::to_string(i * 65536 + std::size_t{got.flags} * 256 + got.hops) +
                               std::string(base::as_text(got.body)));
                addresses.emplace_back(got.view().source);
            }
        }
    }
    for (const char* machine : {"a", "b", "c"}) {
        const Counters& counters = mesh[machine].forwarding().counters;
        for (const std::uint64_t count : {counters.received, counters.forwarded, counters.delivered,
                                          mesh[machine].forwarding().passage.hops[2]}) {
            seen.push_back(std::to_string(count));
        }
        seen.push_back(mesh[machine].tracer().queue().take("router", machine).request);
        for (const auto& [name, meter] : mesh[machine].calls().meters().read(mesh.now)) {
            for (const std::uint64_t count :
                 {meter.requests(), meter.figures.total(Figure::handled), meter.bytes_in,
                  meter.bytes_out}) {
                seen.push_back(std::to_string(count));
            }
        }
    }
    return seen;
}

}  // namespace

TEST_SUITE("router.shortcut") {
    TEST_CASE("the quick reader agrees with the general one") {
        base::Random random(1);
        std::size_t taken = 0;
        for (int i = 0; i < 20'000; ++i) {
            const Bytes body = nearly_usual_envelope(random);
            envelope::EnvelopeView quick;
            envelope::EnvelopeView general;
            if (envelope::UsualEnvelopeReader::read(body, quick)) {
                ++taken;
                REQUIRE(envelope::read_envelope(body, general) == nullptr);
                const auto all = [](const envelope::EnvelopeView& view) {
                    return std::tuple(view.source, view.destination, view.reply_to,
                                      base::as_text(view.id), base::as_text(view.in_reply_to),
                                      base::as_text(view.data), view.timeout_ms, view.timeout_at,
                                      view.entries, view.first_entry);
                };
                REQUIRE((all(quick) == all(general)));
            }
        }
        CHECK(taken > 4'000);
    }

    TEST_CASE("services and counters can't tell whether it is taken") {
        for (std::uint64_t seed = 1; seed <= 5; ++seed) {
            const std::vector<std::string> with = traffic_of(seed, true);
            CHECK(with.size() > 300);
            CHECK((with == traffic_of(seed, false)));
        }
    }
}

}  // namespace jetway::router::testing
