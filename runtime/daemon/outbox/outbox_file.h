// OutboxFile: the outbox's table in a file of SQLite. All its calls block.
//
// Promises: it can delete rows on a full disk, because its log has its room in advance.
// Errors have the code `damaged` if only salvage can help.
#pragma once

#include <memory>

#include "base/result.h"
#include "router/outbox/disk.h"
#include "runtime/io/loop/descriptor.h"

struct sqlite3;
struct sqlite3_stmt;

namespace jetway::daemon {

class OutboxFile {
public:
    static constexpr std::size_t page_size = 4'096;

    // Makes the file if it is missing. No other process can open it meanwhile.
    static base::Result<std::unique_ptr<OutboxFile>> open(const std::string& path);
    // By how many bytes a table at this path may grow, apart from the free pages of its file.
    static std::uint64_t room_at(const std::string& path);

    base::Result<void> commit(const std::vector<router::outbox::Range>& erases,
                              const std::vector<router::outbox::Row>& puts);
    base::Result<std::vector<router::outbox::Row>> read(const router::outbox::Read& read);
    std::uint64_t room();
    // Empties the log, and gives some free pages back to the system. Returns true if more are left.
    bool tidy();
    // Call it after a commit, once its senders have been told.
    void shorten_log();

private:
    struct Close {
        void operator()(sqlite3* database) const;
        void operator()(sqlite3_stmt* statement) const;
    };
    using Statement = std::unique_ptr<sqlite3_stmt, Close>;

    explicit OutboxFile(std::string path);
    base::Result<void> prepare();
    base::Error error() const;
    bool run(const char* sql);
    std::uint64_t number(const char* sql);
    void reserve(std::size_t bytes);

    std::string path_;
    io::Descriptor descriptor_;  // closing it before the database would end SQLite's lock
    int log_pages_ = 0;
    std::unique_ptr<sqlite3, Close> database_;
    Statement erase_;
    Statement put_;
    Statement put_many_;
    Statement read_;
    bool has_log_room_ = false;
    bool has_logged_ = false;  // since the last tidy()
};

}  // namespace jetway::daemon
