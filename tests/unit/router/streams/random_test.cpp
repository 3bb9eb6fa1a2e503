// Two routers, a bad network, and programs that do anything: for many seeds, the promise of Streams
// must hold. All bytes arrive, in order and each once, or both programs see a broken connection.
#include <doctest/doctest.h>

#include "sim/workloads/stream_programs.h"
#include "tests/unit/router/streams/mesh.h"

namespace jetway::streams::testing {

namespace {

struct Faults {
    std::uint64_t lost = 0;      // of 1,000 messages
    std::uint64_t repeated = 0;  // the same
    std::uint64_t delay = 0;     // up to so many milliseconds more
    std::uint64_t full = 0;      // of 1,000 messages
    bool cuts = false;
    bool restarts = false;
    bool resets = false;
};

class RawSocket final : public sim::StreamProgram::Socket {
public:
    RawSocket(Streams& streams, StreamId id) : streams_(streams), id_(id) {}

    void accept(Handler& program) override { streams_.accept(id_, program); }
    void send(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) override {
        streams_.send(id_, bytes, owner);
    }
    std::size_t room() const override { return streams_.room(id_); }
    void passed_on(std::size_t bytes) override { streams_.passed_on(id_, bytes); }
    void end() override { streams_.end(id_); }
    void reset(const base::Error& why, bool after_sent) override {
        after_sent ? streams_.reset_after_sent(id_, why) : streams_.reset(id_, why);
    }

private:
    Streams& streams_;
    StreamId id_;
};

sim::StreamPrograms::Place place_of(std::string_view machine) {
    return machine == "a" ? 0 : 1;
}

struct Result {
    std::string wrong;  // empty if the promise held
    std::size_t finished = 0;
    std::size_t broken = 0;
};

class Life {
public:
    Life(std::uint64_t seed, const Faults& faults) : faults_(faults), random_(seed) {
        programs_.allow_resets(faults.resets);
        mesh_.way = [this](const Message&) { return way(); };
        mesh_.carrier = [this](Router&) {
            return random_.below(1'000) < faults_.full ? Carrier::Sent::full : Carrier::Sent::yes;
        };
        for (const char* machine : {"a", "b"}) {
            start(machine);
        }
    }

    Result run() {
        for (int step = 0; step < 1'500; ++step) {
            act(step < 500);
            mesh_.run(random_.below(10) * 1ms);
        }
        faults_ = {};  // from now on, everything must come to an end
        programs_.allow_resets(false);
        cut_until_ = {};
        for (int step = 0; step < 3'000 && !programs_.are_over(); ++step) {
            act(false);
            mesh_.run(random_.below(10) * 1ms);
        }
        mesh_.run(Options{}.patience + End::idle + 5s);
        act(false);  // a program whose reset was lost has ended only now
        return {.wrong = wrong(), .finished = programs_.finished(), .broken = programs_.broken()};
    }

private:
    std::vector<Duration> way() {
        std::vector<Duration> delays;
        const bool cut = mesh_.now < cut_until_;
        if (!cut && random_.below(1'000) >= faults_.lost) {
            delays.push_back(1ms + random_.below(faults_.delay + 1) * 1ms);
        }
        if (!cut && random_.below(1'000) < faults_.repeated) {
            delays.push_back(random_.below(3'000) * 1ms);
        }
        return delays;
    }

    void start(const std::string& machine) {
        Options options;
        options.memory = std::size_t{1} << 20U;
        mesh_.start(
            machine,
            [this, machine](StreamId id, std::string_view, base::ByteView request) {
                programs_.on_open(place_of(machine), base::read_be<std::uint64_t>(request.data()),
                                  std::make_unique<RawSocket>(*mesh_.at(machine).streams, id));
            },
            options);
    }

    void open(const std::string& from, const std::string& to) {
        base::Bytes request(sizeof(std::uint64_t));
        base::write_be(request.data(), std::uint64_t{programs_.opened()});
        sim::StreamProgram& program = programs_.open(place_of(from));
        Streams& streams = *mesh_.at(from).streams;
        if (const base::Result<StreamId> id = streams.open(to, request, program, mesh_.now)) {
            program.join(std::make_unique<RawSocket>(streams, *id));
        } else {
            program.kill();
        }
    }

    void act(bool opens) {
        if (opens && random_.below(20) == 0) {
            const bool a = random_.below(2) == 0;
            open(a ? "a" : "b", a ? "b" : "a");
        }
        for (const char* machine : {"a", "b"}) {
            programs_.act(place_of(machine));
        }
        if (faults_.cuts && random_.below(200) == 0) {
            cut_until_ = mesh_.now + random_.below(random_.below(3) == 0 ? 30'000 : 3'000) * 1ms;
            mesh_.run(random_.below(2) * (cut_until_ - mesh_.now));
        }
        if (random_.below(100) == 0) {
            mesh_.at("a").streams->on_way_changed("b", mesh_.now);
        }
        if (faults_.restarts && random_.below(500) == 0) {
            const std::string machine = random_.below(2) == 0 ? "a" : "b";
            programs_.kill(place_of(machine));
            start(machine);
        }
    }

    std::string wrong() {
        if (!programs_.are_over()) {
            return "a stream doesn't end";
        }
        for (const char* machine : {"a", "b"}) {
            const Streams& streams = *mesh_.at(machine).streams;
            if (streams.size() > 0 || streams.held() > 0 ||
                streams.next_deadline() != base::never) {
                return "something is left of a stream";
            }
        }
        return programs_.wrong();
    }

    Faults faults_;
    base::Random random_;
    Mesh mesh_;
    sim::StreamPrograms programs_{1'000'000, base::Random(random_.next())};
    Instant cut_until_{};
};

}  // namespace

TEST_SUITE("streams.random") {
    TEST_CASE("the promise holds on a bad network") {
        struct Kind {
            std::string name;
            Faults faults;
            bool breaks;  // streams may break
        };
        const std::vector<Kind> kinds = {
            {"a good network", {}, false},
            {"losses", {.lost = 100}, false},
            {"repetitions and late messages", {.repeated = 100, .delay = 50}, false},
            {"a full carrier", {.lost = 10, .full = 500}, false},
            {"everything at once",
             {.lost = 50,
              .repeated = 50,
              .delay = 20,
              .full = 100,
              .cuts = true,
              .restarts = true,
              .resets = true},
             true},
        };
        std::size_t finished = 0;
        for (const Kind& kind : kinds) {
            for (std::uint64_t seed = 1; seed <= JETWAY_SEEDS; ++seed) {
                INFO(kind.name, ", seed ", seed);
                const Result result = Life(seed, kind.faults).run();
                CHECK(result.wrong == "");
                CHECK((kind.breaks || result.broken == 0));
                finished += result.finished;
            }
        }
        CHECK(finished > 10 * JETWAY_SEEDS);
    }
}

}  // namespace jetway::streams::testing
