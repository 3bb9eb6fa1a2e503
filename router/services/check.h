// Check: how an instance with an address is checked, and after how many results it is taken out or
// comes back (router/services/health.h).
//
//   tcp             it accepts connections; a 9P server must also serve its tree
//   http=PATH       it answers GET PATH with a status from 200 to 399
//   https=PATH      the same over TLS; any certificate will do
//   command=TEXT    the command ends with 0; /bin/sh runs it on the instance's machine
//   off             nothing is asked: only a failed connection takes it out, for a moment
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"
#include "base/time.h"

namespace jetway::services {

struct Check {
    enum class Kind : std::uint8_t { tcp, http, https, command, off };

    Kind kind = Kind::tcp;
    std::string what{};  // the path for `http` and `https`, or the command
    base::Duration interval = std::chrono::seconds(30);  // while the instance is up
    base::Duration timeout = std::chrono::seconds(5);    // no result in this time: a failure
    std::uint32_t healthy = 2;                           // good checks in a row that bring it back
    std::uint32_t unhealthy = 3;                         // failures in a row that take it out

    // Sets one of the values by its name, such as `interval` or `http`. Errors have the code EINVAL
    // and say what was expected.
    base::Result<void> set(std::string_view name, std::string_view value);

    // `http=/health interval=2s timeout=1s healthy=2 unhealthy=3`
    std::string text() const;

    friend bool operator==(const Check&, const Check&) = default;
};

// Reads the words of a text(). What they don't name stays as in `otherwise`. Requests from others
// use this, so it refuses commands: these come only from the deployment file.
base::Result<Check> parse_check(std::string_view text, Check otherwise);

}  // namespace jetway::services
