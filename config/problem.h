// Problem: one thing that is wrong in a deployment file, and where. Problems collects them, so that
// the author of a file gets all of its problems at once, in the order of their lines.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/address.h"
#include "base/in_quotes.h"

namespace jetway::config {

using base::Address;
using base::in_quotes;
using base::is_loopback_host;
using base::is_wildcard_host;
using base::parse_address;

// A position in the text. Lines and columns count from 1.
struct Place {
    int line = 1;
    int column = 1;

    friend bool operator==(const Place&, const Place&) = default;
};

struct Problem {
    int line = 1;
    int column = 1;
    std::string text;  // what is wrong, and what was expected

    friend bool operator==(const Problem&, const Problem&) = default;
};

// "deployment.yml:12:7: unknown key `hops_limt`: did you mean `hop_limit`?"
std::string format(const Problem& problem, std::string_view file);

class Problems {
public:
    // Further problems are counted, but not kept.
    static constexpr std::size_t max_kept = 1'000;

    void add(Place at, std::string text);
    bool empty() const { return kept_.empty(); }

    // True when the next problem will not be kept: then don't spend time on its text.
    bool full() const { return kept_.size() >= max_kept; }

    // All problems in the order of their lines, without duplicates. If some were not kept, the last
    // one says how many.
    std::vector<Problem> take();

    // A warning doesn't make the file invalid. The first max_kept are kept.
    void warn(Place at, std::string text);
    std::vector<Problem> take_warnings();  // in the order of their lines, without duplicates

private:
    std::vector<Problem> warnings_;
    std::vector<Problem> kept_;
    std::size_t dropped_ = 0;
};

// Names that must be unique. A second use of a name is a problem that tells where the first one is.
class UniqueNames {
public:
    explicit UniqueNames(Problems& problems) : problems_(problems) {}

    // False if the name is taken. `what` is "the service".
    bool add(const std::string& name, Place at, std::string_view what);

private:
    Problems& problems_;
    std::map<std::string, int> lines_;  // the line of each name
};

}  // namespace jetway::config
