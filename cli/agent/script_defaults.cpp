#include "cli/agent/script_defaults.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <set>

#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

std::vector<std::string> split_at_any(const std::string& text, const char* separators) {
    std::vector<std::string> words;
    for (std::size_t at = 0, end = 0;
         (at = text.find_first_not_of(separators, end)) != std::string::npos;) {
        end = text.find_first_of(separators, at);
        words.push_back(text.substr(at, end - at));
    }
    return words;
}

// The defaults as they are written, without quotes.
std::set<std::string> python_defaults_in(std::string text) {
    std::erase_if(text, [](char c) { return c == '"' || c == '\''; });
    std::set<std::string> values;
    const auto has = [&](const char* part) { return text.find(part) != std::string::npos; };
    const auto collect = [&](const std::string& start, const char* ends) {
        for (std::size_t at = 0; (at = text.find(start, at)) != std::string::npos;) {
            at = std::min(text.find_first_not_of(' ', at + start.size()), text.size());
            values.insert(text.substr(at, text.find_first_of(ends, at) - at));
        }
    };
    for (const char* sign : {":-", ":=", "-", "="}) {
        collect(std::string("${PYTHONPATH") + sign, "}");
    }
    collect("PYTHONPATH ?=", "\n");
    collect("PYTHONPATH?=", "\n");
    const bool tests = has("-z $PYTHONPATH") || has("-z ${PYTHONPATH") || has("-n $PYTHONPATH") ||
                       has("-n ${PYTHONPATH") || has("ifndef PYTHONPATH");
    const bool extends =
        has(":$PYTHONPATH") || has(":${PYTHONPATH") || has("=$PYTHONPATH") || has("=${PYTHONPATH");
    if (tests && !extends) {
        for (const char* sign : {"=", " =", ":=", " :="}) {
            collect(std::string("PYTHONPATH") + sign, ";\n");
        }
    }
    values.erase("");
    return values;
}

// The text of a shell script or makefile without its comment lines. Empty for other files.
std::string script_code(const std::filesystem::path& file) {
    const base::Result<std::string> text = io::read_file(file.string(), std::size_t{1} << 16U);
    if (!text || text->find('\0') != std::string::npos) {
        return {};
    }
    const std::set<std::string> extensions{"", ".sh", ".bash", ".env", ".mk"};
    std::string code;
    if (text->starts_with("#!") ? text->find("sh") < text->find('\n')
                                : extensions.contains(file.extension().string())) {
        for (const std::string& line : split_at_any(*text, "\n")) {
            code += line.find('#') == line.find_first_not_of(" \t") ? "" : line + "\n";
        }
    }
    return code;
}

// Follows every word that names a script, breadth first.
class ScriptSearch {
public:
    std::optional<std::string> run(const std::vector<std::string>& command) {
        const char* path = std::getenv("PATH");
        folders_ = split_at_any(std::string(".:") + (path != nullptr ? path : ""), ":");
        for (const std::string& word : command) {
            scripts_.push_back({word, true});
            follow(word);
        }
        std::set<std::string> values;
        for (std::size_t next = 0; next < scripts_.size();) {
            const Script script = scripts_[next++];
            for (const std::string& value : python_defaults_in(script.code)) {
                values.insert(value);
                if (!script.is_trusted || values.size() > 1 ||
                    value.find_first_of("$`~\\#&| \t\n") != std::string::npos) {
                    return std::nullopt;
                }
            }
            for (const std::string& word : split_at_any(script.code, " \t\n\"'`;&|(){}<>=@")) {
                // `$HERE/env.sh` is looked up as `env.sh`.
                follow(word.starts_with('$') ? word.substr(word.find('/') + 1) : word);
                runs_make_ = runs_make_ || word == "make" || word.ends_with("/make");
            }
            for (const char* makefile : {"GNUmakefile", "makefile", "Makefile"}) {
                follow(runs_make_ ? makefile : "");
            }
        }
        return values.empty() ? "" : *values.begin();
    }

private:
    struct Script {
        std::string code;
        bool is_trusted;  // it may never run, so another user's file mustn't choose the modules
    };

    void follow(const std::string& word) {
        if (word.starts_with('/')) {
            visit(word);
        }
        for (std::size_t i = 0, count = folders_.size();
             !word.empty() && i < count && lookups_left_ > 0; ++i) {
            visit(folders_[i] + "/" + word);
        }
    }

    void visit(const std::filesystem::path& file) {
        struct stat found {};
        if (lookups_left_-- <= 0 || ::stat(file.c_str(), &found) != 0 ||
            !seen_.emplace(found.st_dev, found.st_ino).second) {
            return;
        }
        if (S_ISDIR(found.st_mode)) {
            folders_.push_back(file.string());  // as in `cd app` or `make -C app`
        } else if (S_ISREG(found.st_mode) && found.st_size > 0 && reads_left_-- > 0) {
            scripts_.push_back(
                {script_code(file), found.st_uid == 0 || found.st_uid == ::geteuid()});
            visit(file.parent_path());
        }
    }

    std::vector<std::string> folders_;
    std::vector<Script> scripts_;
    std::set<std::pair<dev_t, ino_t>> seen_;
    bool runs_make_ = false;
    int lookups_left_ = 20'000;
    int reads_left_ = 200;
};

}  // namespace

std::optional<std::string> default_python_path(const std::vector<std::string>& command) {
    return ScriptSearch().run(command);
}

}  // namespace jetway::cli
