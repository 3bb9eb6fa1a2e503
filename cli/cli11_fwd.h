// CLI11's classes, for headers. The library itself takes seconds to compile.
#pragma once

namespace CLI {
class App;
class Error;  // NOLINT(bugprone-forward-declaration-namespace): not base::Error
class FormatterBase;
class Option;
class Validator;
}  // namespace CLI
