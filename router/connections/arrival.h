// Arrival: a new connection, and what the daemon knows about its peer.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"
#include "envelope/claims.h"

namespace jetway::router {

// How a connection began.
enum class Entry { local_listener, network_listener, dialled };

// A user of this machine, as the kernel reports it (SO_PEERCRED, SO_PEERGROUPS).
struct SystemUser {
    std::uint32_t uid = 0;
    std::uint32_t gid = 0;
    std::vector<std::uint32_t> groups{};  // supplementary groups
    std::int64_t pid = 0;                 // of the process that has connected; 0 if unknown
};

// What a revocation is compared with.
struct PeerCertificate {
    std::vector<std::string> names{};
    std::string key{};            // see envelope::Revocation; empty if there is no certificate
    std::int64_t not_before = 0;  // seconds since 1970
    std::int64_t not_after = 0;
    envelope::Claims claims{};

    friend bool operator==(const PeerCertificate&, const PeerCertificate&) = default;
};

struct Arrival {
    Entry by = Entry::local_listener;
    std::string peer_address;              // for tables and logs
    std::string terminal{};                // the configured local terminal; empty for the default
    std::optional<SystemUser> user{};      // at a Unix socket
    bool in_process = false;               // no socket: the peer is part of this program
    bool settles_messages = false;         // such a peer: see Router::take_report()
    bool encrypted = false;                // with TLS
    std::vector<std::string> certified{};  // DNS names in the peer's verified certificate
    base::Duration round_trip{};           // by TCP's handshake; 0 if unknown
    std::string certificate_key{};         // these two are for PeerCertificate
    std::int64_t certified_since = 0;
    std::string own_address{};  // of a connection to another router
    std::uint16_t dial_port = 0;  // the dialler's TCP port, as this end sees it; 0 if unknown
    std::int64_t certified_until = 0;
    envelope::Claims claims{};
    bool is_peer_overloaded = false;  // the dial took far longer than the round trip explains
    // The rest is for clients.
    std::string listener{};  // whose rules apply; if it is empty, those of `terminal` do
    std::optional<SystemUser> tcp_user{};  // of a TCP connection from this machine, without groups
    std::string token{};                   // that the client has given

    PeerCertificate certificate() const {
        return {certified, certificate_key, certified_since, certified_until, claims};
    }
};

// Who has the connection, for limits that all connections of one user or address share: "user 1000"
// at a Unix socket, else "address 10.0.0.2". All loopback addresses are one.
std::string owner_of(const Arrival& arrival);
bool is_of_this_machine(const Arrival& arrival);

}  // namespace jetway::router
