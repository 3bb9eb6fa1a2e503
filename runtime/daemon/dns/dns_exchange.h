// DnsExchange: passes one DNS message to one server, and brings back its reply.
//
// It asks over UDP with a random port and ID (RFC 5452), and again each second. A truncated reply
// goes to a UDP client as it is. For a TCP client, the server is also asked over TCP if its reply is
// truncated, or if UDP is refused or gets no reply for a second.
//
// c-ares can't do this job: it takes no UDP reply above 512 bytes unless it may edit the OPT
// record, which belongs to the client.
#pragma once

#include <functional>
#include <memory>

#include "protocols/names/message.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/datagrams.h"
#include "runtime/io/sockets/dialler.h"

namespace jetway::daemon {

struct DnsRequest {
    names::Query query;
    base::Bytes message;  // as the client sent it
    bool over_tcp = false;
    // For each server. By default, glibc waits 5 s for each of two attempts.
    base::Duration timeout = std::chrono::seconds(10);
};

struct DnsReply {
    names::Code code = names::Code::failed;
    base::Bytes message{};  // empty if no reply came
};

class DnsExchange final : private io::StreamHandler {
public:
    using Done = std::function<void(DnsReply)>;

    // `on_done` is called once, never from the constructor, and may destroy this object.
    DnsExchange(io::Loop& loop, io::Endpoint server, DnsRequest request, Done on_done);

private:
    void send_datagram();
    void on_datagram(base::ByteView message);
    void ask_over_tcp();
    void on_udp_ended();
    void on_tcp_failed();
    void on_connected(base::Result<std::unique_ptr<io::Stream>> stream);
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override {}
    void on_closed(const base::Error& /*why*/) override { on_tcp_failed(); }
    void finish(DnsReply reply);

    io::Loop& loop_;
    io::Endpoint server_;
    DnsRequest request_;
    Done on_done_;
    std::unique_ptr<io::Datagrams> udp_;
    std::unique_ptr<io::Dialler> dialler_;
    std::unique_ptr<io::Stream> tcp_;
    base::Bytes received_;  // over TCP
    bool has_tcp_failed_ = false;
    io::Timer resend_timer_;
    io::Timer deadline_;
};

}  // namespace jetway::daemon
