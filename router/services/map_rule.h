// MapRule: decides whether an item of a map runs again, and where (docs/map.md, "When an input runs
// again"). It does no I/O.
//
// The Python and JavaScript libraries have the same class. All three must pass the cases in
// clients/conformance/map_rule.json.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/time.h"

namespace jetway::services {

class MapRule {
public:
    struct Options {
        std::size_t retries = 0;
        std::size_t losses_max = 5;
        bool retries_rejected = false;
    };
    enum class Ending : std::uint8_t {
        done,
        returned,  // the worker has given it back, or had not begun it
        lost,      // with its worker, or by `run_timeout`
        unfit,     // the worker lacks something of its own, such as disk space
        failed,
        rejected,  // with an error code of the handler's own
    };
    enum class Verdict : std::uint8_t { done, again, failed };

    struct Item {
        std::uint64_t attempt = 1;
        std::size_t losses = 0;
        std::vector<std::string> failed_at{};   // machines
        std::vector<std::string> excused_at{};  // workers, which were at fault themselves
        base::Instant retry_at{};
    };

    explicit MapRule(Options options) : options_(options) {}

    // A call has begun or ended. Workers are addresses, such as `client-7@gpu-1`.
    void on_joined(const std::string& worker, bool is_failing, base::Instant now);
    void on_left(const std::string& worker, base::Instant now);

    // These need a worker that has a call. on_ended() must follow each on_placed().
    bool may_run(const Item& item, const std::string& worker, base::Instant now) const;
    void on_placed(const Item& item, const std::string& worker);
    Verdict on_ended(Item& item, const std::string& worker, Ending ending, base::Instant now);

    static constexpr std::size_t failures_in_row_max = 5;  // then a worker is failing

private:
    struct Worker {
        std::size_t calls = 0;
        std::size_t failures_in_row = 0;
        bool is_lost = false;
        base::Instant expected_until{};
    };

    bool has_sound_worker(const Item& item, base::Instant now) const;
    Verdict on_failed(Item& item, const std::string& worker, Ending ending, base::Instant now);

    Options options_;
    std::map<std::string, Worker> workers_;
    // Until then, a machine takes no item that must run apart. It is `never` while one runs there.
    std::map<std::string, base::Instant> taken_until_;
    base::Instant first_joined_at_ = base::never;
};

}  // namespace jetway::services
