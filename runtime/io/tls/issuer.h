// Issuer: a certificate authority (CA). It makes its own key and certificate,
// and signs the certificates of machines. New keys are EC P-256.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "runtime/io/tls/certificate.h"

struct evp_pkey_st;

namespace jetway::io {

// A certificate and its key, both as PEM.
struct Issued {
    std::string certificate;
    std::string key;
};

// A new private key, as PEM.
std::string new_private_key();
// A certificate signing request (PKCS #10) for this key, both as PEM. Error `certificate`.
base::Result<std::string> signing_request(const std::string& key);
// Its key, as in Certificate::key. Empty unless that key has signed the request.
std::string key_of_request(const std::string& csr);
base::Bytes random_secret(std::size_t size);

// An IP address as Certificate has it, without brackets or zone. Empty if `host` is none.
std::string canonical_ip(std::string host);

class Issuer {
public:
    struct Request {
        std::string name;                    // for people; cut to 64 bytes
        std::vector<std::string> names;      // DNS names
        std::vector<std::string> addresses;  // IP addresses
        std::int64_t from = 0;               // valid from, in seconds since 1970
        std::int64_t until = 0;              // valid until
        std::vector<std::string> hosts{};    // see Certificate; only with a single name
        std::vector<std::string> uris{};
        bool is_confined = false;  // see confined_extension_oid

        // Adds an IP address or a host name, unless it is a wildcard address or there already.
        void add_host(const std::string& host);
    };

    // Makes a new CA, which can't sign other CAs. `request` has no names and no addresses.
    static base::Result<Issuer> make(const Request& request);
    // The same, but its key follows from the secret, by a function that is slow on purpose.
    static base::Result<Issuer> derive(const std::string& secret, const Request& request);
    // Error `certificate`: it isn't the certificate of a CA, or the key is missing or doesn't fit.
    static base::Result<Issuer> load(const Issued& pem);
    ~Issuer();
    Issuer(Issuer&&) noexcept;
    Issuer& operator=(Issuer&&) noexcept;

    const Issued& pem() const { return pem_; }
    Certificate certificate() const;
    // Makes the certificate of a machine, for connections in both directions. Error `certificate`:
    // an address in `request` is invalid.
    base::Result<Issued> issue(const Request& request) const;
    // The same for the key of a signing request, of which nothing else is used. The result is PEM.
    base::Result<std::string> certify(const Request& request, const std::string& csr) const;
    // The same for the key of an earlier certificate.
    base::Result<std::string> certify_again(const Request& request,
                                            const std::string& certificate) const;
    // See TlsContext::is_signed_by_ca.
    base::Result<base::Bytes> sign(base::ByteView message) const;

    // True if this CA has signed the certificate, which is PEM.
    bool has_signed(const std::string& certificate) const;
    bool has_signed(base::ByteView message, base::ByteView signature) const;

private:
    struct Native;
    Issuer();
    base::Result<void> certify_itself(const Request& request);
    base::Result<std::string> certify(const Request& request, evp_pkey_st& key) const;

    Issued pem_;
    std::unique_ptr<Native> native_;
};

}  // namespace jetway::io
