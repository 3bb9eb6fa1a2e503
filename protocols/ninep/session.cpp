#include "protocols/ninep/session.h"

#include <algorithm>

namespace jetway::ninep {

namespace {

constexpr std::uint32_t least_msize = 256;
constexpr std::string_view plain_version = "9P2000";
constexpr std::string_view linux_version = "9P2000.L";

// A version may have suffixes that we don't know, as in "9P2000.L.x".
std::optional<Dialect> dialect_of(std::string_view version) {
    const auto begins = [version](std::string_view with) {
        return version == with || (version.starts_with(with) && version[with.size()] == '.');
    };
    if (begins(linux_version)) {
        return Dialect::linux;
    }
    return begins(plain_version) ? std::optional(Dialect::plain) : std::nullopt;
}

}  // namespace

Session::Request::Request(Session& session, const Message& message, std::size_t length)
    : tag(message.tag), type(message.type), fid(message.fid), size(length), session_(&session) {}

void Session::Request::run_in_background() {
    if (session_ != nullptr) {
        session_->unblock(*this, &FidState::background);
    }
}

void Session::Request::pipeline() {
    if (session_ != nullptr) {
        session_->unblock(*this, &FidState::pipelined);
    }
}

void Session::Request::on_flush(std::function<void()> on_flush) {
    if (session_ == nullptr) {
        on_flush();
    } else {
        on_flush_ = std::move(on_flush);
    }
}

Message Session::Request::answer() const {
    Message message;
    message.type = answer_of(type);
    message.tag = tag;
    return message;
}

Session::Session(const SessionLimits& limits, OnAttach on_attach, SessionCounters& counters)
    : limits_(limits), on_attach_(std::move(on_attach)), counters_(counters) {
    reader_.set_most(msize_);
}

Session::~Session() {
    reset();
}

void Session::on_bytes(base::ByteView bytes) {
    if (broken_) {
        return;
    }
    if (!wants_input()) {
        return reader_.keep(bytes);
    }
    const base::Result<void> fed = reader_.feed(
        bytes, [this](base::ByteView whole) { return on_message(whole) && wants_input(); });
    if (!fed && !broken_) {
        ++counters_.malformed;
        broken_ = fed.error();
    }
    destroy_files();
}

base::Bytes Session::take_output() {
    destroy_files();
    base::Bytes taken = std::exchange(out_, {});
    if (reader_.held() > 0 && !broken_) {
        on_bytes({});
    }
    return taken;
}

bool Session::on_message(base::ByteView whole) {
    const auto type = static_cast<Type>(whole[4]);
    const auto tag = static_cast<Tag>(whole[5] | (whole[6] << 8U));
    if (!versioned_ && type != Type::tversion) {
        ++counters_.malformed;
        broken_ = error("EPROTO", "the first message must be Tversion, not " + type_name(type));
        return false;
    }
    ++counters_.requests;
    const base::Result<Message> message = read_message(whole, dialect_);
    if (!message || !is_request(type)) {
        ++counters_.malformed;
        put_error(tag, error("EINVAL", message ? type_name(type) + " is not a request"
                                               : message.error().detail));
    } else if (type == Type::tversion) {
        on_version(*message);
    } else if (requests_.find(tag) != requests_.end()) {
        put_error(tag, error("EINVAL", "that tag is in use"));
    } else if (type == Type::tflush) {
        on_flush(*message);
    } else if (type == Type::tauth) {
        put_error(tag, error("ENOENT"));  // no authentication is needed
    } else {
        begin(*message, whole);
    }
    return !broken_;
}

void Session::on_version(const Message& message) {
    reset();
    versioned_ = false;
    if (message.msize < least_msize) {
        return put_error(message.tag,
                         error("EINVAL", "msize must be at least " + std::to_string(least_msize)));
    }
    Message answer;
    answer.type = Type::rversion;
    answer.tag = message.tag;
    answer.msize = std::min(message.msize, limits_.msize);
    answer.version = "unknown";
    if (const std::optional<Dialect> dialect = dialect_of(message.version)) {
        versioned_ = true;
        dialect_ = *dialect;
        msize_ = answer.msize;
        reader_.set_most(msize_);
        answer.version = *dialect == Dialect::linux ? linux_version : plain_version;
    }
    put(answer);
}

void Session::reset() {
    const std::map<Tag, RequestPtr> requests = std::exchange(requests_, {});
    std::map<Fid, FidState> fids = std::exchange(fids_, {});
    held_ = 0;
    for (const auto& [tag, request] : requests) {
        destroy_later(std::move(request->start));
        request->abandon();
        if (const std::function<void()> on_flush = request->take_on_flush()) {
            on_flush();
        }
    }
    for (auto& [fid, state] : fids) {
        destroy_later(std::move(state.file));
    }
}

// Rflush comes after the answer of the flushed request, if that is still answered. See flush(5).
void Session::on_flush(const Message& message) {
    ++counters_.flushed;
    auto found = requests_.find(message.oldtag);
    if (found != requests_.end() && found->second->type == Type::tflush) {
        found = requests_.find(found->second->flushing);
    }
    if (found == requests_.end()) {
        Message answer;
        answer.type = Type::rflush;
        answer.tag = message.tag;
        return put(answer);
    }
    if (requests_.size() >= 2 * limits_.requests) {
        ++counters_.refused;
        broken_ = error("EAGAIN", "too many flushes at once");
        return;
    }
    const RequestPtr request = found->second;
    const RequestPtr flush = std::make_shared<Request>(*this, message, 0);
    flush->flushing = request->tag;
    requests_.emplace(message.tag, flush);
    request->flushes.push_back(message.tag);
    if (const std::function<void()> on_flush = request->take_on_flush()) {
        request->flushed = true;
        on_flush();
    }
    if (!request->flushed && !request->irrevocable) {
        finish(request);
    }
}

void Session::begin(const Message& message, base::ByteView whole) {
    if (requests_.size() >= limits_.requests) {
        ++counters_.refused;
        return put_error(message.tag,
                         error("EAGAIN", "too many requests at once on this connection"));
    }
    FidState* state = state_of(message.fid);
    if (message.type != Type::tattach && state == nullptr) {
        return put_error(message.tag, error("EBADF"));
    }
    const RequestPtr request = std::make_shared<Request>(*this, message, whole.size());
    requests_.emplace(message.tag, request);
    held_ += request->size;
    if (message.type == Type::tattach) {
        run(request, message);
    } else if (!state->can_start(message.type) || !state->waiting.empty()) {
        request->bytes.assign(whole.begin(), whole.end());
        state->waiting.push_back(request);
    } else {
        state->current = request;
        run(request, message);
    }
}

void Session::unblock(const Request& request, std::vector<RequestPtr> FidState::*list) {
    FidState* state = state_of(request.fid);
    if (state != nullptr && state->current.get() == &request) {
        (state->*list).push_back(std::exchange(state->current, nullptr));
        start_waiting(request.fid);
    }
}

void Session::start_waiting(Fid fid) {
    FidState* state = state_of(fid);
    if (state == nullptr || std::exchange(state->starting, true)) {
        return;
    }
    while (state != nullptr && !state->waiting.empty() &&
           state->can_start(state->waiting.front()->type)) {
        const RequestPtr request = state->waiting.front();
        state->waiting.pop_front();
        state->current = request;
        const base::Bytes bytes = std::exchange(request->bytes, {});
        run(request, *read_message(bytes, dialect_));
        state = state_of(fid);
    }
    if (state != nullptr) {
        state->starting = false;
    }
}

File* Session::file_of(Fid fid) {
    FidState* state = state_of(fid);
    return state != nullptr ? state->file.get() : nullptr;
}

Session::FidState* Session::state_of(Fid fid) {
    const auto found = fids_.find(fid);
    return found != fids_.end() ? &found->second : nullptr;
}

bool Session::reserve(const RequestPtr& request, Fid fid) {
    if (fid == no_fid || fids_.find(fid) != fids_.end()) {
        answer(request, error("EBADF", "fid already in use"));
        return false;
    }
    if (fids_.size() >= limits_.fids) {
        ++counters_.refused;
        answer(request, error("ENOMEM", "too many fids on this connection"));
        return false;
    }
    fids_[fid].current = request;
    request->reserved = fid;
    return true;
}

void Session::assign(Fid fid, std::unique_ptr<File> file) {
    FidState& state = fids_[fid];
    if (state.file != nullptr) {
        end_background(fid);
        destroy_later(std::move(state.file));
    }
    state.file = std::move(file);
    state.directory = {};
}

void Session::free(Fid fid) {
    const auto found = fids_.find(fid);
    if (found == fids_.end()) {
        return;
    }
    destroy_later(std::move(found->second.file));
    const std::deque<RequestPtr> waiting = std::move(found->second.waiting);
    fids_.erase(found);
    for (const RequestPtr& request : waiting) {
        request->bytes.clear();
        answer(request, error("EBADF"));
    }
}

void Session::end_background(Fid fid) {
    const std::vector<RequestPtr> requests = std::exchange(fids_[fid].background, {});
    for (const RequestPtr& request : requests) {
        const std::function<void()> on_flush = request->take_on_flush();
        answer(request, error("EINTR"));
        if (on_flush) {
            on_flush();
        }
    }
}

void Session::destroy_later(std::unique_ptr<File> file) {
    if (file != nullptr) {
        to_destroy_.push_back(std::move(file));
    }
}

void Session::destroy_files() {
    while (!to_destroy_.empty()) {
        std::exchange(to_destroy_, {}).clear();
    }
}

void Session::answer(const RequestPtr& request, const Message& message) {
    put(message);
    finish(request);
}

// A flushed request that ends with EINTR gets no answer but its Rflush.
void Session::answer(const RequestPtr& request, const base::Error& why) {
    if (!request->flushed || why.code != "EINTR") {
        put_error(request->tag, why);
    }
    finish(request);
}

// Ends a request that is answered or dropped: answers its flushes, and starts the next requests.
void Session::finish(const RequestPtr& request) {
    const auto found = requests_.find(request->tag);
    if (found == requests_.end() || found->second != request) {
        return;
    }
    requests_.erase(found);
    held_ -= request->size;
    destroy_later(std::move(request->start));
    bool unblocks = false;
    if (FidState* state = state_of(request->fid)) {
        std::erase(state->background, request);
        unblocks = std::erase(state->pipelined, request) > 0;
        if (!request->bytes.empty()) {
            std::erase(state->waiting, request);
        }
    }
    const Fid reserved = std::exchange(request->reserved, no_fid);
    if (FidState* made = reserved != no_fid ? state_of(reserved) : nullptr) {
        if (made->file == nullptr) {
            free(reserved);
        } else if (made->current == request) {
            made->current = nullptr;
            start_waiting(reserved);
        }
    }
    const std::vector<Tag> flushes = std::exchange(request->flushes, {});
    for (const Tag tag : flushes) {
        if (const auto flush = requests_.find(tag); flush != requests_.end()) {
            const RequestPtr waiting = flush->second;
            answer(waiting, waiting->answer());
        }
    }
    FidState* state = request->type != Type::tflush ? state_of(request->fid) : nullptr;
    if (state != nullptr && state->current == request) {
        state->current = nullptr;
        unblocks = true;
    }
    if (unblocks) {
        start_waiting(request->fid);
    }
    request->abandon();
    request->take_on_flush();
}

void Session::put(const Message& message) {
    if (broken_) {
        return;
    }
    const std::size_t start = out_.size();
    append_message(out_, message, dialect_);
    if ((start == 0 || start > limits_.output) && ready_) {
        ready_();
    }
    if (out_.size() - start > msize_ && message.type != Type::rversion) {
        out_.resize(start);
        put_error(message.tag, error("EIO", "the answer is longer than this connection's msize"));
    }
    if (out_.size() > limits_.unread) {
        ++counters_.unread;
        broken_ = error("EAGAIN", "the client doesn't read its answers");
        out_ = {};
        if (ready_) {
            ready_();
        }
    }
}

void Session::put_error(Tag tag, const base::Error& why) {
    if (broken_) {
        return;
    }
    ++counters_.errors;
    Message message;
    message.tag = tag;
    std::string words;
    if (dialect_ == Dialect::linux) {
        message.type = Type::rlerror;
        message.ecode = number_of(why.code);
    } else {
        message.type = Type::rerror;
        words = words_of(why);
        const std::size_t most = msize_ - message_header - 2;
        words.resize(std::min(words.size(), most));
        std::replace(words.begin(), words.end(), '\0', ' ');
        message.ename = words;
    }
    put(message);
}

}  // namespace jetway::ninep
