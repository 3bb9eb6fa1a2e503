// StreamRequest: which service a byte stream is for. It is the `request` of router/streams/streams.h, and
// goes to the machine that has the instance (docs/protocol.md, "Messages of a stream").
#pragma once

#include <string>

#include "base/bytes.h"
#include "base/result.h"

namespace jetway::envelope {

// What became of a message of a byte stream.
enum class StreamSent : std::uint8_t {
    yes,
    full,    // there is no room now. Try again in a later turn
    no_way,  // the message is lost: no way is known, or the next router doesn't carry streams
};

struct StreamRequest {
    std::string service{};
    std::string address{};  // of the instance, as it is registered there
    std::string from{};     // who asks, for people: `user 1000`
    std::string peer{};     // its IP address and port, for the PROXY protocol; may be empty
    std::uint16_t port = 0;  // a further port of the instance; 0: that of `address`
    std::string traceparent{};  // if the stream is sampled
    bool is_query = false;      // one HTTP request that needs no slot
};

void append_stream_request(base::Bytes& to, const StreamRequest& request);
// Errors have the code `bad-envelope`. Unknown keys are ignored.
base::Result<StreamRequest> read_stream_request(base::ByteView body);

}  // namespace jetway::envelope
