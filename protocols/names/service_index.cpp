#include "protocols/names/service_index.h"

#include "protocols/names/message.h"

namespace jetway::names {

void ServiceIndex::add(std::string_view service) {
    const std::string name = lower_case(service);
    if (name != service) {
        spellings_[name].emplace(service);
    }
    for (std::size_t dot = name.find('.'); dot != std::string::npos;
         dot = name.find('.', dot + 1)) {
        parents_.insert(name.substr(dot + 1));
    }
}

std::string_view ServiceIndex::with_capitals(std::string_view name) const {
    const auto found = spellings_.find(name);
    return found == spellings_.end() ? std::string_view() : *found->second.begin();
}

std::set<std::string> ServiceIndex::all_with_capitals(std::string_view name) const {
    const auto found = spellings_.find(name);
    return found == spellings_.end() ? std::set<std::string>() : found->second;
}

}  // namespace jetway::names
