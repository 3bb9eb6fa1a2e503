#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "faces/console/verbs.h"
#include "faces/console/words.h"

namespace jetway::console {

namespace {

using Texts = std::vector<std::string>;

const Names mesh{{"machine-a", "machine-b", "other"}, {"gpu-server", "grid", "web"}};

}  // namespace

TEST_SUITE("console.completion") {
    TEST_CASE("the first word is completed with verbs, the next ones with what the verb takes") {
        struct Case {
            const char* line;
            Texts words;
        };
        const Case cases[] = {
            {"ro", {"rollout", "routes"}},
            {"  ro", {"rollout", "routes"}},
            {"se", {"services"}},
            {"at ", {"machine-a", "machine-b", "other"}},
            {"at m", {"machine-a", "machine-b"}},
            {"at machine-a ", {}},
            {"explain g", {"gpu-server", "grid"}},
            {"explain gpu-server@",
             {"gpu-server@machine-a", "gpu-server@machine-b", "gpu-server@other"}},
            {"explain web@o", {"web@other"}},
            {"explain r", {"router"}},
            {"explain --", {"--header", "--json", "--source"}},
            {"routes ", {"all", "gpu-server", "grid", "web"}},
            {"routes all w", {"web"}},
            {"log ", {"debug", "error", "info", "warning"}},
            {"events w", {"warning"}},
            {"drain a", {"all"}},
            {"history m", {"machine-a", "machine-b"}},
            {"help ro", {"rollout", "routes"}},
            {"prompt o", {"off", "on"}},
            {"status ", {}},
            {"nonsense ", {}},
            {"nonsense", {}},
        };
        for (const Case& one : cases) {
            INFO(one.line);
            CHECK(completions(one.line, mesh) == one.words);
        }
        CHECK(completions("", mesh).size() == verbs().size());
    }

    TEST_CASE("common_beginning returns what all words share") {
        CHECK(common_beginning({"machine-a", "machine-b"}) == "machine-");
        CHECK(common_beginning({"web"}) == "web");
        CHECK(common_beginning({"web", "gpu"}).empty());
        CHECK(common_beginning({}).empty());
    }

    TEST_CASE("names_in returns each valid name of the graph once") {
        const auto graph = envelope::parse_json(R"({"machines":[
            {"machineId":"machine-a","services":[{"name":"web"},{"name":"\u001b[2J"}]},
            {"machineId":"machine-b","services":[{"name":"web"},{"name":"grid"}]},
            {"machineId":"a b"}, 7]})");
        REQUIRE(graph);
        const Names names = names_in(*graph);
        CHECK(names.machines == Texts{"machine-a", "machine-b"});
        CHECK(names.services == Texts{"web", "grid"});
        CHECK(names_in(envelope::Json::array()).machines.empty());
    }
}

}  // namespace jetway::console
