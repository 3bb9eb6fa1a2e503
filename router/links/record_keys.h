// RecordKeys: the signatures that records need. The daemon makes and checks them with the machine's
// certificates, and the simulator has stand-ins. By default, nothing is signed or trusted.
#pragma once

#include <functional>
#include <optional>

#include "base/bytes.h"
#include "router/connections/arrival.h"

namespace jetway::router {

struct RecordKeys {
    // Which trusted CA has made the signature, counted from 1 for the oldest. It is 0 if none has.
    std::function<std::size_t(base::ByteView statement, base::ByteView signature)> ca_number =
        [](base::ByteView, base::ByteView) { return std::size_t{0}; };
    // Signs with this machine's key, and adds its certificate.
    std::function<base::Bytes(base::ByteView statement)> prove = [](base::ByteView) {
        return base::Bytes();
    };
    // The certificate in a proof, if it is from a trusted CA and its key has signed the statement.
    std::function<std::optional<PeerCertificate>(base::ByteView statement, base::ByteView proof)>
        author = [](base::ByteView, base::ByteView) { return std::optional<PeerCertificate>(); };
    PeerCertificate own{};  // this machine's certificate
    std::function<std::int64_t()> unix_seconds = [] { return std::int64_t{0}; };
};

}  // namespace jetway::router
