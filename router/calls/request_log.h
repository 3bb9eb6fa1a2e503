// RequestLog: the latest requests that have left this machine, and which of them have ended. Nearly
// all entries are never read, so a request and its answer each only append a number.
//
// It lets a flow leave a request alone that is answered or cancelled. It also finds the second of an
// answer and its copy, which a stalled link can both deliver. A request that it has forgotten counts
// as open.
#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "envelope/envelope.h"
#include "envelope/request_key.h"

namespace jetway::router {

class RequestLog {
public:
    // The receiver of other senders' answers may get the same id from each of them.
    void on_sent(const envelope::EnvelopeView& request, std::string_view source,
                 bool is_protected) {
        if (request.id.empty() || !(request.reply_to.empty() || request.reply_to == source)) {
            return;
        }
        const Key key = key_of(source, request.id);
        if (!answered_by_copy_.empty()) {
            answered_by_copy_.erase(key);
        }
        append(key | (is_protected ? sent_protected : sent_plain));
    }
    void on_ended(std::string_view answer_to, base::ByteView id) {
        if (!entries_.empty()) {
            append(key_of(answer_to, id) | ended);
        }
    }
    // Call it before on_ended(). Returns true if the answer has been here before.
    bool take_repetition(const envelope::EnvelopeView& answer, bool is_copy);
    bool may_repeat(const envelope::EnvelopeView& answer) const {
        return !answered_by_copy_.empty() &&
               answered_by_copy_.contains(key_of(answer.destination, answer.in_reply_to));
    }

    bool has_ended(std::string_view answer_to, base::ByteView id) const {
        return state_of(key_of(answer_to, id)) == ended;
    }
    // True if the request is open, and has left without a tunnel.
    bool awaits_plain_answer(const envelope::EnvelopeView& answer) const {
        return state_of(key_of(answer.destination, answer.in_reply_to)) == sent_plain;
    }

private:
    using Key = std::uint64_t;  // an entry has its State in the low bits
    enum State : std::uint8_t { unknown, sent_plain, sent_protected, ended };
    static constexpr std::size_t entries_max = 65'536;

    static Key key_of(std::string_view answer_to, base::ByteView id) {
        return envelope::RequestKey(answer_to, id).hash() & ~Key{ended};
    }
    void append(Key entry) {
        if (entries_.size() < entries_max) {
            entries_.push_back(entry);
        } else {
            entries_[count_ % entries_max] = entry;
        }
        ++count_;
    }
    State state_of(Key key) const;

    std::vector<Key> entries_;
    std::size_t count_ = 0;
    std::set<Key> answered_by_copy_;  // their originals may still come
};

}  // namespace jetway::router
