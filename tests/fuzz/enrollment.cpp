// Tokens, ENROLL, invitations and claims: what was read, written and read again is the same.
#include <algorithm>
#include <sstream>

#include "envelope/claims.h"
#include "envelope/digest.h"
#include "protocols/enrollment/admission.h"
#include "protocols/enrollment/ephemeral.h"
#include "protocols/enrollment/invitation.h"
#include "protocols/enrollment/message.h"
#include "protocols/enrollment/token.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

void check_token(std::string_view text) {
    if (const auto token = enrollment::parse_token(text)) {
        const auto same = enrollment::parse_token(enrollment::token_text(*token));
        ensure(same && *same == *token, "a token comes back as it was");
    }
}

void check_claims(std::string_view text) {
    std::vector<std::string> uris;
    std::istringstream lines{std::string(text)};
    for (std::string line; std::getline(lines, line);) {
        uris.push_back(line);
    }
    const envelope::Claims claims = envelope::read_claims(uris);
    const auto roles = enrollment::checked_roles(claims.roles);
    ensure(roles && *roles == claims.roles, "roles are valid, sorted and few");
    const std::vector<std::string> written = envelope::claim_uris(claims);
    ensure(envelope::read_claims(written) == claims, "claims come back as they were");
    for (const std::string& uri : written) {
        ensure(std::ranges::count(uris, uri) > 0, "no claim is invented");
    }
}

void check_join(const enrollment::Invitation& invitation) {
    if (const auto verdict =
            enrollment::decide_join({"token", invitation, "key", "", "host"}, {})) {
        const std::string& name = verdict->member.name;
        ensure(enrollment::check_machine_name(name) &&
                   enrollment::is_ephemeral_name(name) == invitation.is_ephemeral,
               "a name is valid, and shows whether its member is ephemeral");
    }
}

}  // namespace

void enrollment(base::ByteView bytes) {
    check_token(base::as_text(bytes));
    check_claims(base::as_text(bytes));
    base::Bytes checked(bytes.begin(),
                        bytes.end());  // so that the checksum doesn't stop the fuzzer
    checked.resize(bytes.size() + 2);
    base::write_be(&checked[bytes.size()],
                   static_cast<std::uint16_t>(envelope::first_of_sha256(bytes)));
    check_token("jetway1-" + envelope::base64(checked));

    if (const auto message = enrollment::read_message(bytes)) {
        const auto same = enrollment::read_message(enrollment::pack_message(*message));
        ensure(same && *same == *message, "ENROLL comes back as it was");
        const auto name = enrollment::admit({"*", 1, 1}, message->machine, message->host, 0);
        ensure(!name || (name->find('/') == std::string::npos && !name->starts_with('.')),
               "an admitted name is safe as that of a file");
    }
    if (const auto invitation = enrollment::parse_invitation(base::as_text(bytes))) {
        const auto same = enrollment::parse_invitation(enrollment::invitation_text(*invitation));
        ensure(same && *same == *invitation, "an invitation comes back as it was");
        check_join(*invitation);
    }
}

}  // namespace jetway::fuzz
