// Mesh: the Streams of some routers, on a made-up network and clock. A message takes a millisecond,
// unless the test loses, delays or repeats it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "router/streams/streams.h"

namespace jetway::streams::testing {

using base::Duration;
using base::Instant;
using namespace std::chrono_literals;

class Mesh;

struct Router : Carrier {
    Router(Mesh& of, std::string name) : mesh(of), machine(std::move(name)) {}
    Sent send(std::string_view to, base::ByteView head, base::ByteView bytes,
              const std::shared_ptr<base::Bytes>* owner) override;

    Mesh& mesh;
    std::string machine;
    std::unique_ptr<Streams> streams{};  // null while the router is down
    Instant wakes_at = base::never;      // an extra turn, as after a write has ended
};

class Mesh {
public:
    // Starts a router, or starts it again.
    Router& start(const std::string& machine, Streams::OnOpen on_open,
                  const Options& options = {}) {
        Router& router = routers_.try_emplace(machine, *this, machine).first->second;
        router.streams = std::make_unique<Streams>(options, machine, router, std::move(on_open),
                                                   base::Random(++seed_));
        return router;
    }
    Router& at(const std::string& machine) { return routers_.at(machine); }

    // When the copies of the next message arrive: none if it is lost, two if it is repeated.
    std::function<std::vector<Duration>(const Message&)> way = [](const Message&) {
        return std::vector<Duration>{1ms};
    };
    std::function<Carrier::Sent(Router&)> carrier = [](Router&) { return Carrier::Sent::yes; };

    // Lets so much time pass.
    void run(Duration time) {
        const Instant end = now + time;
        turn();  // with what the test has done since the last one
        while (true) {
            Instant next = under_way_.empty() ? base::never : under_way_.begin()->first.first;
            for (auto& [machine, router] : routers_) {
                next = std::min({next, router.wakes_at,
                                 router.streams ? router.streams->next_deadline() : base::never});
            }
            if (next > end) {
                break;
            }
            now = std::max(now, next);
            turn();
        }
        now = end;
    }

    // One turn of each router, with the messages that have arrived.
    void turn() {
        while (!under_way_.empty() && under_way_.begin()->first.first <= now) {
            const auto [to, body] = std::move(under_way_.begin()->second);
            under_way_.erase(under_way_.begin());
            Router& router = at(to);
            if (router.streams) {
                router.streams->on_message(*body, &body, now);
            }
        }
        for (auto& [machine, router] : routers_) {
            router.wakes_at = router.wakes_at <= now ? base::never : router.wakes_at;
            if (router.streams) {
                router.streams->turn(now);
            }
        }
    }

    void carry(std::string_view to, const std::shared_ptr<base::Bytes>& body) {
        const Message message = *read_message(*body, nullptr);
        sent.push_back(message.kind);
        for (const Duration delay : way(message)) {
            under_way_.emplace(std::pair(now + delay, ++order_), std::pair(std::string(to), body));
        }
    }

    Instant now{1'000s};
    std::vector<Message::Kind> sent;

private:
    std::map<std::string, Router> routers_;
    std::map<std::pair<Instant, std::uint64_t>,
             std::pair<std::string, std::shared_ptr<base::Bytes>>>
        under_way_;
    std::uint64_t order_ = 0;
    std::uint64_t seed_ = 0;
};

inline Carrier::Sent Router::send(std::string_view to, base::ByteView head, base::ByteView bytes,
                                  const std::shared_ptr<base::Bytes>*) {
    const Sent sent = mesh.carrier(*this);
    if (sent == Sent::yes) {
        auto body = std::make_shared<base::Bytes>(head.begin(), head.end());
        base::append(*body, bytes);
        mesh.carry(to, body);
    } else if (sent == Sent::full) {
        wakes_at = mesh.now + 1ms;
    }
    return sent;
}

}  // namespace jetway::streams::testing
