#include "faces/ingress/hang_up.h"

namespace jetway::ingress {

HangUpDetector::Action HangUpDetector::on_check(Client client, base::Instant now) {
    if (client != Client::sent_fin) {
        is_fin_early_ = false;
        return client == Client::gone ? Action::cancel : Action::wait;
    }
    if (!can_probe_) {
        return is_fin_early_ ? Action::wait : Action::cancel;
    }
    if (next_probe_ == base::never) {
        next_probe_ = is_fin_early_ ? now + probe_interval : now;
    }
    if (now < next_probe_) {
        return Action::wait;
    }
    next_probe_ = now + probe_interval;
    return Action::probe;
}

}  // namespace jetway::ingress
