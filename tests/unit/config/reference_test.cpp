// docs/deployment.md has a table for each map of the file, between two markers. After a change of
// a key or a setting, this writes the tables anew:
//
//     JETWAY_WRITE_DOCS=1 test_config -ts=config.reference
#include <doctest/doctest.h>

#include <cstdlib>
#include <fstream>
#include <iterator>

#include "config/settings.h"
#include "tests/unit/root.h"

namespace jetway::config {

TEST_SUITE("config.reference") {
    TEST_CASE("the tables of docs/deployment.md are those of the code") {
        const std::string path = std::string(source_root) + "/docs/deployment.md";
        std::ifstream in(path);
        const std::string text{std::istreambuf_iterator<char>(in), {}};
        std::string wanted = text;
        for (const auto& table : reference()) {
            CAPTURE(table.first);
            const std::string begin = "<!-- table: " + table.first + " -->\n";
            const std::size_t from = wanted.find(begin);
            REQUIRE(from != std::string::npos);
            const std::size_t to = wanted.find("<!-- end of table -->", from);
            REQUIRE(to != std::string::npos);
            wanted.replace(from, to - from, begin + "\n" + table.second + "\n");
        }
        if (std::getenv("JETWAY_WRITE_DOCS") != nullptr) {
            std::ofstream(path) << wanted;
            return;
        }
        CHECK_MESSAGE(
            text == wanted,
            "docs/deployment.md is out of date: run test_config with JETWAY_WRITE_DOCS=1");
    }

    TEST_CASE("every setting has a group or none, a value, a default and a help text") {
        for (const Setting& setting : settings()) {
            CAPTURE(setting.key.name);
            CHECK_FALSE(setting.key.value.empty());
            CHECK(setting.key.help.ends_with("."));
            CHECK(setting.text(MachineConfig{}) == setting.key.missing);
        }
    }
}

}  // namespace jetway::config
