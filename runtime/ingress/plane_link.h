// PlaneLink: the connection of an ingress to its control plane (docs/ingress.md). It dials again
// as long as it exists.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/address.h"
#include "base/result.h"
#include "runtime/ingress/output.h"
#include "runtime/transport/dialler.h"
#include "runtime/transport/text_socket.h"

namespace jetway::ingress {

inline constexpr std::string_view plane_subprotocol = "jetway-routing.1";

class PlaneLink {
public:
    // `on_rules` gets each routing file that the plane sends. `greeting` makes the first message.
    PlaneLink(io::Loop& loop, const Output& output, const base::Address& plane,
              transport::Security security, std::function<std::string()> greeting,
              std::function<void(const std::string& text)> on_rules);

    // Does nothing if there is no connection.
    void say(const std::string& text);

private:
    void dial();
    void on_dialled(base::Result<std::unique_ptr<io::Stream>> stream);
    void again(const base::Error& why);

    io::Loop& loop_;
    const Output& output_;
    const base::Address plane_;
    const transport::Security security_;
    const std::function<std::string()> greeting_;
    const std::function<void(const std::string&)> on_rules_;
    std::string complained_;
    bool open_ = false;
    std::unique_ptr<transport::Dialler> dialler_;
    std::unique_ptr<transport::TextSocket> socket_;
    io::Timer redial_;
};

}  // namespace jetway::ingress
