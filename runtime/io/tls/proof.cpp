#include "runtime/io/tls/proof.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "runtime/io/tls/openssl.h"
#include "runtime/io/tls/x509_file.h"

namespace jetway::io {

namespace {

constexpr std::size_t proof_length_bytes = 2;

void free_certificate_list(STACK_OF(X509) * list) {
    sk_X509_free(list);
}

bool leads_to_trusted_ca(const TlsContext& tls, const std::vector<OwnedX509>& chain) {
    const std::unique_ptr<STACK_OF(X509), FreeWith<free_certificate_list>> list(sk_X509_new_null());
    for (const OwnedX509& certificate : chain) {
        sk_X509_push(list.get(), certificate.get());
    }
    const std::unique_ptr<X509_STORE_CTX, FreeWith<X509_STORE_CTX_free>> check(
        X509_STORE_CTX_new());
    if (X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(tls.native()), chain.front().get(),
                            list.get()) != 1) {
        return false;
    }
    X509_STORE_CTX_set_verify_cb(check.get(), accept_confined);
    X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_NO_CHECK_TIME | X509_V_FLAG_PARTIAL_CHAIN);
    return X509_verify_cert(check.get()) == 1;
}

}  // namespace

base::Bytes make_proof(const TlsContext& tls, base::ByteView message) {
    EVP_PKEY* key = SSL_CTX_get0_privatekey(tls.native());
    const std::optional<base::Bytes> signature =
        key != nullptr ? sign_message(*key, message) : std::nullopt;
    if (!signature) {
        return {};
    }
    const OwnedBio pem(BIO_new(BIO_s_mem()));
    PEM_write_bio_X509(pem.get(), SSL_CTX_get0_certificate(tls.native()));
    STACK_OF(X509)* intermediates = nullptr;
    SSL_CTX_get0_chain_certs(tls.native(), static_cast<void*>(&intermediates));
    for (int i = 0; i < sk_X509_num(intermediates); ++i) {
        // A root proves nothing to a reader that doesn't have it already.
        if (X509* one = sk_X509_value(intermediates, i);
            (X509_get_extension_flags(one) & EXFLAG_SS) == 0) {
            PEM_write_bio_X509(pem.get(), one);
        }
    }
    BUF_MEM* text = nullptr;
    BIO_get_mem_ptr(pem.get(), &text);
    base::Bytes proof{static_cast<std::uint8_t>(signature->size() >> 8U),
                      static_cast<std::uint8_t>(signature->size())};
    proof.insert(proof.end(), signature->begin(), signature->end());
    proof.insert(proof.end(), text->data, text->data + text->length);
    return proof;
}

std::optional<Certificate> check_proof(const TlsContext& tls, base::ByteView message,
                                       base::ByteView proof) {
    const std::size_t length =
        proof.size() < proof_length_bytes ? 0 : (std::size_t{proof[0]} << 8U) | proof[1];
    if (proof.size() <= proof_length_bytes + length) {
        return std::nullopt;
    }
    const auto chain =
        parse_certificates(std::string(base::as_text(proof.subspan(proof_length_bytes + length))));
    const bool is_valid = chain &&
                          has_signed_message(X509_get0_pubkey(chain->front().get()), message,
                                             proof.subspan(proof_length_bytes, length)) &&
                          leads_to_trusted_ca(tls, *chain);
    ERR_clear_error();
    return is_valid ? std::optional(certificate_of(*chain->front())) : std::nullopt;
}

}  // namespace jetway::io
