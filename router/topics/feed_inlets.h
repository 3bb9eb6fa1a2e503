// FeedInlets: the feeds that this router has opened. Sequences with the same FeedKey share one, and it
// ends with its last want.
#pragma once

#include "router/topics/feed_stream.h"
#include "router/topics/sequence.h"

namespace jetway::router::topics {

// A sequence whose messages come from a feed.
class FedSequence : public Sequence {
public:
    using Sequence::Sequence;

    virtual Start resume_at() const = 0;
    virtual void on_message(const MessagePtr& message, Missed missed) = 0;
    virtual void on_horizon(std::uint64_t serial) = 0;
    virtual void on_want_ended(const base::Error& why) = 0;

    base::LocalPtr<const Origin> origin;
};

class FeedInlets;

class FeedInlet final : public Task {
public:
    FeedInlet(Context& context, FeedInlets& all, const FeedKey& key);

    const FeedKey& key() const { return stream_.key; }
    bool is_open() const { return stream_.opened_at && !stream_.ended; }
    // The sequence must cancel() its want before it is destroyed, unless the want has ended.
    std::uint64_t want(FedSequence& sequence);
    void cancel(std::uint64_t want);
    void run() override;

private:
    friend class FeedInlets;
    void on_record(const Record& record);
    void on_message(const Record& record);
    void send_wants();

    Context& context_;
    FeedInlets& all_;
    FeedStream stream_;
    base::Instant began_at_;
    std::map<std::uint64_t, FedSequence*> wants_;
    std::uint64_t want_count_ = 0;
    std::uint64_t wants_sent_ = 0;
};

class FeedInlets {
public:
    explicit FeedInlets(Context& context) : context_(context) {}

    FeedInlet& to(const FeedKey& key);
    void apply_rules();

private:
    friend class FeedInlet;

    Context& context_;
    std::map<FeedKey, std::shared_ptr<FeedInlet>> inlets_;
};

}  // namespace jetway::router::topics
