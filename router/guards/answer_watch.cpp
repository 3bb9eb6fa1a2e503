#include "router/guards/answer_watch.h"

#include <algorithm>
#include <functional>
#include <string_view>

namespace jetway::router {

namespace {

std::size_t hash_of(base::ByteView data) {
    return std::hash<std::string_view>{}(base::as_text(data));
}

}  // namespace

void AnswerWatch::begin(terminal::TerminalId terminal, const envelope::EnvelopeView& view,
                        base::Duration took, base::Instant now) {
    if (took > slow || (terminal_ != 0 && now < until_)) {
        return;
    }
    terminal_ = terminal;
    source_ = view.source;
    destination_ = view.destination;
    size_ = view.data.size();
    hash_ = hash_of(view.data);
    is_answer_ = view.is_answer();
    per_second_ =
        every * std::uint64_t{1'000'000} /
        static_cast<std::uint64_t>(std::max<std::int64_t>(1, base::to_microseconds(took)));
    until_ = now + patience;
}

void AnswerWatch::on_delivered(const envelope::EnvelopeView& view, base::Instant now) {
    if (now >= until_) {
        terminal_ = 0;
        return;
    }
    if (!is_way_back(view.source, view.destination)) {
        return;
    }
    if (view.is_answer() != is_answer_) {
        terminal_ = 0;  // they ask and answer
        return;
    }
    if (view.data.size() != size_ || hash_of(view.data) != hash_) {
        return;
    }
    terminal_ = 0;
    ++found_;
    if (found_ > 1 && now < reported_at_ + between_reports) {
        return;
    }
    reported_at_ = now;
    reports_.push_back({base::Report::Level::warning,
                        "answers without end",
                        {{"between", source_},
                         {"and", destination_},
                         {"perSecond", std::to_string(per_second_)}}});
}

}  // namespace jetway::router
