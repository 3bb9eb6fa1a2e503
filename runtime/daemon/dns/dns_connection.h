// DnsConnection: a DNS client over TCP (RFC 7766). It may send many questions without waiting, and
// gets each answer as soon as it is there, also after it has closed its own direction.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "runtime/daemon/clients.h"

namespace jetway::daemon {

class DnsConnection final : private io::StreamHandler {
public:
    static constexpr std::size_t pending_max = 16;     // further questions wait
    static constexpr std::size_t output_max = 16'384;  // bytes; the same
    static constexpr base::Duration write_timeout = std::chrono::seconds(10);
    static constexpr base::Duration idle_timeout = std::chrono::seconds(30);

    // An empty answer closes the connection.
    using Reply = std::function<void(base::Bytes answer)>;
    using Ask = std::function<void(base::ByteView query, const Reply& reply)>;

    // It removes itself from `table` when it ends.
    DnsConnection(io::Loop& loop, ClientTable<DnsConnection>& table,
                  std::unique_ptr<io::Stream> stream, Ask ask);

    const std::string& owner() const { return owner_; }
    base::Instant idle_since() const { return idle_since_; }
    void leave();

private:
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override { advance(); }
    bool on_end() override;
    void on_closed(const base::Error& /*why*/) override { table_.remove(this); }

    bool has_room() const;
    void advance();
    void ask_questions();
    void on_answer(const base::Bytes& answer);

    io::Loop& loop_;
    ClientTable<DnsConnection>& table_;
    Ask ask_;
    ClientStream stream_;
    std::string owner_;
    base::Instant idle_since_;
    base::Bytes input_;
    base::Bytes output_;
    std::size_t pending_ = 0;  // questions without an answer
    bool input_ended_ = false;
    bool asking_ = false;  // inside ask_questions()
    io::Timer next_turn_;
    io::Timer idle_timer_;
    std::shared_ptr<bool> alive_ = std::make_shared<bool>();  // expires with this connection
};

}  // namespace jetway::daemon
