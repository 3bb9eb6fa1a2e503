// Issuer: a certificate authority (CA) for `jetway certs`. It makes its own key and certificate,
// and signs the certificates of machines. All keys are EC P-256.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "runtime/io/certificate.h"

namespace jetway::io {

// A certificate and its key, both as PEM.
struct Issued {
    std::string certificate;
    std::string key;
};

class Issuer {
public:
    struct Request {
        std::string name;                    // for people; cut to 64 bytes
        std::vector<std::string> names;      // DNS names
        std::vector<std::string> addresses;  // IP addresses
        std::int64_t from = 0;               // valid from, in seconds since 1970
        std::int64_t until = 0;              // valid until
    };

    // Makes a new CA, which can't sign other CAs. `request` has no names and no addresses.
    static base::Result<Issuer> make(const Request& request);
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

    // True if this CA has signed the certificate, which is PEM.
    bool has_signed(const std::string& certificate) const;

private:
    struct Native;
    Issuer();

    Issued pem_;
    std::unique_ptr<Native> native_;
};

}  // namespace jetway::io
