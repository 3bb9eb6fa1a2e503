// DNS questions about a small mesh. Every answer is bounded and belongs to its question.
#include <map>

#include "protocols/names/responder.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

struct Mesh : names::Directory {
    names::ServiceIndex all;

    Mesh() { all.add("a.b"); }
    const names::ServiceIndex& index() override { return all; }
    bool is_complete() const override { return true; }
    std::vector<std::string> claimants_of(std::string_view domain) const override {
        return std::vector<std::string>(domain == "a.example" ? 1 : 0, "db");
    }
    std::optional<std::vector<names::Instance>> find(std::string_view service) const override {
        if (service != "db" && service != "a.b") {
            return std::nullopt;
        }
        std::vector<names::Instance> instances(
            30, {.machine = "c", .healthy = true, .weight = 1, .port = 5432, .ipv4 = 1});
        return instances;
    }
    std::optional<std::uint32_t> door(const std::string&) override { return 1; }
};

}  // namespace

void names(base::ByteView bytes) {
    const names::Query asked{.name = "m", .question = {1, 'M', 0, 0, 1, 0, 1}};
    if (names::read_reply(bytes, asked)) {
        base::Bytes reply(bytes.begin(), bytes.end());
        names::address_reply(reply, asked);
        ensure(names::read_reply(reply, asked).has_value(), "a forwarded reply fits its question");
    }
    const std::optional<names::Query> query = names::read_query(bytes);
    if (!query) {
        return;
    }
    Mesh mesh;
    names::Responder responder({.domain = "m"}, mesh);
    if (query->id % 2 == 1) {
        const std::vector<std::string> offer{"c"};
        responder.protected_names().configure(
            {.access = {.rules = {{.service = "db", .offer = offer}, {.service = "A*"}}},
             .domain = "m",
             .search = {"example"}});
    }
    names::Answer answer{.code = query->problem};
    if (query->problem == names::Code::ok && responder.owns(query->name)) {
        answer = responder.ask(*query);
    }
    const base::Bytes message = names::write_answer(*query, answer, query->longest, false);
    ensure(message.size() <= query->longest, "an answer is as long as the client takes");
    ensure(base::read_be<std::uint16_t>(message.data()) == query->id, "it answers this question");
    ensure(!names::read_query(message), "an answer is no question");
}

}  // namespace jetway::fuzz
