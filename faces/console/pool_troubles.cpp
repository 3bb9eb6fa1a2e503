#include "faces/console/pool_troubles.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "faces/console/fields.h"
#include "faces/console/table.h"
#include "faces/console/text.h"

namespace jetway::console {

void PoolTroubles::add(const envelope::Json& answer) {
    for (const envelope::Json& worker : list_at(answer, "workers")) {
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

std::vector<PoolTroubles::Trouble> PoolTroubles::of(const std::string& machine,
                                                    const envelope::Json& answer) const {
    std::vector<Trouble> all;
    for (const envelope::Json& worker : list_at(answer, "workers")) {
        const std::string name = "the worker " + text_at(worker, "terminal") + "@" + machine +
                                 " of " + text_at(worker, "service");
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
        } else if (flag_at(worker, "refusing")) {
            all.push_back(
                {name + " has refused its last " +
                     format_plural(number_at(worker, "failuresInRow"), "request") +
                     " with a status such as 403 or 404, so others are preferred: see whether "
                     "it has the model and the API key, or needs --rewrite-host",
                 false});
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
