#include "cli/calls/payload.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "base/text_decoder.h"
#include "cli/input.h"
#include "cli/output.h"
#include "envelope/cursor.h"
#include "envelope/json.h"
#include "envelope/packer.h"
#include "faces/console/text.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

void add_payload(CLI::App& app, PayloadOptions& options) {
    CLI::Option* data = app.add_option_function<std::string>(
        "DATA",
        [&options](const std::string& text) {
            options.data = text;
            options.has_data = true;
        },
        "the data; stdin by default");
    CLI::Option* file =
        app.add_option("--file", options.file, "send the content of this file")->type_name("FILE");
    file->excludes(data);
    CLI::Option* json = app.add_flag("--json-data", options.json, "the data is JSON");
    app.add_flag("--raw", options.raw, "the data is bytes")->excludes(json);
}

base::Result<base::Bytes> read_payload(const PayloadOptions& options) {
    if (!options.file.empty()) {
        const base::Result<std::string> content = io::read_file(options.file, input_bytes_max);
        return content ? pack_payload(*content, options.json, options.raw) : content.error();
    }
    if (options.has_data && options.data != "-") {
        return pack_payload(options.data, options.json, options.raw);
    }
    if (!options.has_data && ::isatty(STDIN_FILENO) == 1) {
        return base::Bytes{};
    }
    const base::Result<std::string> content = read_stdin();
    if (!content) {
        return content.error();
    }
    if (!options.has_data && content->empty()) {
        return base::Bytes{};
    }
    return pack_payload(*content, options.json, options.raw);
}

base::Result<base::Bytes> pack_payload(const std::string& content, bool json, bool raw) {
    base::Bytes packed;
    if (raw) {
        envelope::Packer(packed).binary(base::as_bytes(content));
        return packed;
    }
    if (json) {
        const base::Result<std::string> text = base::decode_text(content);
        const base::Result<envelope::Json> value =
            text ? envelope::parse_json(*text) : text.error();
        if (!value) {
            return base::Error{"usage", "the data is not JSON: " + value.error().detail};
        }
        envelope::append_json(packed, *value);
        return packed;
    }
    if (!console::is_utf8(content)) {
        return base::Error{"usage", "the data is not UTF-8 text: send it as bytes, with --raw"};
    }
    envelope::Packer(packed).text(content);
    return packed;
}

namespace {

using envelope::Cursor;
using envelope::Json;

enum class Form { text, bytes, other };

Form form_of(base::ByteView raw, std::string_view& content) {
    Cursor cursor(raw);
    base::ByteView bytes;
    if (cursor.read_text(content) && cursor.at_end()) {
        return Form::text;
    }
    if (cursor.read_binary(bytes) && cursor.at_end()) {
        content = base::as_text(bytes);
        return Form::bytes;
    }
    return Form::other;
}

std::string json_line(base::ByteView raw) {
    const base::Result<std::string> value = envelope::json_text(raw);
    return value ? *value
                 : "<" + console::format_plural(raw.size(), "byte") + ": " + value.error().detail +
                       ">";
}

Json value_of(base::ByteView raw) {
    base::Result<Json> value = envelope::to_json(raw);
    return value ? std::move(value.value()) : Json{{"unreadable", value.error().detail}};
}

}  // namespace

base::Result<void> check_showable(base::ByteView raw) {
    std::string_view content;
    if (raw.empty() || form_of(raw, content) != Form::other) {
        return {};
    }
    const base::Result<std::string> json = envelope::json_text(raw);
    if (!json) {
        return base::Error{"bad-data", "the data can't be written as JSON: " + json.error().detail};
    }
    return {};
}

std::string show_data(base::ByteView raw, bool to_terminal, bool is_exact) {
    if (raw.empty()) {
        return {};
    }
    std::string_view content;
    const Form form = form_of(raw, content);
    if (form == Form::other) {
        return console::printable_json(json_line(raw)) + "\n";
    }
    std::string text = to_terminal ? printable_lines(content) : std::string(content);
    const bool ends_line = !text.empty() && text.back() == '\n';
    if (((form == Form::text && !is_exact) || to_terminal) && !ends_line) {
        text += '\n';
    }
    return text;
}

std::string show_exactly(base::ByteView raw) {
    std::string_view content;
    if (raw.empty()) {
        return {};
    }
    return form_of(raw, content) == Form::other ? json_line(raw) : std::string(content);
}

base::Result<std::string> show_part(base::ByteView raw) {
    if (const base::Result<void> showable = check_showable(raw); !showable) {
        return showable.error();
    }
    const envelope::Cursor::Type type = envelope::Cursor(raw).type();
    std::string text = show_exactly(raw);
    if (type != envelope::Cursor::Type::text && type != envelope::Cursor::Type::binary &&
        !text.ends_with('\n')) {
        text += text.empty() ? "null\n" : "\n";
    }
    return text;
}

std::string show_line(base::ByteView raw) {
    if (raw.empty()) {
        return {};
    }
    std::string_view content;
    const Form form = form_of(raw, content);
    if (form == Form::other) {
        return console::printable(json_line(raw));
    }
    if (!console::is_utf8(content)) {
        return "<" + console::format_plural(content.size(), "byte") + ">";
    }
    while (content.ends_with('\n')) {
        content.remove_suffix(1);
    }
    return console::printable(content);
}

Json show_envelope(const envelope::EnvelopeView& view) {
    Json object = Json::object();
    const auto text = [&object](const char* key, std::string_view value) {
        if (!value.empty()) {
            object[key] = std::string(value);
        }
    };
    const auto raw = [&object](const char* key, base::ByteView value) {
        if (!value.empty()) {
            object[key] = value_of(value);
        }
    };
    text("source", view.source);
    text("destination", view.destination);
    text("replyTo", view.reply_to);
    raw("id", view.id);
    raw("inReplyTo", view.in_reply_to);
    raw("headers", view.headers);
    raw("error", view.error);
    raw("data", view.data);
    return object;
}

}  // namespace jetway::cli
