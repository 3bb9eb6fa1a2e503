#include "router/services/policy_settings.h"

#include <algorithm>

#include "envelope/announce.h"

namespace jetway::services {

const envelope::PolicyRecord* PolicySettings::record(std::string_view service) const {
    const auto found = records_.find(service);
    return found != records_.end() ? &found->second : nullptr;
}

bool PolicySettings::merge(const envelope::PolicyRecord& record) {
    const envelope::PolicyRecord* known = this->record(record.service);
    if (known != nullptr && !record.supersedes(*known)) {
        return false;
    }
    if (known == nullptr && records_.size() >= records_max) {
        const auto cleared = std::find_if(records_.begin(), records_.end(), [](const auto& one) {
            return one.second.policy.empty();
        });
        if (cleared == records_.end() || record.policy.empty()) {
            return false;
        }
        records_.erase(cleared);
    }
    records_.insert_or_assign(record.service, record);
    changed_.push_back(record.service);
    requested_.erase(record.service);
    if (record.set_at == machine_ && !record.policy.empty()) {
        if (const base::Result<Policy> policy = parse_policy(record.policy)) {
            requested_.emplace(record.service, Setting{*policy, record.revision});
        }
    }
    return true;
}

std::uint64_t PolicySettings::next_revision(std::string_view service, std::uint64_t known) const {
    const envelope::PolicyRecord* last = record(service);
    return std::min(std::max(known, last != nullptr ? last->revision : 0) + 1,
                    envelope::max_policy_revision);
}

bool PolicySettings::command(std::string_view service, std::string policy, std::uint64_t revision) {
    return merge({.service = std::string(service),
                  .revision = next_revision(service, revision),
                  .set_at = machine_,
                  .policy = std::move(policy)});
}

void PolicySettings::deploy(
    const std::vector<ConfiguredService>& services,
    const std::function<std::uint64_t(std::string_view service)>& revision_of,
    const MayClear& may_clear) {
    Settings now;
    for (const ConfiguredService& service : services) {
        if (!service.policy) {
            continue;
        }
        const auto before = deployed_.find(service.name);
        if (before != deployed_.end() && before->second.policy == *service.policy) {
            now.insert(*before);
            continue;
        }
        const std::uint64_t known = revision_of(service.name);
        now.emplace(service.name, Setting{*service.policy, next_revision(service.name, known)});
        if (has_deployed_ && (!may_clear || may_clear(service.name))) {
            command(service.name, {}, known);
        }
    }
    deployed_ = std::move(now);
    has_deployed_ = true;
}

std::map<std::string, std::string> PolicySettings::deployed_texts() const {
    std::map<std::string, std::string> texts;
    for (const auto& [service, setting] : deployed_) {
        texts.emplace(service, setting.policy.text());
    }
    return texts;
}

void PolicySettings::compare_deployed(const std::map<std::string, std::string>& before,
                                      const MayClear& may_clear) {
    for (auto& [service, setting] : deployed_) {
        const auto old = before.find(service);
        if (old == before.end() || old->second != setting.policy.text()) {
            setting.revision = next_revision(service, 0);
            if (!may_clear || may_clear(service)) {
                command(service, {}, 0);
            }
        }
    }
}

const PolicySettings::Setting* PolicySettings::find(std::string_view service) const {
    const auto requested = requested_.find(service);
    const auto deployed = deployed_.find(service);
    if (requested == requested_.end()) {
        return deployed == deployed_.end() ? nullptr : &deployed->second;
    }
    const bool newer =
        deployed != deployed_.end() && deployed->second.revision > requested->second.revision;
    return newer ? &deployed->second : &requested->second;
}

}  // namespace jetway::services
