// jetway-scale: measures large meshes in the simulator: the time to settle after the start and
// after failures, and the bytes announced. It fails if a mesh doesn't settle correctly.
#include <CLI/CLI.hpp>
#include <algorithm>

#include "sim/checks/checker.h"
#include "tests/bench/full_table.h"
#include "tests/bench/load.h"

namespace {

using namespace jetway;
using namespace jetway::sim;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::uint64_t seed = 1;
constexpr base::Duration longest_wait = seconds(120);  // to settle
constexpr base::Duration step = milliseconds(250);

// A router's history has its own memory limit, and is not measured.
router::Options without_history() {
    router::Options options;
    options.history = 0;
    return options;
}

// Each event returns how long the routes took to stop changing.
class Mesh {
public:
    explicit Mesh(const Topology& topology)
        : links_(topology.links.size()),
          checker_({.loops = true,
                    .envelopes = false,
                    .story = false,
                    .thorough = topology.machines.size() <= 100}),
          world_(topology, without_history(), seed) {
        world_.observe(&checker_);
    }

    base::Duration start() {
        for (HostId host = 0; host < world_.hosts(); ++host) {
            world_.at(world_.now() + milliseconds(random_.below(1000)),
                      [this, host] { world_.start(host, 1000); });
        }
        const base::Instant begin = world_.now();
        world_.run_until(begin + seconds(1));  // by then, all routers have started
        return settle("the start", begin);
    }

    // A settled mesh announces so much in one direction of a link, without PINGs.
    double bytes_a_link_and_heartbeat() {
        const base::Duration interval = router::Options().gossip.interval;
        world_.run_until(world_.now() + 2 * interval);
        const std::uint64_t before = announced();
        world_.run_until(world_.now() + seconds(60));
        const double heartbeats = bench::Seconds(60) / interval;
        return static_cast<double>(announced() - before) / static_cast<double>(2 * links_) /
               heartbeats;
    }

    base::Duration fail_link() { return fail_links("one link", {random_.below(links_)}); }

    base::Duration fail_half() {
        std::vector<std::size_t> half;
        for (std::size_t link = 0; link < links_; ++link) {
            if (random_.below(2) == 0) {
                half.push_back(link);
            }
        }
        return fail_links("half of the links", half);
    }

    base::Duration fail_machine() {
        const auto host = static_cast<HostId>(random_.below(world_.hosts()));
        world_.crash(host, false);
        const base::Duration took = settle("one machine", world_.now());
        world_.start(host, ++incarnation_);
        settle("one machine back", world_.now());
        return took;
    }

private:
    base::Duration fail_links(const std::string& what, const std::vector<std::size_t>& links) {
        for (const std::size_t link : links) {
            world_.cut(link);
        }
        const base::Duration took = settle(what, world_.now());
        for (const std::size_t link : links) {
            world_.mend(link);
        }
        settle(what + " back", world_.now());
        return took;
    }

    std::uint64_t announced() const {
        std::uint64_t sum = 0;
        for (HostId host = 0; host < world_.hosts(); ++host) {
            sum += world_.host(host).router->gossip().counters().bytes_announced;
        }
        return sum;
    }

    // Runs until the routes have stopped changing, and the checker accepts the mesh.
    base::Duration settle(const std::string& after, base::Instant since) {
        base::Instant last = since;
        std::string wrong = "the routes never stopped changing";
        while (!wrong.empty() && world_.now() < since + longest_wait) {
            world_.run_until(world_.now() + step);
            if (!checker_.violation().empty()) {
                wrong = checker_.violation();
                break;
            }
            if (checker_.last_change() > last) {
                last = checker_.last_change();
            } else {
                wrong = checker_.unsettled(world_);
            }
        }
        if (!wrong.empty()) {
            errx(1, "after %s: %s", after.c_str(), wrong.c_str());
        }
        return last - since;
    }

    std::size_t links_;
    base::Random random_{seed};
    Checker checker_;
    World world_;
    std::uint64_t incarnation_ = 2000;
};

// Prints the time that 99 % of the cases did not exceed.
void print_settling(const char* after, std::vector<base::Duration> times) {
    if (!times.empty()) {
        std::sort(times.begin(), times.end());
        std::printf("settled after %-18s %10.1f ms\n", after,
                    bench::Seconds(times[times.size() * 99 / 100]).count() * 1e3);
        std::fflush(stdout);
    }
}

}  // namespace

int main(int argc, char** argv) {
    std::string kind = "random";
    std::size_t machines = 100;
    std::size_t services = 1000;
    std::size_t failures = 20;
    CLI::App app("Large meshes in the simulator: what it takes them to settle", "jetway-scale");
    app.option_defaults()->always_capture_default();
    app.add_option("--topology", kind, "line, ring, mesh, star, grid, random or scale-free");
    app.add_option("--machines", machines);
    app.add_option("--services", services);
    app.add_option("--failures", failures, "Of single links, and of single machines");
    CLI11_PARSE(app, argc, argv);

    base::Random random(seed);
    Topology topology = bench::value_of(make_topology(kind, machines, random));
    topology.deal_services(services);
    std::printf("%s of %zu machines, %zu links, %zu services\n", kind.c_str(), machines,
                topology.links.size(), services);
    bench::print_full_table(machines, services);
    Mesh mesh(topology);
    print_settling("the start", {mesh.start()});
    std::printf("then %.1f bytes announced a link a heartbeat\n",
                mesh.bytes_a_link_and_heartbeat());
    std::vector<base::Duration> after_links(failures);
    std::vector<base::Duration> after_machines(failures);
    for (std::size_t i = 0; i < failures; ++i) {
        after_links[i] = mesh.fail_link();
        after_machines[i] = mesh.fail_machine();
    }
    print_settling("one link, p99", after_links);
    print_settling("one machine, p99", after_machines);
    print_settling("half of the links", {mesh.fail_half()});
}
