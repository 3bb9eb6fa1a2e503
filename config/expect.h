// Expectation: a promise of a deployment to its users. It says which services a machine reaches, in
// how many hops, and during which failures. `jetway check`, a start and a reload refuse a file that
// breaks one of its own expectations.
//
//   expect:
//     - {from: machine-a, to: gpu-server, max_hops: 2, survive: any-one-link}
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "config/problem.h"
#include "config/yaml.h"

namespace jetway::config {

struct Deployment;

struct Expectation {
    enum class Survive : std::uint8_t { nothing, any_one_link, any_one_machine };

    std::string from;  // a machine; empty: every machine
    std::string to;    // service or service@machine
    std::optional<std::uint64_t> max_hops;
    std::optional<std::uint64_t> max_cost;
    Survive survive = Survive::nothing;  // any_one_machine: any machine but `from`
    Place place;                         // in the file
};

// The list under `expect:`.
std::vector<Expectation> read_expectations(const YamlNode& node, Problems& problems);

// Adds a problem for each expectation that the deployment breaks. Like routers, this takes the way
// with the least cost, and among equal ones the way with the fewest hops.
void check_expectations(const std::vector<Expectation>& expectations, const Deployment& deployment,
                        Problems& problems);

}  // namespace jetway::config
