#include "cli/calls/exec_pool.h"

#include <doctest/doctest.h>

#include <optional>

#include "runtime/client/runtime.h"

namespace jetway::cli {

namespace {

using namespace std::chrono_literals;

// Returns the command's output, or the error code.
std::string run(ExecOptions options, const std::string& input = "x") {
    client::Runtime runtime;
    ExecPool pool(runtime.loop(), std::move(options));
    std::optional<std::string> result;
    pool.start({{input.begin(), input.end()},
                {{"JETWAY_SOURCE", "asker@machine-a"}},
                [&](base::Result<base::Bytes> output) {
                    result = output ? std::string(base::as_text(*output)) : output.error().code;
                }});
    REQUIRE(runtime.wait_until([&] { return result.has_value(); }, runtime.now() + 20s));
    return *result;
}

}  // namespace

TEST_SUITE("cli.exec_pool") {
    TEST_CASE("a command reads the data from stdin, and its output is the answer") {
        CHECK(run({.command = "tr a-z A-Z; printf %s $JETWAY_SOURCE"}, "hi ") ==
              "HI asker@machine-a");
    }

    TEST_CASE("a failure, a timeout and too much output are errors") {
        CHECK(run({.command = "exit 3"}) == "failed");
        CHECK(run({.command = "kill -9 $$"}) == "failed");
        CHECK(run({.command = "exec sleep 60", .time_limit = 50ms}) == "timeout");
        CHECK(run({.command = "cat /dev/zero", .output_limit = 10'000}) == "failed");
    }
}

}  // namespace jetway::cli
