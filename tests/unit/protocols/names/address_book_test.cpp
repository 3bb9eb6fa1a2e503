#include "protocols/names/address_book.h"

#include <doctest/doctest.h>
#include <malloc.h>

#include <set>

namespace jetway::names {

TEST_SUITE("names.address_book") {
    TEST_CASE("a name loses its address when it is gone twice in a row") {
        AddressBook book(*base::parse_ipv4_range("127.192.0.0/10"));
        book.read("127.200.1.2 web\n127.200.1.3 web@gone\n");
        const auto is_gone = [](const std::string& name) { return name != "web"; };
        CHECK_FALSE(book.release(is_gone));
        CHECK_FALSE(book.release([](const std::string&) { return false; }));
        CHECK_FALSE(book.release(is_gone));
        CHECK(book.release(is_gone));
        CHECK_FALSE(book.has("web@gone"));
        CHECK(book.text() == "127.200.1.2 web\n");
    }

    TEST_CASE("each name gets its own address, and keeps it") {
        AddressBook book(*base::parse_ipv4_range("127.192.0.0/10"));
        std::set<std::uint32_t> all;
        for (int i = 0; i < 10'000; ++i) {
            const auto address = book.address_of("service-" + std::to_string(i));
            REQUIRE(address);
            CHECK(book.range().has(*address));
            all.insert(*address);
        }
        CHECK(all.size() == 10'000);
        const auto first = book.address_of("service-0");
        CHECK(*book.name_at(*first) == "service-0");
        CHECK(book.name_at(1) == nullptr);

        AddressBook after_restart(book.range());
        after_restart.read(book.text());
        CHECK(after_restart.text() == book.text());
        CHECK(after_restart.address_of("service-0") == first);
    }

    TEST_CASE("10,000 services take less than 2 MiB") {
        const std::size_t before = mallinfo2().uordblks;  // stays 0 with a sanitizer
        AddressBook book(*base::parse_ipv4_range("127.192.0.0/10"));
        for (int i = 0; i < 10'000; ++i) {
            book.address_of("a-service-with-a-name-" + std::to_string(i));
        }
        const std::size_t bytes = mallinfo2().uordblks - before;
        MESSAGE("bytes for each service: ", bytes / book.size());
        CHECK(bytes < std::size_t{2} << 20U);
    }

    TEST_CASE("a full book gives no more addresses") {
        AddressBook book(*base::parse_ipv4_range("10.9.8.0/24"));
        std::size_t given = 0;
        while (book.address_of("service-" + std::to_string(given))) {
            ++given;
        }
        CHECK(given == 128);
        CHECK(book.address_of("service-7"));
    }

    TEST_CASE("lines that don't fit are left out") {
        AddressBook book(*base::parse_ipv4_range("127.192.0.0/10"));
        book.read("127.200.1.2 db\n127.200.1.2 other\n127.200.1.3 db\n10.0.0.1 far\nnonsense\n\n");
        CHECK(book.text() == "127.200.1.2 db\n");
    }
}

}  // namespace jetway::names
