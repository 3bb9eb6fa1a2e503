#include "faces/svc/route_files.h"

#include <algorithm>

#include "faces/svc/listings.h"

namespace jetway::svc {

namespace {

constexpr base::Report::Level least_level = base::Report::Level::info;
constexpr std::size_t most_lines = 1'000;  // in one read
constexpr std::size_t longest_line = 1'024;

base::Error refusal(const base::Error& why) {
    return why.code == "forbidden"    ? error("EACCES")
           : why.code == "overloaded" ? error("EAGAIN", why.detail)
                                      : error("EINVAL", why.detail);
}

// Quotes a value that is empty or has blanks.
std::string field_value(const std::string& value) {
    std::string text;
    for (const char c : value) {
        text += static_cast<unsigned char>(c) < ' ' || c == '"' ? '_' : c;
    }
    return text.empty() || text.find(' ') != std::string::npos ? '"' + text + '"' : text;
}

std::string line_of(const router::EventLog::Entry& entry) {
    std::string text = std::to_string(entry.number) + ' ' + entry.report.event;
    for (const auto& [key, value] : entry.report.fields) {
        text += ' ' + key + '=' + field_value(value);
    }
    text.resize(std::min(text.size(), longest_line - 1));
    return text + '\n';
}

// Returns the lines of the events after number `last`, and moves `last` on. They have at most
// `bytes`, but the first line is always whole. They begin with `lost N` if the log has dropped
// events that were never read.
std::string next_event_lines(const router::EventLog& log, std::uint64_t& last, std::size_t bytes) {
    const router::EventLog::Page page = log.read(last, least_level, most_lines);
    std::string lines = page.missed > 0 ? "lost " + std::to_string(page.missed) + '\n' : "";
    last += page.missed;
    for (const router::EventLog::Entry* entry : page.entries) {
        const std::string line = line_of(*entry);
        if (!lines.empty() && lines.size() + line.size() > bytes) {
            return lines;
        }
        lines += line;
        last = entry->number;
    }
    last = page.next;
    return lines;
}

}  // namespace

std::string last_event_lines(const router::EventLog& log) {
    std::string lines;
    for (const router::EventLog::Entry* entry : log.last(least_level, most_lines).entries) {
        lines += line_of(*entry);
    }
    return lines;
}

base::Result<void> CommandFile::begin(const OpenMode& mode) {
    if ((mode.write || mode.truncate) && !client().may_change) {
        client().last_error = "permission denied: this connection may not change the router";
        return error("EACCES");
    }
    return TextFile::begin(mode);
}

void CommandFile::write(std::uint64_t /*offset*/, base::Bytes data, Reply<std::uint32_t> reply) {
    if (!client().may_change) {
        return reply(error("EACCES"));
    }
    if (const base::Result<void> done = carry_out(base::as_text(data)); !done) {
        return reply(done.error());
    }
    reply(static_cast<std::uint32_t>(data.size()));
}

base::Result<void> CommandFile::carry_out(std::string_view lines) {
    const base::Result<std::vector<router::ControlRequest>> requests = read_(lines);
    if (!requests) {
        client().last_error = requests.error().detail;
        return requests.error();
    }
    const base::Result<void> done = tree().router().command(*requests, client().arrival);
    if (!done) {
        client().last_error = done.error().detail;
        return refusal(done.error());
    }
    return {};
}

EventFile::~EventFile() {
    if (watcher_ != 0) {
        tree().event_watchers().remove(watcher_);
        --client().owner->events.used;
    }
}

base::Result<void> EventFile::begin(const OpenMode& /*mode*/) {
    if (!client().owner->take(client().owner->events)) {
        return error("EAGAIN", "too many files that show events are open: close some");
    }
    last_ = tree().router().events->newest();
    watcher_ = tree().event_watchers().add([this] { answer_reads(); });
    return {};
}

void EventFile::read(std::uint64_t /*offset*/, std::uint32_t count, Reply<base::Bytes> reply) {
    reads_.add(count, reply);
    answer_reads();
    reply.run_in_background();
}

void EventFile::answer_reads() {
    while (const std::uint32_t count = reads_.wanted()) {
        if (std::exchange(at_end_, false)) {
            reads_.take()->reply(base::Bytes{});
            continue;
        }
        if (rest_.empty()) {
            rest_ = next_event_lines(*tree().router().events, last_, count);
        }
        if (rest_.empty()) {
            return;
        }
        base::Bytes part = part_of(rest_, 0, count);
        rest_.erase(0, part.size());
        at_end_ = with_end_ && rest_.empty();
        reads_.answer(std::move(part), mode().fills_buffer && !at_end_);
    }
}

void ExplainFile::write(std::uint64_t /*offset*/, base::Bytes data, Reply<std::uint32_t> reply) {
    std::string_view destination = base::as_text(data);
    while (!destination.empty() && static_cast<unsigned char>(destination.back()) <= ' ') {
        destination.remove_suffix(1);
    }
    router::ControlRequest request{.name = "explain", .texts = {}, .flags = {}, .numbers = {}};
    request.texts.emplace("destination", destination);
    const auto decide = [&]() -> base::Result<std::string> {
        const base::Result<Json> answer = tree().router().ask(request, client().arrival);
        return answer ? base::Result<std::string>(fields_text(*answer)) : refusal(answer.error());
    };
    base::Result<std::string> decision = tree().in_time_of(client(), decide);
    if (!decision) {
        client().last_error = decision.error().detail;
        return reply(decision.error());
    }
    decision_ = std::move(*decision);
    given_ = 0;
    reply(static_cast<std::uint32_t>(data.size()));
}

void ExplainFile::read(std::uint64_t /*offset*/, std::uint32_t count, Reply<base::Bytes> reply) {
    base::Bytes part = part_of(decision_, given_, count);
    given_ += part.size();
    reply(std::move(part));
}

}  // namespace jetway::svc
