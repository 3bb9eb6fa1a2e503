// StreamedCommand: answers one streamed call with a command of `serve --exec`.
//
//     the request's data, then the caller's parts ──► stdin      stdout ──► parts for the caller
//
// Promises: the caller sees the end only if the command has exited with 0. The command sees the end
// of its input only if the caller has sent all of it; otherwise it is ended first.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "cli/calls/exec_pool.h"
#include "runtime/client/service_dialler.h"
#include "runtime/io/processes/child_pipe.h"

namespace jetway::cli {

class StreamedCommand final : private io::StreamHandler {
public:
    // Has an error if the command has failed, or the caller was not reached. It may destroy the StreamedCommand.
    using OnDone = std::function<void(const base::Result<void>&)>;

    // `job.on_done` hears how the command has ended.
    StreamedCommand(io::Loop& loop, client::RouterAccess access, std::string ticket, ExecPool& pool,
                    std::uint64_t number, ExecPool::Job job, OnDone on_done);

    void cancel() { on_closed({"cancelled", "the caller has cancelled"}); }

private:
    struct Input final : io::StreamHandler {
        explicit Input(StreamedCommand& owner) : of(owner) {}
        void on_read(base::ByteView /*bytes*/,
                     const std::shared_ptr<base::Bytes>& /*owner*/) override {}
        void on_writable() override { of.feed(); }
        void on_closed(const base::Error& /*why*/) override { of.feed(); }
        StreamedCommand& of;
    };
    struct Output final : io::StreamHandler {
        explicit Output(StreamedCommand& owner) : of(owner) {}
        void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
        void on_writable() override {}
        void on_closed(const base::Error& why) override;
        StreamedCommand& of;
    };

    // From the caller.
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override;
    bool on_end() override;
    void on_closed(const base::Error& why) override;

    void on_dialled(base::Result<std::unique_ptr<io::Stream>> stream);
    void start();
    void feed();
    void proceed();

    io::Loop& loop_;
    ExecPool& pool_;
    std::uint64_t number_;
    ExecPool::Job job_;
    OnDone on_done_;
    Input input_handler_{*this};
    Output output_handler_{*this};
    std::unique_ptr<transport::DataStream> caller_;
    io::ChildPipe input_;
    io::ChildPipe output_;
    std::vector<io::WriteChunk> unfed_;
    base::Bytes last_output_;
    std::optional<base::Error> failure_;
    bool is_running_ = false;
    bool is_broken_ = false;
    bool heard_end_ = false;
    bool said_end_ = false;
    io::Timer done_;
    std::unique_ptr<client::ServiceDialler> dialler_;
};

}  // namespace jetway::cli
