#include "faces/console/answer_text.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

using jetway::console::answer_text;
using jetway::envelope::Json;

TEST_SUITE("console.answer_text") {
    TEST_CASE("an answer with a list is a table of it") {
        const Json answer = {{"schema", "jetway.queues/1"},
                             {"queues",
                              {{{"name", "web"}, {"queuedBytes", 12}},
                               {{"name", "a\x1b"}, {"queuedBytes", nullptr}}}}};
        CHECK(answer_text(answer, false) ==
              "NAME  QUEUED BYTES\n"
              "web             12\n"
              "a\uFFFD               -\n");
    }

    TEST_CASE("an answer without a list is a line for each value") {
        const Json answer = {{"schema", "jetway.x/1"}, {"machineId", "a"}, {"up", {{"all", 3}}}};
        CHECK(answer_text(answer, false) == "machineId: a\nup: {\"all\":3}\n");
        CHECK(answer_text(Json{{"queues", Json::array()}}, false) == "queues: -\n");
        CHECK(answer_text(Json(7), false) == "7\n");
    }
}
