// Requests that ask for a capability, and the rules of a service that choose where a request goes.
#include "tests/unit/router/asking.h"

namespace jetway::router::testing {

namespace {

Peer& attach(Mesh& mesh, const std::string& at, const std::string& name,
             const std::vector<std::string>& capabilities, const std::string& version = "") {
    envelope::Hello hello;
    hello.protocol = {envelope::protocol_version};
    hello.services = {{.name = name, .capabilities = capabilities, .version = version}};
    Peer& peer = mesh.connect(at);
    peer.say_hello(hello);
    mesh.wait(milliseconds(50));
    return peer;
}

void post(Peer& from, std::string_view to, std::string_view header, std::string_view value) {
    Bytes headers;
    envelope::Packer(headers).map(1).text(header).text(value);
    envelope::EnvelopeFields envelope = fields(to);
    envelope.headers = headers;
    from.send(envelope);
}

}  // namespace

TEST_SUITE("router.rules") {
    TEST_CASE("a program gets the name of the chosen service where it couldn't tell it") {
        Mesh mesh;
        line(mesh);
        envelope::Hello hello;
        hello.protocol = {envelope::protocol_version};
        hello.services = {{.name = "blue", .capabilities = {"both"}, .version = {}},
                          {.name = "web", .capabilities = {"both", "own"}, .version = {}}};
        Peer& two_names = mesh.connect("c");
        two_names.say_hello(hello);
        Peer& one_name = attach(mesh, "c", "red", {});
        Peer& asker = mesh.service("a");
        ask(mesh, "c",
            asking("policy",
                   {{"service", "web"},
                    {"policy", "rules=x-team=blue:service=blue,x-team=red:service=red"}}));
        post(asker, "web", "x-team", "blue");
        post(asker, "web", "x-team", "red");
        post(asker, "web", "x-team", "none");
        asker.send("?own");
        asker.send("?both@c");
        mesh.run();
        const auto destinations = [](Peer& peer) {
            std::string all;
            for (const Got& one : peer.envelopes()) {
                all += std::string(one.view().destination) + " ";
            }
            return all;
        };
        CHECK(destinations(two_names) == "blue web ?own blue@c ");
        CHECK(destinations(one_name) == "web ");
    }

    TEST_CASE("`?capability` reaches the nearest service that has it") {
        Mesh mesh;
        line(mesh);
        Peer& far = attach(mesh, "c", "resizer", {"type=transform", "gpu"});
        Peer& near = attach(mesh, "b", "zipper", {"type=transform"});
        Peer& asker = mesh.service("a");
        asker.send("?type=transform");
        asker.send("?gpu");
        asker.send("?type=transform@c");
        mesh.run();
        CHECK(near.envelopes().size() == 1);
        CHECK(far.envelopes().size() == 2);
        near.hang_up();
        mesh.wait(milliseconds(50));
        asker.send("?type=transform");
        mesh.run();
        CHECK(far.envelopes().size() == 1);
        asker.send("?type=store");
        mesh.run();
        CHECK(asker.error() == "no-route");
        asker.send("?gpu@*");
        mesh.run();
        CHECK(asker.error() == "bad-envelope");
    }

    TEST_CASE("only the instances with the capability get the request") {
        Mesh mesh;
        line(mesh);
        Peer& plain = attach(mesh, "b", "web", {});
        Peer& plain_there = attach(mesh, "c", "web", {});
        Peer& able = attach(mesh, "c", "web", {"gpu=yes"});
        Peer& asker = mesh.service("a");
        for (int i = 0; i < 4; ++i) {
            asker.send("?gpu=yes");
            mesh.run();
        }
        CHECK(able.envelopes().size() == 4);
        CHECK(plain.envelopes().empty());
        CHECK(plain_there.envelopes().empty());
    }

    TEST_CASE("a header chooses the version, the capability or another service") {
        Mesh mesh;
        line(mesh);
        Peer& first = attach(mesh, "b", "web", {}, "v1");
        Peer& second = attach(mesh, "c", "web", {}, "v2");
        Peer& able = attach(mesh, "c", "web", {"gpu=yes"}, "v1");
        Peer& other = attach(mesh, "c", "web-blue", {});
        ask(mesh, "b",
            asking("policy", {{"service", "web"},
                              {"policy",
                               "rules=beta=yes:version=v2,size=large:capability=gpu=yes,"
                               "team=blue:service=web-blue,team=red:service=web-red"}}));
        Peer& asker = mesh.service("a");
        const auto got = [&](std::string_view header, std::string_view value) {
            for (int i = 0; i < 3; ++i) {
                post(asker, "web", header, value);
                mesh.run();
            }
            const std::vector<std::size_t> counts = {
                first.envelopes().size(), second.envelopes().size(), able.envelopes().size(),
                other.envelopes().size()};
            return counts;
        };
        using Counts = std::vector<std::size_t>;
        CHECK(got("beta", "yes") == Counts{0, 3, 0, 0});
        CHECK(got("size", "large") == Counts{0, 0, 3, 0});
        CHECK(got("team", "blue") == Counts{0, 0, 0, 3});
        CHECK(got("beta", "no") == Counts{3, 0, 0, 0});
        const nlohmann::json why =
            ask(mesh, "a", asking("explain", {{"destination", "web"}, {"header", "team=blue"}}));
        CHECK(why["service"] == "web-blue");
        CHECK(why["boundTo"] == "c");
        post(asker, "web", "team", "red");
        mesh.run();
        CHECK(asker.error() == "no-route");
        second.hang_up();  // another version takes over
        mesh.wait(milliseconds(50));
        CHECK(got("beta", "yes") == Counts{3, 0, 0, 0});
        able.hang_up();  // nobody takes over for a capability
        mesh.wait(milliseconds(50));
        post(asker, "web", "size", "large");
        mesh.run();
        CHECK(asker.error() == "no-instance");
    }
}

}  // namespace jetway::router::testing
