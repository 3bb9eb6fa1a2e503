// Binder: an envelope's first router. It checks what a program or this router sends, chooses the
// machine, and writes its name into the frame, as the pin. It chooses again for a call that its flow has
// released. Nothing else writes a pin.
#pragma once

#include "router/forwarding/forwarder.h"

namespace jetway::router {

class Binder final : public DeliveryOutlet {
public:
    Binder(ForwardingParts& parts, Forwarder& forwarder, Deliverer& deliverer)
        : of_(parts), forwarder_(forwarder), deliverer_(deliverer) {}

    // Takes a frame that has just come from a program.
    void receive(Connection& from, Transit& transit, const envelope::Frame& frame,
                 base::Instant now);
    // Sends an envelope that this router made. An empty `source` becomes `router@` this machine.
    // `flags` are those of a trace.
    void originate(envelope::EnvelopeFields fields, std::uint8_t flags, base::Instant now,
                   bool is_protected) override {
        originate(fields, flags, now, is_protected, {});
    }
    void originate(envelope::EnvelopeFields fields, std::uint8_t flags, base::Instant now,
                   bool is_protected, const ReportTo& report_to);
    void bind(Transit& transit, base::Instant now);
    void carry_out(Transit& transit, const Destination& to, const Decision& decision,
                   base::Instant now);
    // Tells what would happen if a service here sent an envelope to `destination` now, with enough hops
    // and room in every queue. Sticky policies read the source and the headers of `envelope`.
    Decision decide(std::string_view destination, base::Instant now,
                    const envelope::EnvelopeView* envelope = nullptr) const {
        return decide_at_first(of_.destinations.resolve(destination, envelope), destination,
                               envelope, now);
    }

private:
    bool pass(Transit& transit, const std::optional<AddressCheck::Wrong>& wrong, base::Instant now);
    void replace_answer(Connection& from, const Transit& answer, base::Instant now);
    bool repair_or_refuse(Transit& transit, base::Instant now);
    void take_answer_link(const Connection& from, Transit& answer,
                          std::shared_ptr<base::Bytes>& body, base::Instant now);
    Transit own_transit(envelope::EnvelopeFields fields, std::shared_ptr<base::Bytes>& body,
                        base::Instant now);
    void mark(Transit& transit, Sort sort);
    bool wait_behind_messages(Transit& transit, const Decision& decision, base::Instant now);
    Decision decide_at_first(const Destination& to, std::string_view text,
                             const envelope::EnvelopeView* envelope, base::Instant now) const;
    void tell_whom_asked(const Transit& request, const Destination& to,
                         const std::vector<std::string_view>& machines,
                         const std::vector<std::string_view>& absent, base::Instant now);
    void copy_to_all(Transit& transit, const Destination& to, base::Instant now);
    void send_copy(Transit& copy, const Destination& to, base::Instant now);
    bool awaits_instance(Transit& call, const Destination& to, const Release& release,
                         base::Instant now);

    Decision choose(Transit& message, const MachineEntry* avoided, base::Instant now) override;
    void send_as(Transit& message, const Decision& decision, base::Instant now) override;
    void bind_released(Transit& call, const Release& release, base::Instant now) override;
    bool has_room(const Transit& message, const Decision& decision) const override;
    void send_tagged(Transit& one, base::Instant now) override {
        one.pin == of_.options.machine ? deliverer_.receive(one, now)
                                       : forwarder_.follow_pin(one, now);
    }
    void originate_over(LinkId link, envelope::EnvelopeFields fields, base::Instant now) override;
    std::deque<WaitingQueue::Entry> take_queued(const WaitingQueue::Filter& is_wanted) override;
    std::vector<envelope::FlowTag> take_unacknowledged() override;
    Backpressure& backpressure() override { return of_.backpressure; }
    Refuser& refuser() override { return of_.refuser; }

    ForwardingParts& of_;
    Forwarder& forwarder_;
    Deliverer& deliverer_;
    std::shared_ptr<base::Bytes> repaired_body_;  // of the last envelope that had nil keys
};

}  // namespace jetway::router
