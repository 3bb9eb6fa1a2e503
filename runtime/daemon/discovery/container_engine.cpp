#include "runtime/daemon/discovery/container_engine.h"

#include <algorithm>
#include <utility>

#include "faces/console/fields.h"
#include "runtime/daemon/discovery/container_entry.h"

namespace jetway::daemon {

namespace {

using envelope::Json;

constexpr std::size_t engine_answer_bytes_max = std::size_t{64} << 20U;
constexpr base::Duration engine_timeout = std::chrono::seconds(5);
constexpr base::Duration engine_poll_interval = std::chrono::seconds(30);
constexpr base::Duration engine_retry_interval = std::chrono::seconds(1);
constexpr base::Duration event_batch_time = std::chrono::milliseconds(20);
// An engine can send an event before it has stored the new state.
constexpr base::Duration event_settle_time = std::chrono::seconds(1);

// The filter is {"label":["jetway.service"]}.
constexpr const char* container_list_path =
    "/containers/json?filters=%7B%22label%22%3A%5B%22jetway.service%22%5D%7D";

// The filter is {"event":["start",…]}. Podman says `died` for `die`, and matches no event with a
// filter for a label that has no value.
std::string container_events_path() {
    std::string path = "/events?filters=%7B%22event%22%3A%5B%22start%22";
    for (const char* event :
         {"restart", "die", "died", "pause", "unpause", "health_status", "connect", "disconnect"}) {
        path.append("%2C%22").append(event).append("%22");
    }
    return path + "%5D%7D";
}

base::Error engine_refusal(unsigned status) {
    return {status == 404 ? "not-found" : "http",
            "the engine answered with HTTP status " + std::to_string(status)};
}

}  // namespace

ContainerEngine::ContainerEngine(io::Loop& loop, std::string socket, OnList on_list,
                                 OnFailure on_failure)
    : loop_(loop),
      socket_(std::move(socket)),
      on_list_(std::move(on_list)),
      on_failure_(std::move(on_failure)),
      read_timer_(loop, [this] { read_list(); }),
      subscribe_timer_(loop, [this] { subscribe(); }) {
    subscribe();
    read_within({});
}

HttpCall::Request ContainerEngine::request_for(std::string path) const {
    return {.server = io::Endpoint::unix_socket(socket_),
            .message = {.host = "localhost", .path = std::move(path)},
            .body_bytes_max = engine_answer_bytes_max};
}

void ContainerEngine::get(std::string path, std::function<void(const base::Result<Json>&)> then) {
    call_ = std::make_unique<HttpCall>(
        loop_, request_for(std::move(path)), engine_timeout,
        [this, then = std::move(then)](const base::Result<unsigned>& status) {
            const auto ended = std::move(call_);
            if (!status || *status != 200) {
                return then(status ? engine_refusal(*status) : status.error());
            }
            is_podman_ = ended->head().count("libpod-api-version") > 0;
            then(envelope::parse_json(ended->body()));
        });
}

void ContainerEngine::subscribe() {
    HttpCall::Request request = request_for(container_events_path());
    request.on_body = [this](std::string_view piece) { on_events(piece); };
    events_ = std::make_unique<HttpCall>(
        loop_, std::move(request), engine_timeout, [this](const base::Result<unsigned>& status) {
            if (status && *status != 200) {
                on_failure_({"events", engine_refusal(*status).detail + " for /events"});
            }
            subscribe_timer_.set(loop_.now() + engine_retry_interval);
            read_within(engine_retry_interval);
        });
}

// Podman sends a bare `health_status` after every check, whether anything has changed or not.
void ContainerEngine::on_events(std::string_view piece) {
    const base::Result<Json> event = envelope::parse_json(piece);
    const bool is_routine = event && console::text_at(*event, "Action") == "health_status";
    settled_at_ = loop_.now() + event_settle_time;
    read_within(is_routine ? event_settle_time : event_batch_time);
}

void ContainerEngine::read_within(base::Duration delay) {
    next_reading_ = std::min(next_reading_, loop_.now() + delay);
    read_timer_.set(next_reading_);
}

void ContainerEngine::read_list() {
    if (call_ != nullptr) {
        return;  // the end of that reading sets the timer again
    }
    next_reading_ = loop_.now() < settled_at_ ? loop_.now() + event_settle_time : base::never;
    get(container_list_path, [this](const base::Result<Json>& list) {
        const auto is_entry = [](const Json& one) { return one.is_object(); };
        if (!list || !list->is_array() || !std::all_of(list->begin(), list->end(), is_entry)) {
            on_failure_(list ? base::Error{"http", "the answer is not a list of containers"}
                             : list.error());
            return read_within(engine_retry_interval);
        }
        reading_ = {.containers = *list};
        complete_list();
    });
}

void ContainerEngine::complete_list() {
    for (; reading_.completed < reading_.containers.size(); ++reading_.completed) {
        Json& container = reading_.containers[reading_.completed];
        if (is_podman_ || !registration_of(container)) {
            const Json* details = details_of(console::text_at(container, "Id"));
            if (details == nullptr) {
                return;
            }
            add_details(container, *details);
        }
        if (const std::string owner = network_owner(container); !owner.empty()) {
            const Json* details = details_of(owner);
            if (details == nullptr) {
                return;
            }
            add_network(container, *details);
        }
    }
    last_details_ = std::move(reading_.details);
    read_within(engine_poll_interval);
    on_list_(reading_.containers);
}

// Returns null if it has to ask the engine. Then the answer calls complete_list() again.
const Json* ContainerEngine::details_of(const std::string& id) {
    if (const auto found = reading_.details.find(id); found != reading_.details.end()) {
        return &found->second;
    }
    get("/containers/" + id + "/json", [this, id](const base::Result<Json>& details) {
        if (!details && details.error().code != "not-found") {
            on_failure_(details.error());
            read_within(engine_retry_interval);
        }
        reading_.details[id] = details ? *details : last_details_[id];
        complete_list();
    });
    return nullptr;
}

}  // namespace jetway::daemon
