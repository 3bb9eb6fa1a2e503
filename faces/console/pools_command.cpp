// `pools`: the queues, workers and jobs of the mesh's pools, added up over all routers.
#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "faces/console/agent_claims.h"
#include "faces/console/commands.h"
#include "faces/console/fields.h"
#include "faces/console/pool_troubles.h"
#include "faces/console/table.h"
#include "faces/console/text.h"

namespace jetway::console {

namespace {

using envelope::Json;

// The jobs that the routers have listed.
class MeshJobs {
public:
    void add(const std::string& machine, const Json& answer) {
        for (Json job : list_at(answer, "jobs")) {
            if (job.is_object()) {
                job["machineId"] = machine;
                jobs_.push_back(std::move(job));
            }
        }
        for (const Json& attempt : list_at(answer, "attempts")) {
            attempts_.emplace(key_of(attempt), attempt);
        }
        left_out_ += number_at(answer, "jobsLeftOut");
    }

    // A worker's router knows more about a running job than the router that has listed it.
    Json finish() {
        for (Json& job : jobs_) {
            if (const auto attempt = attempts_.extract(key_of(job))) {
                job["state"] = text_at(attempt.mapped(), "state");
                job["worker"] = text_at(attempt.mapped(), "worker");
            }
        }
        std::ranges::stable_sort(jobs_, {}, [](const Json& job) {
            return std::pair(text_at(job, "service"), UINT64_MAX - number_at(job, "ageMs"));
        });
        return {{"jobs", jobs_}, {"jobsLeftOut", left_out_}};
    }

    std::string as_text(bool colour) const {
        Table table({"POOL", "CALLER", "ID", "RECEIVER", "STATE", "WORKER", "AGE", "ATTEMPT"});
        for (const Json& job : jobs_) {
            const std::string state = text_at(job, "state");
            const std::string worker = text_at(job, "worker");
            table.add({text_at(job, "service"), text_at(job, "caller"), id_of(job),
                       text_at(job, "receiver"),
                       Cell(state, state == "worker unreachable" ? Tone::bad : Tone::plain),
                       (worker.empty() ? "" : worker + "@") + text_at(job, "workerMachineId"),
                       format_age(number_at(job, "ageMs")),
                       format_count(number_at(job, "attempt"))});
        }
        return (table.empty() ? "no jobs\n" : table.text(colour)) +
               (left_out_ == 0 ? "" : "and " + format_plural(left_out_, "more job") + "\n");
    }

private:
    static std::string id_of(const Json& job) {
        const auto id = job.find("id");
        return id == job.end() || id->is_null() || id->is_string() ? text_at(job, "id")
                                                                   : json_line(*id);
    }

    static std::string key_of(const Json& job) {
        std::string key = std::to_string(number_at(job, "attempt"));
        for (const char* field : {"service", "caller", "receiver", "workerMachineId"}) {
            key += " " + text_at(job, field);
        }
        return key + " " + id_of(job);
    }

    std::vector<Json> jobs_;
    std::multimap<std::string, Json> attempts_;
    std::uint64_t left_out_ = 0;
};

class PoolsCommand final : public Command {
public:
    PoolsCommand(std::string service, bool json, bool lists_jobs)
        : service_(std::move(service)), json_(json), lists_jobs_(lists_jobs) {}

    void start(Host& host) override { host.ask({.name = "graph", .machine = host.machine()}); }

    void on_answer(Host& host, std::uint64_t id, const base::Result<Json>& answer) override {
        const auto asked = asked_.extract(id);
        if (asked.empty() && !answer) {
            return host.fail("pools at " + host.machine(), answer.error());
        }
        if (asked.empty()) {
            for (const Json& row : list_at(*answer, "machines")) {
                if (flag_at(row, "reachable")) {
                    unasked_.push_back(text_at(row, "machineId"));
                }
            }
        } else if (answer) {
            add(asked.mapped(), *answer);
            jobs_.add(asked.mapped(), *answer);
            troubles_.add(*answer);
            answers_[asked.mapped()] = {{"pools", list_at(*answer, "pools")},
                                        {"workers", list_at(*answer, "workers")}};
            if (answer->contains("agent")) {
                answers_[asked.mapped()]["agent"] = true;
            }
        } else {
            unanswered_.push_back(asked.mapped());
        }
        constexpr std::size_t in_flight_max = 32;
        for (; asked_.size() < in_flight_max && !unasked_.empty(); unasked_.pop_back()) {
            asked_.emplace(host.ask({.name = "pools",
                                     .args = {{"service", service_}, {"jobs", lists_jobs_}},
                                     .machine = unasked_.back()}),
                           unasked_.back());
        }
        if (asked_.empty()) {
            finish(host);
        }
    }

private:
    void add(const std::string& machine, const Json& answer) {
        for (const Json& row : list_at(answer, "pools")) {
            Json& sum = pools_[text_at(row, "name")];
            sum["name"] = text_at(row, "name");
            for (const char* key : {"waiting", "waitingBytes", "slots", "busy", "reruns",
                                    "lostJobs", "keptAnswers", "keptBytes", "inTransit"}) {
                const std::uint64_t total = number_at(sum, key) + number_at(row, key);
                sum[key] = total;
            }
            const std::uint64_t oldest =
                std::max(number_at(sum, "oldestWaitingMs"), number_at(row, "oldestWaitingMs"));
            sum["oldestWaitingMs"] = oldest;
            const bool is_full = flag_at(sum, "full") || flag_at(row, "full");
            sum["full"] = is_full;
        }
        for (Json worker : list_at(answer, "workers")) {
            if (worker.is_object()) {
                worker["machineId"] = machine;
                AgentClaims(object_at(answer, "agent")).add_to(worker);
                const std::pair place(text_at(worker, "service"), machine);
                workers_.emplace(place, std::move(worker));
            }
        }
    }

    std::vector<std::string> troubles() const {
        std::vector<std::string> sentences;
        for (const auto& [machine, answer] : answers_) {
            for (PoolTroubles::Trouble& trouble : troubles_.of(machine, answer)) {
                sentences.push_back(std::move(trouble.what));
            }
        }
        return sentences;
    }

    void finish(Host& host) {
        std::ranges::sort(unanswered_);
        if (!service_.empty() && pools_.empty()) {
            return host.fail("pools", {"no-route", "no machine that has answered knows a pool `" +
                                                       service_ + "`: see jetway policy"});
        }
        Json all = {{"schema", "jetway.mesh-pools/1"},
                    {"pools", Json::array()},
                    {"workers", Json::array()},
                    {"unanswered", unanswered_}};
        for (const auto& [name, pool] : pools_) {
            all["pools"].push_back(pool);
        }
        for (const auto& [place, worker] : workers_) {
            all["workers"].push_back(worker);
            all["workers"].back()["broken"] = troubles_.is_broken(worker);
        }
        all["troubles"] = troubles();
        if (!unanswered_.empty()) {
            host.print_progress(printable("warning: the jobs and workers of " +
                                          joined_at(all, "unanswered") +
                                          " are missing: no answer"));
        }
        if (lists_jobs_) {
            all.update(jobs_.finish());
        }
        host.print(json_ ? json_line(all) + "\n" : as_text(host.colour()));
        host.finish();
    }

    std::string as_text(bool colour) const {
        if (pools_.empty()) {
            return "no service has the policy `pool`\n";
        }
        const auto age = [](const Json& row, std::string_view count, std::string_view key) {
            return number_at(row, count) > 0 ? format_age(number_at(row, key)) : "-";
        };
        const auto count = [](const Json& row, std::string_view key) {
            return row.contains(key) ? format_count(number_at(row, key)) : "-";
        };
        Table pools({"POOL", "WAITING", "OLDEST", "BUSY", "SLOTS"});
        for (const auto& [name, row] : pools_) {
            pools.add({name, count(row, "waiting"), age(row, "waiting", "oldestWaitingMs"),
                       count(row, "busy"), count(row, "slots")});
        }
        std::vector<Column> columns{"POOL",  "MACHINE",    "WORKER",   "VERSION", "STATE",  "BUSY",
                                    "SLOTS", "OLDEST JOB", "FINISHED", "FAILED",  "PROGRAM"};
        const bool has_agents = std::ranges::any_of(
            workers_, [](const auto& one) { return one.second.contains("host"); });
        if (has_agents) {
            AgentClaims::add_columns(columns);
        }
        Table workers(std::move(columns));
        for (const auto& [place, row] : workers_) {
            const std::string state = text_at(row, "state");
            std::vector<Cell> cells{place.first,
                                    place.second,
                                    text_at(row, "terminal"),
                                    text_at(row, "version"),
                                    Cell(state, state == "up" ? Tone::good : Tone::bad),
                                    count(row, "busy"),
                                    count(row, "slots"),
                                    age(row, "busy", "oldestJobMs"),
                                    count(row, "finished"),
                                    count(row, "failed"),
                                    program_text(row)};
            if (has_agents) {
                AgentClaims(row).add_to(cells);
            }
            workers.add(std::move(cells));
        }
        std::string text =
            pools.text(colour) + (workers_.empty() ? "" : "\n" + workers.text(colour));
        for (const auto& [name, row] : pools_) {
            if (flag_at(row, "full")) {
                text += "\n" + printable(name) + " is full (limits.queue), so its senders wait\n";
            }
            if (const std::uint64_t jobs = number_at(row, "inTransit"); jobs > 0) {
                text +=
                    "\n" + printable(name) + " has " + format_plural(jobs, "job") + " in transit\n";
            }
        }
        const std::vector<std::string> sentences = troubles();
        text += sentences.empty() ? "" : "\n";
        for (const std::string& sentence : sentences) {
            text += printable(sentence) + "\n";
        }
        return lists_jobs_ ? text + "\n" + jobs_.as_text(colour) : text;
    }

    std::string service_;
    bool json_;
    bool lists_jobs_;
    MeshJobs jobs_;
    PoolTroubles troubles_;
    std::map<std::string, Json> answers_;  // by machine
    std::vector<std::string> unasked_;
    std::map<std::uint64_t, std::string> asked_;
    std::vector<std::string> unanswered_;
    std::map<std::string, Json> pools_;
    std::multimap<std::pair<std::string, std::string>, Json> workers_;  // by pool and machine
};

}  // namespace

Made make_pools(const Words& words) {
    return CommandPtr(
        std::make_unique<PoolsCommand>(words.word(0), words.has("--json"), words.has("--jobs")));
}

}  // namespace jetway::console
