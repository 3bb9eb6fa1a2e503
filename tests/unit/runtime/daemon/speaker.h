// Parts of the conformance suite: a router with listeners on one carrier, and Speakers, which send
// it any frames over that carrier.
#pragma once

#include "../io/certificates.h"
#include "envelope/packer.h"
#include "runtime/client/endpoint.h"
#include "runtime/daemon/server.h"
#include "runtime/transport/dialler.h"

namespace jetway::transport {

using io::wait_for;

// A carrier under test, with the address to listen at. With port 0, the system chooses the port.
struct Carrier {
    const char* name;
    config::Address::Scheme scheme;
};

constexpr Carrier carriers[] = {{"unix", config::Address::Scheme::unix_socket},
                                {"tcp", config::Address::Scheme::tcp},
                                {"tls", config::Address::Scheme::tls},
                                {"ws", config::Address::Scheme::ws},
                                {"wss", config::Address::Scheme::wss}};

// A router named machine-a. It has a listener for services on the carrier, and one for
// neighbours, except with Unix sockets.
class TestRouter {
public:
    using Change = std::function<void(config::MachineConfig&)>;

    explicit TestRouter(const Carrier& carrier, const Change& change = {})
        : mine_(authority_.of("machine-b")) {
        config::MachineConfig machine;
        machine.name = "machine-a";
        machine.router.machine = machine.name;
        const io::TlsFiles files =
            authority_.files(machine.name, {machine.name}, authority_.now - 60, authority_.later());
        machine.security.ca = files.ca;
        machine.security.certificate = files.certificate;
        machine.security.key = files.key;
        config::Address at;
        at.scheme = carrier.scheme;
        if (at.is_unix_socket()) {
            at.path = authority_.folder.file("services.sock");
        } else {
            at.host = "127.0.0.1";
            at.path = "/";
            machine.listen.push_back(at);
            at.host = "127.0.0.2";  // otherwise both listeners would have the same key
        }
        machine.locals.push_back({"services", at, {}, {}});
        if (change) {
            change(machine);
        }
        daemon::Server::Options options;
        options.machine = std::move(machine);
        options.on_report = [this](const base::Report& report) { note(report); };
        auto started = daemon::Server::start(loop, std::move(options));
        REQUIRE(started);
        server = std::move(*started);
    }

    Target services() const { return places_.at("services"); }
    Target neighbours() const { return places_.at("neighbours"); }
    // For a peer that is machine-b.
    Security security() const { return {.tls = mine_, .machine = "machine-a"}; }

    bool reported(const std::string& event) const {
        return std::any_of(reports.begin(), reports.end(),
                           [&](const base::Report& report) { return report.event == event; });
    }
    // The size of the longest queue, in bytes.
    std::size_t longest_queue() const {
        std::size_t most = 0;
        server->router().connections().for_each([&](const router::Connection& connection) {
            most = std::max(most, connection.terminal.output().size());
        });
        return most;
    }

    io::Loop loop;
    std::vector<base::Report> reports;
    std::unique_ptr<daemon::Server> server;

private:
    void note(const base::Report& report) {
        reports.push_back(report);
        if (report.event == "listening") {
            const auto place = client::parse_endpoint(report.fields[1].second);
            REQUIRE(place);
            places_.insert_or_assign(report.fields[0].second, *place);
        }
    }

    io::Authority authority_;
    std::shared_ptr<const io::TlsContext> mine_;
    std::map<std::string, Target> places_;
};

base::Bytes frame_of(envelope::Kind kind, base::ByteView body);
base::Bytes hello_of(const std::vector<std::string>& services);
base::Bytes router_hello();  // of machine-b

// An envelope whose data is a msgpack bin of these bytes.
base::Bytes envelope_to(std::string_view destination, base::ByteView data, std::uint64_t id);

// A client of a TestRouter that sends whatever the test gives it.
class Speaker final : public io::StreamHandler {
public:
    struct Received {
        envelope::Kind kind{};
        base::Bytes body;
    };

    // Dials, and waits until it can send frames.
    Speaker(TestRouter& tested, const Target& to);
    // Also sends HELLO with these services, and waits for the router's.
    Speaker(TestRouter& tested, const Target& to, const std::vector<std::string>& services);

    // Sends whole frames. Those that the stream doesn't take at once wait.
    void send(base::ByteView frames);
    bool sent() const { return waiting_.empty() && !stream->busy(); }

    // Waits for the next frame of this kind.
    Received next(envelope::Kind kind);
    std::size_t count(envelope::Kind kind) const;
    bool closed() const { return !why_closed.empty(); }

    std::vector<Received> received;
    std::string why_closed;  // the error's code
    bool answers_pings = true;
    std::unique_ptr<io::Stream> stream;

private:
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override { flush(); }
    void on_closed(const base::Error& why) override { why_closed = why.code; }
    void flush();

    TestRouter& router_;
    envelope::FrameReader reader_{std::uint32_t{64} << 20U};
    base::Bytes waiting_;
    std::size_t taken_ = 0;
};

}  // namespace jetway::transport
