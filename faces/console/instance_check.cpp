#include "faces/console/instance_check.h"

#include "faces/console/doctor_mesh.h"
#include "faces/console/fields.h"
#include "router/services/policy.h"

namespace jetway::console {

using envelope::Json;

std::vector<std::string> missing_versions(const Json& policies, const VersionsUp& up) {
    std::vector<std::string> sentences;
    for (const Json& row : list_at(policies, "services")) {
        const auto service = up.find(text_at(row, "name"));
        const auto policy = services::parse_policy(text_at(row, "policy"));
        if (service == up.end() || service->second.empty() || !policy) {
            continue;
        }
        for (const services::Split::Part& part : policy->split.parts()) {
            if (part.weight > 0 && !service->second.contains(part.version)) {
                sentences.push_back(
                    service->first + " has a split, but no instance that is up has the version " +
                    part.version + ", so its callers get another version with a share, or none");
            }
        }
    }
    return sentences;
}

void InstanceCheck::start(Host& host, std::set<std::string> services) {
    has_started_ = true;
    unasked_ = std::move(services);
    if (unasked_.empty()) {
        return host.finish();
    }
    ask(host, "policy", unasked_.size() == 1 ? Json{{"service", *unasked_.begin()}} : Json());
}

void InstanceCheck::on_answer(Host& host, const base::Result<Json>& answer) {
    constexpr std::size_t unanswered_max = 32;
    --unanswered_;
    if (!answer && policies_.is_null() && answer.error().code == "no-route") {
        policies_ = Json::object();  // no machine lists the service any more
    } else if (!answer) {
        unasked_.clear();
    } else if (policies_.is_null()) {
        policies_ = *answer;
    } else {
        std::set<std::string>& versions = up_[text_at(*answer, "service")];
        for (const Json& instance : list_at(*answer, "instances")) {
            versions.insert(text_at(instance, "version"));
        }
    }
    while (!unasked_.empty() && unanswered_ < unanswered_max) {
        ask(host, "lookup", {{"service", unasked_.extract(unasked_.begin()).value()}});
    }
    if (unanswered_ == 0) {
        warn(host);
        host.finish();
    }
}

void InstanceCheck::ask(Host& host, std::string name, Json args) {
    ++unanswered_;
    host.ask({.name = std::move(name),
              .args = std::move(args),
              .machine = host.machine(),
              .timeout = std::chrono::seconds(1)});
}

void InstanceCheck::warn(Host& host) const {
    std::vector<std::string> absent;
    for (const auto& [service, versions] : up_) {
        if (versions.empty()) {
            absent.push_back(service);
        }
    }
    if (!absent.empty()) {
        host.warn("no instance of " + some_names(absent) +
                  " is up now, so new calls fail unless `wait` lets them wait for one");
    }
    for (const std::string& sentence : missing_versions(policies_, up_)) {
        host.warn(sentence);
    }
}

}  // namespace jetway::console
