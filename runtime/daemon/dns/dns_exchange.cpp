#include "runtime/daemon/dns/dns_exchange.h"

#include <openssl/rand.h>

#include <utility>

#include "base/ensure.h"
#include "protocols/names/tcp_framing.h"

namespace jetway::daemon {

DnsExchange::DnsExchange(io::Loop& loop, io::Endpoint server, DnsRequest request, Done on_done)
    : loop_(loop),
      server_(std::move(server)),
      request_(std::move(request)),
      on_done_(std::move(on_done)),
      resend_timer_(loop,
                    [this] {
                        send_datagram();
                        ask_over_tcp();
                    }),
      deadline_(loop, [this] { finish({}); }) {
    ensure(RAND_bytes(request_.message.data(), sizeof(request_.query.id)) == 1,
           "the system has random numbers");
    request_.query.id = base::read_be<std::uint16_t>(request_.message.data());
    auto udp = io::Datagrams::connect(
        loop, server_,
        [this](base::ByteView message, const io::Datagrams::Path&) { on_datagram(message); },
        [this] { on_udp_ended(); });
    if (!udp) {
        deadline_.set(loop.now());
        return;
    }
    udp_ = std::move(*udp);
    deadline_.set(loop.now() + request_.timeout);
    send_datagram();
}

void DnsExchange::send_datagram() {
    constexpr base::Duration resend_interval = std::chrono::seconds(1);
    udp_->send(request_.message);
    resend_timer_.set(loop_.now() + resend_interval);
}

void DnsExchange::on_datagram(base::ByteView message) {
    const auto header = names::read_reply(message, request_.query);
    if (!header) {
        return;
    }
    if (!header->truncated || !request_.over_tcp) {
        finish({header->code, {message.begin(), message.end()}});
        return;
    }
    if (std::exchange(has_tcp_failed_, false)) {
        dialler_ = nullptr;  // the server is there now, so TCP gets another attempt
    }
    on_udp_ended();
}

void DnsExchange::ask_over_tcp() {
    if (request_.over_tcp && dialler_ == nullptr) {
        dialler_ =
            std::make_unique<io::Dialler>(loop_, server_, request_.timeout,
                                          [this](auto stream) { on_connected(std::move(stream)); });
    }
}

void DnsExchange::on_udp_ended() {
    if (!request_.over_tcp || has_tcp_failed_) {
        finish({});
        return;
    }
    resend_timer_.cancel();
    udp_ = nullptr;
    ask_over_tcp();
}

void DnsExchange::on_tcp_failed() {
    has_tcp_failed_ = true;
    received_.clear();
    if (udp_ == nullptr) {
        finish({});
    }
}

void DnsExchange::on_connected(base::Result<std::unique_ptr<io::Stream>> stream) {
    if (!stream) {
        on_tcp_failed();
        return;
    }
    tcp_ = std::move(*stream);
    tcp_->set_handler(this);
    tcp_->start_reading();
    std::vector<io::WriteChunk> chunks(1);
    names::append_framed(chunks[0].own, request_.message);
    tcp_->write(std::move(chunks));
}

void DnsExchange::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) {
    base::append(received_, bytes);
    if (const auto message = names::first_framed(received_)) {
        const auto header = names::read_reply(*message, request_.query);
        finish(header ? DnsReply{header->code, {message->begin(), message->end()}} : DnsReply{});
    }
}

void DnsExchange::finish(DnsReply reply) {
    resend_timer_.cancel();
    deadline_.cancel();
    udp_ = nullptr;
    dialler_ = nullptr;
    tcp_ = nullptr;
    std::exchange(on_done_, nullptr)(std::move(reply));
}

}  // namespace jetway::daemon
