#include "runtime/daemon/certificates/renewal.h"

#include "base/backoff.h"
#include "base/plain_text.h"
#include "protocols/enrollment/admission.h"
#include "protocols/enrollment/validity.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {

// Timers stand still while a laptop sleeps, and the wall clock can be set.
constexpr base::Duration renewal_check_interval = std::chrono::seconds(1);

base::Result<std::string> store_and_read_cas(const std::string& certificate,
                                             const io::TlsFiles& files, const std::string& key) {
    constexpr std::size_t bytes_max = std::size_t{1} << 20U;
    const base::Result<std::string> stored_key = io::read_regular_file(files.key, bytes_max);
    if (!stored_key) {
        return stored_key.error();
    }
    if (base::plain_text(*stored_key) != base::plain_text(key)) {
        return base::Error{"certificate", files.key + " has changed: reload the router"};
    }
    const base::Result<void> written = io::write_file(files.certificate, certificate, 0644);
    return written ? io::read_regular_file(files.ca, bytes_max) : written.error();
}

}  // namespace

Renewal::Renewal(Carriers& carriers, EndToEnd& end_to_end, Issuing& issuing, const IssuerRole& role,
                 OnRenewed on_renewed)
    : carriers_(carriers),
      end_to_end_(end_to_end),
      issuing_(issuing),
      role_(role),
      on_renewed_(std::move(on_renewed)),
      timer_(carriers.loop(), [this] { on_time(); }) {}

void Renewal::configure(std::string issuer, io::TlsFiles files,
                        std::shared_ptr<const io::TlsContext> tls) {
    issuer_ = std::move(issuer);
    files_ = std::move(files);
    tls_ = issuer_.empty() ? nullptr : std::move(tls);
    ephemeral_file_.set_path(
        tls_ && peer_certificate(*tls_->own()).claims.is_ephemeral ? files_.certificate : "");
    is_from_newest_ca_ = tls_ && tls_->is_from_newest_ca();
    is_reloaded_ = true;
    timer_.set(tls_ ? carriers_.loop().now() : base::never);
}

// A certificate of a standby, or with a token's short lifetime, can begin long before it is made.
enrollment::Validity Renewal::validity() const {
    return {.from = std::max(tls_->own()->not_before,
                             prolonged_at_ <= unix_seconds() ? prolonged_at_ : 0),
            .until = tls_->own()->not_after};
}

bool Renewal::is_overdue() const {
    return tls_ && unix_seconds() >= validity().overdue_at();
}

// True if `jetway roles` has changed this machine's roles.
bool Renewal::is_outdated() const {
    return carriers_.router().revocations().has_claim(envelope::renewal_key(tls_->own()->subject()),
                                                      tls_->own()->not_before);
}

// An issuer whose clock was ahead replaces its certificate as soon as the clock is right. A member
// can't: with such a certificate it doesn't reach the issuer.
bool Renewal::is_due() const {
    const std::int64_t now = unix_seconds();
    return now >= validity().renew_at() || !is_from_newest_ca_ || is_outdated() ||
           (issuing_.is_on() && tls_->own()->not_before > now + enrollment::clock_skew_max);
}

void Renewal::on_time() {
    // The machine has fallen silent, and the other one can answer.
    if (const std::vector<std::string> others =
            is_asking_ ? role_.reachable_issuers() : std::vector<std::string>();
        !others.empty() && std::ranges::count(others, issuer_) == 0) {
        ++attempt_;
        return finish(base::Error{"no-route", issuer_ + " can't be reached"});
    }
    if (is_asking_) {
        timer_.set_next_poll(renewal_check_interval);
    }
    if (is_asking_ || storing_) {
        return;
    }
    if (!is_due()) {
        timer_.set_next_poll(renewal_check_interval);
        return;
    }
    is_reloaded_ = false;
    const base::Result<std::string> csr = io::signing_request(tls_->key_text());
    const std::vector<std::string> issuers = role_.reachable_issuers();
    issuer_ =
        issuers.empty() ? role_.appointment().issuer : issuers[failures_in_row_ % issuers.size()];
    if (!csr) {
        finish(csr);
    } else if (issuing_.is_on() && issuer_ == carriers_.router().options().machine) {
        finish(issuing_.renew(*tls_->own(), *csr));
    } else {
        ask_issuer(*csr);
    }
}

void Renewal::ask_issuer(const std::string& csr) {
    is_asking_ = true;
    timer_.set_next_poll(renewal_check_interval);
    end_to_end_.connect(
        issuer_, EndToEnd::for_issuer, [this, csr, attempt = attempt_](EndToEnd::Connected stream) {
            if (attempt != attempt_) {
                return;
            }
            if (!stream) {
                return finish(stream.error());
            }
            channel_ = std::make_unique<EnrollChannel>(
                carriers_.loop(), std::move(*stream),
                [this](const base::Result<enrollment::Message>& answer) {
                    finish(answer ? base::Result<std::string>(answer->certificate)
                                  : answer.error());
                });
            channel_->expect_queueing();
            channel_->send(
                {.request = "renew", .csr = csr, .time = std::to_string(unix_seconds())});
        });
}

base::Result<void> Renewal::check(const std::string& certificate) const {
    const base::Result<io::Certificate> parsed = io::parse_certificate(certificate);
    if (!parsed || parsed->key != tls_->own()->key || parsed->names != tls_->own()->names ||
        !tls_->has_issuer_of(certificate)) {
        return base::Error{"certificate",
                           "the new certificate is not for this machine, or its CA "
                           "is not in " +
                               files_.ca};
    }
    if (peer_certificate(*tls_->own()).claims.is_ephemeral &&
        !peer_certificate(*parsed).claims.is_ephemeral) {
        return base::Error{
            "certificate",
            "the new certificate would make this ephemeral machine permanent: upgrade " + issuer_};
    }
    return {};
}

void Renewal::store(const std::string& certificate) {
    storing_.emplace(
        carriers_.loop(),
        std::bind_front(store_and_read_cas, certificate, files_, tls_->key_text()),
        [this, certificate, before = tls_](const base::Result<std::string>& cas) {
            storing_.reset();
            if (tls_) {  // a reload may have read newer CAs meanwhile
                install(cas ? tls_->renewed(certificate, tls_ == before ? *cas : "") : cas.error());
            }
        });
}

void Renewal::finish(const base::Result<std::string>& certificate) {
    const std::unique_ptr<EnrollChannel> ended = std::move(channel_);  // it may own `certificate`
    is_asking_ = false;
    if (!tls_) {
        return;
    }
    if (!certificate && certificate.error().code == enrollment::undecided) {
        timer_.set(carriers_.loop().now() + renewal_check_interval);
        return;
    }
    take(certificate);
}

void Renewal::take(const base::Result<std::string>& certificate) {
    if (const base::Result<void> fits = certificate ? check(*certificate) : certificate.error();
        !fits) {
        install(fits.error());
    } else if (ephemeral_file_.path().empty()) {
        store(*certificate);
    } else {
        ephemeral_file_.save(*certificate);
        install(tls_->renewed(*certificate));
    }
}

void Renewal::install(const base::Result<std::shared_ptr<const io::TlsContext>>& installed) {
    using Level = base::Report::Level;
    const base::Instant now = carriers_.loop().now();
    const bool was_reloaded = is_reloaded_;  // `on_renewed_` sets it, too
    failures_in_row_ = installed ? 0 : failures_in_row_ + 1;
    if (installed) {
        if (const io::Certificate& fresh = *(*installed)->own();
            fresh.not_after > tls_->own()->not_after) {
            prolonged_at_ =
                enrollment::new_validity(unix_seconds(),
                                         std::chrono::seconds(fresh.not_after - unix_seconds()))
                    .from;
        }
        on_renewed_(*installed);
        carriers_.report({Level::info,
                          "certificate renewed",
                          {{"valid_until", io::date_of(tls_->own()->not_after)}}});
    } else if (const auto report =
                   failures_.note(installed.error().code,
                                  {is_overdue() ? Level::warning : Level::info,
                                   base::event::renewal_failed,
                                   {{"issuer", issuer_}, {"why", installed.error().detail}}},
                                  now)) {
        carriers_.report(*report);
    }
    const base::Duration delay =
        is_due() && !was_reloaded ? validity().retry_delay() : renewal_check_interval;
    // A machine that was offline can learn of new roles before it has a route to the issuer.
    backoff_ = is_outdated() ? base::next_backoff(backoff_, renewal_check_interval, delay)
                             : base::Duration();
    timer_.set(now + (is_outdated() ? backoff_ : delay));
}

}  // namespace jetway::daemon
