#include "runtime/io/state_file.h"

#include <unistd.h>

#include "tests/runtime/io/fixtures.h"

namespace jetway::io {

TEST_CASE("a state file is written when that works again, and its last text at the end") {
    for (const Durable durable : {Durable::no, Durable::yes}) {
        const TemporaryFolder folder;
        const std::string path = folder.file("state/file");
        REQUIRE(write_file(folder.file("state"), "in the way", 0600, Durable::no));
        Loop loop;
        int errors = 0;
        {
            StateFile file(loop, {.path = path, .durable = durable},
                           [&errors](const base::Error&) { ++errors; });
            file.save("one");
            REQUIRE(wait_for(loop, [&] { return errors == 1; }));
            std::filesystem::remove(folder.file("state"));
            REQUIRE(wait_for(loop, [&] { return !is_missing(path); }));
            CHECK(*read_file(path, 10) == "one");
            file.save("two");
        }
        CHECK(wait_for(loop, [&] { return *read_file(path, 10) == "two"; }));
    }
}

TEST_CASE("a folder that another user has made meanwhile is not used" *
          doctest::skip(::geteuid() != 0)) {
    const TemporaryFolder folder;
    const std::string path = folder.file("run");
    REQUIRE(make_folders(path));
    const FolderRights rights(path);
    REQUIRE(::chown(path.c_str(), 12'345, 12'345) == 0);
    CHECK(rights.restore().error().code == "unsafe-folder");
}

}  // namespace jetway::io
