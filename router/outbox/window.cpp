#include "router/outbox/window.h"

#include <algorithm>

namespace jetway::router::outbox {

using State = Window::Message::State;

Window::Message* Window::from(Serial serial) {
    const auto found =
        std::find_if(std::ranges::lower_bound(all_, serial, {}, &Message::serial), all_.end(),
                     [](const Message& one) { return one.state != State::gone; });
    return found != all_.end() ? &*found : nullptr;
}

Window::Message* Window::find(Serial serial) {
    const auto found = std::ranges::lower_bound(all_, serial, {}, &Message::serial);
    return found != all_.end() && found->serial == serial && found->state != State::gone ? &*found
                                                                                         : nullptr;
}

std::optional<Read> Window::next_read(const QueueRecord& queue, std::size_t bytes_max) const {
    if (read_from_ >= queue.next || 2 * bytes_ > bytes_max || 2 * all_.size() > count_max) {
        return std::nullopt;
    }
    return Read{{key_of(queue.id, Shelf::waiting, read_from_),
                 key_of(queue.id, Shelf::waiting, queue.next)},
                bytes_max - bytes_,
                count_max - all_.size()};
}

void Window::add(const Read& read, std::vector<Row> rows) {
    if (serial_of(read.range.first) != read_from_) {
        return;
    }
    const std::size_t before = bytes_;
    for (Row& row : rows) {
        const std::size_t size = row.value.size();
        read_from_ = serial_of(row.key) + 1;
        bytes_ += size;
        all_.push_back({read_from_ - 1, size, read_letter(std::move(row))});
    }
    if (rows.size() < read.rows_max && bytes_ - before < read.bytes_max) {
        read_from_ = serial_of(read.range.end);
    }
}

void Window::begin(Message& message) {
    message.state = State::under_way;
    ++under_way_;
}

void Window::remove(Message& message) {
    under_way_ -= message.state == State::under_way ? 1 : 0;
    bytes_ -= message.size;
    message.state = State::gone;
    message.letter = {};
    while (!all_.empty() && all_.front().state == State::gone) {
        all_.pop_front();
    }
}

void Window::shrink() {
    constexpr std::size_t kept_bytes_max = 4'096;
    Message first = std::move(all_.front());
    reset(first.serial + 1);
    envelope::EnvelopeView view;
    if (base::Bytes& body = first.letter.envelope;
        body.size() > kept_bytes_max && envelope::read_envelope(body, view) == nullptr) {
        base::Bytes head;
        envelope::append_envelope(head, {.source = view.source,
                                         .destination = view.destination,
                                         .reply_to = view.reply_to,
                                         .headers = view.headers});
        body = std::move(head);
        first.lacks_data = true;
    }
    bytes_ = first.size;
    all_.push_back(std::move(first));
}

}  // namespace jetway::router::outbox
