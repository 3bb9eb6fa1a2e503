// ServiceDialler: one attempt to connect to a service through a router. It gives a Stream that
// carries the bytes of the service's own protocol.
//
// `on_done` is called exactly once, never from the constructor, and may destroy the ServiceDialler.
// Give the Stream its handler there. The destructor cancels.
//
// Errors: `no-router` and those of runtime/transport/dialler.h; the router's, such as `no-instance`
// and `forbidden`; `timeout`.
#pragma once

#include <memory>
#include <string>

#include "runtime/client/client.h"
#include "runtime/transport/data_stream.h"

namespace jetway::client {

class ServiceDialler final : private io::StreamHandler {
public:
    using Done = transport::Layer::Done;

    // `service` is `service` or `service@machine`. Uses the token, the timeout and TLS of
    // `options`.
    ServiceDialler(io::Loop& loop, transport::Target router, Options options, std::string service,
                   Done on_done);
    // For the caller of a streamed call: the Stream comes when the router has given it a ticket.
    struct Accepting {
        std::string destination;
    };
    ServiceDialler(io::Loop& loop, transport::Target router, Options options, Accepting accepting,
                   Done on_done)
        : ServiceDialler(loop, std::move(router), std::move(options),
                         std::move(accepting.destination), std::move(on_done)) {
        is_accepting_ = true;
    }
    const std::string& ticket() const { return ticket_; }
    ServiceDialler(const ServiceDialler&) = delete;
    ServiceDialler& operator=(const ServiceDialler&) = delete;

private:
    void on_read(base::ByteView, const std::shared_ptr<base::Bytes>&) override {}
    void on_writable() override {}
    void on_closed(const base::Error& why) override;

    void dial();
    bool dial_again();
    void on_connected(base::Result<std::unique_ptr<io::Stream>> stream);
    void finish(base::Result<std::unique_ptr<io::Stream>> result);

    io::Loop& loop_;
    transport::Target router_;
    Options options_;
    std::string service_;
    bool is_accepting_ = false;
    std::string ticket_;
    Done on_done_;
    io::Timer redial_;
    io::Timer deadline_;
    std::unique_ptr<transport::DataStream> stream_;
    std::unique_ptr<transport::Dialler> dialler_;
};

}  // namespace jetway::client
