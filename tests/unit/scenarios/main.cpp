// test_scenarios [--rewrite] [NAME…]: runs all tests/unit/scenarios/*.txt, or only the named ones. It
// compares the output of each command with the lines below it in the file. --rewrite replaces those
// lines with the new output: review the diff.
#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>

#include "tests/unit/root.h"
#include "tests/unit/scenarios/script.h"
#include "tests/unit/scenarios/stage.h"
#include "tests/unit/watchdog.h"

namespace jetway::scenarios {

namespace {

namespace fs = std::filesystem;

std::string read_file(const fs::path& path) {
    std::ifstream file(path, std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
}

// Prints the difference: - for expected lines, + for actual ones.
void print_difference(const std::string& file, const Step& step,
                      const std::vector<std::string>& printed) {
    std::printf("%s:%zu: %s\n", file.c_str(), step.line, step.text.c_str());
    const std::size_t lines = std::max(step.printed.size(), printed.size());
    for (std::size_t i = 0; i < lines; ++i) {
        const std::string* expected = i < step.printed.size() ? &step.printed[i] : nullptr;
        const std::string* came = i < printed.size() ? &printed[i] : nullptr;
        if (expected != nullptr && came != nullptr && *expected == *came) {
            std::printf("      %s\n", came->c_str());
            continue;
        }
        if (expected != nullptr) {
            std::printf("    - %s\n", expected->c_str());
        }
        if (came != nullptr) {
            std::printf("    + %s\n", came->c_str());
        }
    }
}

// Returns true if the output is as in the file, or if the file was rewritten.
bool perform(const fs::path& path, bool rewrite) {
    const std::string file = path.filename().string();
    std::vector<Step> steps = read_script(read_file(path));
    Stage stage;
    bool same = true;
    bool failed = false;
    for (Step& step : steps) {
        std::vector<std::string> printed;
        if (step.is_command()) {
            auto done = stage.perform(step.text);
            if (!done) {
                std::printf("%s:%zu: %s\n", path.c_str(), step.line, done.error().detail.c_str());
                failed = true;
                break;
            }
            printed = std::move(*done);
        }
        if (printed != step.printed) {
            if (!rewrite && same) {  // only the first difference: later ones usually follow from it
                print_difference(file, step, printed);
            }
            same = false;
            step.printed = std::move(printed);
        }
    }
    if (rewrite && !same) {
        std::ofstream(path, std::ios::binary) << write_script(steps);
        std::printf("%s: rewritten\n", file.c_str());
    }
    return !failed && (same || rewrite);
}

int run(const std::vector<std::string>& arguments) {
    bool rewrite = false;
    std::vector<fs::path> files;
    for (const std::string& argument : arguments) {
        if (argument == "--rewrite") {
            rewrite = true;
        } else {
            files.push_back(fs::path(source_root) / "tests/unit/scenarios" / (argument + ".txt"));
        }
    }
    if (files.empty()) {
        for (const auto& entry :
             fs::directory_iterator(fs::path(source_root) / "tests/unit/scenarios")) {
            if (entry.path().extension() == ".txt" && entry.path().filename() != "CMakeLists.txt") {
                files.push_back(entry.path());
            }
        }
    }
    std::sort(files.begin(), files.end());
    std::size_t failed = 0;
    for (const fs::path& file : files) {
        watchdog::start(file.string());
        if (!perform(file, rewrite)) {
            ++failed;
        }
    }
    watchdog::stop();
    std::printf("%zu scenarios, %zu failed\n", files.size(), failed);
    return failed == 0 && !files.empty() ? 0 : 1;
}

}  // namespace

}  // namespace jetway::scenarios

int main(int count, char** arguments) {
    return jetway::scenarios::run({arguments + 1, arguments + count});
}
