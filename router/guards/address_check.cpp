#include "router/guards/address_check.h"

#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/flow.h"
#include "envelope/packer.h"
#include "router/connections/key_rights.h"

namespace jetway::router {

namespace {

// Keys and their values, as msgpack.
constexpr std::string_view id_0{"\xa2id\0", 4};
constexpr std::string_view in_reply_to_0{"\xa9inReplyTo\0", 11};

bool is_router(std::string_view address) {
    return address.starts_with("router") && envelope::split_address(address).service == "router";
}

bool asks_own_router(const envelope::EnvelopeView& view, std::string_view home) {
    return is_router(view.destination) &&
           view.destination == envelope::make_address("router", home) && !view.is_answer();
}

std::optional<AddressCheck::Wrong> replace_body(
    Transit& transit, base::ByteView body, const std::shared_ptr<base::Bytes>* owner = nullptr) {
    transit.body = body;
    transit.owner = owner;
    transit.parsed = false;
    if (const char* wrong = transit.parse()) {
        return AddressCheck::Wrong{Refusal::bad_envelope, wrong};
    }
    return std::nullopt;
}

// Adds a key to the envelope. Its new body is in `body`, unless its own buffer has room.
std::optional<AddressCheck::Wrong> add_key(Transit& transit, base::Bytes& body,
                                           base::ByteView entry) {
    const base::ByteView rest = transit.body.subspan(transit.view.first_entry);
    body.clear();
    envelope::Packer(body).map(std::size_t{transit.view.entries} + 1).raw(entry);
    if (const base::ByteView joined = transit.join_in_place(body, rest); !joined.empty()) {
        return replace_body(transit, joined, transit.owner);
    }
    base::append(body, rest);
    return replace_body(transit, body);
}

// Adds a last `args` to a request, which overrules earlier ones. The new body is in `body`.
std::optional<AddressCheck::Wrong> ask_to_hide_keys(Transit& transit, base::Bytes& body) {
    const base::ByteView data = transit.view.data;
    envelope::Cursor entries(data);
    std::uint32_t count = 0;
    if (!entries.read_map(count)) {
        return AddressCheck::Wrong{Refusal::bad_envelope, "a request to a router is a map"};
    }
    const auto begin = static_cast<std::size_t>(data.data() - transit.body.data());
    body.clear();
    envelope::Packer packer(body);
    packer.raw(transit.body.first(begin)).map(count + 1).raw(entries.rest());
    packer.text("args").map(1).text(hide_keys).boolean(true);
    packer.raw(transit.body.subspan(begin + data.size()));
    return replace_body(transit, body);
}

}  // namespace

std::optional<AddressCheck::Wrong> AddressCheck::check_source(Connection& from, Transit& transit) {
    if (has_job_tag(transit.body, transit.view)) {
        transit.view.first_entry = 0;  // so nobody reads the tag
        return Wrong{Refusal::bad_envelope, "only routers may write the key `jetway:job`"};
    }
    const std::string_view source = transit.view.source;
    if (source.empty()) {
        return add_key(transit, with_source_, from.source_entry);
    }
    if (envelope::has_flow_tag(transit.body)) {
        return Wrong{Refusal::bad_envelope, "only routers may write the tag of a flow"};
    }
    if (source == from.forwarding.own_source) {
        return std::nullopt;
    }
    const envelope::Address address = envelope::split_address(source);
    if (source == from.address ||
        (address.machine == options_.machine &&
         (table_.attached(address.service, from.terminal.id()) || from.had(address.service)))) {
        from.forwarding.own_source = source;
        return std::nullopt;
    }
    return Wrong{Refusal::forbidden_source,
                 "`source` must be this connection's address or a service that it attached, @ this "
                 "machine"};
}

std::optional<AddressCheck::Wrong> AddressCheck::check_reply_to(Transit& transit) {
    const std::string_view to = transit.view.reply_to;
    if (!envelope::valid_address(to) || envelope::split_address(to).everywhere()) {
        return Wrong{Refusal::bad_envelope, "`replyTo` must be `service` or `service@machine`"};
    }
    return check_answer_address(transit);
}

bool AddressCheck::is_good_reply_to(std::string_view address) {
    return envelope::valid_address(address) && !envelope::split_address(address).everywhere() &&
           !is_router(address);
}

std::optional<AddressCheck::Wrong> AddressCheck::check_answer_address(Transit& transit) {
    const envelope::EnvelopeView& view = transit.view;
    if (!is_router(view.answer_to())) {
        const bool complete = view.reply_to.empty() || !view.id.empty() || view.is_answer();
        return complete ? std::nullopt : add_key(transit, with_id_, base::as_bytes(id_0));
    }
    if (!view.reply_to.empty()) {
        return Wrong{Refusal::bad_envelope,
                     "`replyTo` can't be a router, because routers take no answers"};
    }
    // Routers send only answers.
    return view.is_answer() ? std::nullopt
                            : add_key(transit, with_id_, base::as_bytes(in_reply_to_0));
}

// Checks the terminal's rules, which say where its services may send. `echo` sends the service's
// own data to `replyTo`, so that address must be allowed, too. A member's rules always apply to both,
// and their verdict can change with a policy.
std::optional<AddressCheck::Wrong> AddressCheck::check_destination(Connection& from,
                                                                   const Transit& transit) {
    const envelope::EnvelopeView& view = transit.view;
    if (forges_answer(from, view)) {
        return because(Refusal::forbidden, from.rules->why_no_offers);
    }
    if (!from.rules->limits_destinations() ||
        (!from.forwarding.allowed_destination.empty() &&
         view.destination == from.forwarding.allowed_destination)) {
        return std::nullopt;
    }
    if (asks_own_router(view, options_.machine) && traits_of_(view.data).is_open_to_all &&
        (view.reply_to.empty() || view.reply_to == from.address)) {
        return std::nullopt;
    }
    const bool checks_both =
        from.rules->member || envelope::split_address(view.destination).service == "echo";
    Refused why = checks_both && !view.reply_to.empty() && view.reply_to != from.address
                      ? why_not_send(*from.rules, view.reply_to, options_.machine)
                      : std::nullopt;
    why = why ? why : why_not_send(*from.rules, view.destination, options_.machine);
    if (why) {
        return because(Refusal::forbidden, *why);
    }
    if (!checks_both) {
        from.forwarding.allowed_destination = view.destination;
    }
    return std::nullopt;
}

// A service may ask another router for a change only if it may change this router. The other router
// can't check who asked.
std::optional<AddressCheck::Wrong> AddressCheck::check_request(const Connection& from,
                                                               Transit& transit) {
    const std::string_view machine = envelope::split_address(transit.view.destination).machine;
    if (machine == options_.machine) {
        return std::nullopt;
    }
    if (options_.access.is_confined) {
        return because(Refusal::forbidden,
                       {options_.machine + " is confined, so it may not ask other routers",
                        base::cause::confined_question});
    }
    const RequestTraits asked = traits_of_(transit.view.data);
    if (!asked.why_too_long.empty()) {
        return because(Refusal::too_large, asked.why_too_long);
    }
    if (const std::optional<std::string>& name = asked.topic_name) {
        if (!may_see_keys(options_, from.rules.get(), *name)) {
            return ask_to_hide_keys(transit, with_hidden_keys_);
        }
        transit.is_protected |=
            !name->empty() && !machine.ends_with('*') && options_.access.protects(*name);
    }
    if (!asked.changes_router) {
        return std::nullopt;
    }
    if (const Refused why = why_not_control(options_.control, from.arrival)) {
        return because(Refusal::forbidden, *why);
    }
    return std::nullopt;
}

std::optional<AddressCheck::Wrong> AddressCheck::check_ends(const Connection& from,
                                                            const Transit& transit) const {
    if (transit.pin == options_.machine &&
        envelope::split_address(transit.view.source).machine == from.terminal.peer_machine()) {
        return std::nullopt;
    }
    return Wrong{
        Refusal::forbidden_source,
        "an envelope in a tunnel must be from the machine at its other end, and for this one"};
}

}  // namespace jetway::router
