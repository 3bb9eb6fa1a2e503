// Tokens, ENROLL and invitations: what was read, written and read again is the same.
#include "envelope/digest.h"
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

}  // namespace

void enrollment(base::ByteView bytes) {
    check_token(base::as_text(bytes));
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
    }
}

}  // namespace jetway::fuzz
