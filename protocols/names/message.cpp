#include "protocols/names/message.h"

#include <algorithm>
#include <map>

namespace jetway::names {

namespace {

constexpr std::size_t header_size = 12;
constexpr std::size_t longest_name = 255;  // as bytes of a message
constexpr std::size_t longest_label = 63;
constexpr std::uint16_t internet = 1;  // the class of all records
constexpr std::uint16_t any_class = 255;
constexpr std::uint16_t opt = 41;      // the record that RFC 6891 adds to a message
constexpr std::size_t opt_size = 11;
// Longer messages may be cut into parts on the way, and parts get lost.
constexpr std::size_t longest_datagram = 1'232;

// Bits of the header's second word.
constexpr std::uint16_t is_answer = 0x8000;
constexpr std::uint16_t opcode = 0x7800;
constexpr std::uint16_t authoritative = 0x0400;
constexpr std::uint16_t truncated = 0x0200;
constexpr std::uint16_t recursion_wanted = 0x0100;
constexpr std::uint16_t recursion_offered = 0x0080;
constexpr std::uint16_t checking_disabled = 0x0010;
constexpr std::uint16_t code_bits = 0x000f;

constexpr std::uint32_t dnssec_ok_bit = 0x8000;  // in the TTL of OPT

template <typename T>
void append_be(base::Bytes& to, T value) {
    const std::size_t at = to.size();
    to.resize(at + sizeof(T));
    base::write_be(to.data() + at, value);
}

class Reader {
public:
    explicit Reader(base::ByteView message) : message_(message) {}

    bool ok() const { return ok_; }
    std::size_t place() const { return place_; }

    template <typename T>
    T number() {
        const base::ByteView bytes = take(sizeof(T));
        return ok_ ? base::read_be<T>(bytes.data()) : T{};
    }
    base::ByteView take(std::size_t size) {
        ok_ = ok_ && size <= message_.size() - place_;
        if (!ok_) {
            return {};
        }
        place_ += size;
        return message_.subspan(place_ - size, size);
    }
    // A name that refers to no earlier one, as all names of queries.
    std::string name() {
        const std::size_t begin = place_;
        std::string name;
        while (true) {
            const auto size = number<std::uint8_t>();
            if (size == 0 || !ok_) {
                return name;
            }
            ok_ = size <= longest_label && place_ + size + 1 - begin <= longest_name;
            if (!name.empty()) {
                name += '.';
            }
            for (const std::uint8_t byte : take(size)) {
                append(name, byte);
            }
        }
    }
    // Skips a name that may end with a compression pointer.
    void skip_name() {
        constexpr std::uint8_t pointer = 0xc0;
        auto size = number<std::uint8_t>();
        for (; size != 0 && size < pointer; size = number<std::uint8_t>()) {
            ok_ = size <= longest_label;
            take(size);
        }
        take(size == 0 ? 0 : 1);
    }

private:
    // A byte that no name of a service has becomes `\` and its number. So it can't seem to be a dot.
    static void append(std::string& name, std::uint8_t byte) {
        if (byte >= 'A' && byte <= 'Z') {
            name += static_cast<char>(byte - 'A' + 'a');
        } else if (byte <= ' ' || byte >= 0x7f || byte == '.' || byte == '\\') {
            name += '\\' + std::to_string(byte);
        } else {
            name += static_cast<char>(byte);
        }
    }

    base::ByteView message_;
    std::size_t place_ = 0;
    bool ok_ = true;
};

// Reads the records after the question. Only OPT is of interest.
void read_rest(Reader& reader, std::size_t records, Query& query) {
    for (; records > 0 && reader.ok(); --records) {
        const std::size_t begin = reader.place();
        reader.skip_name();
        const bool of_root = reader.place() == begin + 1;
        const auto type = reader.number<std::uint16_t>();
        const auto size = reader.number<std::uint16_t>();
        const auto flags = reader.number<std::uint32_t>();
        reader.take(reader.number<std::uint16_t>());
        if (type == opt && reader.ok()) {
            const std::uint32_t version = (flags >> 16U) & 0xffU;
            if (query.extended || !of_root) {
                query.problem = Code::malformed;
            } else if (version != 0) {
                query.problem = Code::bad_version;
            }
            query.extended = true;
            query.dnssec_ok = (flags & dnssec_ok_bit) != 0;
            query.longest = std::clamp<std::size_t>(size, 512, longest_datagram);
        }
    }
}

void read_question(Reader& reader, base::ByteView message, Query& query) {
    query.name = reader.name();
    query.type = static_cast<Type>(reader.number<std::uint16_t>());
    const auto of_class = reader.number<std::uint16_t>();
    if (!reader.ok()) {
        return;
    }
    const base::ByteView question = message.first(reader.place()).subspan(header_size);
    query.question.assign(question.begin(), question.end());
    const bool zone_transfer = query.type == Type::axfr || query.type == Type::ixfr;
    if ((of_class != internet && of_class != any_class) || zone_transfer) {
        query.problem = Code::refused;
    }
}

void skip_questions(Reader& reader, std::size_t questions) {
    for (; questions > 0 && reader.ok(); --questions) {
        reader.skip_name();
        reader.number<std::uint32_t>();  // type and class
    }
}

class Writer {
public:
    explicit Writer(const Query& query) {
        out_.resize(header_size);
        const bool usual = query.name.find('\\') == std::string::npos;
        if (usual && !query.question.empty()) {
            note_places(query.name, header_size);
        }
        base::append(out_, query.question);
    }

    // Returns false, and writes nothing, if the message would then be longer than `longest`.
    bool add(const Record& record, std::size_t longest) {
        const std::size_t before = out_.size();
        add_name(record.name);
        append_be(out_, static_cast<std::uint16_t>(record.type));
        append_be(out_, internet);
        append_be(out_, record.ttl);
        append_be(out_, static_cast<std::uint16_t>(record.data.size()));
        base::append(out_, record.data);
        if (out_.size() <= longest) {
            return true;
        }
        out_.resize(before);
        std::erase_if(places_, [before](const auto& one) { return one.second >= before; });
        return false;
    }
    base::Bytes& bytes() { return out_; }

private:
    // Writes the name, but its end only as a reference if the message has it already.
    void add_name(std::string_view name) {
        while (!name.empty()) {
            if (const auto known = places_.find(name); known != places_.end()) {
                append_be(out_, static_cast<std::uint16_t>(0xc000U | known->second));
                return;
            }
            note_place(name, out_.size());
            const std::string_view label = name.substr(0, name.find('.'));
            out_.push_back(static_cast<std::uint8_t>(label.size()));
            base::append(out_, base::as_bytes(label));
            name.remove_prefix(std::min(name.size(), label.size() + 1));
        }
        out_.push_back(0);
    }
    void note_places(std::string_view name, std::size_t at) {
        while (!name.empty()) {
            note_place(name, at);
            const std::size_t label = name.substr(0, name.find('.')).size();
            at += label + 1;
            name.remove_prefix(std::min(name.size(), label + 1));
        }
    }
    void note_place(std::string_view name, std::size_t at) {
        constexpr std::size_t furthest = 0x3fff;
        if (at <= furthest) {
            places_.emplace(name, at);
        }
    }

    base::Bytes out_;
    std::map<std::string, std::size_t, std::less<>> places_;  // where the message has a name
};

}  // namespace

std::optional<Query> read_query(base::ByteView message) {
    Reader reader(message);
    Query query{.id = reader.number<std::uint16_t>()};
    const auto flags = reader.number<std::uint16_t>();
    const auto questions = reader.number<std::uint16_t>();
    const std::size_t records = std::size_t{reader.number<std::uint16_t>()} +
                                reader.number<std::uint16_t>() + reader.number<std::uint16_t>();
    if (!reader.ok() || (flags & is_answer) != 0) {
        return std::nullopt;
    }
    query.recursive = (flags & recursion_wanted) != 0;
    query.echoed_flags = flags & (opcode | checking_disabled);
    const bool is_standard = (flags & opcode) == 0;
    if (is_standard && questions == 1) {
        read_question(reader, message, query);
    } else {
        skip_questions(reader, questions);
        query.problem = is_standard ? Code::malformed : Code::not_implemented;
    }
    read_rest(reader, records, query);
    if (!reader.ok() && is_standard) {
        query.problem = Code::malformed;
    }
    return query;
}

std::optional<ReplyHeader> read_reply(base::ByteView message, const Query& query) {
    Reader reader(message);
    const auto id = reader.number<std::uint16_t>();
    const auto flags = reader.number<std::uint16_t>();
    const auto questions = reader.number<std::uint16_t>();
    reader.take(header_size - reader.place());
    if (!reader.ok() || id != query.id || (flags & (is_answer | opcode)) != is_answer) {
        return std::nullopt;
    }
    const ReplyHeader header{.code = static_cast<Code>(flags & code_bits),
                             .truncated = (flags & truncated) != 0};
    if (questions == 0 && header.code != Code::ok && header.code != Code::unknown_name) {
        return header;
    }
    Query echo;
    read_question(reader, message, echo);
    const bool matches = questions == 1 && echo.problem == Code::ok && echo.name == query.name &&
                         echo.type == query.type && echo.question.size() == query.question.size();
    return matches ? std::optional(header) : std::nullopt;
}

void address_reply(base::Bytes& message, const Query& query) {
    constexpr std::size_t question_count_at = 4;
    base::write_be(message.data(), query.id);
    if (base::read_be<std::uint16_t>(&message[question_count_at]) == 1) {
        std::copy(query.question.begin(), query.question.end(), message.begin() + header_size);
    }
}

base::Bytes write_answer(const Query& query, const Answer& answer, std::size_t longest,
                         bool recursive) {
    longest -= query.extended ? opt_size : 0;
    Writer writer(query);
    bool whole = !answer.cut;
    const auto add = [&](const std::vector<Record>& records) {
        std::uint16_t added = 0;
        for (const Record& record : records) {
            if (!writer.add(record, longest)) {
                whole = false;
                break;
            }
            ++added;
        }
        return added;
    };
    const std::uint16_t answers = add(answer.answers);
    const std::uint16_t authority = whole ? add(answer.authority) : std::uint16_t{0};
    const bool complete = whole;  // additional records may be missing
    const std::uint16_t additional = whole ? add(answer.additional) : std::uint16_t{0};

    const auto code = static_cast<std::uint32_t>(answer.code);
    const bool from_zone =
        !answer.cut && (answer.code == Code::ok || answer.code == Code::unknown_name);
    base::Bytes& out = writer.bytes();
    if (query.extended) {
        out.push_back(0);  // the name of the root
        append_be(out, opt);
        append_be(out, static_cast<std::uint16_t>(longest_datagram));
        append_be(out, ((code >> 4U) << 24U) | (query.dnssec_ok ? dnssec_ok_bit : 0U));
        append_be(out, std::uint16_t{0});
    }
    const auto flags = static_cast<std::uint16_t>(
        is_answer | (from_zone ? authoritative : 0U) | query.echoed_flags |
        (complete ? 0U : truncated) | (query.recursive ? recursion_wanted : 0U) |
        (recursive ? recursion_offered : 0U) | (code & code_bits));
    const std::uint16_t words[] = {
        query.id, flags,     static_cast<std::uint16_t>(query.question.empty() ? 0 : 1),
        answers,  authority, static_cast<std::uint16_t>(additional + (query.extended ? 1 : 0))};
    std::uint8_t* at = out.data();
    for (const std::uint16_t word : words) {
        base::write_be(at, word);
        at += sizeof(word);
    }
    return std::move(out);
}

bool is_subdomain(std::string_view name, std::string_view parent) {
    return name.size() > parent.size() && name.ends_with(parent) &&
           name[name.size() - parent.size() - 1] == '.';
}

bool is_valid_name(std::string_view name) {
    constexpr std::size_t longest = longest_name - 2;  // without the first length and the root
    std::size_t label = 0;
    for (const char one : name) {
        label = one == '.' ? 0 : label + 1;
        if (label > longest_label) {
            return false;
        }
    }
    return name.size() <= longest && !name.starts_with('.') && !name.ends_with('.') &&
           name.find("..") == std::string_view::npos;
}

base::Bytes address_data(std::uint32_t ipv4) {
    base::Bytes data;
    append_be(data, ipv4);
    return data;
}

base::Bytes name_data(std::string_view name) {
    base::Bytes data;
    while (!name.empty()) {
        const std::string_view label = name.substr(0, name.find('.'));
        data.push_back(static_cast<std::uint8_t>(label.size()));
        base::append(data, base::as_bytes(label));
        name.remove_prefix(std::min(name.size(), label.size() + 1));
    }
    data.push_back(0);
    return data;
}

base::Bytes address_query(std::string_view name) {
    base::Bytes message{0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0};
    base::append(message, name_data(name));
    base::append(message, base::Bytes{0, 1, 0, 1});
    return message;
}

base::Bytes srv_data(std::uint16_t weight, std::uint16_t port, std::string_view target) {
    base::Bytes data;
    append_be(data, std::uint16_t{0});  // all have the same priority
    append_be(data, weight);
    append_be(data, port);
    base::append(data, name_data(target));
    return data;
}

base::Bytes txt_data(const std::vector<std::string>& texts) {
    base::Bytes data;
    for (const std::string& text : texts) {
        const base::ByteView part =
            base::as_bytes(text).first(std::min<std::size_t>(text.size(), 255));
        data.push_back(static_cast<std::uint8_t>(part.size()));
        base::append(data, part);
    }
    return data;
}

base::Bytes soa_data(std::string_view server, std::string_view mailbox, std::uint32_t minimum) {
    base::Bytes data = name_data(server);
    base::append(data, name_data(mailbox));
    constexpr std::uint32_t serial = 1;  // nobody copies this zone
    constexpr std::uint32_t hour = 3600;
    for (const std::uint32_t number : {serial, hour, hour / 6, 24 * hour, minimum}) {
        append_be(data, number);
    }
    return data;
}

}  // namespace jetway::names
