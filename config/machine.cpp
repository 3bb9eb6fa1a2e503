#include "config/machine.h"

#include <algorithm>
#include <utility>

#include "base/units.h"
#include "config/settings.h"
#include "envelope/address.h"

namespace jetway::config {
namespace {

const std::vector<std::string_view> terminal_types = {"network", "local", "loopback", "debug"};

class MachineReader {
public:
    MachineReader(const YamlNode& body, Problems& problems)
        : problems_(problems),
          section_(body, "a machine: a map with `services` and `terminals`", problems),
          terminals_(problems),
          listeners_(problems) {}

    MachineDraft read(const YamlNode& name, const MachineConfig& defaults) {
        check_settings_keys(section_, "machine");
        config() = defaults;
        config().name = name.text;
        config().place = name.place;
        config().router.machine = name.text;
        read_settings(section_, config());
        for (const Address& proxy : config().names.proxy) {
            const YamlNode* names = section_.find("names");
            listeners_.add(proxy.place(), (names != nullptr ? *names : name).place, "the address");
        }
        if (const YamlNode* services = section_.find("services")) {
            config().router.services = read_services(*services, config().router.check, problems_);
        }
        if (const YamlNode* listen = section_.find("listen")) {
            read_listen(*listen);
        }
        if (const YamlNode* forwards = section_.find("forwards")) {
            for (const YamlNode& item : list_of(*forwards, "a list of forwards", problems_)) {
                read_forward(item);
            }
        }
        if (const YamlNode* terminals = section_.find("terminals")) {
            for (const YamlNode& item : list_of(*terminals, "a list of terminals", problems_)) {
                read_terminal(item);
            }
        }
        choose_default_socket();
        return std::move(draft_);
    }

private:
    MachineConfig& config() { return draft_.config; }

    void read_listen(const YamlNode& node) {
        draft_.has_listen = true;
        if (node.kind == YamlNode::Kind::null) {
            problems_.add(node.place,
                          "listen: expected an address or a list of them (`[]`: listen nowhere)");
        } else if (node.kind == YamlNode::Kind::sequence) {
            std::for_each(node.items.begin(), node.items.end(),
                          [this](const YamlNode& item) { read_listen_address(item); });
        } else {
            read_listen_address(node);
        }
    }

    void read_listen_address(const YamlNode& node) {
        auto address =
            check_network_address(listen_address_of(node, problems_, network_scheme()), node);
        if (address && listeners_.add(address->place(), node.place, "the address")) {
            config().listen.push_back(std::move(*address));
            draft_.listen.push_back(node.place);
        }
    }

    void read_forward(const YamlNode& item) {
        const Section section(item, "a map with `listen` and `to`", problems_);
        section.check_keys(names_of(keys_of("forward")));
        const YamlNode* listen = section.find("listen");
        if (listen == nullptr || section.find("to") == nullptr) {
            problems_.add(item.place, "expected `listen`, an address here, and `to`, a service");
            return;
        }
        auto address = read_program_address(*listen, problems_);
        auto to = section.read_text("to", "`service` or `service@machine`", envelope::max_address);
        if (to && (!envelope::valid_address(envelope::split_port(*to).address) ||
                   envelope::split_address(envelope::split_port(*to).address).everywhere())) {
            problems_.add(section.find("to")->place, in_quotes(*to) +
                                                         " is no service: expected `service` or "
                                                         "`service@machine`");
            return;
        }
        if (address && to && listeners_.add(address->place(), listen->place, "the address")) {
            config().forwards.push_back({std::move(*address), std::move(*to)});
        }
    }

    Address::Scheme network_scheme() {
        return config().security.network_tls ? Address::Scheme::tls : Address::Scheme::tcp;
    }

    // An address for links between machines.
    std::optional<Address> check_network_address(const std::optional<Address>& address,
                                                 const YamlNode& node) {
        if (address && address->is_unix_socket()) {
            problems_.add(node.place,
                          "other machines can't reach a Unix socket: expected "
                          "`host:port` or `tls://host:port`");
            return std::nullopt;
        }
        return address;
    }

    bool check_certificates(const Address& address, Place at) {
        if (!address.is_encrypted() || config().security.complete()) {
            return true;
        }
        problems_.add(at, in_quotes(address.text()) +
                              " needs certificates: expected `security: {certificates: DIR}`, "
                              "the folder where `jetway certs` puts them");
        return false;
    }

    void read_terminal(const YamlNode& item) {
        const Section section(item, "a terminal: a map with `name` and `type`", problems_);
        if (!section.is_map()) {
            if (item.kind == YamlNode::Kind::null) {
                problems_.add(item.place, "expected a terminal: a map with `name` and `type`");
            }
            return;
        }
        const std::string name = read_terminal_name(section, item.place);
        if (section.find("type") == nullptr) {
            problems_.add(item.place,
                          "a terminal without a type: expected `type: network`, "
                          "`local`, `loopback` or `debug`");
        }
        const std::optional<std::size_t> choice = section.read_choice("type", terminal_types);
        check_terminal_keys(section, choice ? terminal_types[*choice] : "");
        if (!choice) {
            return;
        }
        const std::string_view type = terminal_types[*choice];
        if (name == "lo" && type != "loopback") {
            problems_.add(section.find("name")->place,
                          "`lo` is the loopback terminal that every machine has: expected another "
                          "name");
        }
        if (type == "network") {
            read_link(section, name, item.place);
        } else if (type == "local") {
            read_local(section, name, item.place);
        } else if (type == "debug") {
            read_debug(section, name, item.place);
        } else if (!name.empty() && name != "lo") {
            config().loopbacks.push_back(name);
        }
    }

    // Empty, with a problem, when there is no usable name.
    std::string read_terminal_name(const Section& section, Place at) {
        if (section.find("name") == nullptr) {
            problems_.add(at, "a terminal without a name: expected `name`");
            return "";
        }
        const Place place = section.find("name")->place;
        auto name = section.read_text("name", "the name of a terminal");
        if (!name || !check_name(*name, place, "a terminal", problems_) ||
            !terminals_.add(*name, place, "the terminal")) {
            return "";
        }
        return std::move(*name);
    }

    // `type` is empty if the file has no valid type. Then the keys of all types are allowed.
    void check_terminal_keys(const Section& section, std::string_view type) {
        const auto contains = [](const auto& all, std::string_view key) {
            return std::find(all.begin(), all.end(), key) != all.end();
        };
        std::vector<std::string_view> known = names_of(keys_of("terminal"));
        std::vector<std::string_view> own = known;
        for (const std::string_view each : terminal_types) {
            for (const std::string_view key : names_of(keys_of(std::string(each) + " terminal"))) {
                if (!contains(known, key)) {
                    known.push_back(key);
                }
                if (each == type || type.empty()) {
                    own.push_back(key);
                }
            }
        }
        section.check_keys(known);
        for (const YamlNode& key : section.node().keys) {
            if (contains(known, key.text) && !contains(own, key.text)) {
                problems_.add(key.place,
                              "a " + std::string(type) + " terminal has no " + in_quotes(key.text));
            }
        }
    }

    void read_link(const Section& section, const std::string& name, Place at) {
        LinkConfig link;
        MachineDraft::LinkPlaces places{at, at};
        link.name = name;
        link.cost = static_cast<std::uint16_t>(section.read_count("cost", {1, 65534}).value_or(1));
        link.has_cost = section.find("cost") != nullptr;
        if (const YamlNode* announce = section.find("announce")) {
            link.announce = read_announce_rules(*announce, problems_);
        }
        if (const YamlNode* address = section.find("address")) {
            places.address = address->place;
            read_link_address(*address, link);
        }
        if (const YamlNode* peer = section.find("peer")) {
            places.peer = peer->place;
            link.peer = section.read_text("peer", "the name of a machine").value_or("");
        } else if (name.starts_with("to-") && name.size() > 3) {
            places.peer = section.find("name")->place;
            link.peer = name.substr(3);
        } else if (!name.empty()) {
            problems_.add(at, in_quotes(name) +
                                  " names no machine: expected `peer: MACHINE`, or a name such as "
                                  "`to-MACHINE`");
        }
        if (!name.empty() && !link.peer.empty()) {
            config().links.push_back(std::move(link));
            draft_.links.push_back(places);
        }
    }

    void read_link_address(const YamlNode& node, LinkConfig& link) {
        // Also for a wrong address, which must not be reported as missing too.
        link.has_address = true;
        auto address = check_network_address(address_of(node, problems_, network_scheme()), node);
        if (address && is_wildcard_host(address->host)) {
            problems_.add(node.place, in_quotes(address->host) +
                                          " is for listening only: expected the address of the "
                                          "other machine");
        } else if (address) {
            link.address = std::move(*address);
        }
    }

    void read_local(const Section& section, const std::string& name, Place at) {
        const YamlNode* node = section.find("address");
        if (node == nullptr) {
            read_origins(section, Address::Scheme::unix_socket);
            if (named_socket_) {
                problems_.add(at, "the terminal " + in_quotes(config().socket_name) +
                                      " has no address either, and is on the default Unix socket: "
                                      "expected `address`");
            } else if (!name.empty()) {
                config().socket_name = name;
                config().socket_rules = read_local_rules(section, true);
                named_socket_ = true;
            }
            return;
        }
        auto address = listen_address_of(*node, problems_);
        if (address && check_certificates(*address, node->place) && !name.empty() &&
            listeners_.add(address->place(), node->place, "the address")) {
            std::vector<std::string> origins = read_origins(section, address->scheme);
            LocalRules rules = read_local_rules(section, address->is_unix_socket());
            config().locals.push_back(
                {name, std::move(*address), std::move(origins), std::move(rules)});
        }
    }

    void read_debug(const Section& section, const std::string& name, Place at) {
        const YamlNode* node = section.find("address");
        if (node == nullptr) {
            problems_.add(at,
                          "a debug terminal without an address: expected `unix:///PATH` or "
                          "`host:port`");
            return;
        }
        auto address = listen_address_of(*node, problems_);
        if (!address || !check_certificates(*address, node->place)) {
            return;
        }
        if (address->is_websocket()) {
            problems_.add(node->place,
                          "expected unix://, tcp:// or tls:// for a debug terminal, not " +
                              in_quotes(address->text()));
            return;
        }
        LocalRules rules = read_local_rules(section, address->is_unix_socket());
        if (rules.attach) {
            problems_.add(section.place_of("allow"),
                          "no service can attach at a debug terminal: leave `attach` out");
        }
        if (!name.empty() && listeners_.add(address->place(), node->place, "the address")) {
            config().debugs.push_back({name, std::move(*address), {}, std::move(rules)});
        }
    }

    // Origins are written as browsers send them: RFC 6454, section 6.2.
    std::vector<std::string> read_origins(const Section& section, Address::Scheme scheme) {
        std::vector<std::string> origins;
        const YamlNode* list = section.find("origins");
        if (list == nullptr) {
            return origins;
        }
        if (scheme != Address::Scheme::ws && scheme != Address::Scheme::wss) {
            problems_.add(section.place_of("origins"),
                          "web pages reach terminals on ws:// and wss:// only: leave `origins` "
                          "out, or change the address");
            return origins;
        }
        for (const YamlNode& item : list_of(*list, "a list of origins", problems_)) {
            auto origin = text_of(item, "an origin such as `https://app.example`", problems_);
            if (!origin) {
                continue;
            }
            const std::size_t host = origin->find("://");
            if (*origin != "*" && *origin != "null" &&
                (host == std::string::npos || host == 0 || host + 3 == origin->size() ||
                 origin->find('/', host + 3) != std::string::npos)) {
                problems_.add(item.place, in_quotes(*origin) +
                                              " is no origin: expected `https://host`, "
                                              "`https://host:port`, or `*` for all");
                continue;
            }
            origins.push_back(std::move(*origin));
        }
        return origins;
    }

    // The default socket is the first one on unix://, unless a local terminal without an address
    // names it.
    void choose_default_socket() {
        std::vector<LocalTerminalConfig>& locals = config().locals;
        const auto first = std::find_if(
            locals.begin(), locals.end(),
            [](const LocalTerminalConfig& local) { return local.address.is_unix_socket(); });
        if (!named_socket_ && first != locals.end()) {
            config().socket = std::move(first->address);
            config().socket_name = std::move(first->name);
            config().socket_rules = std::move(first->rules);
            locals.erase(first);
        }
    }

    Problems& problems_;
    Section section_;
    UniqueNames terminals_;
    UniqueNames listeners_;  // the addresses
    MachineDraft draft_;
    bool named_socket_ = false;  // a local terminal without an address was read
};

}  // namespace

std::optional<Address> read_program_address(YamlNode node, Problems& problems) {
    if (base::parse_count(node.text)) {
        node.text.insert(0, "127.0.0.1:");
    }
    std::optional<Address> address = listen_address_of(node, problems);
    if (address && (address->is_encrypted() || address->is_websocket())) {
        problems.add(node.place,
                     "programs connect here without a layer of Jetway: expected "
                     "`host:port` or `unix:///path`");
        return std::nullopt;
    }
    return address;
}

MachineDraft read_machine(const YamlNode& name, const YamlNode& body, const MachineConfig& defaults,
                          Problems& problems) {
    return MachineReader(body, problems).read(name, defaults);
}

}  // namespace jetway::config
