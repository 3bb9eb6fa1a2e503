// The tags, receipts and reports of flows. The bytes are read in each format, or they steer messages
// between two routers, which get any receipt, probe and PROGRESS about their real flows. Net checks
// that every envelope stays accounted for, and that time can pass.
#include "envelope/packer.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/net.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

using envelope::Fate;

base::Bytes packed_receipt(const envelope::Receipt& receipt) {
    base::Bytes bytes;
    envelope::append_receipt(bytes, receipt);
    return bytes;
}

void read_flow_formats(base::ByteView bytes) {
    static_cast<void>(envelope::read_progress(bytes));
    static_cast<void>(envelope::read_probe(bytes));
    if (const auto receipt = envelope::read_receipt(bytes)) {
        const auto again = envelope::read_receipt(packed_receipt(*receipt));
        ensure(again && packed_receipt(*again) == packed_receipt(*receipt),
               "a receipt comes back as it was");
    }
    const auto tagged = envelope::read_flow_tag(bytes);
    ensure(!tagged || (within(tagged->body, bytes) && envelope::may_have_flow_tag(bytes)),
           "the quick test finds every tag");
    envelope::EnvelopeView view;
    if (envelope::read_envelope(bytes, view) != nullptr) {
        return;
    }
    if (const auto link = envelope::find_answer_link(bytes)) {
        const base::Bytes plain = envelope::without_answer_link(bytes, view, *link);
        envelope::EnvelopeView rest;
        ensure(envelope::read_envelope(plain, rest) == nullptr && same_bytes(rest.data, view.data),
               "an answer without its link has the same data");
    }
}

std::vector<Fate> any_fates(Input& input) {
    const auto error = std::make_shared<const envelope::ErrorFields>(
        envelope::ErrorFields{"no-instance", "why", "b", {}});
    std::vector<Fate> fates(input.below(3));
    for (Fate& fate : fates) {
        fate = {1 + input.below(12), input.byte() < 240 ? 1 + input.below(4) : UINT32_MAX,
                static_cast<Fate::Kind>(input.below(6)), error};
    }
    return fates;
}

class SteeredFlows {
public:
    SteeredFlows() {
        net_.add("a", {"b"}, {});
        net_.add("b", {}, {});
        for (const char* service : {"app", "sink"}) {
            const std::size_t peer = net_.add_peer(net_.peers(), {service});
            net_.peer(peer).has_flows = true;
            net_.connect(peer);
        }
        pass(std::chrono::seconds(1));
        send(0);
        pass(std::chrono::milliseconds(20));
        ensure(!delivery(1).inflows().all().empty(), "the first message opens a flow");
    }

    void step(Input& input) {
        const std::size_t action = input.below(12);
        const std::size_t node = input.below(2);
        if (action < 3) {
            send(input.byte());
        } else if (action == 3) {
            input.byte() % 2 == 0 ? net_.connect(node) : net_.hang_up(node);
        } else if (action == 4) {
            net_.kill(node);
            net_.start(node);
        } else if (action == 5) {
            pass(std::chrono::seconds(input.below(24)));
        } else {
            for (std::size_t one = 0; one < 2; ++one) {
                for (const auto& [id, flow] : delivery(one).inflows().all()) {
                    known_.insert(id);
                }
            }
            // The fuzzer can't guess a random id.
            const envelope::FlowId flow =
                *std::next(known_.begin(), static_cast<std::ptrdiff_t>(input.below(known_.size())));
            action < 9    ? report(node, flow, input)
            : action < 11 ? confirm(node, flow, input)
                          : probe(node, flow, input);
        }
        pass(std::chrono::milliseconds(20));
    }

private:
    router::Delivery& delivery(std::size_t node) {
        return const_cast<router::Delivery&>(net_.node(node).router->forwarding().delivery);
    }
    void pass(base::Duration time) {
        net_.settle(100);
        net_.pass(time);
        net_.settle(100);
        for (const auto& [id, flow] : delivery(1).inflows().all()) {
            known_.insert(id);
        }
    }

    void send(std::uint8_t choice) {
        envelope::EnvelopeFields message;
        message.destination = choice % 4 == 1 ? "sink@b" : choice % 4 == 2 ? "app" : "sink";
        message.reply_to = choice / 4 % 2 == 1 ? "app" : "";
        base::Bytes body;
        envelope::append_envelope(body, message);
        net_.say(choice / 8 % 2, envelope::Kind::envelope, body, envelope::flag::settles);
    }

    void report(std::size_t peer, envelope::FlowId flow, Input& input) {
        base::Bytes body;
        envelope::Packer packer(body);
        packer.map(5).text("flows").array(1).array(6).text(envelope::FlowPart{flow}.name());
        packer.number(input.below(12)).number(input.below(12)).array(1).number(input.below(12));
        envelope::append_fates(body, any_fates(input));
        packer.number(input.below(8)).text("ahead").number(input.below(4));
        packer.text("read").number(input.below(4)).text("whole").boolean(input.below(2) == 0);
        packer.text("closing").boolean(input.below(4) == 0);
        net_.say(peer, envelope::Kind::progress, body);
    }

    void confirm(std::size_t node, envelope::FlowId flow, Input& input) {
        const std::uint8_t marks = input.byte();
        const auto has = [marks](unsigned bit) { return (marks >> bit & 1U) != 0; };
        envelope::Receipt receipt{.flow = flow,
                                  .received = static_cast<envelope::FlowNumber>(input.below(12)),
                                  .is_awaited = has(0),
                                  .is_in_doubt = has(1),
                                  .is_restored = has(2),
                                  .is_unknown = has(3) && has(4),
                                  .is_bounce = has(5) && has(4),
                                  .fates = any_fates(input)};
        if (has(6)) {
            receipt.gap = static_cast<std::uint8_t>(input.below(3));
        }
        if (has(7)) {
            receipt.closed = std::make_shared<const envelope::ErrorFields>(
                envelope::ErrorFields{"no-route", "why", "b", {}});
        }
        delivery(node).outflows().on_receipt(receipt, net_.node(1 - node).name, router::Trust::link,
                                             net_.now());
    }

    void probe(std::size_t node, envelope::FlowId id, Input& input) {
        const auto number = [&] { return static_cast<envelope::FlowNumber>(input.below(12)); };
        router::Inflows& inflows = delivery(node).inflows();
        if (router::Inflow* flow = inflows.find(id); flow != nullptr && !flow->is_local) {
            inflows.on_probe(*flow, {id, number()}, {number(), number(), true}, net_.now());
        }
    }

    Net net_;
    std::set<envelope::FlowId> known_;
};

}  // namespace

void flows(base::ByteView bytes) {
    Input input(bytes);
    if (input.last() % 4 == 0) {
        return read_flow_formats(input.bytes(bytes.size()));
    }
    SteeredFlows steered;
    for (int steps = 0; steps < 60 && !input.empty(); ++steps) {
        steered.step(input);
    }
}

}  // namespace jetway::fuzz
