#include "router/discovery/leaf_choice.h"

#include <doctest/doctest.h>

namespace jetway::discovery {

TEST_SUITE("discovery.leaf_choice") {
    TEST_CASE("a link to a busy seed stays for as long as its handshake takes") {
        const base::Instant began{std::chrono::seconds(1'000)};
        MeshView mesh;
        mesh.handshaking = {"seed:1"};
        LeafChoice choice;
        choice.add_bridge({"seed", "seed:1"}, began);
        choice.update(mesh, {}, false, began);
        choice.update(mesh, {}, false, began + std::chrono::seconds(25));
        CHECK(choice.links().size() == 1);
        mesh.handshaking.clear();
        choice.update(mesh, {}, false, began + std::chrono::seconds(26));
        CHECK(choice.links().empty());
    }
}

}  // namespace jetway::discovery
