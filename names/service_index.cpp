#include "names/service_index.h"

#include "names/message.h"

namespace jetway::names {

void ServiceIndex::add(std::string_view service) {
    const std::string name = lower_case(service);
    if (name != service) {
        std::string& spelling = spellings_[name];
        if (spelling.empty() || service < spelling) {
            spelling = service;
        }
    }
    for (std::size_t dot = name.find('.'); dot != std::string::npos;
         dot = name.find('.', dot + 1)) {
        parents_.insert(name.substr(dot + 1));
    }
}

std::string_view ServiceIndex::with_capitals(std::string_view name) const {
    const auto found = spellings_.find(name);
    return found == spellings_.end() ? std::string_view() : found->second;
}

}  // namespace jetway::names
