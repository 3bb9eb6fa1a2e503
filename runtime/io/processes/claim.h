// Claim: a name that only one process of this host has at a time. It is free again when the Claim is
// destroyed, or when the process ends in any way. Like addresses on loopback, each network namespace
// has names of its own.
#pragma once

#include <memory>
#include <string>

#include "base/result.h"

namespace jetway::io {

class Claim {
public:
    // Errors: EADDRINUSE if another process has the name, or other errno names.
    static base::Result<std::unique_ptr<Claim>> take(const std::string& name);
    ~Claim();
    Claim(const Claim&) = delete;
    Claim& operator=(const Claim&) = delete;

private:
    explicit Claim(int socket) : socket_(socket) {}

    int socket_;  // bound to an abstract address: see unix(7)
};

}  // namespace jetway::io
