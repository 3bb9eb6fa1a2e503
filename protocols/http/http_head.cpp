#include "protocols/http/http_head.h"

#include <algorithm>

#include "protocols/http/parser.h"

namespace jetway::http {

char lower(char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}

std::string_view trimmed(std::string_view text) {
    const std::size_t first = text.find_first_not_of(" \t");
    if (first == std::string_view::npos) {
        return {};
    }
    return text.substr(first, text.find_last_not_of(" \t") - first + 1);
}

bool equal_ignoring_case(std::string_view one, std::string_view other) {
    return std::equal(one.begin(), one.end(), other.begin(), other.end(),
                      [](char a, char b) { return lower(a) == lower(b); });
}

const std::string* HttpHead::only(std::string_view name) const {
    const std::string* found = nullptr;
    for (const auto& [field, value] : fields) {
        if (field == name) {
            if (found != nullptr) {
                return nullptr;
            }
            found = &value;
        }
    }
    return found;
}

std::size_t HttpHead::count(std::string_view name) const {
    return static_cast<std::size_t>(std::count_if(
        fields.begin(), fields.end(), [&](const auto& field) { return field.first == name; }));
}

bool HttpHead::lists(std::string_view name, std::string_view token) const {
    for (const auto& [field, value] : fields) {
        std::string_view rest = value;
        while (field == name && !rest.empty()) {
            const std::size_t comma = std::min(rest.find(','), rest.size());
            if (equal_ignoring_case(trimmed(rest.substr(0, comma)), token)) {
                return true;
            }
            rest.remove_prefix(std::min(comma + 1, rest.size()));
        }
    }
    return false;
}

HttpHeadReader::HttpHeadReader() : parser_(std::make_unique<Parser>(Parser::Kind::request)) {}

HttpHeadReader::~HttpHeadReader() = default;

const HttpHead& HttpHeadReader::head() const {
    return parser_->head;
}

std::size_t HttpHeadReader::feed(base::ByteView bytes) {
    if (state_ != State::reading || bytes.empty()) {
        return 0;
    }
    const std::size_t used =
        parser_->feed(base::as_text(bytes.first(std::min(bytes.size(), longest - taken_ + 1))));
    taken_ += used;
    if (parser_->head_whole && taken_ <= longest) {
        state_ = State::whole;
    } else if (parser_->failed()) {
        state_ = State::broken;
        fault_ = parser_->fault();
    } else if (taken_ > longest) {
        state_ = State::too_long;
    }
    return used;
}

}  // namespace jetway::http
