#include "faces/console/pool_troubles.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "faces/console/fields.h"
#include "faces/console/table.h"
#include "faces/console/text.h"

namespace jetway::console {

std::string program_text(const envelope::Json& worker) {
    const std::string program = text_at(worker, "program");
    const std::uint64_t pid = number_at(worker, "pid");
    return pid == 0 ? program
                    : program + (program.empty() ? "pid " : ", pid ") + std::to_string(pid);
}

void PoolTroubles::add(const envelope::Json& answer) {
    for (const envelope::Json& worker : list_at(answer, "workers")) {
        Jobs& jobs = jobs_[text_at(worker, "service")];
        jobs.finished += number_at(worker, "finished");
        jobs.failed += number_at(worker, "failed");
        if (number_at(worker, "finished") > 0 && number_at(worker, "failuresInRow") == 0) {
            std::uint64_t& age =
                last_success_ms_.try_emplace(text_at(worker, "service"), UINT64_MAX).first->second;
            age = std::min(age, number_at(worker, "lastSuccessMs"));
        }
    }
}

bool PoolTroubles::is_broken(const envelope::Json& worker) const {
    const auto success = last_success_ms_.find(text_at(worker, "service"));
    return flag_at(worker, "failedTrial") && success != last_success_ms_.end() &&
           success->second < number_at(worker, "failingMs");
}

// Bad inputs also bring errors with the service's own codes, but hardly so many in a row at one worker.
bool PoolTroubles::rejects_all(const envelope::Json& worker) const {
    constexpr std::uint64_t in_row_min = 5;
    constexpr double chance_max = 1e-5;
    const std::uint64_t in_row = number_at(worker, "ownErrorsInRow");
    const Jobs& all = jobs_.at(text_at(worker, "service"));
    const auto finished = static_cast<double>(all.finished - number_at(worker, "finished"));
    const auto failed = static_cast<double>(all.failed - number_at(worker, "failed"));
    return in_row >= in_row_min && finished > 0 &&
           std::pow(failed / (failed + finished), static_cast<double>(in_row)) < chance_max;
}

std::vector<PoolTroubles::Trouble> PoolTroubles::of(const std::string& machine,
                                                    const envelope::Json& answer) const {
    std::vector<Trouble> all;
    for (const envelope::Json& worker : list_at(answer, "workers")) {
        const std::string program = program_text(worker);
        const std::string name = "the worker " + text_at(worker, "terminal") + "@" + machine +
                                 " of " + text_at(worker, "service");
        const std::size_t before = all.size();
        if (const std::uint64_t hung = number_at(worker, "hung"); hung > 0) {
            all.push_back({name + " hangs in " + format_plural(hung, "job") +
                           " whose time is over: restart it to free the slot"});
        } else if (is_broken(worker)) {
            all.push_back({name + " has failed its last " +
                           format_plural(number_at(worker, "failuresInRow"), "job") +
                           " while others succeed, so it gets only trial jobs" +
                           (answer.contains("agent")
                                ? "; `sudo jetway dismiss " + machine + "` at the issuer removes it"
                                : "")});
        } else if (rejects_all(worker)) {
            all.push_back({name + " has answered its last " +
                           format_plural(number_at(worker, "ownErrorsInRow"), "job") +
                           " with an error while others succeed. The code is its own, so it keeps "
                           "getting jobs: stop it, and see its log"});
        } else if (flag_at(worker, "refusing")) {
            all.push_back(
                {name + " has refused its last " +
                     format_plural(number_at(worker, "failuresInRow"), "request") +
                     " with a status such as 403 or 404, so others are preferred: see whether "
                     "it has the model and the API key, or needs --rewrite-host",
                 false});
        }
        if (all.size() > before) {
            all.back().what += program.empty() ? "" : " (" + program + ")";
            all.back().worker = text_at(worker, "service") + " " + text_at(worker, "terminal");
        }
    }
    for (const envelope::Json& pool : list_at(answer, "pools")) {
        const std::string name = text_at(pool, "name") + " at " + machine;
        const bool is_blocked = flag_at(pool, "blockedByAnswers");
        if (!list_at(pool, "awaitedReceivers").empty()) {
            all.push_back({name + " keeps " +
                               format_plural(number_at(pool, "keptAnswers"), "answer") + " for " +
                               joined_at(pool, "awaitedReceivers") +
                               (is_blocked ? ", and further jobs wait until these are taken" : ""),
                           false});
        }
        if (number_at(pool, "serversWithoutSlots") > 0) {
            all.push_back({"the policy `pool` does nothing for the server of " + name +
                           ", because it has no slots: register it with --slots"});
        }
        for (const envelope::Json& server : list_at(pool, "servers")) {
            if (!flag_at(server, "up")) {
                all.push_back({"the server " + text_at(server, "address") + " of " + name +
                                   " gets no requests, because it loads, is down or is drained: "
                                   "see jetway services",
                               false});
            }
        }
        if (flag_at(pool, "blockedByMemory")) {
            all.push_back(
                {"jobs of " + name +
                     " wait, because those with a slot have used up the pool's `job_memory`",
                 false});
        }
    }
    return all;
}

}  // namespace jetway::console
