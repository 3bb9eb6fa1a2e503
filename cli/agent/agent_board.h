// AgentBoard: the memory that the processes of an agent share. It holds states instead of messages, so
// a router that is started again knows the phase. Each side sends a signal after it has written.
#pragma once

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <csignal>
#include <cstdlib>
#include <memory>
#include <new>

#include "cli/agent/agent_stop.h"
#include "cli/agent/process_tree.h"

namespace jetway::cli {

// A longer text is cut.
class SharedText {
public:
    void set(const std::string& text) {
        bytes_[text.copy(bytes_.data(), bytes_.size() - 1)] = '\0';
    }
    std::string get() const { return bytes_.data(); }

private:
    std::array<char, 8'192> bytes_{};
};

class AgentBoard {
public:
    // A process ignores this one by default, so it can't harm a router that is starting or ending.
    static constexpr int signal_to_router = SIGWINCH;
    static constexpr int signal_to_supervisor = SIGURG;

    // The board lasts as long as the process, and children inherit it.
    static AgentBoard& create() {
        void* memory = ::mmap(nullptr, sizeof(AgentBoard), PROT_READ | PROT_WRITE,
                              MAP_SHARED | MAP_ANONYMOUS, -1, 0);
        if (memory == MAP_FAILED) {
            throw std::bad_alloc();
        }
        return *std::construct_at(static_cast<AgentBoard*>(memory));
    }

    void raise(std::atomic<bool>& flag) const {
        if (!flag.exchange(true)) {
            ::kill(supervisor, signal_to_supervisor);
        }
    }

    void set_workers(const std::vector<WorkerProcess>& all) {
        for (std::size_t i = 0; i < std::min(all.size() + 1, workers_.size()); ++i) {
            workers_[i] = i == all.size() ? 0 : all[i].is_finishing ? -all[i].pid : all[i].pid;
        }
    }
    std::vector<WorkerProcess> workers() const {
        std::vector<WorkerProcess> all;
        for (const std::atomic<pid_t>& slot : workers_) {
            const pid_t entry = slot;
            if (entry == 0) {
                break;
            }
            all.push_back({std::abs(entry), entry < 0});
        }
        return all;
    }

    // The supervisor writes these. `reason` is final before the phase `delivering`.
    const pid_t supervisor = ::getpid();
    std::atomic<pid_t> command{0};
    std::atomic<RouterOrder> order{};
    SharedText reason;

    // With these, an ephemeral member gets past its expiry without its disk. The router writes the first
    // two before it asks for a check. The check writes the others.
    SharedText certificate;
    SharedText signing_request;
    SharedText new_certificate;
    std::atomic<bool> has_new_certificate{false};
    // Counts the checks in a row that have found another CA. The router resets it when it has a link.
    std::atomic<std::uint32_t> checks_with_other_ca{0};

    // The router writes these.
    SharedText issuer_addresses;  // where the issuer or its standby may be, separated by blanks
    std::atomic<std::uint32_t> heartbeats{0};  // 0 until its event loop runs
    std::atomic<bool> is_ready{false};
    std::atomic<bool> needs_check{false};
    std::atomic<bool> is_clone{false};
    std::atomic<bool> is_dismissed{false};
    std::atomic<bool> is_drained{false};
    std::atomic<bool> is_busy{false};
    std::atomic<bool> has_dropped{false};
    std::atomic<bool> has_left{false};

private:
    static_assert(std::atomic<RouterOrder>::is_always_lock_free);

    std::array<std::atomic<pid_t>, 1'024> workers_{};  // up to a 0; negative while it finishes
};

}  // namespace jetway::cli
