#include "config/joined_file.h"

#include <nlohmann/json.hpp>

#include "envelope/json.h"

namespace jetway::config {

std::string JoinedFile::text() const {
    const auto quoted = [](const std::string& value) { return envelope::write_json(value); };
    std::string listed;
    for (const base::Address& seed : seeds) {
        listed += (listed.empty() ? "" : ", ") + quoted(seed.text());
    }
    std::string all =
        "# Every key is explained in `man deployment.yml`. After a change, reload the router.\n";
    all += "machine: " + quoted(machine) + "\n";
    all += "seeds: [" + listed + "]\n";
    all += relays ? "" : "relay: false\n";
    all +=
        trusted_users.empty() ? "" : "trusted_users: " + envelope::write_json(trusted_users) + "\n";
    all += "state: " + state + "\n";
    all += "security:\n";
    all += "  network: tls\n";
    all += "  certificates: " + state + "/certs\n";
    all += "  issuer: " + quoted(issuer) + "\n";
    all += lifetime.empty() ? "" : "  lifetime: " + quoted(lifetime) + "\n";
    all += "machines:\n";
    all += "  \"*\":\n";
    all += "    listen: ";
    all += second_listen.empty() ? (listen.empty() ? "[]" : quoted(listen)) + "\n"
                                 : "[" + quoted(listen) + ", " + quoted(second_listen) + "]\n";
    return all;
}

}  // namespace jetway::config
