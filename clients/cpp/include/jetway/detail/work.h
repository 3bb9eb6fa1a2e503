// Describes the jobs in progress: to the router in WORK, and to people in the log.
#pragma once

#include <algorithm>
#include <map>
#include <string>

#include "jetway/detail/calls.h"
#include "jetway/detail/inbox.h"

namespace jetway::detail {

inline std::int64_t milliseconds_between(Time earlier, Time later) {
    return earlier < later ? std::chrono::duration_cast<Duration>(later - earlier).count() : 0;
}

// The body of WORK, without `asked` (docs/protocol.md, "Work in progress").
inline Value::Map describe_work(const Inbox& inbox, const Calls& calls, bool has_jobs, Time now) {
    constexpr std::size_t entries_max = 4096;
    Value::Array jobs;
    for (const Asked& one : inbox.requests(has_jobs ? entries_max : 0)) {
        Value::Map job{{"service", one.service},
                       {"source", one.source},
                       {"id", one.id},
                       {"ageMs", milliseconds_between(one.since, now)}};
        if (one.asker != one.source) {
            job.emplace_back("replyTo", one.asker);
        }
        if (const Time due = one.cancellation.deadline(); due != Time::max() && !one.is_streamed) {
            job.emplace_back("timeoutMs", milliseconds_between(now, due));
        }
        jobs.emplace_back(std::move(job));
    }
    std::map<std::string, Inbox::Load> loads = inbox.loads();
    calls.for_each_answer([&](const Call& answer) {
        if (answer.service.empty()) {
            return;
        }
        ++loads[answer.service].count;
        if (has_jobs && jobs.size() < entries_max) {
            Value::Map job{
                {"service", answer.service},
                {"source", answer.asked_by.empty() ? answer.destination : answer.asked_by},
                {"id", answer.in_reply_to},
                {"ageMs", 0}};
            if (!answer.asked_by.empty()) {
                job.emplace_back("replyTo", answer.destination);
            }
            jobs.emplace_back(std::move(job));
        }
    });
    Value::Array services;
    for (const auto& [name, load] : loads) {
        if (services.size() < entries_max) {
            services.emplace_back(Value::Map{{"name", name},
                                             {"count", load.count},
                                             {"oldestMs", milliseconds_between(load.oldest, now)}});
        }
    }
    Value::Map work{{"services", std::move(services)}, {"finished", inbox.finished()}};
    if (has_jobs) {
        work.emplace_back("jobs", std::move(jobs));
    }
    Value::Array unsent;
    for (const auto& [destination, count] : calls.unsent()) {
        unsent.emplace_back(Value::Map{{"name", destination}, {"count", count}});
    }
    if (!unsent.empty()) {
        work.emplace_back("unsent", std::move(unsent));
    }
    return work;
}

inline std::string seconds_between(Time earlier, Time later) {
    return std::to_string(milliseconds_between(earlier, later) / 1000) + " s";
}

// "2 jobs of `render`, the oldest for 12 s"
inline std::string describe_loads(const Inbox& inbox, Time now) {
    std::string text;
    Time oldest = now;
    for (const auto& [name, load] : inbox.loads()) {
        text += (text.empty() ? "" : " and ") + std::to_string(load.count) +
                (load.count == 1 ? " job of `" : " jobs of `") + name + "`";
        oldest = std::min(oldest, load.oldest);
    }
    return text + ", the oldest for " + seconds_between(oldest, now);
}

// "a job of `render` from client-5@a (id 7) after 12 s"
inline std::string describe_job(const Asked& job, Time now) {
    std::string id;
    if (const auto* number = job.id.get_if<std::int64_t>();
        number != nullptr && !job.asker.empty()) {
        id = " (id " + std::to_string(*number) + ")";
    } else if (const auto* text = job.id.get_if<std::string>()) {
        constexpr std::size_t shown_max = 64;
        id = " (id " + text->substr(0, shown_max) + ")";
        std::replace_if(
            id.begin(), id.end(), [](unsigned char c) { return c < ' '; }, '?');
    }
    return "a job of `" + job.service + "` from " + job.source + id + " after " +
           seconds_between(job.since, now);
}

}  // namespace jetway::detail
