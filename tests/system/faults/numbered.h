// The payload of a numbered envelope, and the options of jetway-numbered.
//
// `data` is bin: the number and the time of sending (nanoseconds of the system's monotonic
// clock), big-endian, 8 bytes each, and padding. `id` has the number in its lower 32 bits
// and the destination's index above.
#pragma once

#include <string>
#include <vector>

#include "base/time.h"
#include "runtime/transport/target.h"

namespace jetway::faults {

inline constexpr std::size_t payload_head = 16;
inline constexpr unsigned index_shift = 32;
inline constexpr std::size_t max_destinations = 200;

struct SendOptions {
    transport::Target router;
    std::vector<std::string> destinations;
    double rate = 1'000;      // envelopes a second, to each destination
    std::uint64_t count = 0;  // to each destination; 0: until SIGTERM
    std::size_t size = 64;    // bytes of `data`
    bool heed_holds = true;
    bool answers = false;                             // the receivers answer each envelope
    base::Duration linger = std::chrono::seconds(1);  // waits this long for the last answers
};

struct ReceiveOptions {
    transport::Target router;
    std::vector<std::string> services;  // each gets its own connection
    bool answer = false;  // the answer says if the envelope was marked as a possible duplicate
    // Connects again whenever the connection ends, and prints a line for each refused answer.
    bool again = false;
};

// Runs until everything is sent and its result is known, or until SIGTERM. Prints a line of JSON
// for each SIGUSR1, and one at the end. Returns the program's exit code.
int send_numbered(const SendOptions& options);
// Runs until SIGTERM. Prints like send_numbered(). Each line's `window` starts at the line before.
int receive_numbered(const ReceiveOptions& options);

}  // namespace jetway::faults
