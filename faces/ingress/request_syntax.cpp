#include "faces/ingress/request_syntax.h"

#include <string_view>

namespace jetway::ingress {

namespace {

constexpr std::string_view common_acls = R"(    .if version_atleast(3.1)
    option accept-unsafe-violations-in-http-request
    .else
    option accept-invalid-http-request
    .endif
    acl has_version req.ver -m reg ^[0-9][.][0-9]$
    acl has_readable_head req.hdrs -m found
    acl malformed req.hdrs -m reg [^\x01-\xff]
    acl malformed req.hdr_names(:) -m reg [^!-~]
    acl malformed url -m reg [^!-~\x80-\xff]|\#
)";

// A header's name must be a token, a path ASCII, and a URL must name the same host as `Host`.
constexpr std::string_view ingress_acls =
    R"(    acl malformed req.hdr_names(:) -m reg [^!\#-\x27*+.0-9:A-Z^-z|~-]
    acl malformed url,field(1,?) -m reg [^!-~]
    http-request set-var(txn.authority) url,regsub('"^[^/?]*://"',),field(1,/),field(1,?),regsub(^.*@,),host_only,lower unless { url -m beg / } or { url -m str * }
    acl malformed req.fhdr(host),host_only,lower,strcmp(txn.authority),bool -m bool
)";

// HAProxy would read `HTTTP/1.1` as version 1.0.
constexpr std::string_view refusal =
    "    http-request deny deny_status 400 if malformed or !has_version or !has_readable_head or "
    "{ req.ver -m str 1.1 } ! { capture.req.ver -m str HTTP/1.1 }\n";

// After an upgrade to HTTP/2, HAProxy would pass all further requests on without reading them.
constexpr std::string_view no_h2c =
    "    http-request del-header upgrade if { req.hdr(upgrade) -m sub -i h2c }\n";

// No rule can check trailers. So a server reads no further request after one that may have some.
constexpr std::string_view close_after_chunks =
    "    http-request set-header Connection close if { fc_http_major 1 } "
    "{ req.hdr(transfer-encoding) -m found }\n";

}  // namespace

std::string syntax_rules_between_services() {
    return std::string(common_acls).append(refusal).append(no_h2c);
}

std::string syntax_rules_at_ingress() {
    return std::string(common_acls)
        .append(ingress_acls)
        .append(refusal)
        .append(no_h2c)
        .append(close_after_chunks);
}

}  // namespace jetway::ingress
