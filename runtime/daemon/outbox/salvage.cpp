#include "runtime/daemon/outbox/salvage.h"

#include <fcntl.h>

#include <filesystem>
#include <map>
#include <set>

#include "runtime/daemon/outbox/outbox_file.h"
#include "runtime/daemon/outbox/sealed_row.h"
#include "runtime/io/files/file.h"
#include "runtime/io/loop/descriptor.h"
#include "runtime/io/loop/loop.h"

namespace jetway::daemon {

namespace {

class OutboxPages {
public:
    using Page = std::array<std::uint8_t, OutboxFile::page_size>;

    explicit OutboxPages(const std::string& path)
        : file_(::open(path.c_str(), O_RDONLY | O_CLOEXEC)),
          log_(::open((path + "-wal").c_str(), O_RDONLY | O_CLOEXEC)) {
        const off_t size = is_open() ? ::lseek(file_.get(), 0, SEEK_END) : 0;
        count_ = static_cast<std::uint32_t>(std::max<off_t>(0, size) / page_size);
        read_log();
        read_free_list();
    }

    bool is_open() const { return file_.get() >= 0; }
    std::uint32_t count() const { return count_; }

    // Any page may be a leaf whose header is damaged. A free one has old copies of rows.
    void add_rows(std::uint32_t number, std::vector<router::outbox::Row>& rows) const {
        constexpr std::size_t header_size = 8;
        const Page page = free_.contains(number) ? Page{} : read(number);
        const bool is_leaf = page[0] == 0x0d;
        const std::size_t cells = is_leaf ? base::read_be<std::uint16_t>(&page[3]) : 0;
        for (std::size_t at = header_size; at + 2 <= page.size(); at += 2) {
            const std::size_t cell = base::read_be<std::uint16_t>(&page.at(at));
            if (cell > at && cell < page.size()) {
                add_row(base::ByteView(page).subspan(cell), is_leaf, rows);
            } else if (at >= header_size + 2 * cells) {
                break;
            }
        }
    }

private:
    static constexpr off_t page_size = OutboxFile::page_size;

    static std::uint64_t take_varint(base::ByteView& bytes) {
        std::uint64_t value = 0;
        for (int i = 0; !bytes.empty(); ++i) {
            const std::uint8_t byte = bytes.front();
            bytes = bytes.subspan(1);
            value = i == 8 ? value << 8U | byte : value << 7U | (byte & 0x7fU);
            if (i == 8 || byte < 0x80) {
                break;
            }
        }
        return value;
    }

    // What can't be read stays zero.
    Page read(std::uint32_t number) const {
        Page page{};
        const auto logged = logged_.find(number);
        const ssize_t size =
            logged != logged_.end()
                ? ::pread(log_.get(), page.data(), page.size(), logged->second)
                : ::pread(file_.get(), page.data(), page.size(), (off_t{number} - 1) * page_size);
        return size == page_size ? page : Page{};
    }

    // The present log is the frames with the salt of the first one.
    void read_log() {
        constexpr off_t log_header_size = 32;
        constexpr off_t head_size = 24;
        std::array<std::uint8_t, head_size> head{};
        std::optional<std::uint64_t> salt;
        std::map<std::uint32_t, off_t> uncommitted;
        for (off_t at = log_header_size;
             ::pread(log_.get(), head.data(), head_size, at) == head_size;
             at += head_size + page_size) {
            salt = salt.value_or(base::read_be<std::uint64_t>(&head[8]));
            const auto number = base::read_be<std::uint32_t>(head.data());
            if (base::read_be<std::uint64_t>(&head[8]) != salt || number == 0 ||
                number > count_ + (1U << 20U)) {
                continue;
            }
            uncommitted[number] = at + head_size;
            if (base::read_be<std::uint32_t>(&head[4]) != 0) {
                uncommitted.merge(logged_);
                logged_ = std::exchange(uncommitted, {});
            }
        }
        count_ = std::max(count_, logged_.empty() ? 0 : logged_.rbegin()->first);
    }

    // A list whose length isn't that in the header is damaged, and could hide pages that are in use.
    void read_free_list() {
        const Page first = read(1);
        for (auto trunk = base::read_be<std::uint32_t>(&first[32]);
             trunk != 0 && free_.insert(trunk).second;) {
            const Page page = read(trunk);
            const std::size_t leaves =
                std::min<std::size_t>(base::read_be<std::uint32_t>(&page[4]), page.size() / 4 - 2);
            for (std::size_t i = 0; i < leaves; ++i) {
                free_.insert(base::read_be<std::uint32_t>(&page.at(8 + 4 * i)));
            }
            trunk = base::read_be<std::uint32_t>(page.data());
        }
        if (free_.size() != base::read_be<std::uint32_t>(&first[36])) {
            free_.clear();
        }
    }

    // A long record goes on in a chain of pages.
    void add_row(base::ByteView cell, bool is_leaf, std::vector<router::outbox::Row>& rows) const {
        constexpr std::size_t local_max = page_size - 35;
        constexpr std::size_t local_min = (page_size - 12) * 32 / 255 - 23;
        const std::uint64_t size = take_varint(cell);
        const router::outbox::Key key = take_varint(cell);
        const std::size_t fitting =
            size <= local_max ? size : local_min + (size - local_min) % (page_size - 4);
        const std::size_t local = fitting <= local_max ? fitting : local_min;
        if (size > std::uint64_t{count_} * page_size ||
            local + (local < size ? 4 : 0) > cell.size()) {
            return;
        }
        base::ByteView sealed = cell.first(local);
        take_varint(sealed);  // the record's header: its size, and the types of the two columns
        take_varint(sealed);
        take_varint(sealed);
        const bool has_key =
            sealed.size() >= seal_size && base::read_be<router::outbox::Key>(&sealed[4]) == key;
        if (!has_key && !is_leaf) {
            return;
        }
        base::Bytes whole(sealed.begin(), sealed.end());
        std::uint32_t next = local < size ? base::read_be<std::uint32_t>(&cell[local]) : 0;
        for (std::uint64_t left = size - local; left > 0 && next != 0;) {
            const Page page = read(next);
            const base::ByteView part =
                base::ByteView(page).subspan(4, std::min<std::uint64_t>(left, page.size() - 4));
            base::append(whole, part);
            left -= part.size();
            next = base::read_be<std::uint32_t>(page.data());
        }
        if (router::outbox::Row row = unseal(key, whole); !row.is_damaged || (is_leaf && has_key)) {
            rows.push_back(std::move(row));
        }
    }

    io::Descriptor file_;
    io::Descriptor log_;
    std::uint32_t count_ = 0;
    std::map<std::uint32_t, off_t> logged_;  // where the log has a newer page
    std::set<std::uint32_t> free_;
};

base::Result<void> copy_outbox_rows(const std::string& from, const std::string& to,
                                    const std::string& note) {
    constexpr std::uint32_t pages_in_commit = 512;
    const OutboxPages pages(from);
    const auto file =
        pages.is_open() ? OutboxFile::open(to) : base::Error{"not-stored", "can't read " + from};
    if (!file) {
        return file.error();
    }
    std::vector<router::outbox::Row> rows;
    for (std::uint32_t number = 2; number <= pages.count(); ++number) {
        pages.add_rows(number, rows);
        if (number % pages_in_commit == 0) {
            if (base::Result<void> done = (*file)->commit({}, std::exchange(rows, {})); !done) {
                return done;
            }
            (*file)->shorten_log();
        }
    }
    rows.push_back({router::outbox::salvage_key, {note.begin(), note.end()}});
    base::Result<void> done = (*file)->commit({}, rows);
    (*file)->tidy();
    return done;
}

}  // namespace

// The file at `path` is never missing, so a crash in between only repeats this.
base::Result<void> salvage_outbox(const std::string& path, const std::string& why) {
    const std::string fresh = path + ".new";
    const std::string aside = path + ".damaged-" + std::to_string(io::wall_clock_ms());
    std::error_code ignored;
    const auto remove_fresh = [&] {
        std::filesystem::remove(fresh + "-wal", ignored);
        std::filesystem::remove(fresh, ignored);
    };
    remove_fresh();
    base::Result<void> done =
        copy_outbox_rows(path, fresh, why + ". The damaged file is now " + aside);
    if (done) {
        std::filesystem::create_hard_link(path, aside, ignored);
        std::filesystem::rename(path + "-wal", aside + "-wal", ignored);
        done = io::rename_file(fresh, path);
        std::filesystem::rename(fresh + "-wal", path + "-wal", ignored);
    }
    remove_fresh();
    return done ? io::sync_folder(io::folder_of(path))
                : base::Error{"not-stored",
                              why + ", and its rows can't be saved: " + done.error().detail};
}

}  // namespace jetway::daemon
