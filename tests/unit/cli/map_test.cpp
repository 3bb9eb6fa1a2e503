// The parts of `jetway map` that need no router.
#include <doctest/doctest.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <list>
#include <vector>

#include "cli/map/disk.h"
#include "cli/map/disk_budget.h"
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
    std::uint64_t under_way_max = 0;
};

// Sends files for 200 s, through a line of 1 MB/s.
TurnsOutcome send_in_turns(std::uint64_t size, std::uint64_t worker_bytes_per_second) {
    TransferTurns turns;
    TurnsOutcome outcome;
    std::list<Transfer> all;
    for (int tick = 0; tick < 4'000; ++tick) {
        const base::Instant now(std::chrono::milliseconds(50 * tick));
        std::vector<Transfer*> unfinished;
        std::uint64_t line = 50'000;
        std::size_t senders = all.size();
        for (Transfer& one : all) {
            const std::uint64_t step = std::min(
                {one.allowed - one.arrived, line / senders--, worker_bytes_per_second / 20});
            line -= step;
            one.arrived += step;
            one.moved_at = step > 0 ? now : one.moved_at;
            turns.on_arrived(step);
            if (one.arrived < size) {
                unfinished.push_back(&one);
            }
        }
        outcome.files += static_cast<int>(
            std::erase_if(all, [](const Transfer& one) { return one.arrived == one.size; }));
        turns.review(unfinished, std::chrono::milliseconds(50), now);
        for (Transfer next; (next = turns.admit(size, now)).turn != 0;) {
            all.push_back(next);
        }
        std::uint64_t under_way = 0;
        for (const Transfer& one : all) {
            under_way += one.allowed - one.arrived;
        }
        outcome.active_max = std::max(outcome.active_max, all.size());
        outcome.under_way_max = std::max(outcome.under_way_max, under_way);
    }
    return outcome;
}

TEST_SUITE("map") {
    TEST_CASE("files take turns on the caller's line, but not on the workers' lines") {
        CHECK(send_in_turns(10'000'000, 10'000'000).active_max <= 2);
        CHECK(send_in_turns(10'000'000, 10'000'000).files >= 18);
        CHECK(send_in_turns(10'000'000, 130'000).files >= 14);
    }

    TEST_CASE("small files fill the line, and together have less than 0.3 s under way") {
        const TurnsOutcome outcome = send_in_turns(400'000, 10'000'000);
        CHECK(outcome.files >= 490);
        CHECK(outcome.under_way_max < 300'000);
    }

    TEST_CASE("acknowledgements that come in bursts don't make the files leave in bursts") {
        TransferTurns turns;
        std::list<Transfer> all;
        std::uint64_t total = 0;
        int ticks_with_bytes = 0;
        for (int tick = 0; tick < 2'000; ++tick) {  // each has 10 ms, and the line 5 MB/s
            const base::Instant now(std::chrono::milliseconds(10 * tick));
            std::uint64_t burst = tick % 5 == 0 ? 250'000 : 0;
            std::vector<Transfer*> unfinished;
            std::erase_if(all, [](const Transfer& one) { return one.arrived == one.size; });
            const auto allowed = [&all] {
                std::uint64_t sum = 0;
                std::ranges::for_each(all, [&sum](const Transfer& one) { sum += one.allowed; });
                return sum;
            };
            for (Transfer& one : all) {
                const std::uint64_t step = std::min(burst, one.allowed - one.arrived);
                burst -= step;
                total += step;
                one.arrived += step;
                one.moved_at = now;
                turns.on_arrived(step);
                unfinished.push_back(&one);
            }
            const std::uint64_t before = allowed();
            turns.review(unfinished, std::chrono::milliseconds(80), now);
            for (Transfer next; (next = turns.admit(1'000'000, now)).turn != 0;) {
                all.push_back(next);
            }
            ticks_with_bytes += allowed() > before ? 1 : 0;
        }
        CHECK(total > 98'000'000);
        CHECK(ticks_with_bytes > 1'500);  // a strict window moves in about 400
    }

    TEST_CASE("a file is left behind only if others cross the line much faster") {
        TransferTurns turns;
        turns.on_arrived(50'000'000);
        Transfer file = turns.admit(1'000'000, {});
        turns.on_arrived(file.arrived = 300'000);
        CHECK_FALSE(turns.is_left_behind(file));
        turns.on_arrived(2'000'000);
        CHECK_FALSE(turns.is_left_behind(file));
        turns.on_arrived(10'000'000);
        CHECK(turns.is_left_behind(file));
        file.arrived = file.size;
        CHECK_FALSE(turns.is_left_behind(file));
    }

    TEST_CASE("a worker takes the inputs that fit with their outputs, and always the first") {
        DiskBudget budget;
        CHECK(budget.room_for(400, {.free_bytes = 10}) == 1);
        const std::vector<DiskBudget::Job> running{{.input = 400}};
        CHECK(budget.room_for(400, {.free_bytes = 1'600, .jobs = running}) == 0);
        budget.on_output(400, 100);
        CHECK(budget.room_for(400, {.free_bytes = 1'600, .jobs = running}) == 3);
        budget.on_full(400);
        CHECK(budget.room_for(400, {.free_bytes = 1'600, .jobs = running}) == 1);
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
