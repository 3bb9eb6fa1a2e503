// Scrape: reads the metrics of one instance of a service over HTTP, through a byte stream of the
// mesh. So one router's address is enough to read those of every machine. http::ScrapePlan says
// what is requested, and each request has a stream of its own.
//
// `on_done` is called exactly once, never from the constructor, and may destroy the Scrape. The
// destructor cancels. Errors: those of StreamEnds::open_to_instance(), `timeout`, `http` for an answer
// that can't be used, and those of http::ResponseReader.
#pragma once

#include <functional>
#include <string>

#include "faces/http/scrape_plan.h"
#include "protocols/http/client.h"
#include "runtime/daemon/carriers.h"
#include "runtime/io/loop/timer.h"

namespace jetway::daemon {

class Scrape final : private streams::Handler {
public:
    // Any answer may have the first size. It may be longer while all scrapes together hold less
    // than the second.
    static constexpr std::size_t own_bytes_max = std::size_t{16} << 20U;
    static constexpr std::size_t shared_bytes_max = std::size_t{128} << 20U;

    using Done = std::function<void(const base::Result<http::HttpResponse>&)>;
    // `shared_bytes` counts what all scrapes hold. It is borrowed.
    Scrape(Carriers& carriers, std::string machine, envelope::StreamRequest instance,
           http::ScrapePlan plan, base::Duration timeout, std::size_t& shared_bytes, Done on_done);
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
    void send_request();
    void close_stream();
    void on_turn();
    void check_answer();
    // The answer is given in a later turn, because streams may be in the middle of this one.
    void end_with(base::Result<http::HttpResponse> result);
    void send_next_request();

    Carriers& carriers_;
    std::string machine_;
    envelope::StreamRequest instance_;
    http::ScrapePlan plan_;
    std::size_t& shared_bytes_;
    std::size_t own_bytes_ = 0;
    Done on_done_;
    std::shared_ptr<router::StreamEnd> stream_;
    std::unique_ptr<http::ResponseReader>
        answer_;  // null while nothing more is wanted of `stream_`
    std::optional<base::Result<http::HttpResponse>> result_;
    io::Timer next_turn_;
    io::Timer deadline_;
};

}  // namespace jetway::daemon
