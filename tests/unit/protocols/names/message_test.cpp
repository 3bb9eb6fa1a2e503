#include "protocols/names/message.h"

#include <doctest/doctest.h>

#include "base/ipv4.h"
#include "tests/unit/protocols/names/ask.h"

namespace jetway::names::testing {

using base::Bytes;

TEST_SUITE("names.message") {
    TEST_CASE("a query is read") {
        const auto query = read_query(question("Db.Mesh.INTERNAL", Type::srv));
        REQUIRE(query);
        CHECK(query->problem == Code::ok);
        CHECK(query->id == 0x1234);
        CHECK(query->name == "db.mesh.internal");
        CHECK(query->type == Type::srv);
        CHECK(query->recursive);
        CHECK_FALSE(query->extended);
        CHECK(query->longest == 512);
    }

    TEST_CASE("a client can take longer answers over UDP") {
        for (const auto& [offered, taken] :
             {std::pair{4'096U, 1'232U}, std::pair{900U, 900U}, std::pair{0U, 512U}}) {
            const auto query =
                read_query(question("db", Type::a, static_cast<std::uint16_t>(offered)));
            REQUIRE(query);
            CHECK(query->extended);
            CHECK(query->longest == taken);
        }
    }

    TEST_CASE("a byte that no name has doesn't become a dot") {
        Bytes message = question("dbxmesh", Type::a);
        message[12 + 3] = '.';  // the third byte of the label
        CHECK(read_query(message)->name == "db\\46mesh");
    }

    TEST_CASE("what can't be answered is told, and an answer is dropped") {
        const Bytes good = question("db", Type::a);
        for (std::size_t size = 0; size < good.size(); ++size) {
            INFO(size, " bytes");
            const auto query = read_query(base::ByteView(good).first(size));
            CHECK((size < 12 ? !query : query && query->problem == Code::malformed));
        }
        Bytes other = good;
        other[2] |= 0x80U;
        CHECK_FALSE(read_query(other));
        other = good;
        other[2] |= 0x28U;  // UPDATE
        CHECK(read_query(other)->problem == Code::not_implemented);
        other = good;
        other.back() = 3;  // the class CHAOS
        CHECK(read_query(other)->problem == Code::refused);
    }

    TEST_CASE("an answer has these bytes") {
        const auto query = read_query(question("db.mesh", Type::a));
        const Answer answer{.answers = {{.name = "db.mesh",
                                         .type = Type::a,
                                         .ttl = 5,
                                         .data = address_data(*base::parse_ipv4("127.200.1.2"))}}};
        const Bytes expected = {
            0x12, 0x34, 0x85, 0x00, 0,   1,   0,   1,   0, 0, 0, 0,     // the header
            2,    'd',  'b',  4,    'm', 'e', 's', 'h', 0, 0, 1, 0, 1,  // the question
            0xc0, 12,   0,    1,    0,   1,   0,   0,   0, 5, 0, 4, 127, 200, 1, 2};
        CHECK(write_answer(*query, answer, 512, false) == expected);
        CHECK(write_answer(*query, answer, 512, true)[3] == 0x80);  // it answers for all names
    }

    TEST_CASE("an answer that is too long says so, and is never empty") {
        const auto query = read_query(question("db.mesh", Type::srv, 1'232));
        Answer answer;
        for (int i = 0; i < 300; ++i) {
            answer.answers.push_back(
                {.name = "db.mesh",
                 .type = Type::srv,
                 .ttl = 5,
                 .data = srv_data(256, 5432, "machine-" + std::to_string(i) + ".db.mesh")});
        }
        const Bytes cut = write_answer(*query, answer, query->longest, false);
        CHECK(cut.size() <= 1'232);
        CHECK((cut[2] & 2U) != 0);
        CHECK(base::read_be<std::uint16_t>(&cut[6]) > 20);
        const Bytes whole = write_answer(*query, answer, 65'535, false);
        CHECK((whole[2] & 2U) == 0);
        CHECK(base::read_be<std::uint16_t>(&whole[6]) == 300);
    }

    TEST_CASE("names that fit into a message") {
        CHECK(is_valid_name("db.mesh.internal"));
        CHECK(is_valid_name(std::string(63, 'a')));
        for (const std::string& wrong :
             {std::string(64, 'a'), std::string("a..b"), std::string(".a"), std::string("a."),
              "a." + std::string(63, 'b') + "." + std::string(63, 'c') + "." +
                  std::string(63, 'd') + "." + std::string(63, 'e')}) {
            CHECK_FALSE(is_valid_name(wrong));
        }
    }
}

}  // namespace jetway::names::testing
