#include "runtime/ingress/plane_link.h"

#include <utility>

namespace jetway::ingress {

namespace {

constexpr base::Duration plane_patience = std::chrono::seconds(5);
constexpr base::Duration between_dials = std::chrono::seconds(1);

}  // namespace

PlaneLink::PlaneLink(io::Loop& loop, const Output& output, const base::Address& plane,
                     transport::Security security, std::function<std::string()> greeting,
                     std::function<void(const std::string&)> on_rules)
    : loop_(loop),
      output_(output),
      plane_(plane),
      security_(std::move(security)),
      greeting_(std::move(greeting)),
      on_rules_(std::move(on_rules)),
      redial_(loop, [this] { dial(); }) {
    redial_.set(loop.now());
}

void PlaneLink::say(const std::string& text) {
    if (open_) {
        socket_->send(text);
    }
}

void PlaneLink::dial() {
    socket_ = nullptr;
    transport::Target to(plane_);
    to.scheme = plane_.is_encrypted() ? transport::Scheme::tls : transport::Scheme::tcp;
    dialler_ = std::make_unique<transport::Dialler>(
        loop_, std::move(to), security_, plane_patience,
        [this](auto stream) { on_dialled(std::move(stream)); });
}

void PlaneLink::on_dialled(base::Result<std::unique_ptr<io::Stream>> stream) {
    if (!stream) {
        return again(stream.error());
    }
    socket_ = std::make_unique<transport::TextSocket>(
        loop_, std::move(*stream),
        http::UpgradeClient::Target{.host = plane_.place(),
                                    .path = plane_.path,
                                    .subprotocol = std::string(plane_subprotocol)},
        transport::TextSocket::Events{.on_open =
                                          [this] {
                                              open_ = true;
                                              if (!std::exchange(complained_, {}).empty()) {
                                                  output_.complain(
                                                      "the control plane answers again");
                                              }
                                              socket_->send(greeting_());
                                          },
                                      .on_text = on_rules_,
                                      .on_closed = [this](const base::Error& why) { again(why); }});
}

void PlaneLink::again(const base::Error& why) {
    open_ = false;
    if (std::exchange(complained_, why.code) != why.code) {
        output_.complain("no control plane at " + plane_.text() + ": " + why.detail +
                         "; trying again until it answers");
    }
    redial_.set(loop_.now() + between_dials);
}

}  // namespace jetway::ingress
