#include "runtime/io/tls/certificate.h"

#include <arpa/inet.h>
#include <openssl/err.h>

#include <algorithm>
#include <array>
#include <ctime>

#include "base/ensure.h"
#include "base/hex.h"
#include "runtime/io/files/file.h"
#include "runtime/io/tls/openssl.h"
#include "runtime/io/tls/x509_file.h"

namespace jetway::io {
namespace {

constexpr std::size_t max_certificate = std::size_t{1} << 20U;
constexpr std::size_t longest_name = 255;  // RFC 1035, section 2.3.4

std::int64_t seconds_of(const ASN1_TIME* time) {
    std::tm parts{};
    return ASN1_TIME_to_tm(time, &parts) == 1 ? static_cast<std::int64_t>(timegm(&parts)) : 0;
}

std::string text_of(const ASN1_STRING* text) {
    return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
            static_cast<std::size_t>(ASN1_STRING_length(text))};
}

// A name can also be in UTF-16 or ISO-8859-1.
std::string utf8_of(const ASN1_STRING* text) {
    unsigned char* bytes = nullptr;
    const int size = ASN1_STRING_to_UTF8(&bytes, text);
    std::string converted(bytes, bytes + std::max(size, 0));
    OPENSSL_free(bytes);
    return converted;
}

std::string address_of(const ASN1_OCTET_STRING* bytes) {
    std::array<char, INET6_ADDRSTRLEN> text{};
    const int family = ASN1_STRING_length(bytes) == 4 ? AF_INET : AF_INET6;
    const bool fits = ASN1_STRING_length(bytes) == 4 || ASN1_STRING_length(bytes) == 16;
    return fits && inet_ntop(family, ASN1_STRING_get0_data(bytes), text.data(), text.size())
               ? text.data()
               : std::string();
}

bool equal_without_case(const std::string& one, const std::string& other) {
    const auto lower = [](char c) {
        return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    };
    return std::equal(one.begin(), one.end(), other.begin(), other.end(),
                      [&](char a, char b) { return lower(a) == lower(b); });
}

}  // namespace

OwnedBio bio_of(const std::string& text) {
    OwnedBio bio(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
    ensure(bio != nullptr, "there is memory for a BIO");
    return bio;
}

std::string key_hash(const X509_PUBKEY* key) {
    unsigned char* der = nullptr;
    const int size = i2d_X509_PUBKEY(key, &der);
    std::array<std::uint8_t, SHA256_DIGEST_LENGTH> hash{};
    SHA256(der, static_cast<std::size_t>(std::max(size, 0)), hash.data());
    OPENSSL_free(der);
    return base::to_hex(hash);
}

std::optional<base::Bytes> sign_message(EVP_PKEY& key, base::ByteView message) {
    const OwnedDigest digest(EVP_MD_CTX_new());
    base::Bytes signature(static_cast<std::size_t>(EVP_PKEY_get_size(&key)));
    std::size_t size = signature.size();
    if (EVP_DigestSignInit(digest.get(), nullptr, nullptr, nullptr, &key) != 1 ||
        EVP_DigestSign(digest.get(), signature.data(), &size, message.data(), message.size()) !=
            1) {
        return std::nullopt;
    }
    signature.resize(size);
    return signature;
}

bool has_signed_message(EVP_PKEY* key, base::ByteView message, base::ByteView signature) {
    const OwnedDigest digest(EVP_MD_CTX_new());
    const bool is_signed =
        key != nullptr && EVP_DigestVerifyInit(digest.get(), nullptr, nullptr, nullptr, key) == 1 &&
        EVP_DigestVerify(digest.get(), signature.data(), signature.size(), message.data(),
                         message.size()) == 1;
    ERR_clear_error();
    return is_signed;
}

int no_password(char*, int, int, void*) {
    return 0;
}

std::string Certificate::subject() const {
    if (!names.empty()) {
        return names.front();
    }
    return common_name.empty() ? "nobody" : common_name;
}

bool Certificate::names_dns(const std::string& name) const {
    return std::any_of(names.begin(), names.end(),
                       [&](const std::string& one) { return equal_without_case(one, name); });
}

Certificate certificate_of(const x509_st& x509) {
    Certificate facts;
    const OwnedNames names(static_cast<GENERAL_NAMES*>(
        X509_get_ext_d2i(&x509, NID_subject_alt_name, nullptr, nullptr)));
    for (int i = 0; names && i < sk_GENERAL_NAME_num(names.get()); ++i) {
        const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
        if (name->type == GEN_DNS) {
            std::string text = text_of(name->d.dNSName);
            // A name with a NUL inside could be taken for another one.
            if (text.size() <= longest_name && text.find('\0') == std::string::npos) {
                facts.names.push_back(std::move(text));
            }
        } else if (name->type == GEN_IPADD) {
            facts.addresses.push_back(address_of(name->d.iPAddress));
        } else if (name->type == GEN_URI) {
            facts.uris.push_back(text_of(name->d.uniformResourceIdentifier));
        }
    }
    if (std::erase(facts.uris, single_machine_uri) > 0 && !facts.names.empty()) {
        facts.hosts.assign(facts.names.begin() + 1, facts.names.end());
        facts.names.resize(1);
    }
    const X509_NAME* subject = X509_get_subject_name(&x509);
    const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at >= 0) {
        facts.common_name = utf8_of(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)))
                                .substr(0, longest_name);
    }
    facts.not_before = seconds_of(X509_get0_notBefore(&x509));
    facts.not_after = seconds_of(X509_get0_notAfter(&x509));
    facts.key = key_hash(X509_get_X509_PUBKEY(&x509));
    return facts;
}

base::Result<Certificate> read_certificate(const std::string& path) {
    const base::Result<std::string> text = read_file(path, max_certificate);
    if (!text) {
        return text.error();
    }
    const base::Result<Certificate> first = parse_certificate(*text);
    return first ? first : base::Error{"certificate", path + " " + first.error().detail};
}

base::Result<Certificate> parse_certificate(const std::string& text) {
    const auto all = parse_certificates(text);
    if (!all) {
        return all.error();
    }
    return certificate_of(*all->front());
}

std::string date_of(std::int64_t seconds) {
    const std::string text = date_and_time_of(seconds);
    return text.substr(0, text.find(' '));
}

std::string date_and_time_of(std::int64_t seconds) {
    const std::time_t time = seconds;
    std::tm parts{};
    std::array<char, 32> text{};
    if (gmtime_r(&time, &parts) == nullptr ||
        std::strftime(text.data(), text.size(), "%Y-%m-%d %H:%M UTC", &parts) == 0) {
        return "?";
    }
    return text.data();
}

int accept_confined(int is_valid, x509_store_ctx_st* check) {
    if (is_valid == 1 ||
        X509_STORE_CTX_get_error(check) != X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION ||
        X509_STORE_CTX_get_error_depth(check) != 0) {
        return is_valid;
    }
    const X509* x509 = X509_STORE_CTX_get_current_cert(check);
    for (int at = X509_get_ext_by_critical(x509, 1, -1); at >= 0;
         at = X509_get_ext_by_critical(x509, 1, at)) {
        X509_EXTENSION* extension = X509_get_ext(x509, at);
        std::array<char, 64> oid{};
        OBJ_obj2txt(oid.data(), oid.size(), X509_EXTENSION_get_object(extension), 1);
        if (X509_supported_extension(extension) != 1 &&
            std::string_view(oid.data()) != confined_extension_oid) {
            return 0;
        }
    }
    X509_STORE_CTX_set_error(check, X509_V_OK);
    return 1;
}

}  // namespace jetway::io
