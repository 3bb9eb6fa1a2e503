// LineEditor: reads a line that the user types at a terminal, with editing, history and completion
// (libedit).
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace jetway::cli {

class LineEditor {
public:
    struct Hooks {
        // Returns when a key can be read from stdin, or false to give up this line. Everything else
        // that the program does runs in here.
        std::function<bool()> wait_for_key;
        // Returns what the last word of the text before the cursor may become.
        std::function<std::vector<std::string>(const std::string& before)> complete;
    };

    // The file keeps the last `most_history` lines, and only its owner can read it. Without a file,
    // lines are remembered until the program ends.
    LineEditor(Hooks hooks, std::string history_file);
    ~LineEditor();
    LineEditor(const LineEditor&) = delete;
    LineEditor& operator=(const LineEditor&) = delete;

    static constexpr int most_history = 1'000;

    enum class End { line, given_up, end_of_input };
    struct Read {
        End end = End::line;
        std::string line;  // without its newline
    };
    Read read(const std::string& prompt);
    // Prints whole lines above the line that is being typed. Only from within the hooks.
    void print_above(const std::string& text);

private:
    struct Libedit;
    std::unique_ptr<Libedit> libedit_;
};

}  // namespace jetway::cli
