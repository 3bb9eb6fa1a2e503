// StreamTransport: carries the messages of this router's byte streams: over links, through tunnels,
// over direct links, or to this machine itself.
//
// Protected streams have a streams::Streams of their own, whose messages travel only through tunnels,
// direct links and private links. So nothing that a relay sends can reach them.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "router/forwarding/stream_forwarder.h"
#include "router/links/tunnels.h"
#include "router/streams/streams.h"

namespace jetway::router {

class StreamTransport {
public:
    // All references must outlive this object. `now` is the router's time.
    StreamTransport(const Options& options, const gossip::Gossip& gossip, const Paths& paths,
                    StreamForwarder& links, Tunnels& tunnels, const base::Instant& now,
                    base::Random random);

    streams::Streams& of(bool is_protected) { return is_protected ? protected_ : open_; }
    const streams::Streams& of(bool is_protected) const {
        return is_protected ? protected_ : open_;
    }
    void reconfigure();

    void on_link_frame(const envelope::Frame& frame) {
        open_.on_message(frame.body, frame.owner, now_);
    }
    // `machine` is at the other end of the tunnel, the direct link or the private link.
    void on_tunnel_frame(std::string_view machine, const envelope::Frame& frame);
    void on_direct_up(std::string_view machine);
    // Notes bytes of a program, to or from a machine. take_use() returns them by machine.
    void note_use(const std::string& machine, std::size_t bytes) {
        if (options_.direct_links && machine != options_.machine) {
            use_[machine] += bytes;
        }
    }
    std::map<std::string, std::size_t> take_use() { return std::exchange(use_, {}); }
    void on_way(std::string_view machine, StreamForwarder::WayNews news);
    // Messages may be lost. With `failure`, there will be no other tunnel soon.
    void on_tunnel_down(std::string_view machine, const base::Error* failure);
    // Breaks all streams with a machine.
    void cut_off(std::string_view machine, const base::Error& why);

    // A stream that another machine has opened, or this one to itself.
    struct Asked {
        streams::StreamId stream = 0;
        std::string machine;
        base::Bytes request;
        bool is_protected = false;
    };
    // Call both in each turn, in this order.
    std::vector<Asked> take_asked();
    void turn();

    bool has_news() const { return !local_.empty() || !asked_.empty(); }
    bool is_idle() const { return !has_news() && open_.is_idle() && protected_.is_idle(); }
    base::Instant next_deadline() const {
        return std::min(open_.next_deadline(), protected_.next_deadline());
    }
    std::size_t size() const { return open_.size() + protected_.size(); }
    // Messages in a tunnel that name another machine as their sender.
    std::uint64_t forged() const { return forged_; }

private:
    struct Carrier final : streams::Carrier {
        Carrier(StreamTransport& owner, bool uses_tunnels)
            : of(owner), is_protected(uses_tunnels) {}
        Sent send(std::string_view machine, base::ByteView head, base::ByteView bytes,
                  const std::shared_ptr<base::Bytes>* owner) override;
        bool has_sound_route(std::string_view machine) const override {
            return of.links_.has_sound_route(machine);
        }
        streams::PathTraits path_to(std::string_view machine) const override {
            return of.links_.path_to(machine, is_protected);
        }

        StreamTransport& of;
        bool is_protected;
    };
    struct LocalMessage {
        std::shared_ptr<base::Bytes> bytes;
        bool is_protected = false;
    };

    streams::Streams::OnOpen queue_asked(bool is_protected);

    const Options& options_;
    const gossip::Gossip& gossip_;
    const Paths& paths_;
    StreamForwarder& links_;
    Tunnels& tunnels_;
    const base::Instant& now_;
    std::deque<LocalMessage> local_;
    std::vector<Asked> asked_;
    std::map<std::string, std::size_t> use_;
    std::uint64_t forged_ = 0;
    Carrier over_links_{*this, false};
    Carrier through_tunnels_{*this, true};
    streams::Streams open_;
    streams::Streams protected_;
};

}  // namespace jetway::router
