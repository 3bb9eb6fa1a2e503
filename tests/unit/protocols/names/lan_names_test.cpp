#include "protocols/names/lan_names.h"

#include <doctest/doctest.h>

namespace jetway::names::testing {

TEST_SUITE("names.lan_names") {
    TEST_CASE("only a file lets a service have a name of a LAN or of the Internet") {
        LanNames lan;
        lan.configure({.mesh_domain = "mesh.internal",
                       .parents = {"corp.com"},
                       .listed = {"db.lan", "db.local", "bank.com"}});
        for (const char* name : {"nas.lan", "a.db.lan", "nas.home.arpa", "nas.internal", "bank.com",
                                 "evilcorp.com", "a.notlocal"}) {
            CHECK_MESSAGE(lan.use_of(name) == LanNames::Use::never, name);
        }
        for (const char* name : {"web.local", "dc.corp.local", "web.test", "web.example"}) {
            CHECK_MESSAGE(lan.use_of(name) == LanNames::Use::if_free, name);
        }
        for (const char* name :
             {"db.lan", "db.local", "corp.com", "a.corp.com", "a.mesh.internal"}) {
            CHECK_MESSAGE(lan.use_of(name) == LanNames::Use::always, name);
        }
    }

    TEST_CASE("a name is free for a while, unless the last answer about it knew it") {
        LanNames lan;
        const base::Instant now(std::chrono::hours(1));
        const auto is_free_after = [&](Code code) {
            lan.on_answer("web.local", code, now);
            return lan.is_free("web.local", now);
        };
        CHECK_FALSE(lan.is_free("web.local", now));
        CHECK(is_free_after(Code::failed));
        CHECK_FALSE(is_free_after(Code::ok));
        CHECK_FALSE(is_free_after(Code::failed));
        CHECK_FALSE(is_free_after(Code::refused));
        CHECK(is_free_after(Code::unknown_name));
        CHECK_FALSE(lan.is_free("web.local", now + LanNames::free_time));
    }
}

}  // namespace jetway::names::testing
