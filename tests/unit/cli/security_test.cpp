// docs/security.md says what each peer can cost the others at most. Here its numbers are compared
// with those of the code. What the limits do is tested in the folders of the rooms.
#include <doctest/doctest.h>

#include <fstream>
#include <iterator>
#include <map>
#include <regex>
#include <string>

#include "base/units.h"
#include "config/machine.h"
#include "envelope/hello.h"
#include "faces/svc/tree.h"
#include "gossip/gossip.h"
#include "router/router.h"
#include "router/services/catalog_shares.h"
#include "router/streams/streams.h"
#include "runtime/daemon/server.h"
#include "runtime/io/sockets/ring.h"
#include "tests/unit/root.h"

namespace jetway::daemon {

namespace {

// 4,096
std::string count(std::size_t number) {
    std::string text = std::to_string(number);
    for (std::size_t at = text.size(); at > 3; at -= 3) {
        text.insert(at - 3, ",");
    }
    return text;
}

// The numbers that the code has for each row of the tables. A few words of the row are the key.
std::map<std::string, std::string> limits() {
    using router::EventFeed;
    using router::Places;
    using router::RequestQueue;
    using services::CatalogShares;
    const router::Options options;
    const streams::Options streams;
    const svc::Owner owner;
    const std::size_t terminals = options.terminals;
    const std::size_t for_everybody = terminals - 2 * Places::kept(terminals);
    const base::Duration trace = RequestQueue::per_byte * router::Requests::answered_elsewhere;
    const auto traces = static_cast<std::size_t>(std::chrono::seconds(1) / trace) /
                        static_cast<std::size_t>(RequestQueue::share);
    const auto part = [](int share) { return "1/" + std::to_string(share); };
    const auto size = [](std::size_t bytes) { return base::format_size(bytes); };
    return {
        {"answers to requests", part(RequestQueue::share)},
        {"`ping` and `trace`", count(traces / 10 * 10)},
        {"such requests that wait", count(RequestQueue::most_of_source) + " " +
                                        count(RequestQueue::most_of_peer) + " " +
                                        count(RequestQueue::most)},
        {"names for which",
         count(router::Returning::most) + " " +
             std::to_string(2 * router::Returning::patience / std::chrono::seconds(1)) + "s"},
        {"trace reports", count(options.errors)},
        {"making files", part(svc::Tree::share)},
        {"at debug terminals", part(DebugServer::share)},
        {"wait for the next event", count(router::Followers::most_of_peer)},
        {"files that show events", count(owner.events.most)},
        {"the list of its services", "1MB/s"},
        {"that begin here", count(streams.most) + " " + count(streams.most / 4)},
        {"`http://` addresses", count(HttpServices::most / 2) + " " + count(HttpServices::most)},
        {"message or its answer", size(HttpServices::longest)},
        {"streams to services here", count(streams.most / 2)},
        {"doesn't read its byte stream", size(streams.window)},
        {"new catalogs", "100ms 200ms 10s"},
        {"a look-up of a host name", base::format_duration(Carriers::dial_timeout)},
        {"as many as are free for others", count(terminals) + " " + count(for_everybody / 2)},
        {"those who may change the router", count(for_everybody)},
        {"connections without HELLO", count(Places::most_newcomers(terminals))},
        {"HTTP connections", count(AdminServer::client_limit) + " " +
                                 count(config::MachineConfig{}.debug_sessions) + " " +
                                 count(NinepServer::client_limit)},
        {"DNS connections", count(NameServer::client_limit)},
        {"upstream queries", count(DnsForwarder::pending_max)},
        {"virtual IP", count(names::AddressBook::most)},
        {"busy clients", count(io::Ring::rings_max) + " " + size(io::Ring::data_bytes) + " " +
                             count(io::Ring::files_left_free)},
        {"file descriptors", count(kept_for_neighbours)},
        {"unfinished before HELLO",
         size(router::ConnectionLimits::most_before_hello) + " " + size(envelope::max_hello)},
        {"unfinished frames in pieces", count(terminal::Reassembly::bytes_max(1))},
        {"unfinished frames after HELLO", count(router::ConnectionLimits::most_frames)},
        {"wait for its slow programs", count(router::ConnectionLimits::most_queues)},
        {"the machine's catalog", size(CatalogShares::most / 2) + " " + size(CatalogShares::most)},
        {"the catalog of one machine", size(gossip::max_catalog)},
        {"the number of a catalog", "100years"},
        {"announcements that wait", "64KiB"},
        {"failed attempts to join", count(enrollment::Throttle::failures_max)},
        {"connections that join or renew", count(Issuing::sessions_max)},
        {"for its turn",
         std::to_string(EnrollChannel::queue_timeout / std::chrono::seconds(1)) + "s"},
        {"Another machine may have", count(router::Tunnels::per_machine_max)},
        {"unfinished handshakes", count(EndToEnd::accepted_handshakes_max)},
        {"policies that were set by command", count(services::PolicySettings::records_max)},
        {"`mesh.yml` may have", size(envelope::MeshDocument::text_bytes_max)},
        {"known members", count(router::Roster::size_max)},
        {"messages in flight", size(owner.memory.most)},
        {"requests without an answer", count(owner.conversations.most) + " " +
                                           count(owner.requests.most) + " " +
                                           size(owner.bytes.most)},
    };
}

// "64 256 16MiB" for "64; 256; 16 MiB".
std::string numbers_in(const std::string& row) {
    static const std::regex number(R"(\b(\d[\d,/]*)\b(?: (KiB|MiB|MB/s|ms|s|years)\b)?)");
    std::string all;
    for (std::sregex_iterator found(row.begin(), row.end(), number), end; found != end; ++found) {
        all += (all.empty() ? "" : " ") + found->str(1) + found->str(2);
    }
    return all;
}

}  // namespace

TEST_SUITE("docs.security") {
    TEST_CASE("the numbers in the tables of docs/security.md are those of the code") {
        std::ifstream file(std::string(source_root) + "/docs/security.md");
        std::map<std::string, std::string> left = limits();
        for (std::string line; std::getline(file, line);) {
            const std::string numbers = line.starts_with("| ") ? numbers_in(line) : "";
            if (numbers.empty()) {
                continue;
            }
            CAPTURE(line);
            const auto limit = std::find_if(left.begin(), left.end(), [&line](const auto& one) {
                return line.find(one.first) != std::string::npos;
            });
            REQUIRE_MESSAGE(limit != left.end(),
                            "add this row to limits(), and a test of what it says");
            CHECK(numbers == limit->second);
            left.erase(limit);
        }
        for (const auto& [words, numbers] : left) {
            FAIL_CHECK("docs/security.md has no row about ", words);
        }
    }
}

}  // namespace jetway::daemon
