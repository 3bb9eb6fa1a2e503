// Makes this machine a member of a token's mesh, for `jetway join` and `jetway agent`. Blocking.
// It prints nothing, and leaves the start of the router to its caller.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "cli/membership/machine_setup.h"
#include "protocols/enrollment/token.h"
#include "runtime/io/tls/certificate.h"
#include "runtime/transport/proxy.h"

namespace jetway::cli {

inline constexpr const char* join_token_variable = "JETWAY_JOIN_TOKEN";

// Reads the token from `file`, which is `-` for standard input, or else from the variable.
// It erases the variable in any case, also from /proc/PID/environ.
base::Result<enrollment::Token> take_join_token(const std::string& file);
// The token's id, as certificates have it.
std::string id_of_token(const enrollment::Token& token);

struct JoinRequest {
    // Says when a revoked member joins again.
    enum class Rejoin { always, with_another_token, never };

    SetupOptions setup{};
    enrollment::Token token{};
    bool relays = true;
    bool listens = true;
    Rejoin rejoin = Rejoin::always;
    bool asks_if_valid =
        true;  // whether a member with a valid certificate asks about its revocation
};

struct JoinOutcome {
    io::Certificate certificate;
    // Null if the machine was a member already, and nothing has changed. Otherwise call finish().
    std::unique_ptr<SetupJournal> journal{};
    std::optional<base::Error> why_unconfirmed{};  // the issuer couldn't be asked about revocations
    bool has_kept_file = false;
    std::string listen_host{};
    transport::ProxySettings proxy{};  // that of the environment, if it was used
};

// Says which part of a request the outcome doesn't follow. Empty if none.
std::string ignored_part_of(const enrollment::Token& token, const std::string& asked_name,
                            const JoinOutcome& outcome);

base::Result<JoinOutcome> join_machine(const JoinRequest& request);

// The token with further addresses at which the issuer or its standby may be.
enrollment::Token with_addresses(enrollment::Token token, const std::vector<base::Address>& more);

}  // namespace jetway::cli
