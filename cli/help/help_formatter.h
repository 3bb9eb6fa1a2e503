// Lays out `--help` in words, without CLI11's own notation for types, ranges and exclusions.
#pragma once

#include <memory>

#include "cli/cli11_fwd.h"

namespace jetway::cli {

// Without `lists_all`, the help of `jetway` itself fits one screen.
std::shared_ptr<CLI::FormatterBase> help_formatter(bool lists_all);

}  // namespace jetway::cli
