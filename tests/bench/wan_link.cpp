// jetway-wan-link: emulates a wide-area link, packet by packet. It needs root, but not netem.
//
// Each direction has a drop-tail queue, then a bottleneck, then random loss and delay. Packets stay
// in order. The bottleneck can stall at regular times.
//
// The program makes two network namespaces, each with a TUN device `wan`, and prints their paths on
// one line. They have no names, so they vanish with their last process. Then it obeys its input:
//
//     s    starts loss and stalls, and resets the counters
//     r    reports the IP bytes that both ends sent, the packets delivered, and how many of these
//          were more than 10 ms late because the program got no CPU
//
// It ends when its input ends.
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cmath>
#include <cstdio>
#include <deque>
#include <optional>
#include <random>
#include <thread>
#include <utility>
#include <vector>

namespace {

constexpr std::size_t mtu_max = 65535;
constexpr int packets_per_read = 256;
constexpr double late_after = 0.010;
constexpr double jitter_period = 0.100;
constexpr double longest_wait = 60;
constexpr std::chrono::milliseconds batch_time{1};

double seconds_now() {
    const auto now = std::chrono::steady_clock::now().time_since_epoch();
    return std::chrono::duration<double>(now).count();
}

struct Profile {
    double bytes_per_second;
    double round_trip;
    double jitter;
    double queue;
    double loss;
    double stall;
    double stall_period;
    double mtu = 1500;
};

struct Counters {
    std::size_t sent_bytes = 0;
    std::size_t delivered = 0;
    std::size_t late = 0;
};

struct Endpoint {
    int netns;
    int tun;
};

// Moves this process into a new network namespace, and makes the TUN device there.
Endpoint make_endpoint() {
    if (unshare(CLONE_NEWNET) != 0) {
        err(1, "can't make a network namespace");
    }
    const int netns = open("/proc/self/ns/net", O_RDONLY);
    if (netns < 0) {
        err(1, "can't open the network namespace");
    }
    const int tun = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    ifreq request{};
    request.ifr_flags = IFF_TUN | IFF_NO_PI;
    std::snprintf(request.ifr_name, sizeof(request.ifr_name), "wan");
    if (tun < 0 || ioctl(tun, TUNSETIFF, &request) != 0) {
        err(1, "can't make a device with /dev/net/tun");
    }
    return {netns, tun};
}

// One direction of the link.
class Direction {
public:
    Direction(const Profile& profile, Counters& counters, int from, int to, unsigned seed)
        : profile_(profile), counters_(counters), from_(from), to_(to), random_(seed) {}

    void start_faults(double now) { faults_since_ = now; }

    // Takes what the sender has written, and delivers what is due.
    void advance(double now) {
        transmit(now);
        receive(now);
        deliver(now);
    }

    // When `advance` has work again, unless a new packet comes first.
    [[nodiscard]] double next_due(double now) const {
        if (!in_flight_.empty()) {
            return in_flight_.front().due;
        }
        return queue_.empty() ? now + longest_wait : queue_.front().due;
    }

private:
    struct Packet {
        double due;  // when it leaves the list that it is in
        std::vector<char> bytes;
    };

    void receive(double now) {
        const double capacity = std::max(profile_.queue * profile_.bytes_per_second, profile_.mtu);
        static std::array<char, mtu_max> buffer{};
        for (int count = 0; count < packets_per_read; ++count) {
            const ssize_t got = read(from_, buffer.data(), buffer.size());
            if (got <= 0) {
                return;
            }
            const auto size = static_cast<std::size_t>(got);
            counters_.sent_bytes += size;
            if (static_cast<double>(queued_bytes_ + size) > capacity) {
                continue;
            }
            busy_until_ = after_stall(std::max(now, busy_until_)) +
                          static_cast<double>(size) / profile_.bytes_per_second;
            queue_.push_back({busy_until_, {buffer.data(), buffer.data() + size}});
            queued_bytes_ += size;
        }
    }

    void transmit(double now) {
        while (!queue_.empty() && queue_.front().due <= now) {
            Packet packet = std::move(queue_.front());
            queue_.pop_front();
            queued_bytes_ -= packet.bytes.size();
            if (faults_since_ && std::bernoulli_distribution(profile_.loss)(random_)) {
                continue;
            }
            last_arrival_ = std::max(last_arrival_, packet.due + delay_at(packet.due));
            packet.due = last_arrival_;
            in_flight_.push_back(std::move(packet));
        }
    }

    void deliver(double now) {
        for (; !in_flight_.empty() && in_flight_.front().due <= now; in_flight_.pop_front()) {
            const Packet& packet = in_flight_.front();
            if (write(to_, packet.bytes.data(), packet.bytes.size()) < 0) {
                continue;  // the other device isn't up yet
            }
            ++counters_.delivered;
            if (now - packet.due > late_after) {
                ++counters_.late;
            }
        }
    }

    // The first moment from `time` on at which the bottleneck sends.
    [[nodiscard]] double after_stall(double time) const {
        if (!faults_since_ || profile_.stall <= 0) {
            return time;
        }
        const double phase = std::fmod(time - *faults_since_, profile_.stall_period);
        const double into_stall = phase - (profile_.stall_period - profile_.stall) / 2;
        const bool is_stalled = into_stall >= 0 && into_stall < profile_.stall;
        return is_stalled ? time + profile_.stall - into_stall : time;
    }

    // A delay holds for a while. With a new one for each packet, and no reordering, a busy link
    // would always have the longest.
    double delay_at(double time) {
        if (time >= delay_until_) {
            const double offset = std::uniform_real_distribution(-1.0, 1.0)(random_);
            delay_ = (profile_.round_trip + offset * profile_.jitter) / 2;
            delay_until_ = time + jitter_period;
        }
        return delay_;
    }

    const Profile& profile_;
    Counters& counters_;
    int from_;
    int to_;
    std::mt19937 random_;
    std::optional<double> faults_since_;
    std::deque<Packet> queue_;
    std::deque<Packet> in_flight_;
    std::size_t queued_bytes_ = 0;
    double busy_until_ = 0;
    double last_arrival_ = 0;
    double delay_ = 0;
    double delay_until_ = 0;
};

void emulate(const Profile& profile, int near, int far) {
    Counters counters;
    Direction up(profile, counters, near, far, 1);
    Direction down(profile, counters, far, near, 2);
    std::array<pollfd, 3> inputs{{{STDIN_FILENO, POLLIN, 0}, {near, POLLIN, 0}, {far, POLLIN, 0}}};
    while (true) {
        const double now = seconds_now();
        up.advance(now);
        down.advance(now);
        // A wake-up for each packet would cost too much CPU.
        std::this_thread::sleep_for(batch_time);

        const double due = std::min(up.next_due(now), down.next_due(now));
        const double wait = std::max(0.0, due - seconds_now());
        const timespec timeout{static_cast<time_t>(wait),
                               static_cast<long>(std::fmod(wait, 1.0) * 1e9)};
        if (ppoll(inputs.data(), inputs.size(), &timeout, nullptr) < 0 && errno != EINTR) {
            err(1, "can't wait for packets");
        }
        if (inputs[0].revents == 0) {
            continue;
        }
        char command = 0;
        if (read(STDIN_FILENO, &command, 1) != 1) {
            return;
        }
        if (command == 's') {
            counters = {};
            up.start_faults(seconds_now());
            down.start_faults(seconds_now());
        } else if (command == 'r') {
            std::printf("%zu %zu %zu\n", counters.sent_bytes, counters.delivered, counters.late);
            std::fflush(stdout);
        }
    }
}

}  // namespace

int main(int argc, char** argv) {
    Profile profile{};
    CLI::App app("Emulates a wide-area link. Times are in seconds");
    const auto add = [&app](const char* name, double& value, const char* help) {
        return app.add_option(name, value, help)->check(CLI::NonNegativeNumber);
    };
    add("--bytes-per-second", profile.bytes_per_second, "")->required()->check(CLI::PositiveNumber);
    add("--round-trip", profile.round_trip, "");
    add("--jitter", profile.jitter, "by how much the round trip varies, up and down");
    add("--queue", profile.queue, "how long a full queue takes to drain");
    add("--loss", profile.loss, "a probability")->check(CLI::Range(0.0, 1.0));
    add("--stall", profile.stall, "for how long the bottleneck sends nothing");
    add("--stall-period", profile.stall_period, "there is a stall in the middle of each");
    add("--mtu", profile.mtu, "of the devices; the queue holds at least one such packet");
    CLI11_PARSE(app, argc, argv);
    if (profile.jitter > profile.round_trip || profile.stall > profile.stall_period) {
        errx(2, "--jitter must be at most --round-trip, and --stall at most --stall-period");
    }
    const Endpoint near = make_endpoint();
    const Endpoint far = make_endpoint();
    std::printf("/proc/%d/fd/%d /proc/%d/fd/%d\n", getpid(), near.netns, getpid(), far.netns);
    std::fflush(stdout);
    emulate(profile, near.tun, far.tun);
    return 0;
}
