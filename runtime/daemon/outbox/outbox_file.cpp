#include "runtime/daemon/outbox/outbox_file.h"

#include <fcntl.h>
#include <sqlite3.h>
#include <sys/statvfs.h>

#include <array>
#include <filesystem>

#include "runtime/daemon/outbox/sealed_row.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

using router::outbox::Row;

namespace {

constexpr int outbox_chunk_bytes = 1 << 20;
constexpr off_t outbox_log_bytes = off_t{8} << 20U;
// For the log, for dead letters, and for the router's other files.
constexpr std::uint64_t disk_reserve_bytes = std::uint64_t{16} << 20U;
constexpr std::uint64_t kept_free_pages = 512;
constexpr int checkpoint_pages = 256;
constexpr std::size_t rows_per_insert = 16;

bool step_once(sqlite3_stmt* statement) {
    const bool is_done = sqlite3_step(statement) == SQLITE_DONE;
    sqlite3_reset(statement);
    return is_done;
}

void bind_range(sqlite3_stmt* statement, const router::outbox::Range& range) {
    sqlite3_bind_int64(statement, 1, static_cast<sqlite3_int64>(range.first));
    sqlite3_bind_int64(statement, 2, static_cast<sqlite3_int64>(range.end));
}

// SQLite would make the file readable for all, and would sync only the folder that has it.
base::Result<void> make_outbox_file(const std::string& path) {
    std::error_code ignored;
    std::filesystem::path folder = std::filesystem::absolute(path, ignored).parent_path();
    base::Result<void> made = io::make_folders(folder);
    made = made ? io::write_file(path, "", 0600) : made;
    for (; made && folder.has_relative_path(); folder = folder.parent_path()) {
        static_cast<void>(io::sync_folder(folder.parent_path()));
    }
    return made;
}

}  // namespace

OutboxFile::OutboxFile(std::string path)
    : path_(std::move(path)), descriptor_(::open(path_.c_str(), O_WRONLY | O_CLOEXEC)) {}

void OutboxFile::Close::operator()(sqlite3* database) const {
    sqlite3_close(database);
}

void OutboxFile::Close::operator()(sqlite3_stmt* statement) const {
    sqlite3_finalize(statement);
}

// The statements are fixed, so an error in them means that the schema is damaged.
base::Error OutboxFile::error() const {
    const int code = sqlite3_errcode(database_.get());
    const int cause =
        code == SQLITE_IOERR || code == SQLITE_CANTOPEN ? sqlite3_system_errno(database_.get()) : 0;
    const bool is_damage = code == SQLITE_CORRUPT || code == SQLITE_NOTADB ||
                           code == SQLITE_ERROR || code == SQLITE_TOOBIG ||
                           code == SQLITE_CONSTRAINT ||
                           (code == SQLITE_READONLY && ::access(path_.c_str(), W_OK) == 0 &&
                            ::access(io::folder_of(path_).c_str(), W_OK) == 0);
    return {is_damage ? "damaged" : "not-stored",
            path_ + ": " +
                (code == SQLITE_BUSY ? "another process has it open"
                                     : sqlite3_errmsg(database_.get())) +
                (cause != 0 ? " (" + std::generic_category().message(cause) + ")" : "")};
}

bool OutboxFile::run(const char* sql) {
    return sqlite3_exec(database_.get(), sql, nullptr, nullptr, nullptr) == SQLITE_OK;
}

std::uint64_t OutboxFile::number(const char* sql) {
    sqlite3_stmt* made = nullptr;
    sqlite3_prepare_v2(database_.get(), sql, -1, &made, nullptr);
    const Statement statement(made);
    return sqlite3_step(made) == SQLITE_ROW
               ? static_cast<std::uint64_t>(sqlite3_column_int64(made, 0))
               : 0;
}

base::Result<void> OutboxFile::prepare() {
    sqlite3* opened = nullptr;
    const int result = sqlite3_open_v2(path_.c_str(), &opened,
                                       SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, nullptr);
    database_.reset(opened);
    int is_on = 1;
    int chunk_bytes = outbox_chunk_bytes;
    if (result != SQLITE_OK) {
        return error();
    }
    sqlite3_file_control(opened, "main", SQLITE_FCNTL_PERSIST_WAL, &is_on);
    if (!run("PRAGMA locking_mode=EXCLUSIVE; PRAGMA cell_size_check=ON; PRAGMA secure_delete=FAST;"
             "PRAGMA synchronous=FULL; PRAGMA journal_size_limit=8388608") ||
        (number("SELECT count(*) FROM sqlite_schema") == 0 &&
         !run("PRAGMA page_size=4096; PRAGMA auto_vacuum=INCREMENTAL; PRAGMA journal_mode=WAL;"
              "CREATE TABLE rows(key INTEGER PRIMARY KEY, value BLOB NOT NULL)"))) {
        return error();
    }
    sqlite3_file_control(opened, "main", SQLITE_FCNTL_CHUNK_SIZE, &chunk_bytes);
    const auto note_log = [](void* pages, sqlite3* /*database*/, const char* /*name*/, int count) {
        *static_cast<int*>(pages) = count;
        return SQLITE_OK;
    };
    sqlite3_wal_hook(opened, note_log, &log_pages_);
    const std::string put = "INSERT OR REPLACE INTO rows VALUES (?, ?)";
    std::string put_many = put;
    for (std::size_t count = 1; count < rows_per_insert; ++count) {
        put_many += ", (?, ?)";
    }
    for (const auto& [statement, sql] :
         {std::pair(&erase_, "DELETE FROM rows WHERE key >= ? AND key < ?"),
          {&put_, put.c_str()},
          {&put_many_, put_many.c_str()},
          {&read_, "SELECT key, value FROM rows WHERE key >= ? AND key < ? ORDER BY key"}}) {
        sqlite3_stmt* made = nullptr;
        if (sqlite3_prepare_v2(opened, sql, -1, &made, nullptr) != SQLITE_OK) {
            return error();
        }
        statement->reset(made);
    }
    return {};
}

base::Result<std::unique_ptr<OutboxFile>> OutboxFile::open(const std::string& path) {
    if (const base::Result<void> made =
            io::is_missing(path) ? make_outbox_file(path) : io::refuse_special_file(path);
        !made) {
        return made.error();
    }
    std::unique_ptr<OutboxFile> file(new OutboxFile(path));
    if (const base::Result<void> prepared = file->prepare(); !prepared) {
        return prepared.error();
    }
    return file;
}

std::uint64_t OutboxFile::room_at(const std::string& path) {
    std::error_code ignored;
    std::filesystem::path nearest = std::filesystem::absolute(path, ignored);
    struct statvfs disk {};
    while (::statvfs(nearest.c_str(), &disk) != 0 && nearest.has_relative_path()) {
        nearest = nearest.parent_path();
    }
    const std::uint64_t free = disk.f_bavail * disk.f_frsize;
    return free - std::min(free, disk_reserve_bytes);
}

std::uint64_t OutboxFile::room() {
    const std::uint64_t pages = number("PRAGMA freelist_count");
    return room_at(path_) + (pages - std::min(pages, kept_free_pages / 2)) * page_size;
}

// Without that room, a commit could succeed, and the log could then never be emptied.
void OutboxFile::reserve(std::size_t bytes) {
    if (!has_log_room_) {
        const io::Descriptor log(::open((path_ + "-wal").c_str(), O_WRONLY | O_CLOEXEC));
        has_log_room_ = ::posix_fallocate(log.get(), 0, outbox_log_bytes) == 0;
    }
    const auto size = static_cast<off_t>(number("PRAGMA page_count") * page_size + bytes);
    if (const off_t present = ::lseek(descriptor_.get(), 0, SEEK_END); present < size) {
        const off_t chunks = (size + outbox_chunk_bytes - 1) / outbox_chunk_bytes;
        ::posix_fallocate(descriptor_.get(), present, chunks * outbox_chunk_bytes - present);
    }
}

base::Result<void> OutboxFile::commit(const std::vector<router::outbox::Range>& erases,
                                      const std::vector<Row>& puts) {
    bool is_good = run("BEGIN");
    for (const router::outbox::Range& range : erases) {
        bind_range(erase_.get(), range);
        is_good = is_good && step_once(erase_.get());
    }
    std::array<base::Bytes, rows_per_insert> sealed;
    for (std::span<const Row> rest = puts; is_good && !rest.empty();) {
        const std::size_t count = rest.size() >= rows_per_insert ? rows_per_insert : 1;
        sqlite3_stmt* statement = (count > 1 ? put_many_ : put_).get();
        for (std::size_t i = 0; i < count; ++i) {
            base::Bytes& value = sealed.at(i);
            const int place = 2 * static_cast<int>(i);
            seal(rest[i], value);
            sqlite3_bind_int64(statement, place + 1, static_cast<sqlite3_int64>(rest[i].key));
            sqlite3_bind_blob64(statement, place + 2, value.data(), value.size(), SQLITE_STATIC);
        }
        is_good = step_once(statement);
        rest = rest.subspan(count);
    }
    if (is_good) {
        reserve(outbox_chunk_bytes / 4);
    }
    has_logged_ = true;
    return is_good && run("COMMIT") ? base::Result<void>() : error();
}

base::Result<std::vector<Row>> OutboxFile::read(const router::outbox::Read& read) {
    sqlite3_stmt* statement = read_.get();
    bind_range(statement, read.range);
    std::vector<Row> rows;
    int result = SQLITE_ROW;
    bool is_in_order = true;
    for (std::size_t bytes = 0;
         is_in_order && bytes < read.bytes_max && rows.size() < read.rows_max;) {
        result = sqlite3_step(statement);
        if (result != SQLITE_ROW) {
            break;
        }
        const auto key = static_cast<router::outbox::Key>(sqlite3_column_int64(statement, 0));
        const auto* value = static_cast<const std::uint8_t*>(sqlite3_column_blob(statement, 1));
        const router::outbox::Key least = rows.empty() ? read.range.first : rows.back().key + 1;
        rows.push_back(
            unseal(key, {value, static_cast<std::size_t>(sqlite3_column_bytes(statement, 1))}));
        is_in_order = rows.back().key == key && key >= least;
        bytes += rows.back().value.size();
    }
    sqlite3_reset(statement);
    if (!is_in_order) {
        return base::Error{"damaged", path_ + ": its rows are out of order"};
    }
    if (result != SQLITE_ROW && result != SQLITE_DONE) {
        return error();
    }
    return rows;
}

void OutboxFile::shorten_log() {
    if (log_pages_ >= checkpoint_pages && run("PRAGMA wal_checkpoint")) {
        log_pages_ = 0;
    }
}

// SQLite ignores all of a log behind a damaged frame, and would take the frames before it for the newest.
// The small write after the checkpoint begins a new log.
bool OutboxFile::tidy() {
    const bool has_more =
        number("PRAGMA freelist_count") > kept_free_pages && run("PRAGMA incremental_vacuum(256)");
    if ((std::exchange(has_logged_, false) || has_more) && run("PRAGMA wal_checkpoint")) {
        reserve(outbox_chunk_bytes / 4);
        run("PRAGMA user_version=1");
    }
    return has_more;
}

}  // namespace jetway::daemon
