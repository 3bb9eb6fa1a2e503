// InProcessClient: a client or service inside the router's process, without a socket. It exchanges
// the same frames as any other service, so the router treats it like one.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "envelope/envelope.h"
#include "envelope/frame.h"
#include "envelope/hello.h"
#include "runtime/daemon/carriers.h"

namespace jetway::daemon {

class InProcessClient {
public:
    // Called in the router's loop for each envelope. The view is valid during the call. The
    // callback may call send().
    using OnEnvelope = std::function<void(const envelope::EnvelopeView& envelope)>;

    // For a part of the router's own program: it has all rights. `carriers` is borrowed and
    // outlives this. The client is attached when the constructor returns. If the router refused it,
    // is_open() is false and why_closed() says why.
    InProcessClient(Carriers& carriers, std::vector<envelope::ServiceEntry> services,
                    OnEnvelope on_envelope);
    // For somebody who is connected to this program: it has only the rights of a client that
    // connects like `arrival` and sends `token`.
    InProcessClient(Carriers& carriers, router::Arrival arrival, const std::string& token,
                    OnEnvelope on_envelope);
    // For a worker that takes streamed calls. `on_cancel` gets the source and the ID of a request.
    struct Handlers {
        OnEnvelope on_envelope;
        OnEnvelope on_cancel;
        // Gets each HOLD and RESUME, with allowances. Such a client must attach no service.
        std::function<void(const envelope::Frame&)> on_hold{};
        bool settles_messages = false;  // see report_to()
    };
    InProcessClient(Carriers& carriers, Handlers handlers);
    ~InProcessClient();
    InProcessClient(const InProcessClient&) = delete;
    InProcessClient& operator=(const InProcessClient&) = delete;

    // Gives an envelope to the router, which sets address() as the source if there is none.
    // Refusals come back as error envelopes. Error: `closed`. The only flag that the router accepts
    // is TRACE.
    base::Result<void> send(const envelope::EnvelopeFields& fields, std::uint8_t flags = 0);

    void attach(const envelope::ServiceEntry& service);
    void detach(const std::string& service);

    // Tells the handler of a request that nobody waits for its answer. `id` is raw msgpack.
    void cancel(std::string_view destination, base::ByteView id);

    // This connection's own address, `client-<unique>@machine`.
    const std::string& address() const { return address_; }
    bool is_open() const { return id_ != 0; }
    const std::string& why_closed() const { return why_closed_; }
    // In OnEnvelope: the envelope's frame.
    const envelope::Frame& frame() const { return *frame_; }
    // In OnEnvelope, with `settles_messages`: who must hear of the envelope's fate.
    const router::ReportTo& report_to() const { return report_to_; }

private:
    friend class Carriers;
    void take(terminal::OutputQueue& output);
    void on_closed();
    void give(envelope::Kind kind, base::ByteView body, std::uint8_t flags = 0);
    void greet(router::Arrival arrival, envelope::Hello hello);

    Carriers& carriers_;
    OnEnvelope on_envelope_;
    OnEnvelope on_cancel_;
    std::function<void(const envelope::Frame&)> on_hold_;
    router::TerminalId id_ = 0;
    std::string address_;
    std::string why_closed_;
    envelope::FrameReader reader_;
    const envelope::Frame* frame_ = nullptr;
    router::ReportTo report_to_;
    std::uint64_t last_call_ = 0;
};

}  // namespace jetway::daemon
