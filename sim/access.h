// Access: the access rules of one run, and what must follow from them.
//
// Only some machines may call the protected services. One machine may be a rogue. The rules exclude
// it, and its own file has none of them, or lets everybody call and offer. So only the checks of the
// other routers stand in its way.
//
// Checked: no byte of a protected service crosses a link in the open, and no excluded machine is
// served or gets a caller. sim/liveness.h checks that the others are served.
#pragma once

#include <set>
#include <string>

#include "sim/service.h"

namespace jetway::sim {

class Access {
public:
    // The protected services: one for envelopes, and one for byte streams.
    static constexpr std::string_view of_envelopes = "s0";
    static constexpr std::string_view of_streams = "vault";

    // Draws the rules, and writes them into the options. Without this call, there are none.
    void draw(base::Random& random, Topology& topology, router::Options& options);
    bool is_on() const { return is_on_; }
    bool is_rogue(std::string_view machine) const { return machine == rogue_; }
    std::string what() const;

    // True if the bytes that this machine exchanges with the service must stay in tunnels.
    bool is_secret(std::string_view service, std::string_view caller) const;
    bool forbids(std::string_view service, std::string_view caller,
                 std::string_view provider) const;
    // True if that caller must be served there, unless a fault prevents it.
    bool promises(std::string_view service, std::string_view caller,
                  std::string_view provider) const;

    // These say what is wrong, or return an empty text. The frame crosses a link.
    std::string wrong_on_link(const envelope::Frame& frame, const Ledger& ledger) const;
    std::string wrong_with_served(std::string_view service, const std::string& caller,
                                  const std::string& provider) const;

private:
    bool has_rule(std::string_view service) const {
        return is_on_ && (service == of_envelopes || service == of_streams);
    }

    bool is_on_ = false;
    bool protects_all_ = false;
    std::set<std::string, std::less<>> callers_;
    std::string rogue_;  // may be empty
};

}  // namespace jetway::sim
