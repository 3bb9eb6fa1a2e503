// HttpServices: takes the envelopes for services at http:// addresses. Each becomes an HTTP request
// to an instance, through a byte stream, and the response becomes the answer (faces/http/message.h).
//
//     program ──envelope──► router ──HTTP over a byte stream──► instance
//     program ◄──answer──── router ◄─────────response────────── instance
//
// Promises: each request that wants an answer gets one, or an error. Any other failure is reported
// as a discard. The number of requests at a time is limited, and so are their sizes. No sender gets
// more than half of the free places.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/fair_share.h"
#include "faces/http/message.h"
#include "runtime/daemon/http_call.h"
#include "runtime/daemon/streams/byte_streams.h"

namespace jetway::daemon {

class HttpServices {
public:
    static constexpr std::size_t most = 128;                             // requests at a time
    static constexpr std::size_t longest = std::size_t{1} << 20U;        // bytes of data, each way
    static constexpr base::Duration patience = std::chrono::minutes(1);  // or `timeoutMs`

    // Both are borrowed.
    HttpServices(Carriers& carriers, ByteStreams& streams);
    ~HttpServices();
    HttpServices(const HttpServices&) = delete;
    HttpServices& operator=(const HttpServices&) = delete;

private:
    struct Call {
        std::string service;
        std::string owner;
        std::string answer_to;  // empty if nobody wants an answer
        base::Bytes answer_id;
        http::ClientRequest request;
        base::Duration timeout{};
        std::string traceparent{};  // the answer carries it on
        std::string unanswered_source{};  // hears of a failure that no answer tells of
        router::ReportTo report_to{};
        bool answers_sender = false;
        std::string id{};
        bool is_duplicate = false;
        std::string at{};  // the machine of the instance
        bool is_proxied = false;  // it goes through HAProxy
        std::unique_ptr<HttpCall> http{};
    };

    std::optional<router::OwnServices::NotTaken> take(const router::Transit& transit,
                                                      const std::string& service,
                                                      std::string_view owner);
    void turn();
    void begin(std::uint64_t number, Call& call);
    void on_done(std::uint64_t number, const base::Result<unsigned>& status);
    void answer(std::uint64_t number, const base::Result<base::Bytes>& answer,
                base::ByteView headers = {});

    Carriers& carriers_;
    ByteStreams& streams_;
    std::uint64_t last_ = 0;
    std::map<std::uint64_t, Call> calls_;
    base::FairShare owners_;          // of the calls
    std::vector<std::uint64_t> new_;  // not begun yet
    std::vector<Call> ended_;         // until the next turn
    io::Timer timer_;
};

}  // namespace jetway::daemon
