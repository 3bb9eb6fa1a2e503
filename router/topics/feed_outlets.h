// FeedOutlets: the feeds that other machines have opened to this one, as a source or as a relay.
#pragma once

#include "router/topics/publications.h"
#include "router/topics/remote_sequence.h"

namespace jetway::router::topics {

class FeedOutlets {
public:
    FeedOutlets(Context& context, Publications& publications, Sources& sources)
        : context_(context), publications_(publications), sources_(sources) {}

    void accept(const StreamTransport::Asked& asked, const envelope::StreamRequest& request);
    void apply_rules();
    void for_each(const std::function<void(Outlet&)>& visit);
    void report(Report& to) const;

private:
    class FeedOutlet;
    std::size_t& replayed_by(const std::string& machine);

    Context& context_;
    Publications& publications_;
    Sources& sources_;
    std::map<std::uint64_t, std::shared_ptr<FeedOutlet>> outlets_;
    std::uint64_t outlet_count_ = 0;
    // How many stored messages each machine's wants have visited in this second.
    std::map<std::string, std::size_t> replayed_;
    base::Instant replayed_since_{};
};

}  // namespace jetway::router::topics
