#include "faces/svc/commands.h"

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <span>
#include <string>

#include "base/words.h"
#include "envelope/json.h"
#include "faces/svc/lines.h"
#include "protocols/ninep/errors.h"

namespace jetway::svc {

namespace {

using router::ControlRequest;
using router::RequestArgument;
using router::RequestKind;
using Words = std::vector<std::string_view>;

Words words_of(std::string_view line) {
    Words words;
    while (!line.empty()) {
        std::size_t end = std::min(line.find_first_of(" \t\r"), line.size());
        if (const std::size_t quote = line.substr(0, end).find("=\"");
            quote != std::string_view::npos) {
            for (end = quote + 2; end < line.size() && line[end] != '"';) {
                end += line[end] == '\\' ? 2U : 1U;
            }
            end = std::min(line.find_first_of(" \t\r", end), line.size());
        }
        if (end > 0) {
            words.push_back(line.substr(0, end));
        }
        line.remove_prefix(std::min(end + 1, line.size()));
    }
    return words;
}

ControlRequest set_policy(std::string_view service, std::string policy) {
    ControlRequest request{.name = "policy"};
    request.texts.emplace("service", service);
    request.texts.emplace("policy", std::move(policy));
    return request;
}

// True for an argument that is written without its name: a required one, or any text if the request
// has no required ones. They are written in the order of the table.
bool is_word(const RequestKind& kind, const RequestArgument& argument) {
    return argument.required ||
           (!kind.arguments.front().required && argument.type == RequestArgument::Type::text);
}

std::string usage_of(const RequestKind& kind) {
    std::string usage(kind.name);
    for (const RequestArgument& argument : kind.arguments) {
        std::string name(argument.name);
        if (is_word(kind, argument)) {
            std::transform(name.begin(), name.end(), name.begin(), [](char c) {
                return c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
            });
            usage += " " + name;
        } else if (argument.type == RequestArgument::Type::flag) {
            usage += " [--" + name + "]";
        } else {
            usage += " [" + name + "=…]";
        }
    }
    return usage;
}

std::string all_commands() {
    std::vector<std::string_view> names;
    for (const RequestKind& kind : router::request_kinds()) {
        if (kind.can_change_services()) {
            names.push_back(kind.name);
        }
    }
    std::string text;
    for (std::size_t i = 0; i < names.size(); ++i) {
        text += (i == 0 ? "" : i + 1 == names.size() ? " or " : ", ") + std::string(names[i]);
    }
    return text;
}

base::Result<ControlRequest> read_command(std::string_view line, const Words& words) {
    const RequestKind* kind = router::find_request(words[0]);
    if (kind == nullptr || !kind->can_change_services()) {
        return refused_line(line, "expected " + all_commands());
    }
    const std::string expected = "expected `" + usage_of(*kind) + "`";
    if (kind->name == "policy") {  // a policy can be several words
        return words.size() > 2
                   ? set_policy(words[1], base::joined(std::span(words).subspan(2), " "))
                   : base::Result<ControlRequest>(refused_line(line, expected));
    }
    ControlRequest request{.name = std::string(kind->name)};
    auto next = kind->arguments.begin();
    for (std::size_t i = 1; i < words.size(); ++i) {
        const std::size_t equals = words[i].find('=');
        std::string_view name = words[i].substr(0, equals);
        std::string_view value;
        if (name.starts_with("--")) {
            name.remove_prefix(2);
            value = equals == std::string_view::npos ? "" : words[i].substr(equals + 1);
        } else if (equals != std::string_view::npos && kind->argument(name) != nullptr) {
            value = words[i].substr(equals + 1);
        } else if (next != kind->arguments.end() && is_word(*kind, *next)) {
            name = (next++)->name;
            value = words[i];
        } else {
            return refused_line(line, expected);
        }
        const base::Result<envelope::Json> unquoted =
            value.starts_with('"') ? envelope::parse_json(value) : envelope::Json(value);
        if (!unquoted) {
            return refused_line(line, "expected a JSON string after `" + std::string(name) + "=`");
        }
        if (const base::Result<void> added =
                add_argument(request, name, unquoted->get_ref<const std::string&>());
            !added) {
            return refused_line(line, added.error().detail);
        }
    }
    const bool complete = std::all_of(kind->arguments.begin(), kind->arguments.end(),
                                      [&](const RequestArgument& one) {
                                          return !one.required || request.texts.contains(one.name);
                                      });
    return complete && request.changes_router()
               ? request
               : base::Result<ControlRequest>(refused_line(line, expected));
}

using ReadLine =
    std::function<base::Result<ControlRequest>(std::string_view line, const Words& words)>;

base::Result<std::vector<ControlRequest>> read_lines(std::string_view lines,
                                                     const ReadLine& read_line) {
    std::vector<ControlRequest> requests;
    while (!lines.empty()) {
        const std::string_view line = take_line(lines);
        const Words words = words_of(line);
        if (words.empty() || words[0].starts_with('#')) {
            continue;
        }
        if (requests.size() == most_commands) {
            return ninep::error(
                "EINVAL", "at most " + std::to_string(most_commands) + " commands in one write");
        }
        base::Result<ControlRequest> request = read_line(line, words);
        if (!request) {
            return request.error();
        }
        requests.push_back(std::move(*request));
    }
    return requests;
}

}  // namespace

base::Result<std::vector<ControlRequest>> read_commands(std::string_view lines) {
    return read_lines(lines, read_command);
}

base::Result<std::vector<ControlRequest>> read_policies(std::string_view lines,
                                                        std::string_view service) {
    return read_lines(
        lines,
        [service](std::string_view line, const Words& words) -> base::Result<ControlRequest> {
            if (service.empty() && words.size() < 2) {
                return refused_line(line, "expected `SERVICE POLICY`");
            }
            return set_policy(service.empty() ? words[0] : service,
                              base::joined(std::span(words).subspan(service.empty() ? 1 : 0), " "));
        });
}

}  // namespace jetway::svc
