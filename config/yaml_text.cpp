#include "config/yaml_text.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>

#include "base/text_decoder.h"

namespace jetway::config {
namespace {

constexpr std::string_view byte_order_mark = "\uFEFF";

struct Lookalike {
    std::string_view bytes;
    std::string_view message;
};

constexpr std::array<Lookalike, 11> lookalikes{{
    {"\u00A0", "a no-break space (U+00A0): replace it with a normal space"},
    {"\u202F", "a narrow no-break space (U+202F): replace it with a normal space"},
    {"\u2002", "an en space (U+2002): replace it with a normal space"},
    {"\u2003", "an em space (U+2003): replace it with a normal space"},
    {"\u2009", "a thin space (U+2009): replace it with a normal space"},
    {"\u3000", "an ideographic space (U+3000): replace it with a normal space"},
    {"\u200B", "a zero-width space (U+200B): remove it"},
    {byte_order_mark, "a byte order mark (U+FEFF) inside the text: remove it"},
    {"\u201C", "a typographic quote (U+201C): YAML quotes with \" or '"},
    {"\u2018", "a typographic quote (U+2018): YAML quotes with \" or '"},
    {"\u2013", "an en dash (U+2013): replace it with `-`"},
}};

std::string_view line_at(std::string_view text, int number) {
    std::string_view line;
    for (int i = 0; i < number; ++i) {
        line = base::take_line(text);
    }
    return line;
}

std::optional<Problem> find_lookalike(std::string_view line, int number) {
    const std::size_t comment =
        line.starts_with('#') ? 0 : std::min(line.find(" #"), line.find("\t#"));
    for (const Lookalike& lookalike : lookalikes) {
        if (const std::size_t at = line.find(lookalike.bytes); at < comment) {
            return Problem{number, static_cast<int>(at) + 1, std::string(lookalike.message)};
        }
    }
    return std::nullopt;
}

std::optional<Problem> find_indenting_tab(std::string_view line, int number) {
    const std::size_t at = line.find('\t');
    if (at >= line.find_first_not_of(" \t-")) {
        return std::nullopt;
    }
    return Problem{number, static_cast<int>(at) + 1,
                   "not valid YAML: a tab in the indentation: replace it with spaces"};
}

std::optional<Problem> find_foreign_syntax(std::string_view line, int number) {
    const std::size_t at = std::min(line.find_first_not_of(" \t"), line.size());
    const int column = static_cast<int>(at) + 1;
    if (line.substr(at).starts_with("//")) {
        return Problem{number, column, "not valid YAML: a comment starts with `#`, not with `//`"};
    }
    if (line.substr(at).starts_with("```")) {
        return Problem{number, column, "not valid YAML: a Markdown code fence: remove this line"};
    }
    return std::nullopt;
}

// For values that start with a character of YAML's syntax.
std::string quoting_hint(std::string_view line, int column) {
    const std::size_t at = std::min(static_cast<std::size_t>(column - 1), line.size());
    const std::string_view rest = line.substr(at);
    if (rest.starts_with(':') && line.substr(0, at).ends_with(']')) {
        return ": put an IPv6 address in quotes, such as \"[::1]:9001\"";
    }
    if (rest.find_first_of("*@`%?") == 0) {
        return ": if " + in_quotes(rest.substr(0, 1)) +
               " is part of a text, put the text in quotes";
    }
    return "";
}

// The mask of `\uHHHH\uLLLL` is two bytes that UTF-8 never has, and `HHHH\/LLLL`. Only in double
// quotes does the parser remove that backslash.
constexpr std::string_view pair_mask = "\xfe\xfe";
constexpr std::size_t pair_bytes = 12;

char16_t escaped_unit(std::string_view text, std::size_t at) {
    const std::string_view digits = text.substr(at, 4);
    std::uint16_t unit = 0;
    std::from_chars(digits.data(), digits.data() + digits.size(), unit, 16);
    return unit;
}

bool append_pair(std::string& text, std::string_view pair, std::size_t low_at) {
    return base::append_utf16(text,
                              std::u16string{escaped_unit(pair, 2), escaped_unit(pair, low_at)});
}

}  // namespace

bool mask_surrogate_pairs(std::string& text) {
    if (text.find(pair_mask.front()) != std::string::npos) {
        return false;
    }
    std::string found;
    for (std::size_t at = text.find('\\'); at != std::string::npos; at = text.find('\\', at + 2)) {
        const std::string_view pair = std::string_view(text).substr(at, pair_bytes);
        if (pair.size() == pair_bytes && pair[1] == 'u' && pair.substr(6, 2) == "\\u" &&
            escaped_unit(pair, 2) >> 10U == 0xd800U >> 10U && append_pair(found, pair, 8)) {
            std::ranges::copy(pair_mask, &text[at]);
            text[at + 7] = '/';
        }
    }
    return !found.empty();
}

std::string unmask_surrogate_pairs(std::string_view scalar) {
    std::string text;
    for (std::size_t at = 0; (at = scalar.find(pair_mask)) != std::string_view::npos;) {
        text += scalar.substr(0, at);
        const std::string_view pair = scalar.substr(at, pair_bytes);
        const bool is_escape = pair[6] == '/';
        if (is_escape) {
            append_pair(text, pair, 7);
        } else {
            text.append("\\u").append(pair.substr(2, 4)).append("\\u").append(pair.substr(8));
        }
        scalar.remove_prefix(at + pair_bytes - (is_escape ? 1 : 0));
    }
    return text.append(scalar);
}

std::string normalize_text(std::string_view text) {
    text = base::without_mark(text);
    std::string result;
    result.reserve(text.size());
    char previous = '\0';
    for (const char c : text) {
        if (c != '\n' || previous != '\r') {
            result += c == '\r' ? '\n' : c;
        }
        previous = c;
    }
    return result;
}

void report_syntax_error(std::string_view text, Place at, const std::string& error,
                         Problems& problems) {
    // Between brackets, and so in JSON, tabs are allowed.
    const bool in_brackets = text.starts_with('{') || error.find("flow") != std::string::npos;
    for (const int number : {at.line, at.line - 1, at.line - 2}) {  // the parser may notice it late
        const std::string_view line = line_at(text, number);
        std::optional<Problem> cause = find_lookalike(line, number);
        if (!cause) {
            cause = find_foreign_syntax(line, number);
        }
        if (!cause && !in_brackets) {
            cause = find_indenting_tab(line, number);
        }
        if (cause) {
            problems.add({cause->line, cause->column}, cause->text);
            return;
        }
    }
    if (error.starts_with("invalid unicode")) {
        problems.add(at, "not valid YAML: " + error +
                             ": write the character itself. In Python, give json.dump "
                             "`ensure_ascii=False`");
        return;
    }
    const bool is_limit = error.ends_with("aliases included");
    problems.add(at, "not valid YAML: " + error +
                         (is_limit ? "" : quoting_hint(line_at(text, at.line), at.column)));
}

void report_lookalikes(std::string_view text, Problems& problems) {
    const std::string normalized = normalize_text(text);
    std::string_view rest = normalized;
    for (int number = 1; !rest.empty(); ++number) {
        const std::optional<Problem> found = find_lookalike(base::take_line(rest), number);
        if (found && problems.empty()) {
            problems.warn({found->line, found->column}, found->text);
        } else if (found) {
            problems.add({found->line, found->column}, found->text);
        }
    }
}

}  // namespace jetway::config
