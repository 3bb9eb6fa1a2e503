// Which requests HAProxy takes. Its strict parser refuses a query with bytes beyond ASCII, which
// clients send and servers take. HAProxy has one switch for this and for all other leniency, so these
// rules refuse again what would let a server read a request differently from HAProxy.
#pragma once

#include <string>

namespace jetway::ingress {

// Lines for the start of a frontend.
std::string syntax_rules_between_services();
// The same for clients from outside, who must also be unable to avoid a route.
std::string syntax_rules_at_ingress();

}  // namespace jetway::ingress
