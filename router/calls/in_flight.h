// InFlight: the requests whose policy has to know when and how they are answered.
//
// It finds a request by its `id` and the address that its answer goes to. It sees the answer if this
// router is the first or the last one on the answer's way. Otherwise the request ends with a
// notice of the instance's router, or after request_timeout.
// At most 65,536 requests are counted. If there are more, choices may be less good.
#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "envelope/envelope.h"
#include "envelope/request_key.h"
#include "router/table/service_balance.h"

namespace jetway::router {

class InFlight {
public:
    static constexpr std::size_t most = 65'536;
    static constexpr std::size_t most_of_one = 4'096;  // whose answers go to the same address
    static constexpr std::size_t longest_id = 64;      // bytes; others aren't counted

    // What InFlight does when a request isn't answered in time.
    enum class Late : std::uint8_t {
        failed,    // the instance has failed
        told,      // the same, and on_deadline() returns the request, so that the caller is told
        given_up,  // the caller had a shorter timeout than usual: nobody's failure
    };
    struct Request {
        std::shared_ptr<ServiceBalance> service;
        std::string machine{};              // of the instance
        terminal::TerminalId terminal = 0;  // its connection if it is on this machine
        // A number for the sender if the answer must come back through this router, else 0. Then the
        // breakers learn how the request ended.
        std::uint64_t caller = 0;
        base::Instant began{};
        Late late = Late::failed;
        std::uint32_t version = 0;  // services::version_number()
        // A streamed call outlasts its timeout. It is then no load any more, but its result counts.
        bool is_streamed = false;
        // Its answer may not return to its sender's machine. Several of these can have one id.
        bool is_hairpin = false;
        std::shared_ptr<const std::string> sender{};  // the machine to tell of the answer
    };
    // Call it when a request is sent to an instance. One that is in flight already is moved to the
    // new instance.
    void began(std::string_view answer_to, base::ByteView id, base::Instant expires,
               Request request);
    // Call it when an answer to `in_reply_to` goes to `destination`. Answers to requests that
    // aren't in flight are ignored.
    void ended(std::string_view destination, base::ByteView in_reply_to, bool good = true,
               base::Instant now = {}, std::string_view source = {}, terminal::TerminalId from = 0);
    // Call it for every envelope that may be an answer.
    void note_answer(const envelope::EnvelopeView& envelope, base::Instant now,
                     terminal::TerminalId from = 0) {
        if (!empty() && !envelope.in_reply_to.empty()) {
            ended(envelope.destination, envelope.in_reply_to,
                  envelope.error.empty() || !is_failure(envelope.error), now, envelope.source,
                  from);
        }
    }
    // The hairpins of other machines that were answered here, and the same at the sender's router.
    struct Answered {
        std::string answer_to;
        base::Bytes id;  // raw
        std::string service;
        std::string sender;
    };
    std::vector<Answered> take_answered() {
        answered_at_ = base::never;
        return std::exchange(answered_, {});
    }
    void on_answered(const envelope::RequestKey& key, std::string_view service,
                     std::string_view machine, base::Instant now);

    struct Expired {
        std::string answer_to;
        base::Bytes id;  // raw
        std::string service;
    };
    std::vector<Expired> on_deadline(base::Instant now);
    // It may be too early, if the request that would have expired first has been answered.
    base::Instant next_deadline() const { return std::min(next_expiry_, answered_at_); }

    // True if the instance could not do its work. Other errors are answers that it gives on purpose.
    static bool is_failure(base::ByteView error);

    bool empty() const { return size() == 0; }
    std::size_t size() const { return entries_.size() - free_.size(); }
    std::uint64_t uncounted() const { return uncounted_; }  // since the start
    bool has_news() const { return has_reports() || !answered_.empty(); }
    // The breakers that have opened since the last call.
    bool has_reports() const { return !reports_.empty(); }
    std::vector<base::Report> take_reports() { return std::exchange(reports_, {}); }

private:
    using Index = std::uint32_t;
    static constexpr Index none = UINT32_MAX;

    // An entry is used again with the capacity of its texts, so a request allocates nothing.
    struct Entry {
        std::string answer_to;
        base::Bytes id;
        std::uint64_t hash = 0;
        Index next = none;  // in its bucket
        Request request;
        bool is_load = true;
    };

    Index& bucket_of(std::uint64_t hash) { return buckets_[(hash >> 40U) & (buckets_.size() - 1)]; }
    Index find(const envelope::RequestKey& key, std::uint64_t hash);
    Index oldest_hairpin(Index first, std::string_view machine, terminal::TerminalId from) const;
    void end_hairpin(Index index, bool good, base::Instant now);
    bool has_room_for(std::string_view answer_to);
    Index take_free();
    void end(Index index, bool good, base::Instant now);
    void judge(const Request& request, bool good, base::Instant now);

    std::vector<Entry> entries_;
    std::vector<base::Instant> expiries_;  // of `entries_`; `never` for those that are free
    std::vector<Index> free_;
    std::vector<Index> buckets_;  // their number is a power of two
    base::Instant next_expiry_ = base::never;
    // The requests of each address. It is empty unless there are so many that one may have too many.
    std::unordered_map<std::string, std::size_t> by_sender_;
    std::uint64_t uncounted_ = 0;
    std::vector<base::Report> reports_;
    std::vector<Answered> answered_;
    base::Instant answered_at_ = base::never;
};

}  // namespace jetway::router
