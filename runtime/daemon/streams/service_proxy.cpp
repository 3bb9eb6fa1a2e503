#include "runtime/daemon/streams/service_proxy.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "base/ipv4.h"
#include "faces/ingress/quoting.h"
#include "router/services/words.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {

constexpr base::Duration proxy_retry_delay = std::chrono::seconds(5);
constexpr base::Duration proxy_line_timeout = std::chrono::seconds(5);
constexpr base::Duration ejection_check_interval = std::chrono::milliseconds(100);
// After a reload, HAProxy's old process serves its idle connections with the old instances.
constexpr base::Duration way_lifetime = std::chrono::minutes(11);

// If the instance refuses a connection, another one must do for the same rules.
services::Wanted like(const router::Offer& offer, const services::Policy& policy) {
    for (const ingress::Detour& detour : ingress::detours_of({}, policy)) {
        if (detour.wanted.capability != 0 && detour.wanted.can(offer.capabilities.get())) {
            return {.version = offer.version, .capability = detour.wanted.capability};
        }
    }
    return {.version = offer.version};
}

// As the ACLs of ingress::detours_of() do.
bool matches_request(const services::Rule& rule, const http::HttpHead& head) {
    if (!rule.is_for_path()) {
        const std::pair field(http::lower_case(rule.header), rule.value);
        return std::ranges::count(head.fields, field) > 0;
    }
    std::string_view path = std::string_view(head.target).substr(0, head.target.find('?'));
    if (const std::size_t scheme = path.find("://");
        !path.starts_with('/') && scheme != std::string_view::npos) {
        path.remove_prefix(std::min(path.find('/', scheme + 3), path.size()));
    }
    return (std::string(path) + "/")
        .starts_with(rule.value.ends_with('/') ? rule.value : rule.value + "/");
}

}  // namespace

// Reads the PROXY line of a connection from HAProxy.
class ServiceProxy::LineReader final : public io::StreamHandler {
public:
    LineReader(ServiceProxy& owner, std::unique_ptr<io::Stream> from, StreamTarget to)
        : stream(std::move(from)),
          target(std::move(to)),
          until(owner.carriers_.loop().now() + proxy_line_timeout),
          owner_(owner) {
        stream->set_handler(this);
        stream->start_reading();
    }

    void on_read(base::ByteView more, const std::shared_ptr<base::Bytes>& /*owner*/) override {
        base::append(bytes, more);
        owner_.on_line(*this);
    }
    void on_writable() override {}
    void on_closed(const base::Error& /*why*/) override {}

    std::unique_ptr<io::Stream> stream;  // null once it is handed on
    StreamTarget target;
    base::Instant until;
    base::Bytes bytes;

private:
    ServiceProxy& owner_;
};

ServiceProxy::ServiceProxy(Carriers& carriers, std::string folder, OnConnection on_connection)
    : carriers_(carriers),
      on_connection_(std::move(on_connection)),
      folder_{std::move(folder)},
      timer_(carriers.loop(), [this] { update(); }),
      readers_timer_(carriers.loop(), [this] {
          readers_.remove_if([now = carriers_.loop().now()](const LineReader& reader) {
              return reader.stream == nullptr || reader.until <= now;
          });
          readers_timer_.set(readers_.empty() ? base::never : readers_.front().until);
      }) {
    const base::Instant now = carriers_.loop().now();
    carriers_.router().stream_ends(now).choice().use_proxy_from(now);
}

ServiceProxy::~ServiceProxy() {
    if (haproxy_ != nullptr) {
        haproxy_ = nullptr;
        ways_.clear();
        std::error_code ignored;
        std::filesystem::remove_all(folder_.path, ignored);
    }
}

std::string ServiceProxy::problem() const {
    std::string with_rules;
    std::string without_http;
    const auto note = [](std::string& first, const std::string& name) {
        first = first.empty() ? name : std::min(first, name);
    };
    const router::Options& options = carriers_.router().options();
    // Most workers have no HAProxy, and never connect to anything.
    const bool is_ephemeral = carriers_.router().gossip().find(options.machine)->catalog->ephemeral;
    carriers_.router().table().for_each_service([&](const router::ServiceEntry& service) {
        if (!options.access.may_call(service.name, options.machine) ||
            (is_ephemeral && !active_.contains(service.name))) {
            return;
        }
        if (needs_proxy(service)) {
            note(with_rules, service.name);
        } else if (service.streams && !service.envelopes && service.policy->needs_http()) {
            note(without_http, service.name);
        }
    });
    if (!with_rules.empty() && (!failure_.empty() || !haproxy::is_installed())) {
        return "callers here reach " + with_rules + " without its HTTP rules: " +
               (haproxy::is_installed() ? failure_ : std::string(haproxy::not_installed)) +
               ". A request fails if `rules` could lead it elsewhere";
    }
    return without_http.empty() ? std::string()
                                : "callers reach " + without_http +
                                      " without its HTTP rules: all its instances need an "
                                      "http:// address";
}

// --- HAProxy's configuration

void ServiceProxy::when_ready(const std::string& service, OnReady on_ready) {
    const bool is_new = active_.insert(service).second;
    if (!is_new && carriers_.router().table().computed() == computed_ && is_applied(service)) {
        return on_ready(io::Endpoint::unix_socket(ingress::frontend_socket(folder_, service)));
    }
    waiting_.emplace_back(service, std::move(on_ready));
    update_soon();
}

bool ServiceProxy::is_applied(const std::string& service) const {
    const auto is_same = [this](const std::string& name) {
        return applied_ && applied_->contains(name) && wanted_.contains(name) &&
               applied_->at(name) == wanted_.at(name);
    };
    return is_same(service) &&
           std::ranges::all_of(wanted_.at(service).policy.rules.all(), [&](const auto& rule) {
               return rule.chooses != services::Rule::Chooses::service || is_same(rule.what);
           });
}

base::Result<void> ServiceProxy::prepare() {
    if (!haproxy::is_installed()) {
        return base::Error{"haproxy", std::string(haproxy::not_installed)};
    }
    constexpr std::size_t folder_bytes_max = 64;  // the path of a socket is short
    if (haproxy_ == nullptr && (folder_.path.empty() || folder_.path.size() > folder_bytes_max ||
                                !ingress::check_socket_folder(folder_.path))) {
        std::string path = "/tmp/jetway-http-XXXXXX";
        if (::mkdtemp(path.data()) == nullptr) {
            return base::Error{"haproxy", "can't make a folder for HAProxy in /tmp"};
        }
        folder_.path = path;
    }
    for (const std::string& folder : {io::folder_of(folder_.path), folder_.path}) {
        if (base::Result<void> made = io::make_own_folder(folder); !made) {
            return made;
        }
    }
    // Whoever reaches its sockets can pose as any caller.
    std::error_code failed;
    std::filesystem::permissions(folder_.path, std::filesystem::perms::owner_all, failed);
    if (failed) {
        return base::Error{"haproxy", folder_.path + ": " + failed.message()};
    }
    if (haproxy_ == nullptr) {
        haproxy_ = std::make_unique<haproxy::Control>(
            carriers_.loop(), folder_, haproxy::Control::Start::as_child, [this] {
                carriers_.report({base::Report::Level::warning, "HAProxy has ended", {}});
                applied_.reset();
                active_.clear();
            });
    }
    return {};
}

base::Result<std::string> ServiceProxy::open_way(const std::string& instance, StreamTarget target) {
    const std::string path =
        folder_.path + "/" + std::to_string(services::instance_id(target.to, instance));
    Way& way = ways_[path];
    way.target = std::move(target);
    way.needed_at = base::never;
    if (way.listener == nullptr) {
        auto listener =
            io::Listener::open(carriers_.loop(), io::Endpoint::unix_socket(path),
                               [this, &way](std::unique_ptr<io::Stream> from) {
                                   readers_.emplace_back(*this, std::move(from), way.target);
                                   readers_timer_.set(carriers_.loop().now());
                               });
        if (!listener) {
            return listener.error();
        }
        way.listener = std::move(*listener);
    }
    return "unix@" + path;
}

base::Result<ingress::Service> ServiceProxy::describe(const std::string& name) {
    const router::RouteTable& table = carriers_.router().table();
    const router::ServiceEntry* entry = table.service(name);
    if (entry == nullptr) {
        return ingress::Service();
    }
    ingress::Service service{.policy = *entry->policy};
    std::set<std::uint64_t> seen;  // several machines can list one server
    for (const router::Offer& offer : entry->offers) {
        const router::MachineEntry& machine = table.machine_at(offer.machine);
        if (offer.takes != router::Takes::streams || !offer.up() || entry->avoids(machine) ||
            !machine.takes_streams() || !seen.insert(offer.reach->id).second) {
            continue;
        }
        const std::string instance = ingress::instance_name(machine.name, offer.reach->address);
        const base::Result<std::string> address =
            open_way(instance, {.to = name,
                                .wanted = like(offer, service.policy),
                                .first = envelope::make_address(name, machine.name) + "#" +
                                         std::to_string(offer.instance),
                                .is_direct = true});
        if (!address) {
            return address.error();
        }
        service.instances.push_back(
            {.name = instance,
             .address = *address,
             .weight = offer.weight,
             .version = offer.version,
             .capabilities = offer.capabilities ? *offer.capabilities : services::Capabilities(),
             .cost = machine.distance,
             .is_ejected =
                 entry->connecting->breakers.is_open(offer.reach->id, carriers_.loop().now())});
        ingress::set_tls(service.instances.back(), offer.reach->address);
        if (!service.instances.back().is_ejected) {
            usable_instances_.insert(offer.reach->id);
        }
    }
    return service;
}

// If an instance refuses a connection, the router leads it to a substitute. HAProxy doesn't know
// that, so it would go on using the connection after the substitute has been drained or ejected.
bool ServiceProxy::has_substitute_left(const std::set<std::uint64_t>& usable_before) {
    const auto has_left = [&](std::uint64_t instance) {
        return usable_before.contains(instance) && !usable_instances_.contains(instance);
    };
    return !std::ranges::includes(usable_instances_, usable_before) &&
           std::ranges::any_of(carriers_.router().stream_ends(carriers_.loop().now()).substitutes(),
                               has_left);
}

void ServiceProxy::update() {
    const router::RouteTable& table = carriers_.router().table();
    const base::Instant now = carriers_.loop().now();
    computed_ = table.computed();
    std::set<std::string> names;
    for (const auto& [service, on_ready] : waiting_) {
        names.insert(service);
    }
    std::erase_if(active_, [&table](const std::string& name) {
        return table.service(name) == nullptr || !needs_proxy(*table.service(name));
    });
    names.insert(active_.begin(), active_.end());
    for (const std::string& name : std::set(names)) {
        if (const router::ServiceEntry* entry = table.service(name)) {
            for (const ingress::Detour& detour : ingress::detours_of(name, *entry->policy)) {
                names.insert(detour.service);
            }
        }
    }
    if (names.empty() && !applied_) {
        return;
    }
    if (const base::Result<void> prepared = applied_ ? base::Result<void>() : prepare();
        !prepared) {
        return give_up(prepared.error());
    }
    std::erase_if(ways_,
                  [now](const auto& way) { return way.second.needed_at < now - way_lifetime; });
    for (auto& [path, way] : ways_) {
        way.needed_at = std::min(way.needed_at, now);
    }
    wanted_.clear();
    const std::set<std::uint64_t> usable_before = std::exchange(usable_instances_, {});
    for (const std::string& name : names) {
        base::Result<ingress::Service> service = describe(name);
        if (!service) {
            return give_up(service.error());
        }
        if (std::ranges::any_of(service->instances, &ingress::Instance::is_ejected)) {
            timer_.set(now + ejection_check_interval);
        }
        wanted_.emplace(name, std::move(*service));
    }
    if (has_substitute_left(usable_before)) {
        ++generation_;
    }
    for (auto& [service, on_ready] : std::exchange(waiting_, {})) {
        if (is_applied(service)) {
            on_ready(io::Endpoint::unix_socket(ingress::frontend_socket(folder_, service)));
        } else {
            waiting_.emplace_back(service, std::move(on_ready));
        }
    }
    if (!is_applying_ && applied_ != wanted_) {
        is_applying_ = true;
        haproxy_->apply(
            ingress::service_proxy_config(wanted_, folder_, generation_),
            [this, services = wanted_](const auto& done) { on_applied(done, services); });
    }
}

// Those who wait get this configuration even if there is a newer one: it is newer than they are, or
// nearly so, and changes may never stop.
void ServiceProxy::on_applied(const base::Result<haproxy::Control::Change>& done,
                              ingress::Services services) {
    is_applying_ = false;
    if (!done) {
        return give_up(done.error());
    }
    if (*done == haproxy::Control::Change::started) {
        carriers_.report(
            {base::Report::Level::info, "HAProxy started", {{"folder", folder_.path}}});
        if (haproxy_->has_failed_self_test()) {
            carriers_.report({base::Report::Level::warning,
                              "retries can repeat an instance",
                              {{"why", std::string(haproxy::unsteered_retries)}}});
        }
    }
    failure_.clear();
    applied_ = std::move(services);
    for (auto& [service, on_ready] : std::exchange(waiting_, {})) {
        if (applied_->contains(service) && wanted_.contains(service) &&
            applied_->at(service).policy == wanted_.at(service).policy) {
            on_ready(io::Endpoint::unix_socket(ingress::frontend_socket(folder_, service)));
        } else {
            waiting_.emplace_back(service, std::move(on_ready));
        }
    }
    update_soon();
}

void ServiceProxy::give_up(const base::Error& why) {
    const base::Instant now = carriers_.loop().now();
    failure_ = why.detail;
    carriers_.router().stream_ends(now).choice().use_proxy_from(now + proxy_retry_delay);
    applied_.reset();
    active_.clear();
    const base::Report report{
        base::Report::Level::warning, "HTTP rules are not applied", {{"why", why.detail}}};
    if (const auto due = failures_.note(why.code, report, now)) {
        carriers_.report(*due);
    }
    for (const auto& [service, on_ready] : std::exchange(waiting_, {})) {
        on_ready(why);
    }
}

// --- Callers

http::RequestWatch::Test ServiceProxy::test_of_rules(const std::string& destination) const {
    const router::InstanceChoice& choice =
        carriers_.router().stream_ends(carriers_.loop().now()).choice();
    const base::Result<StreamTarget> target = choice.target_of(destination);
    const router::ServiceEntry* service = target ? choice.ruled_service(*target) : nullptr;
    if (service == nullptr || (needs_proxy(*service) && (applied_ || haproxy::is_installed()))) {
        return {};
    }
    return [this, name = service->name](const http::HttpHead& head) -> base::Result<void> {
        const router::ServiceEntry* now = carriers_.router().table().service(name);
        if (now != nullptr && std::ranges::any_of(now->policy->rules.all(), [&](const auto& rule) {
                return matches_request(rule, head);
            })) {
            return base::Error{"no-instance", "a rule of " + name + " matches this request"};
        }
        return {};
    };
}

// HAProxy shares a connection to an instance only among requests with the same line. So the line
// has no port of the caller.
ServiceProxy::Admitted ServiceProxy::admit(StreamCaller caller) {
    if (callers_.size() > 2 * callers_swept_) {
        std::erase_if(callers_, [](const auto& one) { return one.second.expired(); });
        callers_swept_ = callers_.size();
    }
    if (base::Result<base::Address> peer = base::parse_address(caller.peer);
        peer && !peer->is_unix_socket()) {
        peer->port = 1;
        caller.peer = peer->place();
    }
    auto number =
        static_cast<std::uint32_t>(services::instance_id(caller.owner + caller.named, caller.peer));
    std::shared_ptr<const StreamCaller> known;
    while ((known = callers_[number].lock()) != nullptr && *known != caller) {
        ++number;
    }
    const std::uint16_t port =
        caller.is_authorized ? ingress::port_of_messages : ingress::port_of_streams;
    if (known == nullptr) {
        callers_[number] = known = std::make_shared<const StreamCaller>(std::move(caller));
    }
    return {.line = "PROXY TCP4 " + base::ipv4_text(number) + " 127.0.0.1 1 " +
                    std::to_string(port) + "\r\n",
            .caller = std::move(known)};
}

void ServiceProxy::on_line(LineReader& reader) {
    constexpr std::size_t line_bytes_max = 107;
    const std::size_t end = base::as_text(reader.bytes).find("\r\n");
    if (end == std::string_view::npos && reader.bytes.size() <= line_bytes_max) {
        return;
    }
    std::string_view line = base::as_text(reader.bytes).substr(0, end);
    const bool is_line =
        services::next_part(line, " ") == "PROXY" && services::next_part(line, " ") == "TCP4";
    const std::optional<std::uint32_t> number = base::parse_ipv4(services::next_part(line, " "));
    const auto known = is_line && number ? callers_.find(*number) : callers_.end();
    const auto caller = known != callers_.end() ? known->second.lock() : nullptr;
    readers_timer_.set(carriers_.loop().now());
    reader.stream->stop_reading();
    if (caller == nullptr || end == std::string_view::npos) {
        reader.until = {};
        return;
    }
    reader.bytes.erase(reader.bytes.begin(),
                       reader.bytes.begin() + static_cast<std::ptrdiff_t>(end + 2));
    on_connection_(std::move(reader.stream), std::move(reader.bytes), reader.target, *caller);
}

}  // namespace jetway::daemon
