// HorizonSigner: lets revocations expire. At the issuer, it runs router::ExpiryCountdown, stores the
// ages of the revocations, and signs the horizons. At other machines it does nothing.
#pragma once

#include <string>

#include "router/links/expiry_countdown.h"
#include "runtime/daemon/stored_file.h"

namespace jetway::daemon {

class HorizonSigner {
public:
    // `carriers` is borrowed.
    explicit HorizonSigner(Carriers& carriers);

    struct Paths {
        std::string ca_folder{};  // empty unless this machine is the issuer
        std::string ages{};
    };
    void configure(const Paths& paths);
    // Call it when the router's revocations have changed.
    void on_change();
    // Call it before the router stops.
    void save();

private:
    void review();
    base::Result<void> sign(std::int64_t time);

    Carriers& carriers_;
    std::string ca_folder_;
    router::ExpiryCountdown countdown_;
    StoredFile ages_;
    base::Instant save_at_{};
    io::Timer timer_;
};

}  // namespace jetway::daemon
