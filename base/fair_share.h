// FairShare: divides something scarce among owners, such as users or addresses.
//
// An owner may have as much as stays free for the others. So the first one can take a half, the
// second one a quarter, and the next one still finds something.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>

namespace jetway::base {

class FairShare {
public:
    // How much more an owner may take, who `has` so much while so much is `free`.
    static std::size_t room(std::size_t has, std::size_t free) {
        return free > has ? (free - has + 1) / 2 : 0;
    }
    // The same for one of the owners here, who may use `total` together.
    std::size_t room_of(std::string_view owner, std::size_t total) const {
        return room(used_by(owner), total > used_ ? total - used_ : 0);
    }

    void take(std::string_view owner, std::size_t amount = 1) {
        owners_[std::string(owner)] += amount;
        used_ += amount;
    }
    // The owner must have taken it.
    void give_back(std::string_view owner, std::size_t amount = 1) {
        const auto found = owners_.find(owner);
        used_ -= amount;
        found->second -= amount;
        if (found->second == 0) {
            owners_.erase(found);
        }
    }

    std::size_t used() const { return used_; }
    std::size_t used_by(std::string_view owner) const {
        const auto found = owners_.find(owner);
        return found != owners_.end() ? found->second : 0;
    }

private:
    std::map<std::string, std::size_t, std::less<>> owners_;
    std::size_t used_ = 0;
};

}  // namespace jetway::base
