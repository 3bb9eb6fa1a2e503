// MemberIndex: finds the certificates of a CaFolder by name, key and host. Blocking.
//
// A look-up by name reads that machine's file, so it is always current. The other look-ups know the
// files that were read so far. A file is parsed again only if it or ca.pem has changed.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "protocols/enrollment/admission.h"
#include "router/links/revocations.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/io/tls/tls_context.h"

namespace jetway::daemon {

enrollment::Member member_of(const io::Certificate& certificate);
// The request for a member's certificate. It keeps the names and hosts of `earlier`, if there is one.
io::Issuer::Request request_for(const enrollment::Member& member, const io::Certificate* earlier);

class MemberIndex {
public:
    struct Entry {
        enrollment::Member member;
        std::uint64_t digest = 0;  // of the file and ca.pem
        bool is_of_former_ca = false;
    };

    // `revocations` is borrowed.
    MemberIndex(CaFolder folder, const router::Revocations& revocations)
        : folder_(std::move(folder)), revocations_(revocations) {}

    const CaFolder& folder() const { return folder_; }
    // Reads ca.pem, and returns the machines that have or had a file. Call it first.
    std::vector<std::string> list();
    // Brings one entry up to date. Returns null if the file is missing or damaged.
    const Entry* read(const std::string& machine);
    void read_all();
    const std::map<std::string, Entry>& entries() const { return entries_; }

    // The member of a certificate in PEM, if a CA in ca.pem has signed it.
    std::optional<enrollment::Member> verify(const std::string& pem) const;
    // The facts of the clock, the certificates and the revocations. They borrow this object.
    enrollment::Facts facts();

private:
    using Terms = std::set<std::pair<std::string, std::string>>;  // in lower case, with its machine

    void forget(const std::string& machine);
    std::vector<enrollment::Member> find(const Terms& terms, const std::string& term);

    CaFolder folder_;
    const router::Revocations& revocations_;
    std::shared_ptr<const io::TlsContext> trust_;
    std::string ca_digest_;
    std::map<std::string, Entry> entries_;
    Terms names_;
    Terms keys_and_hosts_;
};

}  // namespace jetway::daemon
