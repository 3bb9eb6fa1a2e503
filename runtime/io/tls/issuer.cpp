#include "runtime/io/tls/issuer.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>

#include <algorithm>
#include <array>

#include "base/address.h"
#include "base/ensure.h"
#include "base/spelling.h"
#include "runtime/io/tls/openssl.h"
#include "runtime/io/tls/x509_file.h"

namespace jetway::io {
namespace {

base::Error failed(const std::string& what) {
    ERR_clear_error();
    return {"certificate", what};
}

template <typename Write>
std::string pem_of(Write write) {
    const OwnedBio bio(BIO_new(BIO_s_mem()));
    ensure(bio != nullptr && write(bio.get()) == 1, "OpenSSL can write PEM");
    const char* text = nullptr;
    const long size = BIO_ctrl(bio.get(), BIO_CTRL_INFO, 0, &text);
    return {text, static_cast<std::size_t>(size)};
}

std::string private_pem_of(EVP_PKEY* key) {
    return pem_of([&](BIO* bio) {
        return PEM_write_bio_PrivateKey(bio, key, nullptr, nullptr, 0, nullptr, nullptr);
    });
}

Issued pem_of(X509* x509, EVP_PKEY* key) {
    return {pem_of([&](BIO* bio) { return PEM_write_bio_X509(bio, x509); }), private_pem_of(key)};
}

OwnedKey new_key() {
    OwnedKey key(EVP_EC_gen("P-256"));
    ensure(key != nullptr, "OpenSSL can make a key");
    return key;
}

// Null unless the request is signed by its own key.
OwnedRequest verified_request(const std::string& csr) {
    OwnedRequest request(PEM_read_bio_X509_REQ(bio_of(csr).get(), nullptr, no_password, nullptr));
    EVP_PKEY* key = request ? X509_REQ_get0_pubkey(request.get()) : nullptr;
    if (key == nullptr || X509_REQ_verify(request.get(), key) != 1) {
        ERR_clear_error();
        return nullptr;
    }
    return request;
}

// `text` must be a fixed text, never a name from outside.
void add_extension(X509* x509, X509* issuer, int nid, const char* text) {
    X509V3_CTX context{};
    X509V3_set_ctx(&context, issuer, x509, nullptr, nullptr, 0);
    X509_EXTENSION* extension = X509V3_EXT_conf_nid(nullptr, &context, nid, text);
    ensure(extension != nullptr && X509_add_ext(x509, extension, -1) == 1,
           "OpenSSL knows the extension");
    X509_EXTENSION_free(extension);
}

// RFC 5280, section 4.2.1.6.
base::Result<void> add_names(X509* x509, const Issuer::Request& request) {
    const OwnedNames names(GENERAL_NAMES_new());
    ensure(names != nullptr, "there is memory for names");
    const auto add = [&](int type, ASN1_STRING* value) {
        GENERAL_NAME* name = GENERAL_NAME_new();
        ensure(name != nullptr && value != nullptr, "there is memory for a name");
        GENERAL_NAME_set0_value(name, type, value);
        ensure(sk_GENERAL_NAME_push(names.get(), name) > 0, "there is memory for a name");
    };
    const auto add_text = [&](int type, const std::string& text) {
        ASN1_IA5STRING* value = ASN1_IA5STRING_new();
        ASN1_STRING_set(value, text.data(), static_cast<int>(text.size()));
        add(type, value);
    };
    for (const std::vector<std::string>* list : {&request.names, &request.hosts}) {
        for (const std::string& text : *list) {
            add_text(GEN_DNS, text);
        }
    }
    if (!request.hosts.empty()) {
        add_text(GEN_URI, single_machine_uri);
    }
    for (const std::string& uri : request.uris) {
        add_text(GEN_URI, uri);
    }
    for (const std::string& text : request.addresses) {
        ASN1_OCTET_STRING* value = a2i_IPADDRESS(text.c_str());
        if (value == nullptr) {
            return failed(text + " is no IP address");
        }
        add(GEN_IPADD, value);
    }
    const bool critical = X509_NAME_entry_count(X509_get_subject_name(x509)) == 0;
    ensure(X509_add1_ext_i2d(x509, NID_subject_alt_name, names.get(), critical ? 1 : 0, 0) == 1,
           "OpenSSL can add names");
    return {};
}

// Makes a certificate without its extensions and its signature.
OwnedX509 begin(const Issuer::Request& request, EVP_PKEY* key, X509* issuer) {
    OwnedX509 x509(X509_new());
    ensure(x509 != nullptr && X509_set_version(x509.get(), X509_VERSION_3) == 1,
           "OpenSSL can make a certificate");
    std::array<unsigned char, 16> serial{};  // random, RFC 5280, section 4.1.2.2
    ensure(RAND_bytes(serial.data(), static_cast<int>(serial.size())) == 1,
           "OpenSSL has random numbers");
    serial[0] = static_cast<unsigned char>((serial[0] & 0x3fU) | 0x40U);
    BIGNUM* number = BN_bin2bn(serial.data(), static_cast<int>(serial.size()), nullptr);
    ensure(BN_to_ASN1_INTEGER(number, X509_get_serialNumber(x509.get())) != nullptr,
           "a number can be a serial number");
    BN_free(number);
    ensure(ASN1_TIME_set(X509_getm_notBefore(x509.get()), request.from) != nullptr &&
               ASN1_TIME_set(X509_getm_notAfter(x509.get()), request.until) != nullptr,
           "a certificate has times");
    constexpr std::size_t longest = 64;  // ub-common-name
    const std::string name = request.name.substr(0, longest);
    X509_NAME* subject = X509_get_subject_name(x509.get());
    ensure(X509_NAME_add_entry_by_NID(subject, NID_commonName, MBSTRING_UTF8,
                                      reinterpret_cast<const unsigned char*>(name.data()),
                                      static_cast<int>(name.size()), -1, 0) == 1,
           "a certificate has a name");
    ensure(X509_set_issuer_name(x509.get(),
                                issuer == nullptr ? subject : X509_get_subject_name(issuer)) == 1 &&
               X509_set_pubkey(x509.get(), key) == 1,
           "a certificate has an issuer and a key");
    return x509;
}

}  // namespace

std::string new_private_key() {
    return private_pem_of(new_key().get());
}

base::Result<std::string> signing_request(const std::string& key) {
    const base::Result<OwnedKey> parsed = parse_private_key(key);
    const OwnedRequest request(X509_REQ_new());
    if (!parsed || X509_REQ_set_pubkey(request.get(), parsed->get()) != 1 ||
        X509_REQ_sign(request.get(), parsed->get(), nullptr) == 0) {
        return failed("the key can't sign a request");
    }
    return pem_of([&](BIO* bio) { return PEM_write_bio_X509_REQ(bio, request.get()); });
}

std::string key_of_request(const std::string& csr) {
    const OwnedRequest parsed = verified_request(csr);
    return parsed ? key_hash(X509_REQ_get_X509_PUBKEY(parsed.get())) : "";
}

base::Bytes random_secret(std::size_t size) {
    base::Bytes secret(size);
    ensure(RAND_bytes(secret.data(), static_cast<int>(size)) == 1, "OpenSSL has random numbers");
    return secret;
}

std::string canonical_ip(std::string host) {
    std::erase_if(host, [](char c) { return c == '[' || c == ']'; });
    host.resize(std::min(host.size(), host.find('%')));
    in6_addr bytes{};
    if (inet_pton(AF_INET6, host.c_str(), &bytes) != 1) {
        return inet_pton(AF_INET, host.c_str(), &bytes) == 1 ? host.c_str() : "";
    }
    constexpr std::size_t mapped_prefix_bytes = 12;
    std::array<char, INET6_ADDRSTRLEN> text{};
    const bool is_mapped = IN6_IS_ADDR_V4MAPPED(&bytes);
    inet_ntop(is_mapped ? AF_INET : AF_INET6, &bytes.s6_addr[is_mapped ? mapped_prefix_bytes : 0],
              text.data(), text.size());
    return text.data();
}

void Issuer::Request::add_host(const std::string& host) {
    const std::string ip = canonical_ip(host);
    const std::string entry =
        ip.empty() ? base::lower_case(host.substr(0, host.find_last_not_of('.') + 1)) : ip;
    std::vector<std::string>& list = ip.empty() ? hosts : addresses;
    const bool is_own_name = ip.empty() && entry == base::lower_case(name);
    if (!entry.empty() && !is_own_name && !base::is_wildcard_host(entry) &&
        std::ranges::count(list, entry) == 0) {
        list.push_back(entry);
    }
}

struct Issuer::Native {
    OwnedX509 x509;
    OwnedKey key;
};

Issuer::Issuer() : native_(std::make_unique<Native>()) {}
Issuer::~Issuer() = default;
Issuer::Issuer(Issuer&&) noexcept = default;
Issuer& Issuer::operator=(Issuer&&) noexcept = default;

base::Result<void> Issuer::certify_itself(const Request& request) {
    EVP_PKEY* key = native_->key.get();
    OwnedX509 x509 = begin(request, key, nullptr);
    add_extension(x509.get(), x509.get(), NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
    add_extension(x509.get(), x509.get(), NID_key_usage, "critical,keyCertSign,cRLSign");
    add_extension(x509.get(), x509.get(), NID_subject_key_identifier, "hash");
    if (X509_sign(x509.get(), key, nullptr) == 0) {
        return failed("OpenSSL can't sign");
    }
    native_->x509 = std::move(x509);
    pem_ = pem_of(native_->x509.get(), key);
    return {};
}

base::Result<Issuer> Issuer::make(const Request& request) {
    Issuer made;
    made.native_->key = new_key();
    const base::Result<void> done = made.certify_itself(request);
    return done ? base::Result<Issuer>(std::move(made)) : done.error();
}

// These numbers are part of the protocol: docs/protocol.md, "The shared secret".
base::Result<Issuer> Issuer::derive(const std::string& secret, const Request& request) {
    constexpr std::uint64_t cost = 16'384;
    constexpr std::uint64_t block_size = 8;
    const base::ByteView salt = base::as_bytes("jetway.secret/1");
    std::array<unsigned char, 32> seed{};
    Issuer made;
    if (EVP_PBE_scrypt(secret.data(), secret.size(), salt.data(), salt.size(), cost, block_size, 1,
                       0, seed.data(), seed.size()) == 1) {
        made.native_->key.reset(
            EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, seed.data(), seed.size()));
    }
    const base::Result<void> done =
        made.native_->key ? made.certify_itself(request)
                          : failed("OpenSSL can't derive a key by scrypt and Ed25519");
    return done ? base::Result<Issuer>(std::move(made)) : done.error();
}

base::Result<Issuer> Issuer::load(const Issued& pem) {
    Issuer loaded;
    auto all = parse_certificates(pem.certificate);
    if (!all) {
        return failed("the certificate's file " + all.error().detail);
    }
    auto key = parse_private_key(pem.key);
    if (!key) {
        return failed("the key's file " + key.error().detail);
    }
    loaded.native_->x509 = take_certificate_of(**key, *all);
    loaded.native_->key = std::move(*key);
    if (!loaded.native_->x509) {
        return failed("the key is not that of the CA's certificate");
    }
    if (X509_check_ca(loaded.native_->x509.get()) != 1) {
        return failed("no certificate of a CA in PEM");
    }
    loaded.pem_ = pem;
    return loaded;
}

Certificate Issuer::certificate() const {
    return certificate_of(*native_->x509);
}

bool Issuer::has_signed(const std::string& certificate) const {
    const auto all = parse_certificates(certificate);
    const bool ours = all && X509_verify(all->front().get(), native_->key.get()) == 1;
    ERR_clear_error();
    return ours;
}

base::Result<Issued> Issuer::issue(const Request& request) const {
    const OwnedKey key = new_key();
    const base::Result<std::string> certificate = certify(request, *key);
    if (!certificate) {
        return certificate.error();
    }
    return Issued{*certificate, private_pem_of(key.get())};
}

base::Result<std::string> Issuer::certify(const Request& request, const std::string& csr) const {
    constexpr int security_bits_min = 112;  // as for RSA with 2,048 bits
    const OwnedRequest parsed = verified_request(csr);
    EVP_PKEY* key = parsed ? X509_REQ_get0_pubkey(parsed.get()) : nullptr;
    if (key == nullptr || EVP_PKEY_get_security_bits(key) < security_bits_min) {
        return failed("the signing request is malformed, or its key is too weak");
    }
    return certify(request, *key);
}

base::Result<std::string> Issuer::certify_again(const Request& request,
                                                const std::string& certificate) const {
    const auto all = parse_certificates(certificate);
    EVP_PKEY* key = all ? X509_get0_pubkey(all->front().get()) : nullptr;
    return key != nullptr ? certify(request, *key) : failed("the earlier certificate is damaged");
}

base::Result<base::Bytes> Issuer::sign(base::ByteView message) const {
    std::optional<base::Bytes> signature = sign_message(*native_->key, message);
    if (!signature) {
        return failed("OpenSSL can't sign");
    }
    return std::move(*signature);
}

bool Issuer::has_signed(base::ByteView message, base::ByteView signature) const {
    return has_signed_message(native_->key.get(), message, signature);
}

base::Result<std::string> Issuer::certify(const Request& request, EVP_PKEY& key) const {
    X509* issuer = native_->x509.get();
    const OwnedX509 x509 = begin(request, &key, issuer);
    add_extension(x509.get(), issuer, NID_basic_constraints, "critical,CA:FALSE");
    add_extension(x509.get(), issuer, NID_key_usage, "critical,digitalSignature");
    add_extension(x509.get(), issuer, NID_ext_key_usage, "serverAuth,clientAuth");
    add_extension(x509.get(), issuer, NID_subject_key_identifier, "hash");
    if (X509_get0_subject_key_id(issuer) != nullptr) {
        add_extension(x509.get(), issuer, NID_authority_key_identifier, "keyid:always");
    }
    if (request.is_confined) {
        X509_EXTENSION* mark =
            X509V3_EXT_nconf(nullptr, nullptr, confined_extension_oid, "critical,DER:0500");
        ensure(mark != nullptr && X509_add_ext(x509.get(), mark, -1) == 1,
               "OpenSSL can add an extension");
        X509_EXTENSION_free(mark);
    }
    if (const base::Result<void> named = add_names(x509.get(), request); !named) {
        return named.error();
    }
    // OpenSSL chooses the digest that fits the key: SHA-256, or none for Ed25519.
    if (X509_sign(x509.get(), native_->key.get(), nullptr) == 0) {
        return failed("OpenSSL can't sign");
    }
    return pem_of([&](BIO* bio) { return PEM_write_bio_X509(bio, x509.get()); });
}

}  // namespace jetway::io
