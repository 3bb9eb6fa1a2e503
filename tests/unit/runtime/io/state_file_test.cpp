#include "runtime/io/files/state_file.h"

#include <unistd.h>

#include <atomic>
#include <thread>

#include "runtime/io/files/file_lock.h"
#include "tests/unit/runtime/io/fixtures.h"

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

TEST_CASE("a flush waits for the last text, and gives up on a write that hangs") {
    const TemporaryFolder folder;
    const std::string path = folder.file("file");
    REQUIRE(write_file(path + ".new", "", 0600, Durable::no));
    base::Result<FileLock> other_writer = lock_file(path + ".new");
    CHECK(lock_file(path + ".new", {}).error().code == "EBUSY");
    Loop loop;
    StateFile file(loop, {.path = path, .durable = Durable::yes}, [](const base::Error&) {});
    file.save("one");
    file.save("two");
    CHECK(file.flush({}).error().code == "ETIMEDOUT");
    other_writer->reset();
    REQUIRE(file.flush(std::chrono::minutes(1)));
    CHECK(*read_file(path, 10) == "two");
}

TEST_CASE("writers of one file all succeed, and a reader never sees a part") {
    const TemporaryFolder folder;
    const std::string path = folder.file("file");
    std::atomic<int> failures = 0;
    const auto write = [&] {
        for (int i = 0; i < 50; ++i) {
            const base::Result<void> written = write_file(path, "whole", 0600, Durable::no);
            const base::Result<std::string> text = read_file(path, 10);
            failures += written && text && *text == "whole" ? 0 : 1;
        }
    };
    std::thread other(write);
    write();
    other.join();
    CHECK(failures == 0);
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
