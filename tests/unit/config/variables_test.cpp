#include "config/variables.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "config/deployment.h"
#include "config/mesh_file.h"

namespace jetway::config {

namespace {

bool names_token_file(const std::vector<Problem>& problems) {
    return std::ranges::any_of(problems, [](const Problem& problem) {
        return problem.text.find("`token_file`") != std::string::npos;
    });
}

}  // namespace

TEST_SUITE("config.variables") {
    TEST_CASE("each spelling of a variable is found, and other dollar signs stay") {
        for (const char* value : {"${A}", "a${b_1}c", "${A:-x}", "$(A)/x", "$DATA", "$DATA/x"}) {
            CHECK_MESSAGE(!variable_problem(value).empty(), value);
        }
        for (const char* value : {"", "$", "${", "${}", "$aB3x", "a$B", "${a%", "/mnt/C$/x"}) {
            CHECK_MESSAGE(variable_problem(value).empty(), value);
        }
        CHECK(variable_problem("hidden${A:-hidden}").find("hidden") == std::string::npos);
    }

    TEST_CASE("a variable in a token or a path is refused") {
        for (const std::string entry : {
                 "state: '${DATA}/jetway'",
                 "security: {key: '${KEY}'}",
                 "ingress: {routes: '${ROUTES}'}",
                 "proxy: 'http://me:${PASSWORD}@proxy:3128'",
                 "terminals: [{name: t, type: local, address: '127.0.0.1:1', token: '${T}'}]",
                 "terminals: [{name: t, type: local, address: '127.0.0.1:1', token: ${T}}]",
                 "terminals: [{name: t, type: local, address: 'unix:///${RUN}/s'}]",
                 "admin: {listen: [{address: '127.0.0.1:1', token_file: '${T}'}]}",
                 "services: [{name: s, address: ['unix:///${RUN}/s']}]",
                 "services: [{name: s, rules: ['path=/${API}:version=v2']}]",
             }) {
            const Checked checked = parse_deployment("machines:\n  a: {" + entry + "}\n");
            CHECK_MESSAGE(names_token_file(checked.problems), entry);
        }
    }

    TEST_CASE("commands, comments and other free texts may have one") {
        CHECK(parse_deployment(R"(x-image: ${IMAGE}  # or ${OTHER}
machines:
  a:
    services:
      - name: s
        address: tcp://127.0.0.1:1
        check: {command: 'ping ${JETWAY_ADDRESS}'}
        rules: ['x-a=${B}:version=v2']
)")
                  .problems.empty());
    }

    TEST_CASE("a new mesh.yml is refused, but a signed one still opens") {
        const std::string text = "tracing: {endpoint: 'http://collector:4318/${KEY}'}";
        CHECK(names_token_file(parse_new_mesh_file(text).problems));
        CHECK(parse_mesh_file(text).problems.empty());
    }
}

}  // namespace jetway::config
