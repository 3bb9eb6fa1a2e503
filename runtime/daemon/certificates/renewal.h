// Renewal: gets this machine a new certificate from the issuer, long before the old one expires.
// The key stays, so one file is replaced, in one step. Open connections stay open.
// A permanent member uses the certificate once it is stored. An ephemeral one doesn't wait for its disk.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "protocols/enrollment/validity.h"
#include "runtime/daemon/certificates/end_to_end.h"
#include "runtime/daemon/certificates/issuer_role.h"
#include "runtime/daemon/certificates/issuing.h"
#include "runtime/daemon/stored_file.h"
#include "runtime/io/loop/background.h"

namespace jetway::daemon {

class Renewal {
public:
    using OnRenewed = std::function<void(std::shared_ptr<const io::TlsContext>)>;
    // `on_renewed` calls configure(). The references are borrowed.
    Renewal(Carriers& carriers, EndToEnd& end_to_end, Issuing& issuing, const IssuerRole& role,
            OnRenewed on_renewed);

    // Without an issuer or a certificate, nothing is renewed.
    void configure(std::string issuer, io::TlsFiles files,
                   std::shared_ptr<const io::TlsContext> tls);
    bool is_overdue() const;
    // Checks, uses and stores a certificate of the issuer.
    void take(const base::Result<std::string>& certificate);

private:
    enrollment::Validity validity() const;
    bool is_outdated() const;
    bool is_due() const;
    void on_time();
    void ask_issuer(const std::string& csr);
    void finish(const base::Result<std::string>& certificate);
    base::Result<void> check(const std::string& certificate) const;
    void store(const std::string& certificate);
    void install(const base::Result<std::shared_ptr<const io::TlsContext>>& installed);

    Carriers& carriers_;
    EndToEnd& end_to_end_;
    Issuing& issuing_;
    const IssuerRole& role_;
    OnRenewed on_renewed_;
    std::string issuer_;  // the machine that was asked last
    std::size_t failures_in_row_ = 0;
    std::int64_t prolonged_at_ = 0;
    std::uint64_t attempt_ = 0;  // grows when a connection is given up
    io::TlsFiles files_;
    std::shared_ptr<const io::TlsContext> tls_;  // null if nothing is renewed
    std::unique_ptr<EnrollChannel> channel_;
    bool is_asking_ = false;
    bool is_from_newest_ca_ = false;
    bool is_reloaded_ = false;  // since the last attempt began; the next one then follows soon
    base::Duration backoff_{};
    base::FailureLog failures_;
    io::Timer timer_;
    std::optional<io::Background<std::string>> storing_;
    StoredFile ephemeral_file_{carriers_,
                               {.failure_event = "can't save the certificate", .mode = 0644}};
};

}  // namespace jetway::daemon
