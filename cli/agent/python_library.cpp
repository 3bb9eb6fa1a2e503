#include "cli/agent/python_library.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "cli/agent/script_defaults.h"
#include "cli/output.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

// A script with `${PYTHONPATH:-/app}` would lose its default if the agent set the variable.
bool expands_python_path(const std::string& word) {
    constexpr std::size_t script_bytes_max = std::size_t{1} << 16U;
    std::string text = word;
    std::error_code ignored;
    if (std::filesystem::is_regular_file(word, ignored)) {
        const base::Result<std::string> script = io::read_file(word, script_bytes_max);
        text += script ? *script : "";
    }
    return text.find("$PYTHONPATH") != std::string::npos ||
           text.find("${PYTHONPATH") != std::string::npos;
}

// Python runs this at its start. The script with the default may never run, so the folders come
// last, where they can't hide a module. Python's own `sitecustomize` still runs, if it has one.
constexpr std::string_view defaults_module = R"(import os, sys
here = os.path.dirname(__file__)
with open(os.path.join(here, "folders"), "rb") as file:
    folders = os.fsdecode(file.read()).split(":")
sys.path[:] = [folder for folder in sys.path if folder != here]
del sys.modules["sitecustomize"]
try:
    import sitecustomize
finally:
    sys.path.extend(map(os.path.abspath, folders))
)";

// Returns what to append to PYTHONPATH, so that Python also searches `defaults`.
std::string entry_for_defaults(const std::filesystem::path& folder, const std::string& defaults) {
    std::error_code ignored;
    std::filesystem::create_directory(folder, ignored);
    for (const auto& [name, text] : {std::pair("folders", defaults),
                                     std::pair("sitecustomize.py", std::string(defaults_module))}) {
        if (const base::Result<void> written =
                io::write_file((folder / name).string(), text, 0644, io::Durable::no);
            !written) {
            complain("a script's default for PYTHONPATH won't apply: " + written.error().detail);
            return {};
        }
    }
    return ":" + folder.string();
}

}  // namespace

void supply_python_library(const std::string& folder, const std::vector<std::string>& command) {
    std::error_code ignored;
    const std::string zip = std::filesystem::absolute(folder + "/python.zip", ignored).string();
    const base::Result<void> written =
        zip.find(':') != std::string::npos
            ? base::Error{"EINVAL", "PYTHONPATH can't name " + zip + ", because of its colon"}
            : io::write_file(zip, std::string(python_zip()), 0644, io::Durable::no);
    if (!written) {
        complain("the command gets no Python library: " + written.error().detail);
        return;
    }
    ::setenv("JETWAY_PYTHONPATH", zip.c_str(), 1);
    if (const char* paths = std::getenv("PYTHONPATH"); paths != nullptr && *paths != '\0') {
        ::setenv("PYTHONPATH", (paths + (":" + zip)).c_str(), 1);
    } else if (std::ranges::none_of(command, expands_python_path)) {
        const std::optional<std::string> own = default_python_path(command);
        if (!own && std::ranges::count(command, "PYTHONPATH") == 0) {
            complain(
                "warning: a script's default for PYTHONPATH won't apply. If the command needs it, "
                "begin the command with `env -u PYTHONPATH`");
        }
        const std::filesystem::path defaults =
            std::filesystem::path(zip).lexically_normal().replace_filename("python-defaults");
        const std::string more = own && !own->empty() ? entry_for_defaults(defaults, *own) : "";
        ::setenv("PYTHONPATH", (zip + more).c_str(), 1);
    }
}

}  // namespace jetway::cli
