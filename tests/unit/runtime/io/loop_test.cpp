#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <deque>

#include "fixtures.h"
#include "runtime/io/loop/loop_state.h"
#include "runtime/io/loop/signals.h"
#include "runtime/io/loop/timer.h"

namespace jetway::io {
TEST_SUITE_BEGIN("io.loop");

TEST_CASE("timers fire in order of their instants and never early") {
    Loop loop;
    std::string order;
    const auto start = loop.now();
    Timer late(loop, [&] {
        loop.update();
        CHECK(loop.now() >= start + std::chrono::milliseconds(20));
        order += "l";
        loop.stop();
    });
    Timer early(loop, [&] { order += "e"; });
    Timer cancelled(loop, [&] { order += "c"; });
    cancelled.set(start + std::chrono::milliseconds(1));
    late.set(start + std::chrono::milliseconds(20));
    late.set(start + std::chrono::milliseconds(20));
    early.set(start + std::chrono::milliseconds(10));
    cancelled.cancel();
    loop.run();
    CHECK(order == "el");
    CHECK_FALSE(late.is_set());
}

TEST_CASE("timers that poll share their instants, whenever they are set") {
    constexpr base::Duration interval = std::chrono::seconds(1);
    Loop loop;
    Timer first(loop, [] {});
    Timer second(loop, [] {});
    first.set_next_poll(interval);
    loop.update();
    second.set_next_poll(2 * interval);
    CHECK((second.at() - first.at()) % interval == base::Duration{});
    CHECK(second.at() > loop.now());
    CHECK(second.at() <= loop.now() + 2 * interval);
}

TEST_CASE("a timer that keeps setting itself to the past lets other things happen") {
    Loop loop;
    int fired = 0;
    int turns = 0;
    std::optional<Timer> hasty;
    hasty.emplace(loop, [&] {
        ++fired;
        hasty->set(base::Instant());
    });
    hasty->set(base::Instant());
    loop.on_turn_end([&] { ++turns; });
    CHECK(wait_for(loop, [&] { return fired >= 5; }));
    CHECK(turns >= 5);
}

TEST_CASE("a timer may be destroyed in its own callback") {
    Loop loop;
    bool fired = false;
    std::unique_ptr<Timer> timer;
    timer = std::make_unique<Timer>(loop, [&] {
        timer = nullptr;
        fired = true;
    });
    timer->set(loop.now());
    CHECK(wait_for(loop, [&] { return fired; }));
    CHECK(timer == nullptr);
}

TEST_CASE("on_turn_end is called after timers too, before the loop waits") {
    Loop loop;
    bool queued = false;
    bool sent = false;
    Timer timer(loop, [&] { queued = true; });
    loop.on_turn_end([&] {
        if (queued) {
            sent = true;
            loop.stop();
        }
    });
    timer.set(loop.now());
    loop.run();  // only the timer can end it
    CHECK(sent);
}

TEST_CASE("the turn's end may replace and remove itself") {
    Loop loop;
    int first = 0;
    int second = 0;
    loop.on_turn_end([&] {
        ++first;
        loop.on_turn_end([&] {
            ++second;
            loop.on_turn_end(nullptr);
        });
    });
    loop.run_once(base::Duration::zero());
    loop.run_once(base::Duration::zero());
    CHECK(first == 1);
    CHECK(second == 1);
}

TEST_CASE("a turn waits no longer than it may, and time stands still within one") {
    Loop loop;
    const auto start = loop.now();
    CHECK(loop.now() == start);
    loop.run_once(std::chrono::milliseconds(5));
    CHECK(loop.now() - start >= std::chrono::milliseconds(3));  // libuv rounds its clock down
    CHECK(loop.now() - start < std::chrono::seconds(5));
    CHECK(wall_clock_ms() > 1'600'000'000'000U);
}

TEST_CASE("a turn ends when its timeout expires before it begins to wait") {
    Loop loop;
    bool stuck = false;
    Timer rescue(loop, [&] { stuck = true; });
    rescue.set(loop.now() + std::chrono::seconds(20));
    // Lets time pass before the wait, as when the process loses the CPU there.
    const Handle<uv_timer_s> delay(std::make_unique<uv_timer_t>().release());
    uv_timer_init(&loop.state().uv, delay.get());
    const auto pass_time = [](uv_timer_t* timer) {
        for (const auto began = uv_now(timer->loop); uv_now(timer->loop) == began;) {
            uv_update_time(timer->loop);
        }
    };
    uv_timer_start(delay.get(), pass_time, 0, 0);
    loop.run_once(std::chrono::milliseconds(1));
    CHECK_FALSE(stuck);
}

TEST_CASE("a turn does not wait after a timer that was due already") {
    Loop loop;
    std::string fired;
    Timer due(loop, [&] { fired += "due"; });
    Timer later(loop, [&] { fired += ", later"; });
    due.set(base::Instant());
    later.set(loop.now() + std::chrono::seconds(20));
    loop.run_once(std::chrono::seconds(30));
    CHECK(fired == "due");
}

TEST_CASE("a loop that was stopped but never run can be destroyed") {
    Loop loop;
    loop.stop();
}

TEST_CASE("the read buffers of a burst are freed, also while reading goes on") {
    Loop loop;
    ReadBuffer& buffer = loop.state().read_buffer;
    std::deque<std::shared_ptr<base::Bytes>> unacknowledged;
    const auto read = [&] {
        const std::size_t size = buffer.space().size();
        unacknowledged.push_back(buffer.owner());
        buffer.shown(size);
    };
    std::vector<std::weak_ptr<base::Bytes>> burst;
    for (int i = 0; i < 20; ++i) {
        read();
        burst.push_back(unacknowledged.back());
    }
    const auto surviving = [&] {
        return std::ranges::count(burst, false, &std::weak_ptr<base::Bytes>::expired);
    };
    for (int i = 0; i < 100; ++i) {
        unacknowledged.erase(unacknowledged.begin(), unacknowledged.end() - 1);
        read();
    }
    CHECK(surviving() == 20);
    loop.release_buffers();
    CHECK(surviving() == 2);
}

TEST_CASE("signals reach the loop") {
    Loop loop;
    std::vector<int> caught;
    Signals signals(loop, {SIGUSR1, SIGUSR2}, [&](int number) { caught.push_back(number); });
    ::kill(::getpid(), SIGUSR2);
    CHECK(wait_for(loop, [&] { return !caught.empty(); }));
    CHECK(caught == std::vector<int>{SIGUSR2});
}

TEST_SUITE_END();
}  // namespace jetway::io
