#include "cli/map/map_report.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <nlohmann/json.hpp>

#include "cli/output.h"
#include "envelope/digest.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"

namespace jetway::cli {

MapReport::MapReport(bool is_json) : is_json_(is_json), has_bar_(::isatty(STDERR_FILENO) == 1) {}

void MapReport::clear_bar() {
    if (std::exchange(shows_bar_, false)) {
        print_error("\r\x1b[K");
    }
}

void MapReport::remark(const std::string& line) {
    clear_bar();
    complain(line);
}

bool MapReport::is_full() const {
    return early_.size() >= 10'000 || early_bytes_ >= (std::size_t{32} << 20U);
}

void MapReport::print_in_order(std::uint64_t number, std::string text) {
    early_bytes_ += text.size();
    early_[number] = std::move(text);
    for (auto next = early_.begin(); next != early_.end() && next->first == next_number_;
         next = early_.erase(next), ++next_number_) {
        early_bytes_ -= next->second.size();
        clear_bar();
        print(::isatty(STDOUT_FILENO) == 1 ? indented_lines(next->second, "") : next->second);
    }
}

void MapReport::on_done(const MapTask& task, const std::string& worker, std::string content) {
    ++done_;
    const MapInput& input = task.input;
    if (is_json_) {
        envelope::Json row{{"input", input.text}, {"ok", true}, {"worker", worker}};
        if (!input.output.empty()) {
            row["output"] = input.output;
        } else if (console::is_utf8(content)) {
            row["text"] = content;
        } else {
            row["base64"] = envelope::base64(base::as_bytes(content));
        }
        clear_bar();
        print(console::json_line(row) + "\n");
    } else if (input.output.empty()) {
        content += content.ends_with('\n') ? "" : "\n";
        print_in_order(task.number, std::move(content));
    } else if (!has_bar_ || ::isatty(STDOUT_FILENO) == 0) {
        print(console::printable(input.output) + "\n");
    }
}

void MapReport::on_failed(const MapTask& task) {
    constexpr std::size_t list_bytes_max = std::size_t{1} << 20U;
    ++failed_;
    std::string text = console::printable(task.input.text.substr(0, 4'096)) + "\n";
    envelope::Json attempts = envelope::Json::array();
    for (const MapFailure& one : task.failures) {
        const std::string place =
            one.worker.empty() ? "" : " (at " + one.worker + ", on the host " + one.host + ")";
        text += "  " + console::printable(one.error.code + ": " + one.error.detail + place) + "\n" +
                indented_lines(one.detail.value_or(""), "    ");
        has_bare_failure_ = has_bare_failure_ || (one.error.code == "failed" && !one.detail);
        attempts.push_back({{"code", one.error.code},
                            {"message", one.error.detail},
                            {"worker", one.worker},
                            {"host", one.host},
                            {"detail", one.detail.value_or("")}});
    }
    if (failures_.size() < list_bytes_max) {
        failures_ += text;
        ++listed_;
    }
    if (is_json_) {
        clear_bar();
        print(console::json_line(
                  {{"input", task.input.text}, {"ok", false}, {"attempts", attempts}}) +
              "\n");
    } else if (task.input.output.empty()) {
        print_in_order(task.number, {});
    }
}

void MapReport::show(const Progress& progress, base::Instant now) {
    constexpr std::uint64_t bar_width = 16;
    began_ = progress.workers > 0 ? std::min(began_, now) : began_;
    if (!has_bar_ || now < next_bar_) {
        return;
    }
    next_bar_ = now + std::chrono::milliseconds(200);
    const std::uint64_t ended = done_ + failed_;
    const std::uint64_t total = ended + progress.left;
    const std::uint64_t filled = bar_width * ended / std::max<std::uint64_t>(total, 1);
    std::string line = "[" + std::string(filled, '#') + std::string(bar_width - filled, '.') +
                       "] " + std::to_string(ended) + "/" + std::to_string(total) +
                       (progress.knows_total ? "" : "+") +
                       (failed_ > 0 ? ", " + std::to_string(failed_) + " failed" : "") + ", " +
                       console::format_bytes(progress.bytes) + ", " +
                       console::format_plural(progress.workers, "worker");
    if (ended > 0 && progress.knows_total && began_ < now) {
        line += ", " +
                console::format_age(
                    static_cast<std::uint64_t>((now - began_) / std::chrono::milliseconds(1)) *
                    progress.left / ended) +
                " left";
    }
    winsize terminal{};
    ::ioctl(STDERR_FILENO, TIOCGWINSZ, &terminal);
    print_error("\r" + line.substr(0, terminal.ws_col > 1 ? terminal.ws_col - 1U : 79U) + "\x1b[K");
    shows_bar_ = true;
}

bool MapReport::finish(std::uint64_t skipped) {
    clear_bar();
    print_error(failures_);
    if (listed_ < failed_) {
        complain(std::to_string(failed_ - listed_) +
                 " more failures are not listed: --json prints all");
    }
    if (has_bare_failure_) {
        complain(
            "to see why, start the workers with `jetway serve --send-stderr`, or with the option "
            "`tracebacks` of a library");
    }
    complain(std::to_string(done_) + " done, " + std::to_string(failed_) + " failed" +
             (skipped > 0 ? ", " + std::to_string(skipped) + " had an output already" : ""));
    return failed_ == 0;
}

}  // namespace jetway::cli
