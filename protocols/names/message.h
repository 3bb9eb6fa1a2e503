// DNS messages: reads queries, and writes the answers to them (RFC 1035; SRV: RFC 2782; longer
// answers over UDP: RFC 6891).
//
// Names are texts in lower case, without the dot at the end: `db.mesh.internal`. The root is empty.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/spelling.h"

namespace jetway::names {

enum class Type : std::uint16_t {
    a = 1,
    ns = 2,
    soa = 6,
    txt = 16,
    aaaa = 28,
    srv = 33,
    ixfr = 251,
    axfr = 252,
    any = 255,
};

enum class Code : std::uint8_t {
    ok = 0,
    malformed = 1,
    failed = 2,  // ask again later
    unknown_name = 3,
    not_implemented = 4,
    refused = 5,
    bad_version = 16,  // of EDNS
};

struct Query {
    std::uint16_t id = 0;
    Code problem = Code::ok;  // if it isn't ok, answer with this code. Only `id` is valid then
    std::string name{};
    Type type = Type::a;
    base::Bytes question{};  // as it came: some clients compare the capital letters
    bool recursive = false;  // the client wants an answer for every name of the Internet
    bool extended = false;   // it understands RFC 6891
    // The longest answer that the client takes over UDP.
    std::size_t longest = 512;
    std::uint16_t echoed_flags = 0;  // the opcode and the CD bit, which the answer repeats
    bool dnssec_ok = false;          // the DO bit, which it repeats too (RFC 3225)
};

// Returns nothing for a message that must not be answered, such as an answer.
std::optional<Query> read_query(base::ByteView message);

// A query for the A record, with recursion desired (RFC 1035, section 4.1).
base::Bytes address_query(std::string_view name);

struct Record {
    std::string name;
    Type type = Type::a;
    std::uint32_t ttl = 0;  // how many seconds it may be kept
    base::Bytes data{};     // made by one of the functions below
};

struct Answer {
    Code code = Code::ok;
    bool cut = false;  // records are missing, so the client must ask again over TCP
    std::vector<Record> answers{};
    std::vector<Record> authority{};
    std::vector<Record> additional{};
};

// Writes an answer of at most `longest` bytes. If there is no room for all records, the message says
// so, and the client asks again over TCP. `recursive`: this server answers for all names.
base::Bytes write_answer(const Query& query, const Answer& answer, std::size_t longest,
                         bool recursive);

struct ReplyHeader {
    Code code = Code::ok;
    bool truncated = false;
};

// Reads the reply of another server. Returns nothing unless it has the ID and the question of
// `query` (RFC 5452). An error may come without the question.
std::optional<ReplyHeader> read_reply(base::ByteView message, const Query& query);
// Gives a reply that read_reply() has accepted the ID and the letter case of the client's `query`.
void address_reply(base::Bytes& message, const Query& query);

// Names compare without the case of ASCII letters (RFC 4343).
using base::lower_case;
// True if `name` is `parent` with one or more labels before it.
bool is_subdomain(std::string_view name, std::string_view parent);

// True if a message can have this name: labels of 1 to 63 bytes, and 253 bytes in all.
bool is_valid_name(std::string_view name);

// The data of a record. All names must be valid.
using Ipv6 = std::array<std::uint8_t, 16>;
base::Bytes address_data(std::uint32_t ipv4);
base::Bytes name_data(std::string_view name);  // of NS
base::Bytes srv_data(std::uint16_t weight, std::uint16_t port, std::string_view target);
base::Bytes txt_data(const std::vector<std::string>& texts);  // cuts each one at 255 bytes
base::Bytes soa_data(std::string_view server, std::string_view mailbox, std::uint32_t minimum);

}  // namespace jetway::names
