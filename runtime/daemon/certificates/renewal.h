// Renewal: gets this machine a new certificate from the issuer, long before the old one expires.
// The key stays, so one file is replaced, in one step. Open connections stay open.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "runtime/daemon/certificates/end_to_end.h"
#include "runtime/daemon/certificates/issuing.h"

namespace jetway::daemon {

class Renewal {
public:
    // `on_renewed` loads the new file, and calls configure(). The references are borrowed.
    Renewal(Carriers& carriers, EndToEnd& end_to_end, Issuing& issuing,
            std::function<base::Result<void>()> on_renewed);

    // Without an issuer or a certificate, nothing is renewed.
    void configure(std::string issuer, io::TlsFiles files,
                   std::shared_ptr<const io::TlsContext> tls);
    bool is_overdue() const;

private:
    bool is_outdated() const;
    bool is_due() const;
    void on_time();
    void ask_issuer(const std::string& csr);
    void finish(const base::Result<std::string>& certificate);
    base::Result<void> install(const std::string& certificate);

    Carriers& carriers_;
    EndToEnd& end_to_end_;
    Issuing& issuing_;
    std::function<base::Result<void>()> on_renewed_;
    std::string issuer_;
    io::TlsFiles files_;
    std::shared_ptr<const io::TlsContext> tls_;  // null if nothing is renewed
    std::unique_ptr<EnrollChannel> channel_;
    bool is_asking_ = false;
    bool is_from_newest_ca_ = false;
    base::Duration backoff_{};
    base::FailureLog failures_;
    io::Timer timer_;
};

}  // namespace jetway::daemon
