// Script: a scenario's file, as commands with their output.
//
//   # comments and empty lines stay as they are
//   run 300ms                                       a command starts at the beginning of a line
//       0.004  a  link to b is up                   its output is indented
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace jetway::scenarios {

struct Step {
    std::size_t line = 0;              // from 1
    std::string text;                  // a command, a comment or nothing
    std::vector<std::string> printed;  // the output, without indentation

    bool is_command() const { return !text.empty() && text[0] != '#'; }
};

std::vector<Step> read_script(std::string_view text);
std::string write_script(const std::vector<Step>& steps);

}  // namespace jetway::scenarios
