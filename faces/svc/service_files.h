// The files of a service that speaks envelopes: `request`, `clone`, and those of a conversation.
#pragma once

#include <memory>

#include "faces/svc/conversations.h"
#include "faces/svc/local_files.h"

namespace jetway::svc {

// A file whose writes become envelopes. A write waits while their destination is on HOLD.
class SendingFile : public LocalFile {
public:
    explicit SendingFile(Location at) : LocalFile(std::move(at), 0666) {}
    ~SendingFile() override { end_wait(); }

    void write(std::uint64_t offset, base::Bytes data, Reply<std::uint32_t> reply) final;

private:
    virtual std::string destination() const = 0;
    virtual void take(base::Bytes data, const Reply<std::uint32_t>& reply) = 0;
    base::Bytes end_wait();

    HeldWrites::Ticket ticket_;  // the session starts no other write of this file meanwhile
    base::Bytes waiting_;
};

// `request`: write the data, then read the answer, in the same open file.
//
//     idle --write--> writing --read--> pending --answer--> answered
//      ^                                                      |
//      +---------- a read of 0 bytes: the answer's end -------+
//
// Offsets are ignored: each read continues after the last one. A write drops an answer, or gives up
// waiting for it. Closing the file sends what was written and not yet sent.
class RequestFile final : public SendingFile {
public:
    static constexpr std::size_t most_data = 8U << 20U;  // bytes of a request

    RequestFile(Location at, std::string destination)
        : SendingFile(std::move(at)), destination_(std::move(destination)) {}
    ~RequestFile() override;

    void read(std::uint64_t offset, std::uint32_t count, Reply<base::Bytes> reply) override;
    void clunk(Reply<Done> reply) override;

protected:
    base::Result<void> begin(const OpenMode& mode) override;

private:
    enum class State { idle, writing, pending, answered };
    std::string destination() const override { return destination_; }
    void take(base::Bytes data, const Reply<std::uint32_t>& reply) override;
    ServiceRequest take_request();
    void send();
    void on_answer(base::Result<base::Bytes> answer);
    base::Result<base::Bytes> take_answer(std::uint32_t count);
    void reset(State state);

    std::string destination_;
    State state_ = State::idle;
    base::Bytes data_;
    base::Result<base::Bytes> answer_ = base::Bytes{};
    std::size_t given_ = 0;  // bytes of the answer
    RequestId request_ = 0;
    WaitingReads reads_;
    std::uint64_t watcher_ = 0;
};

// `clone`, and `ctl` of a conversation. Reading gives the conversation's number; writing changes
// its settings. Opening `clone` creates the conversation.
class ControlFile final : public LocalFile {
public:
    // `clone` has no conversation yet.
    ControlFile(Location at, std::string service, std::shared_ptr<Conversation> conversation)
        : LocalFile(std::move(at), 0666),
          service_(std::move(service)),
          conversation_(std::move(conversation)) {}

    Qid qid() const override;
    void read(std::uint64_t offset, std::uint32_t count, Reply<base::Bytes> reply) override;
    void write(std::uint64_t offset, base::Bytes data, Reply<std::uint32_t> reply) override;

protected:
    base::Result<void> begin(const OpenMode& mode) override;

private:
    std::string service_;
    std::shared_ptr<Conversation> conversation_;
};

// `data` of a conversation. Each write sends an envelope; reads give the answers in the order in
// which they arrive.
class DataFile final : public SendingFile {
public:
    DataFile(Location at, std::shared_ptr<Conversation> conversation);
    ~DataFile() override;

    void read(std::uint64_t offset, std::uint32_t count, Reply<base::Bytes> reply) override;

private:
    std::string destination() const override { return conversation_->remote(); }
    void take(base::Bytes data, const Reply<std::uint32_t>& reply) override;
    void answer_reads();

    std::shared_ptr<Conversation> conversation_;
    std::uint64_t answer_watcher_ = 0;
    std::uint64_t service_watcher_ = 0;
    WaitingReads reads_;
};

}  // namespace jetway::svc
