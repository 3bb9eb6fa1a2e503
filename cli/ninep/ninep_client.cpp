#include "cli/ninep/ninep_client.h"

#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <vector>

#include "base/in_quotes.h"
#include "cli/find_router.h"
#include "config/deployment.h"
#include "envelope/instance_address.h"
#include "envelope/ninep_address.h"

namespace jetway::cli {

namespace {

std::string who_runs_this() {
    const passwd* entry = ::getpwuid(::geteuid());
    return entry != nullptr ? entry->pw_name : std::to_string(::geteuid());
}

ninep::File::Names names_of(std::string_view path) {
    ninep::File::Names names;
    while (!path.empty()) {
        const std::string_view name = path.substr(0, path.find('/'));
        path.remove_prefix(std::min(name.size() + 1, path.size()));
        if (!name.empty() && name != ".") {
            names.emplace_back(name);
        }
    }
    return names;
}

base::Result<envelope::InstanceAddress> read_address(const std::string& text) {
    return envelope::parse_ninep_address(text.starts_with('/') ? "9p+unix://" + text : text);
}

mounts::ConnectionOptions connection_options(const NinepOptions& options) {
    mounts::ConnectionOptions connection;
    connection.offer_linux = options.dialect != "9P2000";
    connection.greeting_timeout = options.timeout;
    connection.request_timeout = options.may_park ? base::Duration::max() : options.timeout;
    return connection;
}

}  // namespace

base::Result<std::string> find_svc(const std::string& socket) {
    const base::Result<transport::Target> router = choose_router(socket, read_environment());
    if (!router) {
        return router.error();
    }
    if (router->scheme != transport::Scheme::unix_socket) {
        return base::Error{"no-router", "where the router at " + router->text() +
                                            " serves 9P isn't known from that: name it with --at"};
    }
    std::error_code ignored;  // only an absolute path counts as an address
    return config::ninep_socket(std::filesystem::absolute(router->endpoint.path, ignored).string());
}

NinepClient::NinepClient(const NinepOptions& options)
    : options_(options),
      signals_(runtime_.loop(), {SIGINT, SIGTERM}, [this](int) { interrupted_ = true; }) {}

NinepClient::~NinepClient() = default;

base::Result<void> NinepClient::dial(const io::Endpoint& to) {
    std::optional<base::Result<std::unique_ptr<io::Stream>>> dialled;
    const io::Dialler dialler(runtime_.loop(), to, options_.timeout,
                              [&](base::Result<std::unique_ptr<io::Stream>> stream) {
                                  dialled.emplace(std::move(stream));
                              });
    runtime_.wait_until([&] { return dialled.has_value() || interrupted_; }, base::never);
    if (!dialled) {
        return base::Error{"EINTR", "interrupted"};
    }
    if (!*dialled) {
        return base::Error{"no-router", dialled->error().detail};
    }
    stream_ = std::move(dialled->value());
    stream_->set_handler(this);
    stream_->start_reading();
    return {};
}

base::Result<mounts::Client::Root> NinepClient::connect() {
    if (options_.at.empty()) {
        const base::Result<std::string> found = find_svc(options_.socket);
        if (!found) {
            return found.error();
        }
        options_.at = *found;
    }
    const base::Result<envelope::InstanceAddress> address = read_address(options_.at);
    if (!address) {
        return base::Error{"usage", address.error().detail};
    }
    address_ = address->text();
    const base::Result<void> dialled =
        dial(address->is_unix_socket() ? io::Endpoint::unix_socket(address->socket)
                                       : io::Endpoint::tcp(address->host, address->port));
    if (!dialled) {
        return dialled.error();
    }
    client_ = std::make_unique<mounts::Client>(connection_options(options_));
    const mounts::Connection& connection = client_->connection();
    wait([&] { return connection.state() != mounts::Connection::State::greeting || interrupted_; },
         {});
    if (connection.state() != mounts::Connection::State::ready) {
        return interrupted_ ? base::Error{"EINTR", "interrupted"}
                            : base::Error{"closed", connection.why().detail};
    }
    if (address->path == "/") {
        return attach(options_.aname);
    }
    // The path is a folder of the server, or the name of a tree, such as an export of diod.
    const base::Result<mounts::Client::Root> below = attach_below(address->path);
    if (below || !options_.aname.empty()) {
        return below;
    }
    const base::Result<mounts::Client::Root> named = attach(address->path);
    return named ? named : below;
}

base::Result<mounts::Client::Root> NinepClient::attach(const std::string& aname) {
    const std::string user = options_.user.empty() ? who_runs_this() : options_.user;
    return call<mounts::Client::Root>(
        [&](const auto& then) { return client_->attach(user, ::geteuid(), aname, then); });
}

base::Result<mounts::Client::Root> NinepClient::attach_below(const std::string& path) {
    const base::Result<mounts::Client::Root> root = attach(options_.aname);
    if (!root) {
        return root;
    }
    const base::Result<mounts::Client::Found> below = walk(root->fid, path);
    static_cast<void>(clunk(root->fid));
    router_root_ = ninep::no_fid;
    if (!below) {
        return below.error();
    }
    return mounts::Client::Root{below->fid, below->qids.back()};
}

base::Result<mounts::Client::Found> NinepClient::walk_names(ninep::Fid from,
                                                            const ninep::File::Names& names) {
    base::Result<mounts::Client::Found> at = call<mounts::Client::Found>(
        [&](const auto& then) { return client_->walk(from, names, then); });
    return at && at->fid == ninep::no_fid ? ninep::error("ENOENT") : std::move(at);
}

// Another server can have a folder `svc`, and a router can have such a service.
base::Result<mounts::Client::Found> NinepClient::walk(ninep::Fid from, const std::string& path) {
    ninep::File::Names names = names_of(path);
    if (names.empty()) {
        return walk_names(from, names);
    }
    const base::Result<mounts::Client::Found> mark = walk_names(from, {"route", "service"});
    if (mark) {
        static_cast<void>(clunk(mark->fid));
        router_root_ = from;
    }
    if (mark && names.front() == "svc") {
        names.erase(names.begin());
    }
    return walk_names(from, names);
}

// 9P2000.L has only error numbers. A router gives the reason in route/error.
base::Error NinepClient::with_reason(base::Error refusal) {
    if (router_root_ == ninep::no_fid || !refusal.detail.empty() || interrupted_) {
        return refusal;
    }
    const ninep::Fid root = std::exchange(router_root_, ninep::no_fid);  // its own errors have none
    if (const base::Result<mounts::Client::Found> file = walk_names(root, {"route", "error"})) {
        const auto opened = open(file->fid, {.read = true});
        if (const base::Result<base::Bytes> line = opened ? read(file->fid, 0) : opened.error()) {
            refusal.detail = base::as_text(*line).substr(0, base::as_text(*line).find('\n'));
        }
        static_cast<void>(clunk(file->fid));
    }
    router_root_ = root;
    return refusal;
}

base::Result<ninep::Opened> NinepClient::open(ninep::Fid fid, const ninep::OpenMode& mode) {
    base::Result<ninep::Opened> opened =
        call<ninep::Opened>([&](const auto& then) { return client_->open(fid, mode, then); });
    return opened ? std::move(opened) : with_reason(opened.error());
}

base::Result<base::Bytes> NinepClient::read(ninep::Fid fid, std::uint64_t offset) {
    base::Result<base::Bytes> bytes = call<base::Bytes>(
        [&](const auto& then) { return client_->read(fid, offset, client_->most_data(), then); });
    return bytes ? std::move(bytes) : with_reason(bytes.error());
}

base::Result<void> NinepClient::write(ninep::Fid fid, std::uint64_t offset,
                                      const std::string& data) {
    const base::ByteView bytes = base::as_bytes(data);
    const base::Result<std::uint32_t> written = call<std::uint32_t>([&](const auto& then) {
        return client_->write(fid, offset, base::Bytes(bytes.begin(), bytes.end()), then);
    });
    if (!written) {
        return with_reason(written.error());
    }
    if (*written < data.size()) {
        return base::Error{"EIO", "only " + std::to_string(*written) + " of " +
                                      std::to_string(data.size()) + " bytes were written"};
    }
    return {};
}

base::Result<ninep::FileInfo> NinepClient::stat(ninep::Fid fid) {
    return call<ninep::FileInfo>([&](const auto& then) { return client_->stat(fid, then); });
}

base::Result<void> NinepClient::clunk(ninep::Fid fid) {
    const base::Result<ninep::Done> done =
        call<ninep::Done>([&](const auto& then) -> mounts::Client::OperationPtr {
            client_->clunk(fid, then);
            return nullptr;
        });
    return done ? base::Result<void>() : with_reason(done.error());
}

bool NinepClient::pause(base::Duration how_long) {
    runtime_.wait_until([&] { return interrupted_; }, runtime_.now() + how_long);
    return !interrupted_;
}

// A signal cancels the request. We still wait for its answer.
void NinepClient::wait(const std::function<bool()>& done,
                       const mounts::Client::OperationPtr& asked) {
    mounts::Connection& connection = client_->connection();
    bool cancelled = false;
    while (!done() && connection.state() != mounts::Connection::State::ended) {
        if (interrupted_ && asked != nullptr && !cancelled) {
            cancelled = true;
            client_->cancel(asked);
        }
        connection.end_turn(runtime_.now());
        send();
        runtime_.wait_until(
            [&, before = interrupted_, first = true]() mutable {
                return !std::exchange(first, false) || interrupted_ != before;
            },
            connection.next_deadline());
        connection.on_deadline(runtime_.now());
    }
}

void NinepClient::send() {
    if (stream_ != nullptr && !stream_->busy() && client_->connection().has_output()) {
        std::vector<io::WriteChunk> chunks;
        chunks.push_back({client_->connection().take_output(), {}});
        stream_->write(std::move(chunks));
    }
}

void NinepClient::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) {
    if (client_ != nullptr) {
        client_->connection().on_bytes(bytes, runtime_.loop().now());
    }
}

void NinepClient::on_closed(const base::Error& why) {
    if (client_ != nullptr) {
        client_->connection().end(
            {"closed", "the server closed the connection (" + why.code + ")"});
    }
}

}  // namespace jetway::cli
