#include "runtime/daemon/discovery/etcd_session.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "base/utf8.h"
#include "envelope/digest.h"
#include "faces/console/fields.h"

namespace jetway::daemon {

namespace {

using envelope::Json;

constexpr base::Duration etcd_list_interval = std::chrono::seconds(3);
constexpr base::Duration etcd_retry_interval = std::chrono::milliseconds(500);
constexpr int lease_seconds = 15;
constexpr int keys_per_page = 2'000;
constexpr std::size_t listed_machines_max = 100'000;
constexpr std::size_t listed_entry_bytes_max = 1'024;  // of a name and its address

std::string encoded(std::string_view text) {
    return envelope::base64(base::as_bytes(text));
}

std::string decoded_at(const Json& object, const std::string& key) {
    const auto bytes = envelope::from_base64(console::text_at(object, key));
    return bytes ? std::string(base::as_text(*bytes)) : std::string();
}

}  // namespace

EtcdSession::EtcdSession(const std::string& prefix, const std::string& machine)
    : folder_(prefix + "/machines/"), key_(folder_ + machine) {}

bool EtcdSession::set_address(const std::string& address) {
    return std::exchange(address_, address) != address;
}

EtcdSession::Step EtcdSession::first_step() const {
    if (address_.empty()) {
        return lease_.empty() ? Step::list : Step::revoke;
    }
    return lease_.empty() ? Step::grant : Step::keep_alive;
}

EtcdSession::Request EtcdSession::next_request() {
    const auto request = [](const char* path, const Json& json) {
        return Request{path, envelope::write_json(json)};
    };
    if (step_ == Step::begin) {
        step_ = first_step();
        listing_ = {.next_key = folder_, .machines = {}, .own = {}};
    } else if (step_ == Step::put && !needs_put()) {
        step_ = Step::list;
    }
    switch (step_) {
        case Step::grant:
            return request("/v3/lease/grant", {{"TTL", lease_seconds}});
        case Step::keep_alive:
            return request("/v3/lease/keepalive", {{"ID", lease_}});
        case Step::revoke:  // if this fails, the lease expires
            return request("/v3/lease/revoke", {{"ID", std::exchange(lease_, {})}});
        case Step::put:
            return request("/v3/kv/put", {{"key", encoded(key_)},
                                          {"value", encoded(address_)},
                                          {"lease", lease_},
                                          {"prev_kv", true}});
        default:
            std::string end = folder_;
            ++end.back();  // the first key after all that begin with `folder_`
            return request("/v3/kv/range", {{"key", encoded(listing_.next_key)},
                                            {"range_end", encoded(end)},
                                            {"limit", keys_per_page}});
    }
}

EtcdSession::Outcome EtcdSession::on_answer(unsigned status, std::string_view body) {
    const base::Result<Json> answer = envelope::parse_json(body);
    // The answer to a keep-alive is a stream, so its errors can come with the status 200.
    if (status != 200 || !answer || !answer->is_object() || answer->contains("error")) {
        constexpr std::size_t shown_bytes_max = 200;
        const std::string says = answer ? ": " + envelope::write_json(*answer) : "";
        return on_refused("it answered with HTTP status " + std::to_string(status) +
                          std::string(base::utf8_prefix(says, shown_bytes_max)));
    }
    switch (step_) {
        case Step::grant:
            lease_ = console::text_at(*answer, "ID");
            step_ = Step::put;
            return lease_.empty() ? on_refused("it granted no lease") : Outcome();
        case Step::keep_alive:
            return on_lease(console::object_at(*answer, "result"));
        case Step::list:
            return on_page(*answer);
        default:
            if (step_ == Step::put && !previous_lease_) {
                previous_lease_ = console::text_at(console::object_at(*answer, "prev_kv"), "lease");
            }
            step_ = Step::list;
            return {};
    }
}

EtcdSession::Outcome EtcdSession::on_unreachable(const base::Error& why) {
    step_ = Step::begin;
    return {.pause = etcd_retry_interval, .problem = why};
}

EtcdSession::Outcome EtcdSession::on_refused(const std::string& why) {
    step_ = step_ == Step::list ? Step::begin : Step::list;
    return {.pause = etcd_retry_interval, .problem = base::Error{"http", why}};
}

// etcd answers with 200 for a lease that is lost, too, but without its time.
EtcdSession::Outcome EtcdSession::on_lease(const Json& lease) {
    const std::string seconds = console::text_at(lease, "TTL");
    if (seconds.empty() || seconds == "0") {
        lease_.clear();
    }
    step_ = lease_.empty() ? Step::begin : Step::put;
    return {};
}

EtcdSession::Outcome EtcdSession::on_page(const Json& page) {
    const std::string first_key = listing_.next_key;
    for (const Json& one : console::list_at(page, "kvs")) {
        const std::string key = decoded_at(one, "key");
        const std::string address = decoded_at(one, "value");
        if (key == key_) {
            listing_.own = {address, console::text_at(one, "lease")};
        } else if (key.starts_with(folder_) && listing_.machines.size() < listed_machines_max &&
                   key.size() - folder_.size() + address.size() <= listed_entry_bytes_max) {
            listing_.machines[key.substr(folder_.size())] = address;
        }
        listing_.next_key = key + '\0';
    }
    if (console::flag_at(page, "more") && listing_.next_key > first_key) {
        return {};
    }
    step_ = Step::begin;
    machines_ = std::move(listing_.machines);
    stored_ = listing_.own;
    Outcome outcome{.pause = needs_put() ? etcd_retry_interval : etcd_list_interval,
                    .listed = true};
    if (is_taken()) {
        outcome.problem = {"duplicate-machine", "another router keeps the key " + key_ +
                                                    ": give each machine a name of its own"};
    }
    return outcome;
}

// The router that had the key before us has written it again, so it still runs.
bool EtcdSession::is_taken() const {
    return !stored_.lease.empty() && stored_.lease != lease_ && stored_.lease == previous_lease_;
}

bool EtcdSession::needs_put() const {
    return !address_.empty() && stored_ != Entry{address_, lease_} && !is_taken();
}

}  // namespace jetway::daemon
