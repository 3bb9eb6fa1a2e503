#include "faces/mounts/connection.h"

#include <algorithm>
#include <utility>

#include "base/utf8.h"
#include "protocols/ninep/errors.h"

namespace jetway::mounts {

namespace {

constexpr std::string_view linux_version = "9P2000.L";
constexpr std::string_view plain_version = "9P2000";
constexpr std::uint32_t least_msize = 256;
constexpr std::size_t most_tags = 0xffff;
constexpr std::size_t longest_error = 255;

base::Error malformed(std::string what) {
    return {"malformed", std::move(what)};
}

base::Instant after(base::Instant now, base::Duration wait) {
    return wait >= base::never - now ? base::never : now + wait;
}

bool ends_fid(Type request) {
    return request == Type::tclunk || request == Type::tremove;
}

// The fid that a request creates or ends.
Fid fid_of(const Message& request) {
    switch (request.type) {
        case Type::twalk:
            return request.newfid != request.fid ? request.newfid : no_fid;
        case Type::txattrwalk:
            return request.newfid;
        case Type::tattach:
        case Type::tclunk:
        case Type::tremove:
            return request.fid;
        default:
            return no_fid;
    }
}

std::uint32_t most_in_answer(const Message& request) {
    switch (request.type) {
        case Type::tread:
        case Type::treaddir:
            return request.count;
        case Type::twrite:
            return static_cast<std::uint32_t>(request.data.size());
        case Type::twalk:
            return request.names.count;
        default:
            return 0;
    }
}

bool is_error(const Message& answer) {
    return answer.type == Type::rerror || answer.type == Type::rlerror;
}

base::Error error_in(const Message& answer) {
    if (answer.type == Type::rlerror) {
        return from_number(answer.ecode);
    }
    // The words may be printed in a line of text.
    std::string words(base::utf8_prefix(answer.ename, longest_error));
    std::replace_if(
        words.begin(), words.end(), [](unsigned char c) { return c < ' '; }, ' ');
    return from_words(words);
}

// Null if the answer is valid.
const char* what_is_wrong(Type request, std::uint32_t most, const Message& answer) {
    if (is_error(answer)) {
        return nullptr;
    }
    if (answer.type != answer_of(request)) {
        return "the request was of another type";
    }
    const std::size_t amount = answer.type == Type::rwrite  ? answer.count
                               : answer.type == Type::rwalk ? answer.qids.count
                                                            : answer.data.size();
    return amount > most ? "more than was asked for" : nullptr;
}

}  // namespace

Connection::Connection(const ConnectionOptions& options) : options_(options) {
    reader_.set_most(options_.msize);
    offer(options_.offer_linux ? linux_version : plain_version);
}

void Connection::offer(std::string_view version) {
    offered_linux_ = version == linux_version;
    Message message;
    message.type = Type::tversion;
    message.msize = options_.msize;
    message.version = version;
    append_message(out_, message, Dialect::plain);
    offered_now_ = true;
}

Connection::RequestId Connection::send(Message request, Answer answer, bool necessary) {
    const char* why = nullptr;
    if (state_ != State::ready) {
        why = "there is no connection to the instance";
    } else if (!necessary && unanswered_ >= options_.requests) {
        why = "too many requests wait for the instance";
    } else if (!necessary && out_.size() + request.data.size() > options_.output) {
        why = "the instance doesn't read what it is sent";
    } else if (free_tags_.empty() && sent_.size() >= most_tags) {
        why = "the instance has not freed any tag";
    }
    if (why != nullptr) {
        const Fid fid = fid_of(request);
        if (!ends_fid(request.type) && fid != no_fid && on_fid_) {
            on_fid_(fid, false, true);
        }
        answer(base::Error{"not-sent", why});
        return 0;
    }
    Sent& sent = put(request);
    sent.answer = std::move(answer);
    ++unanswered_;
    return sent.id;
}

// Gives the request a tag and writes it.
Connection::Sent& Connection::put(Message& request) {
    if (free_tags_.empty()) {
        free_tags_.push_back(static_cast<Tag>(sent_.size()));
        sent_.emplace_back();
    }
    request.tag = free_tags_.back();
    free_tags_.pop_back();
    Sent& sent = sent_[request.tag];
    sent.id = (++requests_ << 16U) | request.tag;
    sent.type = request.type;
    sent.fid = fid_of(request);
    sent.most = most_in_answer(request);
    sent.start = taken_ + out_.size();
    append_message(out_, request, dialect_);
    new_requests_.push_back(sent.id);
    return sent;
}

Connection::Sent* Connection::find(RequestId id) {
    const std::size_t tag = id & 0xffffU;
    return id != 0 && tag < sent_.size() && sent_[tag].id == id ? &sent_[tag] : nullptr;
}

// Frees the tag.
Connection::Sent Connection::release(Tag tag) {
    Sent sent = std::exchange(sent_[tag], Sent{});
    free_tags_.push_back(tag);
    deadlines_.set(sent.id, sent.deadline, base::never);
    if (sent.abandoned) {
        --abandoned_;
    } else if (sent.type != Type::tflush) {
        --unanswered_;
    }
    return sent;
}

void Connection::cancel(RequestId request) {
    if (Sent* sent = find(request)) {
        flush(*sent);
    }
}

void Connection::flush(Sent& sent) {
    if (sent.flushing || state_ != State::ready) {
        return;
    }
    if (free_tags_.empty() && sent_.size() >= most_tags) {
        return end({"ETIMEDOUT", "the instance has not freed any tag"});
    }
    sent.flushing = true;
    const RequestId id = sent.id;
    Message request;
    request.type = Type::tflush;
    request.oldtag = static_cast<Tag>(id & 0xffffU);
    put(request).flushed = id;
}

void Connection::on_bytes(base::ByteView bytes, base::Instant now) {
    if (state_ == State::ended) {
        return;
    }
    last_heard_ = bytes.empty() ? last_heard_ : now;
    const base::Result<void> fed =
        reader_.feed(bytes, [this](base::ByteView whole) { return on_message(whole); });
    if (!fed) {
        end(fed.error());
    }
}

bool Connection::on_message(base::ByteView whole) {
    if (state_ == State::greeting) {
        on_version(whole);
        return state_ != State::ended;
    }
    // NFS-Ganesha sends Rlerror's fields under the number of Rerror.
    base::Bytes corrected;
    if (dialect_ == Dialect::linux && whole[4] == static_cast<std::uint8_t>(Type::rerror) &&
        whole.size() == message_header + 4) {
        corrected.assign(whole.begin(), whole.end());
        corrected[4] = static_cast<std::uint8_t>(Type::rlerror);
        whole = corrected;
    }
    const base::Result<Message> message = read_message(whole, dialect_);
    if (!message) {
        end(message.error());
    } else if (is_request(message->type)) {
        end(malformed(type_name(message->type) + " instead of an answer"));
    } else {
        on_answer(message->tag, *message);
    }
    return state_ != State::ended;
}

void Connection::on_version(base::ByteView whole) {
    const bool is_rlerror = whole[4] == static_cast<std::uint8_t>(Type::rlerror);
    const base::Result<Message> message =
        read_message(whole, is_rlerror ? Dialect::linux : Dialect::plain);
    if (!message) {
        return end(message.error());
    }
    if (message->tag != no_tag || (message->type != Type::rversion && !is_error(*message))) {
        return end(malformed(type_name(message->type) + " instead of Rversion"));
    }
    const std::string_view version = is_error(*message) ? "unknown" : message->version;
    const bool linux = offered_linux_ && version == linux_version;
    if (!linux && version != plain_version) {
        return offered_linux_ ? offer(plain_version)
                              : end({"EPROTO", "it speaks neither 9P2000.L nor 9P2000"});
    }
    if (message->msize < least_msize || message->msize > options_.msize) {
        return end(malformed("Rversion with msize " + std::to_string(message->msize) +
                             "; expected " + std::to_string(least_msize) + " to " +
                             std::to_string(options_.msize)));
    }
    dialect_ = linux ? Dialect::linux : Dialect::plain;
    msize_ = message->msize;
    reader_.set_most(msize_);
    state_ = State::ready;
    offered_now_ = false;
    greeting_deadline_ = base::never;
    if (on_ready_) {
        on_ready_();
    }
}

void Connection::on_answer(Tag tag, const Message& message) {
    if (tag >= sent_.size() || sent_[tag].id == 0) {
        return end(malformed(type_name(message.type) + " with a tag that is not in use"));
    }
    if (const char* wrong = what_is_wrong(sent_[tag].type, sent_[tag].most, message)) {
        return end(malformed(type_name(message.type) + ": " + wrong));
    }
    const Sent sent = release(tag);
    if (sent.type == Type::tflush) {
        return on_flushed(sent.flushed);
    }
    const bool found_all = sent.type != Type::twalk || message.qids.count == sent.most;
    tell_fid(sent, !ends_fid(sent.type) && !is_error(message) && found_all);
    if (sent.answer) {
        sent.answer(is_error(message) ? base::Result<const Message*>(error_in(message)) : &message);
    }
}

void Connection::on_flushed(RequestId flushed) {
    if (find(flushed) == nullptr) {
        return;  // it was answered before
    }
    const Sent sent = release(static_cast<Tag>(flushed & 0xffffU));
    // A flushed clunk or remove may have been carried out, or not.
    tell_fid(sent, ends_fid(sent.type));
    if (sent.answer) {
        sent.answer(error(sent.timed_out ? "ETIMEDOUT" : "EINTR"));
    }
}

void Connection::tell_fid(const Sent& sent, bool exists) const {
    if (sent.fid != no_fid && on_fid_) {
        on_fid_(sent.fid, exists, !sent.abandoned);
    }
}

void Connection::end(base::Error why) {
    if (state_ == State::ended) {
        return;
    }
    state_ = State::ended;
    why_ = std::move(why);
    out_.clear();
    new_requests_.clear();
    deadlines_ = {};
    offered_now_ = false;
    greeting_deadline_ = base::never;
    std::vector<Sent> all = std::exchange(sent_, {});
    free_tags_.clear();
    unanswered_ = abandoned_ = 0;
    std::sort(all.begin(), all.end(), [](const Sent& a, const Sent& b) { return a.id < b.id; });
    for (const Sent& sent : all) {
        if (sent.answer) {
            sent.answer(base::Error{sent.start < taken_ ? "unanswered" : "not-sent", why_.detail});
        }
    }
}

void Connection::on_deadline(base::Instant now) {
    if (greeting_deadline_ <= now) {
        return end({"ETIMEDOUT", "no answer to Tversion"});
    }
    while (const RequestId* due = deadlines_.due(now)) {
        const RequestId id = *due;
        Sent* sent = find(id);
        deadlines_.set(id, sent->deadline, base::never);
        if (sent->type == Type::tflush) {
            abandon(id);
        } else if (!sent->flushing) {
            sent->timed_out = true;
            flush(*sent);
        }
    }
    end_turn(now);
}

// Called when a Tflush was not answered in time. Answers the request that it should flush.
void Connection::abandon(RequestId flush) {
    Sent* sent = find(flush);
    sent->abandoned = true;
    ++abandoned_;
    sent = find(sent->flushed);
    if (sent == nullptr) {
        return;
    }
    if (last_heard_ <= sent->since) {
        return end({"ETIMEDOUT", "it is silent"});
    }
    if (!std::exchange(sent->abandoned, true)) {
        --unanswered_;
        ++abandoned_;
        const Answer answer = std::exchange(sent->answer, nullptr);
        answer(error(sent->timed_out ? "ETIMEDOUT" : "EINTR"));
    }
    if (abandoned_ > options_.abandoned) {
        end({"ETIMEDOUT", "it leaves too many requests and flushes unanswered"});
    }
}

void Connection::end_turn(base::Instant now) {
    for (const RequestId id : std::exchange(new_requests_, {})) {
        Sent* sent = find(id);
        if (sent == nullptr) {
            continue;  // answered already
        }
        const bool flush = sent->type == Type::tflush;
        sent->since = now;
        deadlines_.set(id, sent->deadline,
                       after(now, flush ? options_.flush_timeout : options_.request_timeout));
    }
    if (std::exchange(offered_now_, false)) {
        greeting_deadline_ = after(now, options_.greeting_timeout);
    }
}

base::Instant Connection::next_deadline() const {
    return std::min(greeting_deadline_, deadlines_.next());
}

base::Bytes Connection::take_output() {
    taken_ += out_.size();
    return std::exchange(out_, {});
}

}  // namespace jetway::mounts
