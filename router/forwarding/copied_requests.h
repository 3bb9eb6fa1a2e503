// CopiedRequests: the requests of which some router has sent a copy along another route.
//
// The original can be refused at one machine while the copy runs at another. So the router that makes
// a copy tells the router that expects the answer, and that one corrects the error's code.
//
// A notice can be late or lost. Only `notRun` proves that no handler runs, and Refuser sets that.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "router/calls/calls.h"
#include "router/forwarding/duplicate_watch.h"

namespace jetway::router {

class CopiedRequests {
public:
    // All of these must outlive this object.
    CopiedRequests(const Options& options, const RouteTable& table, Calls::Outlet& outlet)
        : options_(options), table_(table), outlet_(outlet) {}

    // Call it for each envelope that is taken back from a link, and then send_notices().
    void on_taken_back(Transit copy, base::Instant now);
    void send_notices(base::Instant now);
    void take_notice(const envelope::EnvelopeView& view, base::Instant now);

    // Returns a new body if the answer is a router's error which denies that a copied request has run.
    std::shared_ptr<base::Bytes> corrected(const envelope::EnvelopeView& answer, base::Instant now);
    bool contains(const envelope::RequestKey& request, base::Instant now) {
        return !empty() && keys_.contains(request.hash(), now);
    }
    bool empty() const { return keys_.empty(); }

private:
    struct Notice {
        std::uint32_t requests = 0;
        base::Bytes pairs;
    };

    void tell(const MachineEntry* machine, const envelope::EnvelopeView& request,
              base::Instant now);

    const Options& options_;
    const RouteTable& table_;
    Calls::Outlet& outlet_;
    RecentDigests keys_;
    std::map<std::string, Notice> unsent_;  // by machine
};

}  // namespace jetway::router
