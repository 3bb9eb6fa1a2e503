// `jetway control-plane`: gives every ingress that connects the rules of one routing file.
#include <csignal>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "base/listen_address.h"
#include "cli/file_watch.h"
#include "cli/output.h"
#include "cli/plane_link.h"
#include "cli/queued_output.h"
#include "cli/verbs.h"
#include "config/yaml.h"
#include "envelope/json.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"
#include "ingress/routing.h"
#include "runtime/io/lookup.h"
#include "runtime/io/signals.h"
#include "runtime/transport/listener.h"

namespace jetway::cli {

namespace {

struct PlaneOptions {
    std::string file;
    std::string listen = "ws://127.0.0.1:8900";
    io::TlsFiles tls;
};

class Plane {
public:
    Plane(const PlaneOptions& options, std::shared_ptr<const io::TlsContext> tls)
        : options_(options),
          tls_(std::move(tls)),
          file_(options.file),
          signals_(loop_, {SIGINT, SIGTERM}, [this](int) { loop_.stop(); }),
          look_(loop_, [this] { look(); }),
          reaper_(loop_, [this] { ended_.clear(); }) {}

    int run(const base::Address& address) {
        look();
        if (rules_.empty()) {
            return exit_invalid;
        }
        transport::Target at(address);
        at.scheme = tls_ != nullptr ? transport::Scheme::tls : transport::Scheme::tcp;
        if (const auto found = io::look_up_now(at.endpoint, std::chrono::seconds(5)); found) {
            at.endpoint = found->front();
        }
        auto listener = transport::Listener::open(
            loop_, std::move(at),
            {.admission = admission_,
             .on_report = [](const base::Report& report) { complain(report.event); }},
            [this] {
                return transport::Security{
                    .tls = tls_, .machine = {}, .certificate_required = true};
            },
            [this](std::unique_ptr<io::Stream> stream) { add(std::move(stream)); });
        if (!listener) {
            return fail("control plane", listener.error());
        }
        print("listening on " + options_.listen + "\n");
        loop_.run();
        return exit_yes;
    }

private:
    struct Ingress {
        std::string name;
        std::unique_ptr<transport::TextSocket> socket;
    };

    // Sends new rules to everybody. Rules with a mistake go to nobody.
    void look() {
        constexpr base::Duration between_looks = std::chrono::seconds(1);
        look_.set(loop_.now() + between_looks);
        const std::optional<std::string> text = file_.read_if_changed();
        if (!text) {
            return;
        }
        config::Problems problems;
        if (!ingress::parse_routing(*text, problems)) {
            for (const config::Problem& problem : problems.take()) {
                complain(config::format(problem, options_.file));
            }
            return;
        }
        rules_ = *text;
        for (const auto& [number, one] : all_) {
            if (!one.name.empty()) {
                one.socket->send(rules_);
            }
        }
    }

    void add(std::unique_ptr<io::Stream> stream) {
        const std::uint64_t number = ++last_;
        all_[number].socket = std::make_unique<transport::TextSocket>(
            loop_, std::move(stream),
            http::UpgradeServer::Policy{.path = "/",
                                        .own_hosts = {},
                                        .origins = {},
                                        .subprotocol = std::string(plane_subprotocol)},
            transport::TextSocket::Events{
                .on_open = [] {},
                .on_text = [this, number](const std::string& text) { on_text(number, text); },
                .on_closed =
                    [this, number](const base::Error& why) {
                        Ingress& gone = all_.at(number);
                        if (!gone.name.empty()) {
                            print(console::printable(gone.name) + ": gone: " + why.detail + "\n");
                        }
                        ended_.push_back(std::move(gone));
                        all_.erase(number);
                        reaper_.set(loop_.now());
                    }});
    }

    // An ingress says who it is, and then what became of the rules.
    void on_text(std::uint64_t number, const std::string& text) {
        const base::Result<envelope::Json> said = envelope::parse_json(text);
        if (!said) {
            return;
        }
        Ingress& one = all_.at(number);
        const std::string version = console::printable(console::text_at(*said, "version"));
        if (one.name.empty()) {
            one.name = console::text_at(*said, "ingress");
            one.socket->send(rules_);
            return;
        }
        print(console::printable(one.name) +
              (console::flag_at(*said, "accepted")
                   ? ": version " + version + " is in use\n"
                   : ": refused: " + console::printable(console::joined_at(*said, "problems")) +
                         "\n"));
    }

    const PlaneOptions& options_;
    io::Loop loop_;
    QueuedOutput output_{loop_};
    std::shared_ptr<const io::TlsContext> tls_;
    transport::Admission admission_;
    FileWatch file_;
    std::string rules_;  // the last good ones
    std::uint64_t last_ = 0;
    std::map<std::uint64_t, Ingress> all_;
    std::vector<Ingress> ended_;
    io::Signals signals_;
    io::Timer look_;
    io::Timer reaper_;
};

int run_plane(const PlaneOptions& options) {
    const base::Result<base::Address> address =
        base::parse_address(base::with_listen_host(options.listen));
    if (!address || !address->is_websocket()) {
        complain("--listen: expected ws://HOST:PORT or wss://HOST:PORT, not " +
                 console::escaped(options.listen));
        return exit_usage;
    }
    std::shared_ptr<const io::TlsContext> tls;
    if (address->is_encrypted()) {
        auto loaded = io::TlsContext::load(options.tls);
        if (!loaded) {
            complain(loaded.error().detail);
            return exit_usage;
        }
        tls = std::move(*loaded);
    } else if (!base::is_loopback_host(address->host)) {
        complain(
            "--listen: without TLS, only this host may connect. Use wss://, or an address such as "
            "127.0.0.1");
        return exit_usage;
    }
    return Plane(options, std::move(tls)).run(*address);
}

}  // namespace

void add_control_plane(CLI::App& verb, Context& context) {
    verb.footer(
        "Each `jetway ingress --control-plane URL` gets the rules of FILE, and new ones when the "
        "file\n"
        "changes. With wss://, both sides show certificates of the same CA.\n\n"
        "Examples:\n"
        "  jetway control-plane routing.json\n"
        "  jetway control-plane routing.json --listen wss://0.0.0.0:8900 --ca ca.pem --cert "
        "plane.pem \\\n"
        "      --key plane.key");
    const auto options = std::make_shared<PlaneOptions>();
    verb.add_option("FILE", options->file, "the routing file")->required();
    verb.add_option("--listen", options->listen, "where each ingress connects")
        ->type_name("URL")
        ->capture_default_str();
    verb.add_option("--ca", options->tls.ca, "the CA whose certificates may connect")
        ->type_name("FILE");
    verb.add_option("--cert", options->tls.certificate, "our certificate")->type_name("FILE");
    verb.add_option("--key", options->tls.key, "its key")->type_name("FILE");
    verb.callback([options, &context] { context.exit_code = run_plane(*options); });
}

}  // namespace jetway::cli
