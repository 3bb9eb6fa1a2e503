#include "config/problem.h"

#include <algorithm>
#include <tuple>
#include <utility>

namespace jetway::config {
namespace {

std::vector<Problem> in_line_order(std::vector<Problem> all) {
    std::stable_sort(all.begin(), all.end(), [](const Problem& a, const Problem& b) {
        return std::tie(a.line, a.column) < std::tie(b.line, b.column);
    });
    all.erase(std::unique(all.begin(), all.end()), all.end());
    return all;
}

}  // namespace

std::string format(const Problem& problem, std::string_view file) {
    return std::string(file) + ":" + std::to_string(problem.line) + ":" +
           std::to_string(problem.column) + ": " + problem.text;
}

void Problems::add(Place at, std::string text) {
    if (full()) {
        ++dropped_;
        return;
    }
    kept_.push_back({at.line, at.column, std::move(text)});
}

std::vector<Problem> Problems::take() {
    std::vector<Problem> all = in_line_order(std::exchange(kept_, {}));
    if (dropped_ > 0) {
        const Problem last = all.back();
        all.push_back(
            {last.line, last.column, "and " + std::to_string(dropped_) + " more problems"});
        dropped_ = 0;
    }
    return all;
}

void Problems::warn(Place at, std::string text) {
    if (warnings_.size() < max_kept) {
        warnings_.push_back({at.line, at.column, std::move(text)});
    }
}

std::vector<Problem> Problems::take_warnings() {
    return in_line_order(std::exchange(warnings_, {}));
}

bool UniqueNames::add(const std::string& name, Place at, std::string_view what) {
    const auto [first, fresh] = lines_.emplace(name, at.line);
    if (!fresh) {
        problems_.add(at, std::string(what) + " " + in_quotes(name) + " is already on line " +
                              std::to_string(first->second));
    }
    return fresh;
}

}  // namespace jetway::config
