// The kinds of files under /svc that the router itself serves: what they have in common,
// directories, and texts. tree.cpp, route_files.h and service_files.h define the content of each
// file.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "faces/svc/tree.h"

namespace jetway::svc {

class LocalFile : public File {
public:
    // `permissions` are for everybody, for example 0444.
    LocalFile(Location at, std::uint32_t permissions)
        : at_(std::move(at)), permissions_(permissions) {}
    ~LocalFile() override { forget_kept(); }

    Qid qid() const override { return at_.tree.qid_of(at_.path, is_directory()); }
    void walk(const Names& names, Reply<Walked> reply) override;
    void open(const OpenMode& mode, Reply<Opened> reply) override;
    void read(std::uint64_t /*offset*/, std::uint32_t /*count*/,
              Reply<base::Bytes> reply) override {
        reply(error("EACCES"));
    }
    void write(std::uint64_t /*offset*/, base::Bytes /*data*/,
               Reply<std::uint32_t> reply) override {
        reply(error("EACCES"));
    }
    void stat(Reply<FileInfo> reply) override;
    // Accepts truncation, which a shell's `>` asks for, and ignores it.
    void change(const Changes& changes, Reply<Done> reply) override;
    void linux_request(const Message& request, File* second, Reply<LinuxAnswer> reply) override;

protected:
    const Location& at() const { return at_; }
    Tree& tree() { return at_.tree; }
    Client& client() { return *at_.client; }
    virtual bool is_directory() const { return false; }
    virtual std::uint64_t length() { return 0; }
    // Called by open(). An error refuses it.
    virtual base::Result<void> begin(const OpenMode& /*mode*/) { return {}; }
    // True if the service that the file belongs to is gone.
    bool removed();

    // Counts bytes that this file keeps for its owner. False if the owner's files already keep too
    // much.
    bool keep(std::size_t bytes);
    void forget_kept() { client().owner->bytes.used -= std::exchange(kept_, 0); }

private:
    Location at_;
    std::uint32_t permissions_;
    std::size_t kept_ = 0;
};

class DirectoryFile final : public LocalFile {
public:
    explicit DirectoryFile(Location at) : LocalFile(std::move(at), 0555) {}
    void read_directory(const DirectoryRead& what, Reply<Entries> reply) override;

protected:
    bool is_directory() const override { return true; }
    base::Result<void> begin(const OpenMode& mode) override;

private:
    std::vector<std::string> names_;  // when it was opened; `.` and `..` come first
};

// A text that is made when the file is opened, and stays the same while it is open.
class TextFile : public LocalFile {
public:
    using Make = std::function<base::Result<std::string>(const Location&)>;
    TextFile(Location at, Make make, std::uint32_t permissions = 0444)
        : LocalFile(std::move(at), permissions), make_(std::move(make)) {}

    void read(std::uint64_t offset, std::uint32_t count, Reply<base::Bytes> reply) override;

protected:
    std::uint64_t length() override;
    base::Result<void> begin(const OpenMode& mode) override;

private:
    base::Result<std::string> make();

    Make make_;
    std::optional<std::string> text_;
};

// The part of `text` that a read asks for.
base::Bytes part_of(std::string_view text, std::uint64_t offset, std::uint32_t count);

// Reads that wait for data, in order. Add a read, answer it if that is possible now, and then let
// it run in the background. Reads that were flushed are skipped.
class WaitingReads {
public:
    struct Read {
        std::uint32_t count;
        Reply<base::Bytes> reply;
    };

    void add(std::uint32_t count, const Reply<base::Bytes>& reply) {
        if (owes_empty_read_) {
            owes_empty_read_ = false;
            return reply(base::Bytes{});
        }
        std::erase_if(reads_, [](const Read& read) { return !read.reply.wanted(); });
        reads_.push_back({count, reply});
    }
    // The number of bytes that the first read wants, or 0 if there is no read.
    std::uint32_t wanted() {
        while (!reads_.empty() && !reads_.front().reply.wanted()) {
            reads_.pop_front();
        }
        return reads_.empty() ? 0 : std::max(reads_.front().count, 1U);
    }
    std::optional<Read> take() {
        if (wanted() == 0) {
            return std::nullopt;
        }
        Read first = std::move(reads_.front());
        reads_.pop_front();
        return first;
    }
    // Answers the first read. See OpenMode for `fills_buffer`.
    void answer(base::Result<base::Bytes> part, bool fills_buffer) {
        if (const std::optional<Read> read = take()) {
            owes_empty_read_ = fills_buffer && part && !part->empty() && part->size() < read->count;
            read->reply(std::move(part));
        }
    }
    void fail_all(const base::Error& why) {
        while (const std::optional<Read> read = take()) {
            read->reply(why);
        }
    }

private:
    std::deque<Read> reads_;
    bool owes_empty_read_ = false;
};

}  // namespace jetway::svc
