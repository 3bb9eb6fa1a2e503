#include "faces/mounts/mounted_file.h"

#include <utility>

#include "protocols/ninep/translate.h"

namespace jetway::mounts {

namespace {

// A request at the instances that is cancelled when the user's request is flushed.
template <typename Value>
FileHandle::RequestPtr request_for(const std::shared_ptr<FileHandle>& handle,
                                   const Reply<Value>& reply) {
    const FileHandle::RequestPtr request = handle->new_request();
    request->on_cancel = [reply] { reply(error("EINTR")); };
    reply.on_flush([handle, weak = std::weak_ptr<FileHandle::Request>(request)] {
        if (const FileHandle::RequestPtr pending = weak.lock()) {
            handle->cancel(pending);
        }
    });
    return request;
}

// One walk of a user. The names are walked at an instance. `..` is answered here from the known
// path, because few servers answer it well; above the service's root, the parent directory walks
// on.
class PathWalk : public std::enable_shared_from_this<PathWalk> {
public:
    PathWalk(std::shared_ptr<FileHandle> from, File::Names names, Reply<Walked> reply)
        : start_(std::move(from)),
          at_(start_),
          names_(std::move(names)),
          reply_(std::move(reply)) {}

    // Walks the next names, up to a `..`.
    void walk_on() {
        if (next_ < names_.size() && names_[next_] == "..") {
            return walk_up();
        }
        File::Names names;
        while (next_ < names_.size() && names_[next_] != "..") {
            names.push_back(names_[next_++]);
        }
        if (names.empty() && !names_.empty()) {
            return answer(std::make_unique<MountedFile>(at_));
        }
        const std::shared_ptr<FileHandle> to = at_->child(names);
        const FileHandle::RequestPtr request = request_for(to, reply_);
        to->find(request,
                 [self = shared_from_this(), to, request](const base::Result<Done>& found) {
                     request->on_cancel = nullptr;  // answered from here on
                     self->on_found(to, found);
                 });
    }

private:
    void on_found(const std::shared_ptr<FileHandle>& to, const base::Result<Done>& found) {
        if (!reply_.wanted() || !found) {
            to->close();
            return fail(found ? error("EINTR") : found.error());
        }
        for (std::size_t i = to->checked; i < to->qids.size(); ++i) {
            qids_.push_back(to->qids[i]);
        }
        if (!to->has_fid()) {
            to->close();
            return qids_.empty() ? fail(error("ENOENT")) : answer(nullptr);
        }
        move_to(to);
        if (next_ < names_.size()) {
            return walk_on();
        }
        answer(std::make_unique<MountedFile>(at_));
    }

    void walk_up() {
        if (!at_->qid().is_directory()) {
            return fail(error("ENOTDIR"));
        }
        ++next_;
        if (!at_->path.empty()) {
            move_to(at_->ancestor(at_->path.size() - 1));
            qids_.push_back(at_->qid());
            return next_ < names_.size() ? walk_on() : answer(std::make_unique<MountedFile>(at_));
        }
        std::unique_ptr<File> parent = at_->parent();
        if (parent == nullptr) {
            return fail(error("EIDRM"));
        }
        qids_.push_back(parent->qid());
        if (next_ == names_.size()) {
            move_to(start_);
            return answer(std::move(parent));
        }
        const std::shared_ptr<File> above = std::move(parent);
        const File::Names rest(names_.begin() + static_cast<std::ptrdiff_t>(next_), names_.end());
        above->walk(rest, Reply<Walked>(reply_.request(), [self = shared_from_this(),
                                                           above](base::Result<Walked> walked) {
                        if (!walked) {
                            return self->fail(walked.error());
                        }
                        self->qids_.insert(self->qids_.end(), walked->qids.begin(),
                                           walked->qids.end());
                        self->move_to(self->start_);
                        self->answer(std::move(walked->file));
                    }));
    }

    void move_to(std::shared_ptr<FileHandle> to) {
        if (at_ != start_) {
            at_->close();
        }
        at_ = std::move(to);
    }
    // `file` is null if only the first names exist.
    void answer(std::unique_ptr<File> file) {
        if (file == nullptr) {
            move_to(start_);
        }
        reply_(Walked{std::move(qids_), std::move(file)});
    }
    void fail(const base::Error& why) {
        if (!qids_.empty() && (why.code == "ENOENT" || why.code == "ENOTDIR")) {
            return answer(nullptr);
        }
        move_to(start_);
        reply_(why);
    }

    const std::shared_ptr<FileHandle> start_;
    std::shared_ptr<FileHandle> at_;
    const File::Names names_;
    std::size_t next_ = 0;  // of names_
    std::vector<Qid> qids_;
    Reply<Walked> reply_;
};

// Renames a file at a 9P2000.L server, which needs a fid of the directory, and makes the other
// changes.
Client::OperationPtr rename_in_linux(const std::shared_ptr<FileHandle>& handle, Fid fid,
                                     const Changes& changes, const Client::Callback<Done>& then) {
    const std::shared_ptr<Backend> backend = handle->backend();
    const File::Names above(handle->path.begin(), handle->path.end() - 1);
    const auto rename = [backend, fid, above, name = changes.name,
                         then](const base::Result<Client::Root>& root) {
        if (!root || backend->client() == nullptr) {
            return then(root ? error("EIO") : root.error());
        }
        backend->client()->walk(
            root->fid, above,
            [backend, fid, name, then](const base::Result<Client::Found>& directory) {
                Client* client = backend->client();
                if (!directory || directory->fid == no_fid || client == nullptr) {
                    return then(directory ? error("ENOENT") : directory.error());
                }
                client->rename(fid, directory->fid, name, then);
                client->clunk(directory->fid);
            });
    };
    Changes others = changes;
    others.name.clear();
    if (others.nothing()) {
        backend->root(handle->user, rename);
        return nullptr;
    }
    return backend->client()->change(
        fid, others, [backend, handle, rename, then](const base::Result<Done>& done) {
            if (!done) {
                return then(done.error());
            }
            backend->root(handle->user, rename);
        });
}

}  // namespace

// `on_success` may complete the result, and change what the handle refers to.
template <typename Value, typename OnSuccess>
void MountedFile::ask(const Reply<Value>& reply, bool repeatable,
                      const FileHandle::Call<Value>& call, OnSuccess on_success) {
    handle_->ask<Value>(request_for(handle_, reply), repeatable, call,
                        [handle = handle_, reply, on_success](base::Result<Value> result) {
                            if (result) {
                                on_success(*handle, *result);
                            }
                            reply(std::move(result));
                        });
}

template <typename Value>
void MountedFile::ask(const Reply<Value>& reply, bool repeatable,
                      const FileHandle::Call<Value>& call) {
    ask<Value>(reply, repeatable, call, [](FileHandle&, Value&) {});
}

void MountedFile::walk(const Names& names, Reply<Walked> reply) {
    if (names.empty() && handle_->path.empty()) {
        return reply(Walked{{}, std::make_unique<MountedFile>(handle_->child({}))});
    }
    std::make_shared<PathWalk>(handle_, names, std::move(reply))->walk_on();
}

void MountedFile::open(const OpenMode& mode, Reply<Opened> reply) {
    const bool changes = mode.write || mode.truncate || mode.remove_on_clunk;
    ask<Opened>(
        reply, !changes,
        [mode](Client& client, Fid fid, const auto& then) { return client.open(fid, mode, then); },
        [mode](FileHandle& handle, Opened& opened) {
            handle.open = true;
            handle.mode = mode;
            handle.only_here = handle.only_here || mode.truncate || mode.remove_on_clunk;
            opened.qid = handle.translate(opened.qid);
        });
}

// Once the file has a fid, reads and writes are sent at once, and the instance keeps their order.
void MountedFile::read(std::uint64_t offset, std::uint32_t count, Reply<base::Bytes> reply) {
    const bool sent = handle_->has_fid();
    ask<base::Bytes>(reply, !handle_->only_here,
                     [offset, count](Client& client, Fid fid, const auto& then) {
                         return client.read(fid, offset, count, then);
                     });
    if (sent) {
        reply.pipeline();
    }
}

void MountedFile::write(std::uint64_t offset, base::Bytes data, Reply<std::uint32_t> reply) {
    const bool sent = handle_->has_fid();
    ask<std::uint32_t>(
        reply, false,
        [offset, handle = handle_, bytes = std::make_shared<const base::Bytes>(std::move(data))](
            Client& client, Fid fid, const FileHandle::Callback<std::uint32_t>& then) {
            return client.write(fid, offset, *bytes,
                                [handle, then](base::Result<std::uint32_t> written) {
                                    if (written || written.error().code != "not-sent") {
                                        handle->only_here = true;
                                    }
                                    then(std::move(written));
                                });
        });
    if (sent) {
        reply.pipeline();
    }
}

void MountedFile::read_directory(const DirectoryRead& what, Reply<Entries> reply) {
    const FileHandle::RequestPtr request = request_for(handle_, reply);
    if (listing_ != nullptr && what.cookie != 0) {
        return give_entries(handle_, request, listing_, what, reply);
    }
    listing_ = std::make_shared<Listing>(handle_->mounts.listed_);
    load_listing(handle_, request, listing_,
                 [handle = handle_, request, listing = listing_, what,
                  reply](const base::Result<Done>& loaded) {
                     if (!loaded) {
                         return reply(loaded.error());
                     }
                     give_entries(handle, request, listing, what, reply);
                 });
}

void MountedFile::stat(Reply<FileInfo> reply) {
    if (!handle_->path.empty()) {
        return ask<FileInfo>(
            reply, true,
            [](Client& client, Fid fid, const auto& then) { return client.stat(fid, then); },
            [](FileHandle& handle, FileInfo& info) {
                info.qid = handle.translate(info.qid);
                info.name = handle.path.back();
            });
    }
    // The root's info needs no instance, so a listing of all services never waits for one.
    FileInfo info;
    info.qid = handle_->qid();
    info.mode = 0777U | s_ifdir;
    const std::shared_ptr<Backend> only = handle_->service->by_id(handle_->instance);
    info.name = only != nullptr ? only->what().name : handle_->service->name;
    info.owner = info.group = "root";
    info.nlink = 2;
    reply(std::move(info));
}

void MountedFile::change(const Changes& changes, Reply<Done> reply) {
    ask<Done>(
        reply, false,
        [handle = handle_, changes](Client& client, Fid fid, const auto& then) {
            if (changes.name.empty() || client.dialect() == Dialect::plain ||
                handle->path.empty()) {
                return client.change(fid, changes, then);
            }
            return rename_in_linux(handle, fid, changes, then);
        },
        [changes](FileHandle& handle, Done&) {
            if (!changes.name.empty() && !handle.path.empty()) {
                handle.path.back() = changes.name;
            }
        });
}

void MountedFile::create(const NewFile& what, Reply<Opened> reply) {
    ask<Opened>(
        reply, false,
        [what](Client& client, Fid fid, const auto& then) {
            return client.create(fid, what, then);
        },
        [what](FileHandle& handle, Opened& opened) {
            handle.path.push_back(what.name);
            handle.qids.push_back({});
            handle.open = true;
            handle.mode = what.open;
            handle.only_here = true;
            opened.qid = handle.translate(opened.qid);
        });
}

void MountedFile::remove(Reply<Done> reply) {
    ask<Done>(reply, false,
              [handle = handle_](Client& client, Fid fid,
                                 const FileHandle::Callback<Done>& then) -> Client::OperationPtr {
                  client.remove(fid, [handle, then](base::Result<Done> done) {
                      // The fid is gone unless the instance never got the request.
                      if (done || done.error().code != "not-sent") {
                          handle->only_here = true;
                      }
                      then(std::move(done));
                  });
                  handle->forget_fid();
                  return nullptr;
              });
}

void MountedFile::clunk(Reply<Done> reply) {
    if (!handle_->has_fid()) {
        return reply(Done{});
    }
    Client& client = handle_->client();
    const Fid fid = handle_->fid();
    handle_->forget_fid();
    if (!handle_->only_here && !handle_->mode.write) {
        client.clunk(fid);  // it can't fail to store anything, so the user needn't wait
        return reply(Done{});
    }
    client.clunk(fid, [reply](base::Result<Done> done) {
        const bool lost = !done && is_of_connection(done.error());
        reply(lost ? base::Result<Done>(Done{}) : std::move(done));
    });
}

void MountedFile::sync(Reply<Done> reply) {
    ask<Done>(reply, false,
              [](Client& client, Fid fid, const auto& then) { return client.sync(fid, then); });
}

void MountedFile::linux_request(const Message& request, File* second, Reply<LinuxAnswer> reply) {
    auto* other = dynamic_cast<MountedFile*>(second);
    if (second != nullptr && (other == nullptr || other->handle_->service != handle_->service)) {
        return reply(error("EOPNOTSUPP", "the files belong to different services"));
    }
    const std::shared_ptr<FileHandle> to = other == nullptr ? nullptr : other->handle_;
    const auto bytes = std::make_shared<base::Bytes>();
    append_message(*bytes, request, Dialect::linux);
    const auto call =
        [handle = handle_, to, bytes](
            Client& client, Fid fid,
            const Client::Callback<Client::LinuxAnswer>& then) -> Client::OperationPtr {
        Message message = *read_message(*bytes, Dialect::linux);
        message.fid = fid;
        if (to != nullptr && (!to->has_fid() || to->backend() != handle->backend())) {
            then(error("EOPNOTSUPP", "the files are at different instances"));
            return nullptr;
        }
        if (to != nullptr) {
            message.newfid = to->path == handle->path ? fid : to->fid();
        }
        const bool plain = client.dialect() == Dialect::plain;
        if (!plain || message.type != Type::trename || handle->path.empty()) {
            return client.linux_request(message, then);
        }
        if (Names(handle->path.begin(), handle->path.end() - 1) != to->path) {
            then(error("EOPNOTSUPP", "9P2000 renames within a directory only"));
            return nullptr;
        }
        return client.rename(fid, no_fid, std::string(message.name),
                             [then](const base::Result<Done>& done) {
                                 if (!done) {
                                     return then(done.error());
                                 }
                                 then(Client::LinuxAnswer{});
                             });
    };
    const auto answered = [handle = handle_, to, bytes,
                           reply](base::Result<Client::LinuxAnswer> done) {
        if (!done) {
            return reply(done.error());
        }
        const Message asked = *read_message(*bytes, Dialect::linux);
        const auto qid_at = [&](const Names& path, std::uint64_t instance, const Qid& theirs) {
            return handle->mounts.qids_.of(handle->service->name, path, path.size(), instance,
                                           theirs);
        };
        if (asked.type == Type::trename && !handle->path.empty()) {
            handle->path = to->path;
            handle->path.emplace_back(asked.name);
            handle->qids = to->qids;
            handle->qids.push_back(qid_at(handle->path, 0, {}));
        }
        if (asked.type == Type::tmkdir || asked.type == Type::tsymlink ||
            asked.type == Type::tmknod) {
            Names path = handle->path;
            path.emplace_back(asked.name);
            Qid& qid = done->answer.message.qid;
            qid = qid_at(path, handle->backend()->id(), qid);
        }
        if (done->fid != no_fid) {
            const std::shared_ptr<FileHandle> attribute = handle->child({});
            attribute->only_here = true;
            attribute->set_fid(handle->backend(), done->fid);
            done->answer.file = std::make_unique<MountedFile>(attribute);
        }
        reply(std::move(done->answer));
    };
    const bool repeatable = request.type == Type::tstatfs || request.type == Type::treadlink ||
                            request.type == Type::tgetlock || request.type == Type::txattrwalk;
    const FileHandle::RequestPtr pending = request_for(handle_, reply);
    if (to == nullptr) {
        return handle_->ask<Client::LinuxAnswer>(pending, repeatable, call, answered);
    }
    to->find(pending, [handle = handle_, pending, call, answered](const base::Result<Done>& found) {
        if (!found) {
            return answered(found.error());
        }
        handle->ask<Client::LinuxAnswer>(pending, false, call, answered);
    });
}

}  // namespace jetway::mounts
