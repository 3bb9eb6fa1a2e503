#include "faces/svc/service_client.h"

#include <nlohmann/json.hpp>

#include "envelope/cursor.h"
#include "envelope/json.h"
#include "envelope/packer.h"
#include "protocols/ninep/errors.h"

namespace jetway::svc {

using ninep::error;

namespace {

base::Result<base::Bytes> to_text(base::ByteView data, bool is_json) {
    envelope::Cursor cursor(data);
    std::string_view text;
    base::ByteView bytes;
    if (data.empty()) {
        return is_json ? base::Bytes{'n', 'u', 'l', 'l'} : base::Bytes{};
    }
    if (!is_json && cursor.read_text(text)) {
        return base::Bytes(text.begin(), text.end());
    }
    if (!is_json && cursor.read_binary(bytes)) {
        return base::Bytes(bytes.begin(), bytes.end());
    }
    const base::Result<envelope::Json> json = envelope::to_json(data);
    if (!json) {
        return error("EIO", "the answer's data is not valid msgpack: " + json.error().detail);
    }
    const std::string line = envelope::write_json(*json);
    return base::Bytes(line.begin(), line.end());
}

base::Error to_error(base::ByteView raw) {
    const envelope::ErrorFields fields = envelope::read_error(raw);
    const std::string& code = fields.code;
    const char* number = code == "no-route" || code == "no-instance" || code == "hop-limit"
                             ? "EHOSTUNREACH"
                         : code == "timeout"                                 ? "ETIMEDOUT"
                         : code == "forbidden" || code == "forbidden-source" ? "EACCES"
                                                                             : "EIO";
    return error(number, code + ": " + fields.message);
}

}  // namespace

base::Result<void> ServiceClient::send(const ServiceRequest& request, std::optional<RequestId> id) {
    for (const std::string* to : {&request.destination, &request.reply_to}) {
        if (request.client != nullptr && !to->empty()) {
            if (base::Result<void> allowed = request.client->check_call(*to); !allowed) {
                return allowed;
            }
        }
    }
    base::Bytes number;
    base::Bytes headers;
    base::Bytes data;
    envelope::EnvelopeFields fields;
    fields.destination = request.destination;
    fields.reply_to = request.reply_to;
    if (id) {
        envelope::Packer(number).number(*id);
        fields.id = number;
    }
    if (!request.headers.empty()) {
        envelope::Packer packer(headers);
        packer.map(request.headers.size());
        for (const auto& [key, value] : request.headers) {
            packer.text(key).text(value);
        }
        fields.headers = headers;
    }
    if (!request.is_json) {
        envelope::Packer(data).binary(request.data);
    } else if (const auto value = envelope::parse_json(base::as_text(request.data))) {
        envelope::append_json(data, *value);
    } else {
        return error("EINVAL", "the request is not JSON: " + value.error().detail);
    }
    fields.data = data;
    return send_(fields);
}

base::Result<RequestId> ServiceClient::request(const ServiceRequest& request, base::Instant now,
                                               OnAnswer on_answer) {
    if (pending_.size() >= most) {
        return error("EAGAIN", "too many requests are pending at this router");
    }
    if (!request.owner->take(request.owner->requests)) {
        return error("EAGAIN", "too many of your requests wait for an answer");
    }
    const RequestId id = pending_.add(now + request.timeout,
                                      {std::move(on_answer), request.owner, request.destination,
                                       request.has_reader, request.is_detached, request.is_json});
    if (const base::Result<void> sent = send(request, id); !sent) {
        take(id);
        return sent.error();
    }
    return id;
}

void ServiceClient::abandon(RequestId id) {
    const Pending* pending = pending_.find(id);
    if (pending != nullptr && abandoned_.size() < most &&
        !(pending->is_detached && pending->is_detached())) {
        abandoned_.push_back({pending->destination, id, pending->has_reader});
    }
}

void ServiceClient::cancel(RequestId id) {
    abandon(id);
    take(id);
}

// Empty if the request isn't pending.
ServiceClient::OnAnswer ServiceClient::take(RequestId id) {
    std::optional<Pending> pending = pending_.take(id);
    if (!pending) {
        return {};
    }
    --pending->owner->requests.used;
    return std::move(pending->on_answer);
}

void ServiceClient::answer(RequestId id, base::Result<base::Bytes> answer) {
    if (const OnAnswer on_answer = take(id)) {
        on_answer(std::move(answer));
    } else {
        ++dropped_;
    }
}

bool ServiceClient::on_envelope(const envelope::EnvelopeView& envelope) {
    RequestId id = 0;  // no request has this one
    if (!envelope.in_reply_to.empty()) {
        static_cast<void>(envelope::Cursor(envelope.in_reply_to).read_unsigned(id));
    }
    const Pending* pending = pending_.find(id);
    const bool is_awaited = pending != nullptr;
    answer(id, envelope.error.empty() ? to_text(envelope.data, is_awaited && pending->is_json)
                                      : to_error(envelope.error));
    return is_awaited;
}

void ServiceClient::on_deadline(base::Instant now) {
    held_writes_.on_deadline(now);
    while (const RequestId id = pending_.due(now)) {
        abandon(id);
        answer(id, error("ETIMEDOUT"));
    }
}

}  // namespace jetway::svc
