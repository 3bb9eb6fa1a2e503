// ByteCounts: how many bytes each name uses. A name that uses none takes no memory.
#pragma once

#include <map>
#include <string>
#include <string_view>

namespace jetway::router {

class ByteCounts {
public:
    void add(const std::string& name, std::size_t bytes) {
        if (bytes > 0) {
            counts_[name] += bytes;
        }
    }
    void remove(std::string_view name, std::size_t bytes) {
        if (const auto found = counts_.find(name); found != counts_.end()) {
            found->second -= bytes;
            if (found->second == 0) {
                counts_.erase(found);
            }
        }
    }
    std::size_t of(std::string_view name) const {
        const auto found = counts_.find(name);
        return found != counts_.end() ? found->second : 0;
    }

private:
    std::map<std::string, std::size_t, std::less<>> counts_;
};

}  // namespace jetway::router
