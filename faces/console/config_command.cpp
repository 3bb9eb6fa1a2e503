// `config`: the shared settings that are in force at a machine, or the text of its `mesh.yml`.
#include <algorithm>
#include <nlohmann/json.hpp>
#include <sstream>

#include "envelope/digest.h"
#include "envelope/mesh_document.h"
#include "faces/console/commands.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"
#include "faces/console/views.h"

namespace jetway::console {

namespace {

std::string settings_text(const envelope::Json& answer, const Host& host) {
    const envelope::Json& state = object_at(answer, "meshConfig");
    const std::uint64_t serial = number_at(state, "serial");
    const auto now =
        static_cast<std::uint64_t>(host.wall().time_since_epoch() / std::chrono::milliseconds(1));
    std::string text = text_at(answer, "machineId") + " has no mesh.yml";
    if (serial > 0) {
        text = text_at(answer, "machineId") + " has mesh.yml with serial " +
               std::to_string(serial) + ", applied at " + text_at(answer, "appliedAt") + " " +
               format_age(now - std::min(now, number_at(answer, "signedUnixMs"))) + " ago";
    }
    text = printable(text) + "\n";
    if (const std::string problem = text_at(state, "problem"); !problem.empty()) {
        text += paint(printable("problem: " + problem), Tone::bad, host.colour()) + "\n";
    }
    return text + table_text(list_at(answer, "settings"),
                             {{"KEY", "key"}, {"FROM", "source"}, {"VALUE", "value"}},
                             "no settings", host.colour());
}

// The text keeps its lines, but no other control characters.
std::string mesh_file_text(const envelope::MeshDocument& document) {
    std::string text;
    std::istringstream lines(document.text);
    for (std::string line; std::getline(lines, line);) {
        std::erase(line, '\r');
        std::ranges::replace(line, '\t', ' ');
        text += printable(line) + "\n";
    }
    return text;
}

class ConfigCommand final : public Command {
public:
    ConfigCommand(bool shows_file, bool json) : shows_file_(shows_file), json_(json) {}

    void start(Host& host) override {
        host.ask({.name = "config", .args = {{"file", shows_file_}}, .machine = host.machine()});
    }

    void on_answer(Host& host, std::uint64_t /*id*/,
                   const base::Result<envelope::Json>& answer) override {
        const std::string about = "config of router@" + host.machine();
        if (!answer) {
            return host.fail(about, answer.error());
        }
        const base::Result<envelope::MeshDocument> document = envelope::read_mesh_document(
            envelope::from_base64(text_at(*answer, "document")).value_or(base::Bytes()));
        if (shows_file_ && !document) {
            return host.fail(about, {"missing", "it has no mesh.yml"});
        }
        host.print(json_         ? json_line(*answer) + "\n"
                   : shows_file_ ? mesh_file_text(*document)
                                 : settings_text(*answer, host));
        host.finish();
    }

private:
    bool shows_file_;
    bool json_;
};

}  // namespace

Made make_config(const Words& words) {
    return CommandPtr(std::make_unique<ConfigCommand>(words.has("--yaml"), words.has("--json")));
}

}  // namespace jetway::console
