#include "runtime/io/lookup/system_lookup.h"

#include <netdb.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <map>
#include <mutex>
#include <system_error>
#include <thread>

namespace jetway::io {

namespace {

base::Result<std::vector<SocketAddress>> ask_c_library(const std::string& host) {
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    addrinfo* list = nullptr;
    if (const int status = ::getaddrinfo(host.c_str(), nullptr, &hints, &list); status != 0) {
        const bool is_unknown = status == EAI_NONAME || status == EAI_NODATA;
        return base::Error{is_unknown ? "EAI_NONAME" : "EAI_AGAIN", ::gai_strerror(status)};
    }
    std::vector<SocketAddress> found;
    for (const addrinfo* one = list; one != nullptr; one = one->ai_next) {
        SocketAddress& address = found.emplace_back();
        address.length = std::min(address.length, one->ai_addrlen);
        std::memcpy(&address.storage, one->ai_addr, address.length);
    }
    ::freeaddrinfo(list);
    return found;
}

}  // namespace

struct SystemLookup::Call {
    std::optional<base::Result<Addresses>> result;
};

// The lookups and answers of this process, by name. `mutex` guards the table and every Call.
struct SystemLookup::Table {
    using Clock = std::chrono::steady_clock;

    struct Name {
        std::shared_ptr<Call> running{};
        Addresses answer{};
        Clock::time_point expires{};

        void set_answer(Addresses addresses) {
            answer = std::move(addresses);
            expires = Clock::now() + answer_lifetime;
        }
    };

    // It is never destroyed, because a thread may still run when the process ends.
    static Table& get() {
        static auto* const table = new Table;
        return *table;
    }

    void make_room() {
        std::erase_if(names,
                      [now = Clock::now(), is_full = names.size() >= names_max](const auto& one) {
                          return !one.second.running && (is_full || one.second.expires <= now);
                      });
    }

    void finish(const std::string& key, base::Result<Addresses> found) {
        const std::lock_guard lock(mutex);
        Name& name = names.at(key);
        if (found) {
            name.set_answer(*found);
        } else if (found.error().code == "EAI_NONAME") {
            name.answer.clear();
        }
        name.running->result.emplace(std::move(found));
        name.running = nullptr;
        --threads;
    }

    std::mutex mutex;
    std::map<std::string, Name> names;  // by `key_`
    std::size_t threads = 0;
};

SystemLookup::SystemLookup(std::string host) : host_(std::move(host)), key_(host_) {
    for (const char* path : {"/etc/hosts", "/etc/resolv.conf", "/etc/nsswitch.conf"}) {
        struct stat file {};
        static_cast<void>(::stat(path, &file));
        key_ += ' ' + std::to_string(file.st_ino) + ' ' + std::to_string(file.st_size) + ' ' +
                std::to_string(file.st_ctim.tv_sec) + '.' + std::to_string(file.st_ctim.tv_nsec);
    }
}

bool SystemLookup::start() {
    Table& table = Table::get();
    const std::lock_guard lock(table.mutex);
    if (const auto known = table.names.find(key_);
        known != table.names.end() && known->second.running) {
        call_ = known->second.running;
        return true;
    }
    if (table.threads == threads_max) {
        return false;
    }
    try {
        std::thread([key = key_, host = host_] {
            Table::get().finish(key, ask_c_library(host));
        }).detach();
    } catch (const std::system_error&) {
        return false;
    }
    ++table.threads;
    table.make_room();
    call_ = table.names[key_].running = std::make_shared<Call>();
    return true;
}

std::optional<base::Result<SystemLookup::Addresses>> SystemLookup::result() const {
    const std::lock_guard lock(Table::get().mutex);
    return call_ ? call_->result : std::nullopt;
}

SystemLookup::Addresses SystemLookup::recent_answer() const {
    Table& table = Table::get();
    const std::lock_guard lock(table.mutex);
    const auto known = table.names.find(key_);
    return known != table.names.end() && Table::Clock::now() < known->second.expires
               ? known->second.answer
               : Addresses();
}

void SystemLookup::update_recent_answer(const Addresses& addresses) const {
    Table& table = Table::get();
    const std::lock_guard lock(table.mutex);
    if (const auto known = table.names.find(key_); known != table.names.end()) {
        known->second.set_answer(addresses);
    }
}

}  // namespace jetway::io
