// Issuing: what the router of `security.issuer` does for other machines (docs/joining.md).
//
//   a connection without a certificate ──► `ca`, then `join` with a token's secret
//   a member, through the mesh ──────────► `renew`
//
// Requests take turns: Registrar decides one, a thread stores the result, and the answer follows.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "protocols/enrollment/throttle.h"
#include "runtime/daemon/carriers.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/certificates/enroll_channel.h"

namespace jetway::io {
template <typename T>
class Background;
}

namespace jetway::daemon {

struct Grant;
class Registrar;

// The issuer and its standby keep these facts about each other.
struct IssuerPartner {
    std::string appointment{};                         // as Message has it
    bool is_standby = false;                           // this machine is
    std::function<std::int64_t()> standby_heard_at{};  // see Facts
};

class Issuing {
public:
    static constexpr std::size_t sessions_max = 128;

    // `carriers` is borrowed.
    explicit Issuing(Carriers& carriers);
    ~Issuing();
    Issuing(const Issuing&) = delete;
    Issuing& operator=(const Issuing&) = delete;

    // Without a folder, this router is neither the issuer nor its standby.
    void configure(std::optional<CaFolder> folder, base::Duration lifetime,
                   const IssuerPartner& partner = {});
    void on_copy_updated();
    // Call it when the router's revocations or policies may have changed.
    void on_records();
    std::vector<router::ProcessFigures::FleetToken> fleet_tokens() const;
    bool is_on() const { return registrar_ != nullptr; }
    // Why it can't issue although it is on, or empty.
    std::string problem() const;

    // A connection with TLS, whose peer may have shown a certificate.
    void accept(std::unique_ptr<io::Stream> stream);
    // A new certificate for the key of `present`, as PEM.
    base::Result<std::string> renew(const io::Certificate& present, const std::string& csr);

    // The certificate of each machine, unless it is revoked.
    std::map<std::string, router::ProcessFigures::Issued> issued() const;

private:
    struct Session {
        std::string address;
        std::unique_ptr<EnrollChannel> channel{};
        bool has_sent_ca = false;
        std::optional<enrollment::Message> request{};  // a `join` or `renew` without an answer yet
        base::Instant asked_at{};
        base::Instant due_at = base::never;  // for the next attempt to decide it
        bool is_storing = false;

        bool is_member() const { return channel->stream().peer_certificate() != nullptr; }
    };

    // Returns true if the session goes on.
    bool on_message(Session& session, const enrollment::Message& message);
    void serve_next();
    bool serve(Session& session);
    void on_stored(const Grant& grant, base::Instant began_at, const base::Result<void>& stored);
    base::Error throttled(const std::string& address, const std::string& secret, base::Error why);
    void refuse(Session& session, const base::Error& why);

    Carriers& carriers_;
    std::unique_ptr<Registrar> registrar_;
    enrollment::Throttle throttle_;
    std::list<Session> sessions_;
    std::unique_ptr<io::Background<void>> storing_;
    bool has_last_served_member_ = false;
    base::Instant last_stored_at_{};
    std::string storage_failure_;
    base::Instant storage_failed_at_{};
    io::Timer timer_;
};

}  // namespace jetway::daemon
