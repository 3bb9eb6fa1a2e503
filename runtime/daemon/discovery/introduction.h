// Introduction: asks a router at an address for the name of its machine, and closes the connection.
//
// `on_done` is called exactly once, never from the constructor, and may destroy the Introduction.
// The destructor cancels. Nothing is proved by the answer: whoever makes a link there checks the
// certificate. Errors: those of transport::Dialler, ETIMEDOUT, and the codes of GOODBYE.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "envelope/frame.h"
#include "envelope/hello.h"
#include "router/discovery/contacts.h"
#include "runtime/transport/dialler.h"

namespace jetway::daemon {

class Introduction final : private io::StreamHandler {
public:
    struct Met {
        std::string machine;
        std::string own_host;  // the address of this machine that leads there
        std::uint64_t incarnation = 0;
        std::uint16_t own_port = 0;
        std::string observed{};  // both as that router has seen them
        std::string peer{};      // the other end of the TCP connection: that router, or a proxy
    };
    using Done = std::function<void(const base::Result<Met>&)>;

    Introduction(io::Loop& loop, const transport::Target& target,
                 std::shared_ptr<const io::TlsContext> tls, const envelope::Hello& ours,
                 Done on_done, const transport::ProxySettings& proxy = {},
                 base::Duration extra_time = {});

    // True if the address has accepted the connection, and nothing has failed but by a timeout.
    bool has_connected() const { return stream_ != nullptr || dialler_.has_connected(); }
    // See envelope::Goodbye.
    const std::string& revocation() const { return revocation_; }

private:
    void on_dialled(base::Result<std::unique_ptr<io::Stream>>& stream);
    void finish(const base::Result<Met>& result);

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override {}
    void on_closed(const base::Error& why) override { finish(why); }

    io::Loop& loop_;
    const envelope::Hello ours_;
    const base::Duration timeout_;
    Done on_done_;
    std::string revocation_;
    envelope::FrameReader reader_;
    std::unique_ptr<io::Stream> stream_;
    transport::Dialler dialler_;
    io::Timer limit_;  // for the answer; the dialler has its own
};

}  // namespace jetway::daemon
