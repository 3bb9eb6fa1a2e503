// check_folder: folders that another user could have made, or can change.
#include <doctest/doctest.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/io/files/file.h"
#include "tests/unit/runtime/io/fixtures.h"

namespace jetway::io {

TEST_SUITE("io.folder") {
    TEST_CASE("below a folder that only this user can write to, every folder is safe") {
        const TemporaryFolder own;
        CHECK(make_own_folder(own.file("a/b")));
        CHECK(::chmod(own.file("a/b").c_str(), 0777) == 0);
        CHECK(check_folder(own.file("a/b")));
        CHECK(check_folder(own.file("none")).error().code == "ENOENT");
    }

    TEST_CASE("below a folder that everybody can write to, it must be ours, and no link") {
        const TemporaryFolder own;
        const std::string shared = own.file("shared");
        REQUIRE(::mkdir(shared.c_str(), 0700) == 0);
        REQUIRE(::chmod(shared.c_str(), 01777) == 0);
        const std::string ours = shared + "/ours";
        CHECK(make_own_folder(ours));
        CHECK(::chmod(ours.c_str(), 0775) == 0);
        CHECK(check_folder(ours).error().code == "unsafe-folder");
        CHECK(::chmod(ours.c_str(), 0755) == 0);
        CHECK(check_folder(ours));
        const std::string link = shared + "/link";
        REQUIRE(::symlink(ours.c_str(), link.c_str()) == 0);
        CHECK(check_folder(link).error().code == "unsafe-folder");
        if (::geteuid() == 0) {
            REQUIRE(::chown(ours.c_str(), 65534, 65534) == 0);
            CHECK(check_folder(ours).error().detail.find("belongs to user 65534") !=
                  std::string::npos);
            CHECK(make_own_folder(ours).error().code == "unsafe-folder");
            REQUIRE(::chown(ours.c_str(), 0, 0) == 0);
        }
        CHECK(::chmod(shared.c_str(), 0777) == 0);  // without the sticky bit, others can replace it
        CHECK(check_folder(ours).error().code == "unsafe-folder");
    }
}

}  // namespace jetway::io
