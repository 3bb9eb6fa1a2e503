#include "router/stream_ends/stream_transport.h"

#include <utility>

#include "router/streams/message.h"

namespace jetway::router {

StreamTransport::StreamTransport(const Options& options, const gossip::Gossip& gossip,
                                 const Paths& paths, StreamForwarder& links, Tunnels& tunnels,
                                 const base::Instant& now, base::Random random)
    : options_(options),
      gossip_(gossip),
      paths_(paths),
      links_(links),
      tunnels_(tunnels),
      now_(now),
      open_(options.streams, options.machine, over_links_, queue_asked(false),
            base::Random(random.next())),
      protected_(options.streams, options.machine, through_tunnels_, queue_asked(true),
                 base::Random(random.next())) {
    open_.share_limits_with(protected_);
    protected_.share_limits_with(open_);
    protected_.set_nested();
}

streams::Streams::OnOpen StreamTransport::queue_asked(bool is_protected) {
    return [this, is_protected](streams::StreamId stream, std::string_view machine,
                                base::ByteView request) {
        asked_.push_back(
            {stream, std::string(machine), {request.begin(), request.end()}, is_protected});
    };
}

void StreamTransport::reconfigure() {
    open_.set_options(options_.streams);
    protected_.set_options(options_.streams);
}

streams::Carrier::Sent StreamTransport::Carrier::send(std::string_view machine, base::ByteView head,
                                                      base::ByteView bytes,
                                                      const std::shared_ptr<base::Bytes>* owner) {
    if (machine == of.options_.machine) {
        const auto message = std::make_shared<base::Bytes>();
        message->reserve(head.size() + bytes.size());
        base::append(*message, head);
        base::append(*message, bytes);
        of.local_.push_back({message, is_protected});
        return Sent::yes;
    }
    if (!of.paths_.stream_needs_tunnel(machine, is_protected)) {
        return of.links_.send(machine, head, bytes, owner, of.now_, is_protected);
    }
    return of.gossip_.selected(machine) != nullptr
               ? of.tunnels_.send(machine, head, bytes, owner, of.now_)
               : Sent::no_way;
}

// The message names its sender, and streams believe that.
void StreamTransport::on_tunnel_frame(std::string_view machine, const envelope::Frame& frame) {
    const std::optional<streams::Message> message = streams::read_message(frame.body, nullptr);
    if (message && message->machine == machine) {
        protected_.on_message(frame.body, frame.owner, now_);
    } else {
        ++forged_;
    }
}

void StreamTransport::on_direct_up(std::string_view machine) {
    open_.on_way_changed(machine, now_, true);
    protected_.on_way_changed(machine, now_, true);
}

void StreamTransport::on_way(std::string_view machine, StreamForwarder::WayNews news) {
    for (streams::Streams* all : {&open_, &protected_}) {
        if (news == StreamForwarder::WayNews::changed) {
            all->on_way_changed(machine, now_);
        } else if (news == StreamForwarder::WayNews::suspect) {
            all->on_way_suspect(machine, now_);
        }
    }
}

void StreamTransport::on_tunnel_down(std::string_view machine, const base::Error* failure) {
    if (!paths_.stream_needs_tunnel(machine, true)) {
        return;
    }
    if (failure != nullptr && failure->code == "no-route") {
        protected_.on_way_failed(machine, *failure, now_);
    } else if (failure != nullptr) {
        protected_.break_all(machine, *failure);
    } else {
        protected_.on_way_changed(machine, now_);
    }
}

void StreamTransport::cut_off(std::string_view machine, const base::Error& why) {
    open_.break_all(machine, why);
    protected_.break_all(machine, why);
}

std::vector<StreamTransport::Asked> StreamTransport::take_asked() {
    for (; !local_.empty(); local_.pop_front()) {
        const LocalMessage& message = local_.front();
        of(message.is_protected).on_message(*message.bytes, &message.bytes, now_);
    }
    return std::exchange(asked_, {});
}

void StreamTransport::turn() {
    if (protected_.size() > 0 || !protected_.is_idle() || protected_.next_deadline() <= now_) {
        protected_.turn(now_);
    }
    open_.turn(now_);
}

}  // namespace jetway::router
