#include "runtime/io/tls/x509_file.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/pkcs12.h>

#include <algorithm>

#include "base/plain_text.h"

namespace jetway::io {

namespace {

using OwnedPkcs7 = std::unique_ptr<PKCS7, FreeWith<PKCS7_free>>;
using OwnedPkcs12 = std::unique_ptr<PKCS12, FreeWith<PKCS12_free>>;

// OpenSSL silently skips a block whose first line has anything before `-----BEGIN`. That happens when
// a file with a byte order mark is appended, or when the file before it has no final newline.
std::string as_pem(const std::string& bytes) {
    constexpr std::string_view joint = "----------BEGIN ";
    constexpr std::size_t dashes = 5;
    std::string text = base::trimmed_text(bytes) + "\n";
    for (std::size_t at = text.find(joint); at != std::string::npos;
         at = text.find(joint, at + 1)) {
        text.insert(at + dashes, "\n");
    }
    return text;
}

base::Error unreadable(const std::string& bytes, const char* why) {
    const OwnedPkcs12 archive(d2i_PKCS12_bio(bio_of(bytes).get(), nullptr));
    ERR_clear_error();
    return {"certificate",
            archive ? "is a PKCS #12 archive: convert it with `openssl pkcs12 -nodes`" : why};
}

std::vector<OwnedX509> from_pkcs7(const std::string& bytes) {
    const std::string pem = as_pem(bytes);
    OwnedPkcs7 bundle(PEM_read_bio_PKCS7(bio_of(pem).get(), nullptr, no_password, nullptr));
    if (!bundle) {
        bundle.reset(d2i_PKCS7_bio(bio_of(bytes).get(), nullptr));
    }
    std::vector<OwnedX509> all;
    if (bundle && PKCS7_type_is_signed(bundle.get()) && bundle->d.sign != nullptr) {
        while (OwnedX509 one{sk_X509_shift(bundle->d.sign->cert)}) {
            all.push_back(std::move(one));
        }
    }
    return all;
}

std::vector<OwnedX509> from_der(const std::string& bytes) {
    std::vector<OwnedX509> all;
    const OwnedBio bio = bio_of(bytes);
    while (OwnedX509 one{d2i_X509_bio(bio.get(), nullptr)}) {
        all.push_back(std::move(one));
    }
    return all;
}

}  // namespace

base::Result<std::vector<OwnedX509>> parse_certificates(const std::string& bytes) {
    std::vector<OwnedX509> all;
    const std::string pem = as_pem(bytes);
    const OwnedBio bio = bio_of(pem);
    while (OwnedX509 one{PEM_read_bio_X509_AUX(bio.get(), nullptr, no_password, nullptr)}) {
        all.push_back(std::move(one));
    }
    if (!all.empty() && ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
        return unreadable(bytes, "holds a certificate that is damaged or cut off");
    }
    if (all.empty()) {
        all = from_pkcs7(bytes);
    }
    if (all.empty()) {
        all = from_der(bytes);
    }
    if (all.empty()) {
        return unreadable(bytes, "holds no certificate in PEM or DER");
    }
    ERR_clear_error();
    return all;
}

base::Result<OwnedKey> parse_private_key(const std::string& bytes) {
    const std::string pem = as_pem(bytes);
    OwnedKey key(PEM_read_bio_PrivateKey(bio_of(pem).get(), nullptr, no_password, nullptr));
    if (!key) {
        key.reset(d2i_PrivateKey_bio(bio_of(bytes).get(), nullptr));
    }
    if (!key) {
        return unreadable(bytes, bytes.find("ENCRYPTED") != std::string::npos
                                     ? "holds an encrypted key: decrypt it with `openssl pkey`"
                                     : "holds no key in PEM or DER");
    }
    ERR_clear_error();
    return key;
}

OwnedX509 take_certificate_of(const EVP_PKEY& key, std::vector<OwnedX509>& certificates) {
    const auto found = std::find_if(certificates.begin(), certificates.end(), [&](const auto& one) {
        return X509_check_private_key(one.get(), &key) == 1;
    });
    ERR_clear_error();
    if (found == certificates.end()) {
        return nullptr;
    }
    OwnedX509 taken = std::move(*found);
    certificates.erase(found);
    return taken;
}

}  // namespace jetway::io
