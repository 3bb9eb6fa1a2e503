// MountedFile: a File below a 9P service. It passes requests on to an instance, and answers what
// the instance can't know: qids, names, `..`, and the service's root directory.
#pragma once

#include <memory>
#include <vector>

#include "faces/mounts/file_handle.h"
#include "faces/mounts/listing.h"
#include "protocols/ninep/file.h"

namespace jetway::mounts {

class MountedFile final : public File {
public:
    explicit MountedFile(std::shared_ptr<FileHandle> handle) : handle_(std::move(handle)) {}
    ~MountedFile() override { handle_->close(); }

    Qid qid() const override { return handle_->qid(); }
    void walk(const Names& names, Reply<Walked> reply) override;
    void open(const OpenMode& mode, Reply<Opened> reply) override;
    void read(std::uint64_t offset, std::uint32_t count, Reply<base::Bytes> reply) override;
    void write(std::uint64_t offset, base::Bytes data, Reply<std::uint32_t> reply) override;
    void read_directory(const DirectoryRead& what, Reply<Entries> reply) override;
    void stat(Reply<FileInfo> reply) override;
    void change(const Changes& changes, Reply<Done> reply) override;
    void create(const NewFile& what, Reply<Opened> reply) override;
    void remove(Reply<Done> reply) override;
    void clunk(Reply<Done> reply) override;
    void sync(Reply<Done> reply) override;
    void linux_request(const Message& request, File* second, Reply<LinuxAnswer> reply) override;

private:
    template <typename Value>
    void ask(const Reply<Value>& reply, bool repeatable, const FileHandle::Call<Value>& call);
    template <typename Value, typename OnSuccess>
    void ask(const Reply<Value>& reply, bool repeatable, const FileHandle::Call<Value>& call,
             OnSuccess on_success);

    std::shared_ptr<FileHandle> handle_;
    std::shared_ptr<Listing> listing_;
};

}  // namespace jetway::mounts
