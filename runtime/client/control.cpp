#include "runtime/client/control.h"

#include <nlohmann/json.hpp>

#include "envelope/address.h"

namespace jetway::client {

base::Bytes control_data(const ControlRequest& request) {
    envelope::Json data{{"request", request.request}};
    if (!request.args.is_null()) {
        data["args"] = request.args;
    }
    base::Bytes raw;
    envelope::append_json(raw, data);
    return raw;
}

base::Result<envelope::Json> control(Client& client, const ControlRequest& request,
                                     base::Duration timeout) {
    const std::string destination = envelope::make_address(
        "router", request.machine.empty() ? client.machine_id() : request.machine);
    const base::Bytes data = control_data(request);
    envelope::EnvelopeFields fields;
    fields.destination = destination;
    fields.data = data;
    const base::Result<Answer> answer = client.request(fields, timeout);
    if (!answer) {
        return answer.error();
    }
    base::Result<envelope::Json> object = envelope::to_json(answer->data);
    if (object && !object->is_object()) {
        return base::Error{"bad-data", "the answer of " + destination + " isn't an object"};
    }
    return object;
}

Answers control_all(Client& client, const std::string& request,
                    const std::vector<std::string>& machines, base::Duration timeout) {
    constexpr std::size_t in_flight_max = 32;
    const base::Bytes data = control_data({request, nullptr, {}});
    Answers answers;
    std::vector<std::uint64_t> ids;
    std::size_t answered = 0;
    const auto wait_for = [&](std::size_t count) {
        client.runtime().wait_until([&] { return answered >= count; },
                                    client.runtime().now() + timeout);
    };
    for (const std::string& machine : machines) {
        wait_for(ids.size() + 1 - std::min(in_flight_max, ids.size() + 1));
        answers.emplace(machine, base::Error{"timeout", "it doesn't answer"});
        const std::string destination = envelope::make_address("router", machine);
        envelope::EnvelopeFields fields;
        fields.destination = destination;
        fields.data = data;
        ids.push_back(client.ask(fields, client.runtime().now() + timeout,
                                 [&](const base::Result<envelope::EnvelopeView>& answer) {
                                     answers.at(machine) =
                                         answer ? envelope::to_json(answer->data) : answer.error();
                                     ++answered;
                                     return false;
                                 }));
    }
    wait_for(ids.size());
    for (const std::uint64_t id : ids) {
        client.forget(id);
    }
    return answers;
}

}  // namespace jetway::client
