// The parts of `jetway map` that need no router.
#include <doctest/doctest.h>

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <vector>

#include "cli/map/disk.h"
#include "cli/map/transfer_turns.h"

namespace jetway::cli {
namespace {

struct PackedFolder {
    PackedFolder() {
        REQUIRE(::mkdtemp(root.data()) != nullptr);
        std::filesystem::create_directory(root + "/out");
    }
    ~PackedFolder() {
        static_cast<void>(std::fclose(archive));
        std::filesystem::remove_all(root);
    }

    std::string root = std::filesystem::temp_directory_path() / "jetway-map-XXXXXX";
    std::FILE* archive = std::tmpfile();
};

struct TurnsOutcome {
    int files = 0;
    std::size_t active_max = 0;
};

// Sends files of 10 MB for 200 s, through a line of 1 MB/s.
TurnsOutcome send_in_turns(std::uint64_t worker_bytes_per_second) {
    constexpr std::uint64_t size = 10'000'000;
    TransferTurns turns;
    TurnsOutcome outcome;
    std::vector<std::uint64_t> all;
    for (int tick = 0; tick < 2'000; ++tick) {
        std::uint64_t bytes_left = 0;
        for (std::uint64_t& left : all) {
            const std::uint64_t step =
                std::min<std::uint64_t>({left, 100'000 / all.size(), worker_bytes_per_second / 10});
            turns.on_arrived(step);
            bytes_left += left -= step;
        }
        outcome.files += static_cast<int>(std::erase(all, 0U));
        turns.review({all.size(), bytes_left}, std::chrono::milliseconds(50),
                     base::Instant(std::chrono::milliseconds(100 * tick)));
        while (turns.admit(size)) {
            all.push_back(size);
        }
        outcome.active_max = std::max(outcome.active_max, all.size());
    }
    return outcome;
}

TEST_SUITE("map") {
    TEST_CASE("files take turns on the caller's line, but not on the workers' lines") {
        CHECK(send_in_turns(10'000'000).active_max <= 2);
        CHECK(send_in_turns(10'000'000).files >= 18);
        CHECK(send_in_turns(130'000).files >= 14);
    }

    TEST_CASE("no name in a worker's folder leads out of it") {
        for (const std::string& name :
             std::vector<std::string>{"fine", "../x", "a/../../x", "/x", "", ".", {"a\0b", 3}}) {
            CAPTURE(name);
            const PackedFolder packed;
            base::Bytes entry{1, 0, static_cast<std::uint8_t>(name.size()), 0, 0, 0, 0, 0, 0, 0, 0};
            base::append(entry, base::as_bytes(name));
            REQUIRE(write_whole(::fileno(packed.archive), entry));
            const base::Result<void> unpacked =
                unpack_folder(::fileno(packed.archive), packed.root + "/out");
            CHECK((unpacked ? "ok" : unpacked.error().code) ==
                  (name == "fine" ? "ok" : "bad-data"));
            CHECK_FALSE(std::filesystem::exists(packed.root + "/x"));
        }
    }

    TEST_CASE_FIXTURE(PackedFolder, "a link in an output folder is not followed") {
        std::ofstream(root + "/secret") << "text";
        std::filesystem::create_symlink("../secret", root + "/out/link");
        CHECK_FALSE(pack_folder(root + "/out", ::fileno(archive)));
    }
}

}  // namespace
}  // namespace jetway::cli
