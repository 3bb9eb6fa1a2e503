#include "cli/machine/systemd.h"

#include <unistd.h>

#include <cstdlib>
#include <iomanip>
#include <optional>
#include <sstream>

#include "base/plain_text.h"
#include "runtime/client/runtime.h"
#include "runtime/io/files/file.h"
#include "runtime/io/processes/process.h"

namespace jetway::cli {

namespace {

std::string first_variable_of(std::initializer_list<const char*> names) {
    for (const char* name : names) {
        if (const char* value = std::getenv(name); value != nullptr && *value != '\0') {
            return value;
        }
    }
    return {};
}

}  // namespace

base::Result<std::string> run_system_program(const std::vector<std::string>& command) {
    constexpr base::Duration timeout = std::chrono::minutes(12);  // more than any `shutdown_grace`
    constexpr std::size_t output_bytes_max = 4'096;
    std::string output;
    client::Runtime runtime;
    io::SpawnOptions spawn;
    spawn.args = command;
    spawn.stdio = io::SpawnOptions::Stdio::lines;
    spawn.on_line = [&output](std::string_view line, auto) {
        if (output.size() < output_bytes_max) {
            output.append(output.empty() ? "" : " ").append(line);
        }
    };
    std::optional<bool> succeeded;
    const auto process =
        io::Process::spawn(runtime.loop(), std::move(spawn),
                           [&](int status, int signal) { succeeded = status == 0 && signal == 0; });
    if (!process) {
        return process.error();
    }
    runtime.wait_until([&] { return succeeded.has_value(); }, runtime.now() + timeout);
    if (!succeeded.value_or(false)) {
        return base::Error{"failed",
                           command.front() + " failed: " + (succeeded ? output : "it didn't end")};
    }
    return output;
}

std::string sudo_user() {
    const char* name = ::getuid() == 0 ? std::getenv("SUDO_USER") : nullptr;
    return name != nullptr && std::string_view(name) != "root" ? name : "";
}

bool run_systemctl(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), "systemctl");
    return !io::is_missing("/run/systemd/system") && run_system_program(arguments);
}

transport::ProxySettings proxy_of_environment() {
    const std::string url = first_variable_of({"https_proxy", "HTTPS_PROXY"});
    if (url.empty() || !http::parse_proxy(url)) {
        return {};
    }
    return {.url = url, .bypass = first_variable_of({"no_proxy", "NO_PROXY"})};
}

base::Result<void> store_packaged_proxy(const transport::ProxySettings& proxy) {
    // Between double quotes, systemd expands nothing, and takes a backslash as std::quoted writes it.
    std::ostringstream text;
    text << "# From `jetway join`, for the units. After a change, restart them.\n"
         << "https_proxy=" << std::quoted(proxy.url) << "\n"
         << "no_proxy=" << std::quoted(proxy.bypass) << "\n";
    return io::write_file(packaged_proxy_file, text.str(), 0600);
}

void adopt_packaged_proxy() {
    constexpr std::size_t file_bytes_max = std::size_t{1} << 20U;
    const base::Result<std::string> text =
        io::read_regular_file(packaged_proxy_file, file_bytes_max);
    if (!text || !proxy_of_environment().url.empty()) {
        return;
    }
    std::istringstream lines(base::plain_text(*text));
    for (std::string line; std::getline(lines, line);) {
        std::istringstream assignment(line);
        std::string name;
        std::string value;
        if (std::getline(assignment, name, '=') >> std::quoted(value) &&
            (name == "https_proxy" || name == "no_proxy")) {
            ::setenv(name.c_str(), value.c_str(), 1);
        }
    }
}

}  // namespace jetway::cli
