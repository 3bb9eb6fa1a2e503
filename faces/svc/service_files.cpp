#include "faces/svc/service_files.h"

#include <algorithm>

namespace jetway::svc {

void SendingFile::write(std::uint64_t /*offset*/, base::Bytes data, Reply<std::uint32_t> reply) {
    HeldWrites& held = tree().service_client().held_writes();
    end_wait();  // of a write that was flushed
    if (held.admit(destination(), data.size())) {
        return take(std::move(data), reply);
    }
    if (!client().owner->take(client().owner->bytes, data.size())) {
        return reply(error("EAGAIN", "too many of your writes wait for slow services"));
    }
    waiting_ = std::move(data);
    const auto go_on = [this, reply](const base::Result<void>& allowed) {
        base::Bytes waited = end_wait();
        if (!allowed) {
            reply(allowed.error());
        } else if (reply.wanted()) {
            take(std::move(waited), reply);
        }
    };
    ticket_ = held.wait(destination(), waiting_.size(), go_on, tree().now());
}

base::Bytes SendingFile::end_wait() {
    client().owner->bytes.used -= waiting_.size();
    ticket_.reset();
    return std::exchange(waiting_, {});
}

RequestFile::~RequestFile() {
    reset(State::idle);
    tree().service_watchers().remove(watcher_);
}

base::Result<void> RequestFile::begin(const OpenMode& /*mode*/) {
    watcher_ = tree().service_watchers().add([this] {
        if (state_ != State::answered && removed()) {
            reset(State::idle);
            reads_.fail_all(error("EIDRM"));
        }
    });
    return {};
}

// Drops the last request and its answer.
void RequestFile::reset(State state) {
    if (state_ == State::pending) {
        tree().service_client().cancel(request_);
    }
    state_ = state;
    data_ = base::Bytes();  // frees its memory
    answer_ = base::Bytes{};
    given_ = 0;
    forget_kept();
}

void RequestFile::take(base::Bytes data, const Reply<std::uint32_t>& reply) {
    if (removed()) {
        return reply(error("EIDRM"));
    }
    if (state_ == State::pending && reads_.wanted() > 0) {
        return reply(error("EBUSY"));  // the read would get the answer of the wrong request
    }
    if (state_ != State::writing) {
        reset(State::writing);
    }
    if (data_.size() + data.size() > most_data) {
        return reply(
            error("EINVAL", "a request is at most " + std::to_string(most_data) + " bytes"));
    }
    if (!keep(data.size())) {
        return reply(
            error("EAGAIN", "too many unsent requests and unread answers: read or close some"));
    }
    base::append(data_, data);
    reply(static_cast<std::uint32_t>(data.size()));
}

void RequestFile::read(std::uint64_t /*offset*/, std::uint32_t count, Reply<base::Bytes> reply) {
    if (state_ == State::answered) {
        return reply(take_answer(count));
    }
    if (state_ == State::idle) {
        return reply(removed() ? base::Result<base::Bytes>(error("EIDRM")) : base::Bytes{});
    }
    reads_.add(count, reply);
    if (state_ == State::writing) {
        send();
    }
    reply.run_in_background();
}

ServiceRequest RequestFile::take_request() {
    ServiceRequest request;
    request.destination = destination_;
    request.data = std::move(data_);
    request.is_json = at().path.back() == "json";
    request.owner = client().owner;
    request.client = &client();
    return request;
}

void RequestFile::send() {
    ServiceRequest request = take_request();
    request.has_reader = true;
    reset(State::pending);
    const base::Result<RequestId> id = tree().service_client().request(
        request, tree().now(),
        [this](base::Result<base::Bytes> answer) { on_answer(std::move(answer)); });
    if (id) {
        request_ = *id;
    } else {
        on_answer(id.error());
    }
}

void RequestFile::on_answer(base::Result<base::Bytes> answer) {
    state_ = State::answered;
    answer_ = std::move(answer);
    if (answer_ && !keep(answer_->size())) {
        answer_ = error("EAGAIN", "too many unread answers: read or close some");
    }
    while (const std::optional<WaitingReads::Read> read = reads_.take()) {
        read->reply(state_ == State::answered ? take_answer(read->count) : base::Bytes{});
    }
}

// The next bytes of the answer. At its end, and after an error, the file is idle again.
base::Result<base::Bytes> RequestFile::take_answer(std::uint32_t count) {
    if (!answer_) {
        const base::Error why = answer_.error();
        client().last_error = why.detail;
        reset(State::idle);
        return why;
    }
    base::Bytes part = part_of(base::as_text(*answer_), given_, count);
    given_ += part.size();
    if (part.empty()) {
        reset(State::idle);
    }
    return part;
}

void RequestFile::clunk(Reply<Done> reply) {
    if (state_ == State::writing && !removed()) {
        const base::Result<void> sent = tree().service_client().send(take_request());
        if (!sent) {
            client().last_error = sent.error().detail;
            return reply(sent.error());
        }
    }
    reply(Done{});
}

Qid ControlFile::qid() const {
    if (conversation_ == nullptr) {
        return LocalFile::qid();
    }
    return at().tree.qid_of({service_, std::to_string(conversation_->number()), "ctl"}, false);
}

base::Result<void> ControlFile::begin(const OpenMode& /*mode*/) {
    if (conversation_ == nullptr) {
        conversation_ = tree().conversations().create(service_, at().client);
    }
    if (conversation_ == nullptr) {
        return error("EAGAIN", "too many conversations are open: close some");
    }
    return {};
}

void ControlFile::read(std::uint64_t offset, std::uint32_t count, Reply<base::Bytes> reply) {
    reply(part_of(std::to_string(conversation_->number()) + '\n', offset, count));
}

void ControlFile::write(std::uint64_t /*offset*/, base::Bytes data, Reply<std::uint32_t> reply) {
    if (const base::Result<void> done = conversation_->command(base::as_text(data)); !done) {
        return reply(done.error());
    }
    reply(static_cast<std::uint32_t>(data.size()));
}

DataFile::DataFile(Location at, std::shared_ptr<Conversation> conversation)
    : SendingFile(std::move(at)), conversation_(std::move(conversation)) {
    answer_watcher_ = conversation_->watchers().add([this] { answer_reads(); });
    service_watcher_ = tree().service_watchers().add([this] {
        if (removed()) {
            reads_.fail_all(error("EIDRM"));
        }
    });
}

DataFile::~DataFile() {
    conversation_->watchers().remove(answer_watcher_);
    tree().service_watchers().remove(service_watcher_);
}

void DataFile::take(base::Bytes data, const Reply<std::uint32_t>& reply) {
    if (removed()) {
        return reply(error("EIDRM"));
    }
    const auto count = static_cast<std::uint32_t>(data.size());
    const base::Result<void> sent = conversation_->request(std::move(data), client(), tree().now());
    reply(sent ? base::Result<std::uint32_t>(count) : sent.error());
}

void DataFile::read(std::uint64_t /*offset*/, std::uint32_t count, Reply<base::Bytes> reply) {
    if (removed() && conversation_->idle()) {
        return reply(error("EIDRM"));
    }
    reads_.add(count, reply);
    answer_reads();
    reply.run_in_background();
}

void DataFile::answer_reads() {
    while (const std::uint32_t count = reads_.wanted()) {
        std::optional<base::Result<base::Bytes>> answer = conversation_->take(count);
        if (!answer) {
            return;
        }
        if (!*answer) {
            client().last_error = answer->error().detail;
        }
        reads_.answer(std::move(*answer), mode().fills_buffer);
    }
}

}  // namespace jetway::svc
