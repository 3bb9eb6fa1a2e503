#include "faces/console/debug_session.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/near_miss.h"
#include "base/spelling.h"
#include "base/units.h"
#include "envelope/address.h"
#include "faces/console/table.h"
#include "faces/console/text.h"
#include "faces/console/verbs.h"

namespace jetway::console {

DebugSession::DebugSession(Options options)
    : options_(std::move(options)),
      machine_(options_.at.empty() ? options_.machine : options_.at),
      lines_(longest_line),
      admitted_(!options_.check_token) {
    if (options_.ending == Ending::prompt) {
        output_ = prompt();
    }
}

DebugSession::~DebugSession() = default;

void DebugSession::on_bytes(base::ByteView bytes, Moment moment) {
    moment_ = moment;
    if (!ended_ && !no_more_input_) {
        lines_.feed(bytes);
        go_on();
    }
}

void DebugSession::on_end(Moment moment) {
    moment_ = moment;
    if (!no_more_input_) {
        no_more_input_ = true;
        lines_.end();
        go_on();
    }
}

void DebugSession::interrupt(Moment moment) {
    moment_ = moment;
    if (command_ != nullptr) {
        end_command();
        go_on();
    }
}

void DebugSession::on_answer(std::uint64_t id, const base::Result<envelope::Json>& answer,
                             std::string_view source, Moment moment) {
    moment_ = moment;
    const PendingRequest* request = pending_.find(id);
    if (request == nullptr || command_ == nullptr) {
        return;
    }
    source_ = source;
    const bool wrong = request->to_router && answer && !answer->is_object();
    if (!request->many || !answer) {
        pending_.take(id);
    }
    command_->on_answer(
        *this, id,
        wrong ? base::Error{"bad-data", source_ + " answered with something that is no object"}
              : answer);
    source_.clear();
    go_on();
}

void DebugSession::on_time(Moment moment) {
    moment_ = moment;
    if (level_until_ <= moment.now) {
        level_ = "info";
        level_until_ = base::never;
    }
    while (command_ != nullptr && !finished_) {
        const std::uint64_t id = pending_.due(moment.now);
        const auto late = pending_.take(id);
        if (!late) {
            break;
        }
        command_->on_answer(*this, id,
                            base::Error{"timeout", "no answer came from " + late->destination});
    }
    if (command_ != nullptr && !finished_ && command_->wake_at() <= moment.now && !is_full()) {
        command_->on_time(*this);
    }
    go_on();
}

base::Instant DebugSession::wake_at() const {
    const base::Instant wake = std::min(level_until_, pending_.next_deadline());
    // While the output is full, take_output() wakes the command.
    return command_ != nullptr && !is_full() ? std::min(wake, command_->wake_at()) : wake;
}

std::vector<DebugSession::SentRequest> DebugSession::take_requests() {
    return std::exchange(requests_, {});
}

std::string DebugSession::take_output(Moment moment) {
    moment_ = moment;
    std::string text = std::exchange(output_, {});
    if (lost_ > 0) {
        print_lost();
    }
    go_on();
    return text;
}

std::string DebugSession::prompt() const {
    return printable(machine_) + "> ";
}

std::uint64_t DebugSession::ask(Request request) {
    if (request.timeout == base::Duration::zero()) {
        request.timeout = timeout_;
    }
    const std::uint64_t id =
        pending_.add(moment_.now + request.timeout, {.many = request.many,
                                                     .to_router = request.to.empty(),
                                                     .destination = request.destination()});
    requests_.push_back({id, std::move(request)});
    return id;
}

// An empty line ends the answer, so there must be none inside the answer.
void DebugSession::print(const std::string& text) {
    for (std::size_t at = 0; at < text.size();) {
        const std::size_t end = std::min(text.find('\n', at), text.size() - 1) + 1;
        if (end - at > 1 || text[at] != '\n' || options_.ending != Ending::empty_line) {
            output_.append(text, at, end - at);
        }
        at = end;
    }
}

void DebugSession::print_progress(const std::string& line) {
    output_ += printable(line) + "\n";
}

void DebugSession::print_event(const std::string& line) {
    if (is_full()) {
        count_lost_events(1);
        return;
    }
    if (lost_ > 0) {
        print_lost();
    }
    output_ += line + "\n";
}

void DebugSession::count_lost_events(std::uint64_t count) {
    lost_ += count;
    counters_.lost += count;
}

void DebugSession::print_lost() {
    output_ += format_plural(std::exchange(lost_, 0), "event") + " lost\n";
}

void DebugSession::complain(const std::string& about, const base::Error& error) {
    output_ +=
        "error: " +
        printable(about + ": " + error.code + (error.detail.empty() ? "" : ": " + error.detail)) +
        "\n";
}

// Ends the command that has finished, and begins the next line if there is room for its answer.
void DebugSession::go_on() {
    while (!ended_) {
        if (command_ != nullptr && finished_) {
            end_command();
        }
        if (command_ != nullptr && !follows()) {
            return;
        }
        if (is_full() && command_ == nullptr) {
            return;
        }
        const std::optional<LineReader::Line> line = lines_.next();
        if (!line) {
            if (no_more_input_) {
                ended_ = true;
                pending_.clear();
                command_.reset();
            }
            return;
        }
        const bool followed = command_ != nullptr;
        if (followed) {
            end_command();
        }
        if (line->wants_timing_mark) {
            output_ += LineReader::timing_mark;
            end_answer();
        } else if (!followed || line->too_long || !split_words(line->text).empty()) {
            run_line(*line);
        }
    }
}

void DebugSession::end_command() {
    finished_ = false;
    command_.reset();
    pending_.clear();
    if (lost_ > 0) {
        print_lost();
    }
    end_answer();
}

void DebugSession::end_answer() {
    if (options_.ending == Ending::empty_line) {
        output_ += "\n";
    } else if (options_.ending == Ending::prompt) {
        output_ += prompt();
    }
}

void DebugSession::refuse(const std::string& why) {
    ++counters_.refused;
    output_ += "error: " + printable(why) + "\n";
    end_answer();
}

void DebugSession::run_line(const LineReader::Line& line) {
    ++counters_.lines;
    if (line.too_long) {
        refuse("a line has at most " + std::to_string(longest_line) +
               " bytes: this one is left out to its end");
        return;
    }
    std::vector<std::string> words = split_words(line.text);
    if (words.empty()) {
        if (options_.ending == Ending::empty_line) {
            output_ += printable(machine_) + ": `help` lists the subcommands\n";
        }
        end_answer();
        return;
    }
    // Any web page can make a browser post lines to a port, and this field comes before them.
    if (base::lower_case(words.front()) == "host:") {
        refuse("this is a debug terminal, and no HTTP server");
        ended_ = true;
        return;
    }
    if (!admitted_ && words.front() != "quit" && words.front() != "help") {
        take_token(words);
        return;
    }
    const Verb* verb = find_verb(words.front());
    if (verb == nullptr) {
        const bool wants_to_leave = words.front() == "exit" || words.front() == "q";
        refuse(no_such_verb(words.front()).detail +
               (wants_to_leave ? "; `quit` ends the session" : "; `help` lists them"));
        return;
    }
    const base::Result<Words> read = read_words(std::move(words), verb->options);
    if (!read) {
        refuse(read.error().detail);
        return;
    }
    if (!verb->make && read->plain.size() <= verb->most) {
        if (const base::Result<void> done = run_own_verb(*read); !done) {
            refuse(done.error().detail);
        } else if (!ended_) {
            end_answer();
        }
        return;
    }
    base::Result<CommandPtr> command = make_command(*verb, *read);
    if (!command) {
        refuse(command.error().detail);
        return;
    }
    command_ = std::move(*command);
    timeout_ = verb->timeout;
    command_->start(*this);
    if (follows()) {
        output_ +=
            paint(printable(command_->title()) + "; Enter ends it", Tone::faint, colour()) + "\n";
    }
}

void DebugSession::take_token(const std::vector<std::string>& words) {
    if (words.size() != 2 || words.front() != "token") {
        refuse("this terminal asks for a token: type `token TEXT` first");
        return;
    }
    admitted_ = options_.check_token(words.back());
    if (admitted_) {
        end_answer();
        return;
    }
    refuse("forbidden: this terminal asks for a token: expected the one of the deployment");
    ended_ = true;
}

base::Result<void> DebugSession::run_own_verb(const Words& words) {
    if (words.verb == "at") {
        return set_machine(words);
    }
    if (words.verb == "log") {
        return set_level(words);
    }
    if (words.verb == "prompt") {
        return set_prompt(words);
    }
    if (words.verb == "help") {
        return help(words);
    }
    ended_ = true;
    return {};
}

base::Result<void> DebugSession::set_machine(const Words& words) {
    if (words.plain.empty()) {
        machine_ = options_.machine;
    } else if (!envelope::valid_name(words.word(0))) {
        return usage("expected the name of a machine, not " + escaped(words.word(0)));
    } else {
        machine_ = words.word(0);
    }
    if (options_.ending == Ending::empty_line) {
        output_ += "at " + machine_ + "\n";
    }
    return {};
}

base::Result<void> DebugSession::set_level(const Words& words) {
    if (!words.plain.empty()) {
        const std::string level = base::lower_case(words.word(0));
        const auto* const found = std::find(levels.begin(), levels.end(), level);
        if (found == levels.end()) {
            return usage("there is no level " + escaped(level) +
                         base::suggestion(level, {levels.begin(), levels.end()}));
        }
        base::Instant until = base::never;
        if (words.plain.size() > 1) {
            const auto duration = base::parse_duration(words.word(2));
            if (words.word(1) != "for" || !duration || *duration <= base::Duration::zero() ||
                *duration > std::chrono::hours(24)) {
                return usage("expected `log LEVEL for 60s`, and at most 24h");
            }
            until = moment_.now + *duration;
        }
        level_ = *found;
        level_until_ = until;
    }
    output_ += "events from " + std::string(level_) + " on";
    if (level_until_ != base::never) {
        output_ += ", for " + format_age(static_cast<std::uint64_t>(
                                  base::to_microseconds(level_until_ - moment_.now) / 1'000));
    }
    output_ += ": `events` shows them\n";
    return {};
}

base::Result<void> DebugSession::set_prompt(const Words& words) {
    const std::string wanted = words.plain.empty() ? "on" : base::lower_case(words.word(0));
    if (wanted != "on" && wanted != "off") {
        return usage("expected `prompt on` or `prompt off`");
    }
    if (options_.ending != Ending::nothing) {
        options_.ending = wanted == "on" ? Ending::prompt : Ending::empty_line;
    }
    return {};
}

base::Result<void> DebugSession::help(const Words& words) {
    if (words.plain.empty()) {
        output_ += help_text();
        return {};
    }
    const Verb* verb = find_verb(words.word(0));
    if (verb == nullptr) {
        return no_such_verb(words.word(0));
    }
    output_ += help_text(*verb);
    return {};
}

}  // namespace jetway::console
