#include "faces/svc/held_writes.h"

#include <algorithm>

#include "protocols/ninep/errors.h"

namespace jetway::svc {

namespace {

// With about the addresses of its envelope.
std::int64_t cost_of_write(std::size_t bytes) {
    return static_cast<std::int64_t>(bytes) + 96;
}

}  // namespace

bool HeldWrites::Hold::allows(std::size_t bytes) const {
    return is_over || 2 * allowance >= cost_of_write(bytes);
}

base::Instant HeldWrites::Hold::due_at() const {
    if (writes.empty()) {
        return is_over ? progress_at : base::never;
    }
    const Write& next = writes.front();
    return allows(next.bytes) || next.go_on.expired()
               ? progress_at
               : std::max(progress_at, next.since) + progress_timeout;
}

bool HeldWrites::admit(const std::string& destination, std::size_t bytes) {
    const auto found = holds_.find(destination);
    if (found == holds_.end()) {
        return true;
    }
    const bool is_admitted = found->second.writes.empty() && found->second.allows(bytes);
    found->second.allowance -= is_admitted ? cost_of_write(bytes) : 0;
    return is_admitted;
}

HeldWrites::Ticket HeldWrites::wait(const std::string& destination, std::size_t bytes, GoOn go_on,
                                    base::Instant now) {
    auto ticket = std::make_shared<GoOn>(std::move(go_on));
    std::deque<Write>& writes = holds_.at(destination).writes;
    std::erase_if(writes, [](const Write& write) { return write.go_on.expired(); });
    writes.push_back({ticket, bytes, now});
    return ticket;
}

void HeldWrites::on_hold(const std::string& destination, std::size_t allowance, base::Instant now) {
    Hold& hold = holds_[destination];
    hold.allowance = (hold.is_over ? 0 : hold.allowance) + static_cast<std::int64_t>(allowance);
    hold.is_over = false;
    hold.progress_at = now;
}

void HeldWrites::on_resume(const std::string& destination) {
    if (const auto found = holds_.find(destination); found != holds_.end()) {
        found->second.is_over = true;
    }
}

// A write that goes on may cause the next HOLD at once.
void HeldWrites::on_deadline(base::Instant now) {
    for (auto& [destination, hold] : holds_) {
        while (!hold.writes.empty() && hold.due_at() <= now) {
            const Write write = hold.writes.front();
            hold.writes.pop_front();
            const Ticket go_on = write.go_on.lock();
            if (go_on != nullptr && hold.allows(write.bytes)) {
                hold.allowance -= cost_of_write(write.bytes);
                (*go_on)({});
            } else if (go_on != nullptr) {
                (*go_on)(ninep::error("EAGAIN", "overloaded: " + destination + " takes nothing"));
            }
        }
    }
    std::erase_if(holds_,
                  [](const auto& one) { return one.second.is_over && one.second.writes.empty(); });
}

base::Instant HeldWrites::next_deadline() const {
    base::Instant next = base::never;
    for (const auto& [destination, hold] : holds_) {
        next = std::min(next, hold.due_at());
    }
    return next;
}

}  // namespace jetway::svc
