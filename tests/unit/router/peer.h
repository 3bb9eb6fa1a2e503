// Peer: the other end of a router's terminal, which the test controls. It can be a service or a
// router. Got: a frame that it received. Also makes small msgpack values.
#pragma once

#include <doctest/doctest.h>

#include <chrono>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "envelope/address.h"
#include "envelope/envelope.h"
#include "envelope/frame.h"
#include "envelope/hello.h"
#include "envelope/packer.h"

namespace jetway::router::testing {

using base::Bytes;
using base::ByteView;
using envelope::Kind;
using std::chrono::milliseconds;
using std::chrono::seconds;
namespace flag = envelope::flag;

Bytes text(std::string_view value);     // as msgpack
Bytes number(std::uint64_t value);      // as msgpack
std::string text_of(ByteView msgpack);  // "" if it is no str
Bytes request(std::string_view verb);   // the `data` of a control request
Bytes request(std::string_view verb, const nlohmann::json& args);
envelope::EnvelopeFields fields(std::string_view destination, std::string_view source = {},
                                std::string_view reply_to = {});
std::vector<envelope::ServiceEntry> services(const std::vector<std::string>& names);

// A received frame, with its own copy of the bytes.
struct Got {
    Kind kind = Kind::envelope;
    std::uint8_t flags = 0;
    std::uint8_t hops = 0;
    std::string pin;
    Bytes body;

    envelope::EnvelopeView view() const;
    std::string source() const { return std::string(view().source); }
    std::string data() const { return text_of(view().data); }
    envelope::ErrorFields error() const;
    nlohmann::json json() const;  // of `data`
    std::string goodbye() const { return envelope::read_goodbye(body).code; }
};

class Mesh;

// The other end of one terminal.
class Peer {
public:
    void say(Kind kind, const Bytes& body, std::uint8_t flags = 0, std::uint8_t hops = 0,
             std::string_view pin = {});
    void raw(const Bytes& bytes);  // sends the bytes without a frame
    void hello(const std::vector<std::string>& names = {});
    void say_hello(const envelope::Hello& hello);
    void hello_router(const std::string& machine, std::uint64_t incarnation = 1,
                      std::uint32_t max_frame = 0, const Bytes& session = {},
                      std::uint64_t received = 0);
    void attach(const std::vector<std::string>& names);
    void detach(const std::vector<std::string>& names);
    void send(const envelope::EnvelopeFields& fields, std::uint8_t flags = 0, std::uint8_t hops = 0,
              std::string_view pin = {});
    // Sends an envelope with this text as `data`.
    void send(std::string_view destination, std::string_view data = "x", std::uint64_t id = 7);
    // Sends an envelope with `number(3)` as its `id`. `data` is msgpack.
    void post(std::string_view destination, const Bytes& data);
    // Sends a control request. Returns the answer, which must come at once.
    Got ask(std::string_view router, const Bytes& request);
    void hang_up();

    std::vector<Got> take(Kind kind);  // received since the last take() of this kind
    std::vector<Got> envelopes() { return take(Kind::envelope); }
    Got only();             // the only envelope that came
    std::string error();    // the code of the only envelope, an error
    std::string goodbye();  // the code, or "" if none came
    const std::string& address() const { return address_; }
    bool closed() const { return closed_; }

    bool reading = true;

private:
    friend class Mesh;
    Mesh* mesh_ = nullptr;
    std::size_t pipe_ = 0;
    envelope::FrameReader reader_{64U << 20U};
    std::vector<Got> got_;
    std::string address_;
    bool closed_ = false;
};

}  // namespace jetway::router::testing
