// ProtectedCallers: where the answers to protected requests go. Answers to there take a tunnel,
// whatever their `source` is, and whatever rules this router has.
#pragma once

#include <set>
#include <string>
#include <string_view>

#include "envelope/address.h"

namespace jetway::router {

class ProtectedCallers {
public:
    void add(std::string_view answer_to) {
        if (!contains(answer_to)) {
            insert(key_of(answer_to));
        }
    }
    bool contains(std::string_view destination) const {
        return names_.contains(key_of(destination)) || names_.contains(everybody) ||
               (names_.size() > crowd && covers_ephemeral(key_of(destination)));
    }
    bool empty() const { return names_.empty(); }

    // For the next router of this machine.
    using Names = std::set<std::string, std::less<>>;
    const Names& store() const { return names_; }
    void restore(Names names) { names_ = std::move(names); }

private:
    static constexpr std::size_t size_max = 4'096;
    static constexpr std::string_view everybody = "@";
    // Beyond this many names, all ephemeral machines share one.
    static constexpr std::size_t crowd = 256;
    static constexpr std::string_view all_ephemeral = "@ephemeral";

    void insert(std::string_view key);
    bool covers_ephemeral(std::string_view key) const;

    // The machine, or the service if the address names no machine.
    static std::string_view key_of(std::string_view text) {
        const envelope::Address address = envelope::split_address(text);
        return (address.machine.empty() ? address.service : address.machine)
            .substr(0, envelope::max_address);
    }

    Names names_;
};

}  // namespace jetway::router
