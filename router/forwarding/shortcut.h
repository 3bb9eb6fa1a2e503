// Shortcut: the fast path for the usual envelope, which is small and untraced, while nothing is congested.
// It takes a third of the instructions of the general path. It has no rules of its own: it asks Decider
// for a policy's choice, and remembers the verdict of AccessCheck with the destination.
//
// Promises: it either does exactly what the general path would do, or changes nothing. The test
// suite sim.shortcut runs the same meshes with and without it.
#pragma once

#include "router/forwarding/message_run.h"
#include "router/forwarding/parts.h"

namespace jetway::router {

class Shortcut {
public:
    explicit Shortcut(ForwardingParts& parts) : of_(parts) {}

    // Returns false if it has done nothing.
    bool take(Connection& from, const envelope::Frame& frame, base::Instant now);
    // Call it after each read, and for each frame that isn't an envelope.
    void end_run() { run_.is_on = false; }

private:
    struct Leaving;
    struct Way;
    bool from_view(Connection& from, const envelope::Frame& frame,
                   const envelope::EnvelopeView& view, base::Instant now);
    template <bool HasExtras>
    bool from_service(Connection& from, const envelope::Frame& frame,
                      const envelope::EnvelopeView& view, const Destinations::Slot& to,
                      base::Instant now);
    template <bool HasExtras>
    bool to_here(const Connection& from, const envelope::Frame& frame,
                 const envelope::EnvelopeView& view, const Destinations::Slot& to,
                 base::Instant now);
    bool from_flow(Connection& from, const envelope::Frame& frame, base::Instant now);
    bool continue_outflow(Connection& from, const envelope::Frame& frame, base::Instant now);
    bool continue_inflow(const envelope::Frame& frame, base::Instant now);
    bool onward(const envelope::Frame& frame, base::Instant now);
    bool with_other_keys(Connection& from, const envelope::Frame& frame, base::Instant now);
    bool ask_policy(const envelope::EnvelopeView& view, const Destinations::Slot& to, bool is_first,
                    base::Instant now);
    bool is_admitted(const envelope::EnvelopeView& view, const Destinations::Slot& to, Way& way);
    bool check_addresses(const envelope::EnvelopeView& view, const Destinations::Slot& to,
                         const Way& way);
    bool follow_call(const envelope::EnvelopeView& view, const Destinations::Slot& to,
                     const Way& way);
    void note_passed(const Connection& from, const envelope::EnvelopeView& view,
                     const Destinations::Slot& to, base::Instant now);
    bool forward_quickly(Leaving frame, const MachineEntry& machine, Neighbour* next,
                         base::Instant now);
    Connection* taker_for(const Destinations::Slot& to, bool has_policy, std::uint32_t turns);
    template <bool HasExtras>
    bool deliver_quickly(Leaving frame, const envelope::EnvelopeView& view,
                         const Destinations::Slot& to, Connection& taker, base::Instant now);

    ForwardingParts& of_;
    base::Bytes tagged_;                           // a small message with its tag, or its beginning
    const envelope::FlowTag* arriving_ = nullptr;  // of the message that is on the shortcut
    const envelope::Frame* arriving_frame_ = nullptr;  // the same, with that tag
    MessageRun run_;
    base::Bytes source_head_;  // of the envelope that the shortcut adds a source to
    Decision by_policy_;       // for the envelope that is on the shortcut
};

}  // namespace jetway::router
