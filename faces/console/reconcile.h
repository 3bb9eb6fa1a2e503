// Reconcile: compares the ledgers of several routers. Every envelope that a router took must be
// somewhere: forwarded, delivered, refused or waiting. And everything that one end of a link sent
// must have arrived at the other end, except for what is on its way.
//
// Routers go on counting while they are asked. So each one is asked twice: a number that only grows
// lies between the two answers. A fault that is smaller than the traffic in between can't be found.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "envelope/json.h"

namespace jetway::console {

// One direction of a link.
struct LinkRow {
    std::string from;
    std::string to;
    std::uint64_t sent = 0;
    std::uint64_t received = 0;
    std::uint64_t on_its_way = 0;
    std::uint64_t queued_bytes = 0;
    bool known = true;  // false if only one end answered, or the link began a new session
};

struct ServiceRow {
    std::string service;
    std::string machine;
    std::uint64_t delivered = 0;
    std::uint64_t sent = 0;
    std::uint64_t queued_bytes = 0;
    std::string refused;  // "no-route 3, overloaded 1": refusals of what was sent to it
    std::string handlers{};  // "handled 5, waiting 2": its account
};

struct Reconciled {
    std::vector<LinkRow> links;        // sorted by name
    std::vector<ServiceRow> services;  // sorted by name
    std::vector<std::string> faults;   // what does not add up, and where
};

// `first` and `second` are answers to `ledger`, in any order.
Reconciled reconcile(const std::vector<envelope::Json>& first,
                     const std::vector<envelope::Json>& second);

// The tables, then the faults.
std::string ledger_text(const Reconciled& result, bool colour);

}  // namespace jetway::console
