// ServiceIndex: the names of services as DNS sees them: without letter case, and as a tree of
// labels. All lookups take names in lower case.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>

namespace jetway::names {

class ServiceIndex {
public:
    void add(std::string_view service);

    // The service that has this name with some capitals; the first in ASCII order if there are
    // several. Empty if there is none.
    std::string_view with_capitals(std::string_view name) const;
    // All of these services.
    std::set<std::string> all_with_capitals(std::string_view name) const;
    // True for `eu` if there is a service `db.eu`.
    bool is_parent(std::string_view name) const { return parents_.contains(name); }

private:
    std::map<std::string, std::set<std::string>, std::less<>> spellings_;
    std::set<std::string, std::less<>> parents_;
};

}  // namespace jetway::names
