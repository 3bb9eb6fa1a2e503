// Scrape: reads the metrics of one instance of a service over HTTP, through a byte stream of the
// mesh. So one router's address is enough to read those of every machine.
//
// `on_done` is called exactly once, never from the constructor, and may destroy the Scrape. The
// destructor cancels. Errors: those of ByteStreams::open(), `http` for an answer that can't be used,
// and those of http::ResponseReader. Left to the caller: the time limit.
#pragma once

#include <functional>
#include <string>

#include "http/client.h"
#include "runtime/daemon/byte_streams.h"
#include "runtime/io/timer.h"

namespace jetway::daemon {

class Scrape final : private streams::Handler {
public:
    static constexpr std::size_t longest = std::size_t{16} << 20U;  // bytes of an answer

    using Done = std::function<void(const base::Result<std::string>&)>;
    Scrape(Carriers& carriers, ByteStreams& streams, const std::string& machine,
           const envelope::StreamRequest& instance, const std::string& path, Done on_done);
    ~Scrape() override;
    Scrape(const Scrape&) = delete;
    Scrape& operator=(const Scrape&) = delete;

private:
    void on_opened() override {}
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) override;
    void on_end() override;
    void on_room() override {}
    void on_finished() override {}
    void on_broken(const base::Error& why) override { end_with(why); }
    void check_answer();
    // The answer is given in a later turn, because streams may be in the middle of this one.
    void end_with(base::Result<std::string> result);

    ByteStreams& streams_;
    Done on_done_;
    streams::StreamId stream_ = 0;
    http::ResponseReader answer_{"GET", longest};
    std::optional<base::Result<std::string>> result_;
    io::Timer done_;
    io::Loop& loop_;
};

}  // namespace jetway::daemon
