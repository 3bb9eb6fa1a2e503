#include "protocols/http/headers.h"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "base/utf8.h"
#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "protocols/http/content.h"

namespace jetway::http {

namespace {

std::vector<std::string_view> split_value(std::string_view value, char separator) {
    std::vector<std::string_view> parts;
    while (!value.empty()) {
        const std::string_view part = value.substr(0, value.find(separator));
        value.remove_prefix(std::min(part.size() + 1, value.size()));
        parts.push_back(trimmed(part));
    }
    return parts;
}

Fields end_to_end(Fields fields, FieldNames dropped) {
    std::set<std::string> names = {"connection",
                                   "keep-alive",
                                   "proxy-authenticate",
                                   "proxy-authorization",
                                   "proxy-connection",
                                   "te",
                                   "trailer",
                                   "transfer-encoding",
                                   "upgrade"};
    for (const std::string_view name : dropped) {
        names.emplace(name);
    }
    names.merge(connection_options(fields));
    std::erase_if(fields, [&](const auto& one) { return names.contains(lower_case(one.first)); });
    return fields;
}

}  // namespace

std::set<std::string> connection_options(const Fields& fields) {
    std::set<std::string> names;
    for (const auto& [name, value] : fields) {
        if (equal_ignoring_case(name, "connection")) {
            for (const std::string_view option : split_value(value, ',')) {
                names.insert(lower_case(option));
            }
        }
    }
    return names;
}

bool is_token(std::string_view text) {
    constexpr std::string_view delimiters = R"("(),/:;<=>?@[\]{})";
    return !text.empty() && text.find_first_of(delimiters) == std::string_view::npos &&
           std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c <= '~'; });
}

bool is_field_value(std::string_view text) {
    return std::all_of(text.begin(), text.end(), [](char c) {
        return c == '\t' || (static_cast<unsigned char>(c) >= ' ' && c != '\x7f');
    });
}

base::Bytes headers_of(const HttpHead& head, FieldNames dropped) {
    std::map<std::string, std::string> joined;
    if (head.status != 0) {
        joined[":status"] = std::to_string(head.status);
    }
    for (const auto& [name, value] : end_to_end(head.fields, dropped)) {
        std::string& all = joined[name];
        if (!all.empty()) {
            all += name == "set-cookie" ? "\n" : ", ";
        }
        all += base::as_utf8(value);
    }
    base::Bytes headers;
    if (!joined.empty()) {
        envelope::Packer packer(headers);
        packer.map(joined.size());
        for (const auto& [name, value] : joined) {
            packer.text(name).text(value);
        }
    }
    return headers;
}

Fields fields_of(base::ByteView headers, FieldNames dropped) {
    Fields fields;
    envelope::Cursor cursor(headers);
    std::uint32_t count = 0;
    if (!cursor.read_map(count)) {
        return fields;
    }
    std::string_view name;
    std::string_view value;
    for (; count > 0 && cursor.read_text(name) && cursor.read_text(value); --count) {
        const bool has_lines = equal_ignoring_case(name, "set-cookie");
        for (const std::string_view line :
             has_lines ? split_value(value, '\n') : std::vector{value}) {
            if (is_token(name) && is_field_value(line)) {
                fields.emplace_back(name, line);
            }
        }
    }
    return end_to_end(std::move(fields), dropped);
}

}  // namespace jetway::http
