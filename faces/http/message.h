// Messages over HTTP: a POST to /svc/adder asks the service `adder`, and its answer is the response.
//
//     POST /svc/adder            [1, 2]      ──►  {"data": [1, 2], …}  ──►  adder
//     200 OK                     3           ◄──  {"data": 3, …}       ◄──
//
// `data` is JSON or msgpack, as the Content-Type says. The body of a response has the same type.
// Headers go along in both directions, except those that are about the connection or the body.
//
// And the other way: a message to the service `shop` at http://10.0.0.7:3000 becomes a request.
//
//     {":path": "/cart"}, [1, 2]   ──►  POST /cart   [1, 2]   ──►  10.0.0.7:3000
//     {":status": "200"}, 3        ◄──  200 OK       3        ◄──
#pragma once

#include <set>
#include <string>
#include <variant>
#include <vector>

#include "base/time.h"
#include "envelope/envelope.h"
#include "protocols/http/client.h"
#include "protocols/http/http.h"

namespace jetway::http {

struct MessageRequest {
    std::string destination;  // `adder`, or `adder@*`
    base::Bytes headers;      // msgpack; empty if there are none
    base::Bytes data;         // msgpack; empty if there is none
    base::Duration timeout{};
    bool packed = false;  // the client speaks msgpack

    bool everywhere() const { return destination.ends_with("@*") || destination.ends_with("@**"); }
};

// Only `services` can be asked. Returns the refusal if that isn't possible.
std::variant<MessageRequest, HttpResponse> read_message(const HttpRequest& request,
                                                        const std::set<std::string>& services);

HttpResponse respond(const MessageRequest& request,
                     const base::Result<envelope::EnvelopeView>& answer);

// For `adder@*`: collects the answers, and returns a list of {source, data} or {source, error}.
class MessageList {
public:
    void add(const envelope::EnvelopeView& answer);
    void add(const base::Error& error);
    HttpResponse response(const MessageRequest& request) const;

private:
    std::size_t count_ = 0;
    base::Bytes rows_;  // msgpack
};

// The request to a service at an http:// address, without its host. The method is the header
// `:method`; otherwise POST if there is data, else GET. The error says what can't be written as HTTP.
base::Result<ClientRequest> to_http(const envelope::EnvelopeView& message);

// Tells the service which call this is, and whether it may be a repetition. The caller's own
// headers of these names are dropped.
void mark_call(ClientRequest& request, const std::string& call_id, bool is_duplicate);

// The data of the service's answer, as msgpack: a JSON value, a text, or bytes. A status that isn't
// 2xx is an error with a code such as `http-404`.
base::Result<base::Bytes> from_http(const HttpHead& head, const std::string& body);

}  // namespace jetway::http
