// ChangedNames: the services that have changed since one reader last looked.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace jetway::services {

class ChangedNames {
public:
    using Names = std::optional<std::set<std::string>>;  // nothing stands for all

    void add(std::string_view name) {
        if (names_ && names_->emplace(name).second && names_->size() > names_max) {
            add_all();
        }
    }
    void add_all() { names_.reset(); }
    Names take() { return std::exchange(names_, std::set<std::string>()); }

private:
    static constexpr std::size_t names_max = 1'024;

    Names names_;
};

}  // namespace jetway::services
