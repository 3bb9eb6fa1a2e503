#include "router/stream_ends/stream_access.h"

namespace jetway::router {

namespace {

bool is_protected_service([[maybe_unused]] const Options& options,
                          [[maybe_unused]] const StreamUse& use) {
#ifdef JETWAY_WITHOUT_TUNNEL_CHOICE  // a test build with this bug: the simulator must find it
    return false;
#else
    return options.access.protects(use.service);
#endif
}

}  // namespace

// The way to HAProxy leads from this machine to itself. As a protected stream, no relay can forge it.
bool takes_tunnel(const Options& options, const StreamUse& use) {
    return use.purpose != StreamUse::Purpose::router &&
           (use.purpose == StreamUse::Purpose::proxy || !use.named.empty() ||
            options.access.limits_of(use.machine) != nullptr || is_protected_service(options, use));
}

Refused why_forbidden(const Options& options, const StreamUse& use) {
#ifdef JETWAY_WITHOUT_STREAM_ACCESS  // a test build with this bug: the simulator must find it
    return std::nullopt;
#endif
    const envelope::AccessRules& access = options.access;
    if (use.purpose == StreamUse::Purpose::router) {
        return std::nullopt;  // TLS checks who is at the other end
    }
    if (use.purpose == StreamUse::Purpose::proxy) {
        // The streams from HAProxy to the instances are checked in full.
        return use.is_authorized ? std::nullopt : access.why_not_call(use.service, options.machine);
    }
    if (!use.is_protected && is_protected_service(options, use)) {
        return envelope::needs_tunnel(use.service, options.machine);
    }
    const std::string& caller = use.is_server() ? use.machine : options.machine;
    const std::string& provider = use.is_server() ? options.machine : use.machine;
    if (Refused why = access.why_not_offer(use.named, provider)) {
        return why;
    }
    const Refused why = use.is_authorized && caller == provider
                            ? std::nullopt
                            : access.why_not_call(use.service, caller);
    return why ? why : access.why_not_offer(use.service, provider);
}

}  // namespace jetway::router
