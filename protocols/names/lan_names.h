// LanNames: keeps the `domain` of a service from hiding a name outside the mesh. Any member can
// choose a domain, so one that no file of this machine lists must pass two tests:
//
//   1. It is below `local`, `test` or `example`. Names below `lan` come and go with their hosts, so
//      they aren't safe even while nobody has them.
//   2. The machine's other DNS servers don't know it. While they fail, their last answer counts.
//
// Left to the caller: to ask those servers. All names are in lower case.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "protocols/names/message.h"

namespace jetway::names {

class LanNames {
public:
    static constexpr base::Duration answer_timeout = std::chrono::seconds(2);
    static constexpr base::Duration free_time = std::chrono::seconds(10);
    static constexpr std::size_t names_max = 16'384;

    // When a service may have a name as its domain.
    enum class Use { never, if_free, always };

    struct Settings {
        std::string mesh_domain{};
        std::vector<std::string> parents{};           // `names.domains`
        std::set<std::string, std::less<>> listed{};  // the domains of services in the files
    };

    void configure(Settings settings) { settings_ = std::move(settings); }
    Use use_of(std::string_view name) const;

    // Takes the other servers' answer about the name; Code::failed if none came.
    void on_answer(const std::string& name, Code code, base::Instant now);
    // False if the other servers know the name, or must be asked first.
    bool is_free(std::string_view name, base::Instant now) const;

private:
    struct Entry {
        bool is_taken = false;
        base::Instant asked{};
    };

    Settings settings_;
    std::map<std::string, Entry, std::less<>> entries_;
};

}  // namespace jetway::names
