#include "runtime/daemon/dns/dns_connection.h"

#include <utility>

#include "protocols/names/tcp_framing.h"

namespace jetway::daemon {

DnsConnection::DnsConnection(io::Loop& loop, ClientTable<DnsConnection>& table,
                             std::unique_ptr<io::Stream> stream, Ask ask)
    : loop_(loop),
      table_(table),
      ask_(std::move(ask)),
      stream_(loop, std::move(stream), *this, write_timeout,
              [this] { table_.remove_stalled(this); }),
      owner_(router::owner_of(arrival_of(router::Entry::local_listener, stream_.get()))),
      idle_since_(loop.now()),
      next_turn_(loop, [this] { advance(); }),
      idle_timer_(loop, [this] { leave(); }) {
    idle_timer_.set(idle_since_ + idle_timeout);
}

void DnsConnection::leave() {
    stream_.close();
    table_.remove(this);
}

void DnsConnection::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) {
    base::append(input_, bytes);
    advance();
}

bool DnsConnection::on_end() {
    input_ended_ = true;
    next_turn_.set(loop_.now());
    return true;
}

bool DnsConnection::has_room() const {
    return stream_.writable() && pending_ < pending_max && output_.size() < output_max;
}

void DnsConnection::advance() {
    ask_questions();
    if (stream_.writable()) {
        stream_.write(std::exchange(output_, {}));
    }
    if (!stream_.is_open()) {
        return;
    }
    const bool has_question = names::first_framed(input_).has_value();
    stream_.read_while(!has_question && !input_ended_);
    if (has_question && has_room()) {
        next_turn_.set(loop_.now());
    } else if (input_ended_ && pending_ == 0 && !stream_.busy()) {
        leave();
    }
}

void DnsConnection::ask_questions() {
    base::ByteView rest = input_;
    asking_ = true;
    for (auto query = names::first_framed(rest); query && has_room();
         query = names::first_framed(rest)) {
        rest = rest.subspan(names::length_prefix + query->size());
        ++pending_;
        idle_since_ = loop_.now();
        idle_timer_.set(idle_since_ + idle_timeout);
        ask_(*query, [this, alive = std::weak_ptr(alive_)](const base::Bytes& answer) {
            if (!alive.expired()) {
                on_answer(answer);
            }
        });
    }
    asking_ = false;
    input_.erase(input_.begin(), input_.end() - std::ssize(rest));
}

void DnsConnection::on_answer(const base::Bytes& answer) {
    --pending_;
    if (answer.empty()) {
        leave();
        return;
    }
    names::append_framed(output_, answer);
    if (!asking_) {
        advance();
    }
}

}  // namespace jetway::daemon
