#include "router/calls/request_log.h"

namespace jetway::router {

// An id without a request may be that of `service@*`, which has any number of answers.
RequestLog::State RequestLog::state_of(Key key) const {
    bool has_end = false;
    for (std::size_t back = 1; back <= entries_.size(); ++back) {
        const Key state = entries_[(count_ - back) % entries_max] ^ key;
        if (state < ended) {
            return has_end ? ended : static_cast<State>(state);
        }
        has_end = has_end || state == ended;
    }
    return unknown;
}

bool RequestLog::take_repetition(const envelope::EnvelopeView& answer, bool is_copy) {
    if (!is_copy) {
        return may_repeat(answer) &&
               answered_by_copy_.erase(key_of(answer.destination, answer.in_reply_to)) > 0;
    }
    const Key key = key_of(answer.destination, answer.in_reply_to);
    const State state = state_of(key);
    if (state == sent_plain || state == sent_protected) {
        if (answered_by_copy_.size() >= entries_max) {
            answered_by_copy_.clear();
        }
        answered_by_copy_.insert(key);
    }
    return state == ended;
}

}  // namespace jetway::router
