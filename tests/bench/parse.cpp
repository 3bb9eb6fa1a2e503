// Gives one parser some files, for tests/bench/parsers.
//
//   jetway-parse PARSER FILE...
//
// For each file, it prints the least CPU time of a run in seconds, the most bytes on the heap, and
// the parser's objection, if there is one.
#include <malloc.h>

#include <ctime>
#include <fstream>
#include <iostream>
#include <nlohmann/json.hpp>

#include "base/plain_text.h"
#include "base/units.h"
#include "config/shared_config.h"
#include "config/state_files.h"
#include "envelope/announce.h"
#include "envelope/call.h"
#include "envelope/direct.h"
#include "envelope/hello.h"
#include "envelope/json.h"
#include "envelope/stream_request.h"
#include "envelope/work.h"
#include "faces/console/line_reader.h"
#include "faces/console/words.h"
#include "faces/ingress/routing.h"
#include "faces/svc/commands.h"
#include "protocols/enrollment/invitation.h"
#include "protocols/enrollment/message.h"
#include "protocols/enrollment/token.h"
#include "protocols/http/client.h"
#include "protocols/http/content.h"
#include "protocols/http/headers.h"
#include "protocols/http/http.h"
#include "protocols/http/proxy_session.h"
#include "protocols/http/query.h"
#include "protocols/http/upgrade.h"
#include "protocols/http/websocket.h"
#include "protocols/names/message.h"
#include "protocols/names/resolv_conf.h"
#include "protocols/names/resolved_conf.h"
#include "protocols/ninep/message.h"
#include "protocols/tracing/context.h"
#include "router/control/control_requests.h"
#include "router/jobs/job_wire.h"
#include "router/services/role_query.h"
#include "router/streams/message.h"

namespace {

std::size_t heap_bytes = 0;
std::size_t heap_bytes_peak = 0;

}  // namespace

[[gnu::noinline]] void* operator new(std::size_t size) {
    void* memory = std::malloc(std::max<std::size_t>(size, 1));
    if (memory == nullptr) {
        throw std::bad_alloc();
    }
    heap_bytes += ::malloc_usable_size(memory);
    heap_bytes_peak = std::max(heap_bytes_peak, heap_bytes);
    return memory;
}

[[gnu::noinline]] void operator delete(void* memory) noexcept {
    heap_bytes -= ::malloc_usable_size(memory);
    std::free(memory);
}

void operator delete(void* memory, std::size_t /*size*/) noexcept {
    operator delete(memory);
}

namespace jetway {

namespace {

using Text = std::string_view;
using base::as_bytes;
using Parser = std::string (*)(Text);

constexpr std::size_t no_limit = 1'000'000;

template <typename T>
std::string objection(const base::Result<T>& result) {
    return result ? "" : result.error().detail;
}

template <typename T>
std::string objection(const std::optional<T>& result) {
    return result ? "" : "malformed";
}

std::string objection(const std::vector<config::Problem>& problems) {
    return problems.empty() ? "" : problems.front().text;
}

template <typename T>
std::string objection(const T& /*result that can't fail*/) {
    return "";
}

template <auto Read, auto... More>
std::string of_text(Text text) {
    return objection(Read(text, More...));
}

template <auto Read, auto... More>
std::string of_bytes(Text text) {
    return objection(Read(as_bytes(text), More...));
}

// Small reads show a parser that looks at its whole buffer again and again.
std::string in_pieces(Text text, const std::function<std::string(Text)>& feed) {
    constexpr std::size_t piece_bytes = 16;
    std::string why;
    for (std::size_t at = 0; at < text.size() && why.empty(); at += piece_bytes) {
        why = feed(text.substr(at, piece_bytes));
    }
    return why;
}

std::string mesh_file(Text text) {
    const config::SharedConfig shared(
        envelope::MeshDocument{.serial = 1, .text = std::string(text)}, {});
    config::MachineConfig machine;
    machine.security.issuer = "hub";
    shared.sources(machine);
    return shared.state().problem;
}

std::string routing_file(Text text) {
    config::Problems problems;
    ingress::parse_routing(text, problems);
    return objection(problems.take());
}

std::string envelope_with_headers(Text text) {
    envelope::EnvelopeView view;
    const char* why = envelope::read_envelope(as_bytes(text), view);
    return why != nullptr ? why : objection(http::fields_of(view.headers, {}));
}

std::string frames(Text text) {
    envelope::FrameReader reader(16U << 20U);
    return in_pieces(text, [&](Text piece) {
        const auto fault = reader.feed(as_bytes(piece), nullptr, [](const auto&) { return true; });
        return fault == envelope::FrameFault::none ? "" : "bad frame";
    });
}

std::string http_request(Text text) {
    http::HttpSession session(
        {.body = no_limit}, [] { return ""; },
        [](const http::HttpRequest& request) { http::read_target(request.head.target); }, {});
    return in_pieces(text, [&](Text piece) {
        session.on_bytes(as_bytes(piece), {});
        return std::string(base::as_text(session.take_output({})));
    });
}

std::string http_response(Text text) {
    http::ResponseReader reader("GET", no_limit);
    const std::string why = in_pieces(text, [&](Text piece) {
        reader.feed(as_bytes(piece));
        return reader.error() ? reader.error()->detail : "";
    });
    return reader.has_head() ? why + objection(http::headers_of(reader.head(), {})) : why;
}

std::string proxy_request(Text text) {
    http::ProxySession session;
    return in_pieces(text, [&](Text piece) {
        session.take_for_service();
        return objection(session.from_client(piece));
    });
}

std::string websocket_upgrade(Text text) {
    http::UpgradeServer server({});
    return in_pieces(text, [&](Text piece) {
        server.on_bytes(as_bytes(piece));
        return server.why().detail;
    });
}

std::string websocket(Text text) {
    http::WebSocket socket({.carries_frames = false}, base::Random(1));
    return in_pieces(text, [&](Text piece) {
        base::Bytes bytes(piece.begin(), piece.end());
        socket.on_bytes(bytes);
        return socket.why().detail;
    });
}

std::string debug_lines(Text text) {
    console::LineReader reader(no_limit);
    return in_pieces(text, [&](Text piece) {
        reader.feed(as_bytes(piece));
        while (const auto line = reader.next()) {
            console::split_words(line->text);
        }
        return "";
    });
}

template <services::Check::Kind Kind>
std::string database_role(Text text) {
    const services::RoleAnswer role = services::read_role(Kind, text);
    return role ? objection(*role) : "";
}

std::string resolved_conf(Text text) {
    names::ResolvedConf().read(text);
    return "";
}

const std::map<Text, Parser> parsers = {
    {"json", of_text<envelope::parse_json>},
    {"msgpack", of_bytes<envelope::to_json>},
    {"msgpack-as-text", of_bytes<envelope::json_text>},
    {"deployment", [](Text text) { return objection(config::parse_deployment(text).problems); }},
    {"mesh-file", mesh_file},
    {"routing-file", routing_file},
    {"decisions", of_text<config::salvage_decisions>},
    {"members", of_text<config::parse_members>},
    {"revocations", of_text<config::parse_revocations>},
    {"invitation", of_text<enrollment::parse_invitation>},
    {"token", of_text<enrollment::parse_token>},
    {"enroll", of_bytes<enrollment::read_message>},
    {"frames", frames},
    {"envelope", envelope_with_headers},
    {"error", of_bytes<envelope::read_error>},
    {"hello", of_bytes<envelope::read_hello, no_limit>},
    {"attach", of_bytes<envelope::read_attach, no_limit, false>},
    {"detach", of_bytes<envelope::read_detach, no_limit>},
    {"goodbye", of_bytes<envelope::read_goodbye>},
    {"hold", of_bytes<envelope::read_hold>},
    {"renew", of_bytes<envelope::read_renew>},
    {"cancel", of_bytes<envelope::read_cancel_of_client>},
    {"work", of_bytes<envelope::read_work>},
    {"announce", of_bytes<envelope::read_announce>},
    {"catalog", of_bytes<envelope::read_catalog>},
    {"records", of_bytes<envelope::read_records>},
    {"direct", of_bytes<envelope::read_direct_notice>},
    {"stream-request", of_bytes<envelope::read_stream_request>},
    {"stream-message", of_bytes<streams::read_message, nullptr>},
    {"job-notes", of_bytes<router::read_notes>},
    {"control", of_bytes<router::read_control_request>},
    {"ctl-file", of_text<svc::read_commands>},
    {"9p", of_bytes<ninep::read_message, ninep::Dialect::plain>},
    {"dns", of_bytes<names::read_query>},
    {"http-request", http_request},
    {"http-response", http_response},
    {"media-type", of_text<http::parse_media_type>},
    {"traceparent", of_text<tracing::read_sampled>},
    {"proxy", proxy_request},
    {"upgrade", websocket_upgrade},
    {"websocket", websocket},
    {"debug", debug_lines},
    {"postgres", database_role<services::Check::Kind::postgres>},
    {"redis", database_role<services::Check::Kind::redis>},
    {"policy", [](Text text) { return objection(services::parse_policy(text)); }},
    {"check", [](Text text) { return objection(services::parse_check(text, {})); }},
    {"address", of_text<envelope::parse_instance_address>},
    {"duration", of_text<base::parse_duration>},
    {"plain-text", of_text<base::trimmed_text>},
    {"resolv.conf",
     [](Text text) {
         return objection(names::resolver_settings({text, ""}, "m"));
     }},
    {"resolved.conf", resolved_conf}};

double cpu_seconds() {
    return static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
}

struct Trial {
    std::string input;
    double seconds = 1e9;
    std::size_t bytes = 0;
    std::string why{};

    void run(Parser parser) {
        constexpr double seconds_min = 0.003;
        const std::size_t before = heap_bytes_peak = heap_bytes;
        const double start = cpu_seconds();
        int runs = 0;
        for (; runs == 0 || cpu_seconds() - start < seconds_min; ++runs) {
            why = parser(input);
        }
        seconds = std::min(seconds, (cpu_seconds() - start) / runs);
        bytes = heap_bytes_peak - before;
    }
};

}  // namespace

}  // namespace jetway

int main(int argc, char** argv) {
    if (argc < 3 || !jetway::parsers.contains(argv[1])) {
        std::cerr << "usage: jetway-parse PARSER FILE...\n";
        return 2;
    }
    // Otherwise only the larger input would pay for new pages in each run.
    ::mallopt(M_MMAP_MAX, 0);
    ::mallopt(M_TRIM_THRESHOLD, -1);
    std::vector<jetway::Trial> trials;
    for (int i = 2; i < argc; ++i) {
        std::ifstream file(argv[i], std::ios::binary);
        trials.push_back({{std::istreambuf_iterator<char>(file), {}}});
    }
    for (int round = 0; round < 7 && jetway::cpu_seconds() < 2; ++round) {
        for (jetway::Trial& trial : trials) {
            trial.run(jetway::parsers.at(argv[1]));
        }
    }
    for (const jetway::Trial& trial : trials) {
        std::cout << jetway::envelope::write_json({trial.seconds, trial.bytes, trial.why}) << "\n";
    }
}
