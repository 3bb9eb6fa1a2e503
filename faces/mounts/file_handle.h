// FileHandle: a file of a 9P service: its path, and the fid that it has at one of the instances.
//
//     no fid --a request needs one--> a fid at an instance --the connection ends--> no fid
//
// It promises to find the file again when an instance is lost: at the same instance or at another
// one, opened as it was. That would be wrong for a file that was created, truncated or written to
// (`only_here`); requests for those fail with EIO.
//
// It outlives its File while requests are under way, and clunks the fids that they still create.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "faces/mounts/backend.h"
#include "faces/mounts/mount.h"
#include "protocols/ninep/file.h"

namespace jetway::mounts {

class FileHandle : public std::enable_shared_from_this<FileHandle> {
public:
    template <typename Value>
    using Callback = Client::Callback<Value>;

    // A user's request. It may be tried at several instances.
    struct Request {
        std::vector<std::uint64_t> failed_at;  // ids of instances
        bool cancelled = false;
        std::function<void()> on_cancel;  // called if `operation` can't be cancelled
        // The operation that an instance is carrying out for it now.
        std::shared_ptr<Backend> backend;
        std::uint64_t epoch = 0;
        Client::OperationPtr operation;
        std::uint64_t step = 0;  // tells the answer of this operation from earlier ones
    };
    using RequestPtr = std::shared_ptr<Request>;

    FileHandle(Mounts& mounts, std::shared_ptr<Mounts::Service> service, std::uint64_t instance,
               User user, Mounts::Parent parent);

    // The File is gone: cancels its requests and clunks the fid.
    void close();

    // A handle for a path from here; without names, for the same file.
    std::shared_ptr<FileHandle> child(const File::Names& names) const;
    // A handle for the first `depth` names of the path.
    std::shared_ptr<FileHandle> ancestor(std::size_t depth) const;

    Qid qid() const;
    RequestPtr new_request();
    void cancel(const RequestPtr& request);

    // Makes sure that there is a fid at an instance, open if it was. If the path doesn't exist
    // there, has_fid() is false after it, and `qids` has the names that do.
    void find(const RequestPtr& request, const Callback<Done>& then);
    bool has_fid() const;
    Client& client() { return *backend_->client(); }
    const std::shared_ptr<Backend>& backend() const { return backend_; }
    Fid fid() const { return fid_; }
    // For a caller that ends the fid itself.
    void forget_fid();
    void set_fid(const std::shared_ptr<Backend>& backend, Fid fid);
    // Turns the instance's qid for this file, or for an entry of this directory, into the qid that
    // users see.
    Qid translate(const Qid& theirs);
    Qid translate_entry(const std::string& name, const Qid& theirs);

    // Finds the file and runs `call` on it at the instance. If the connection fails, it tries
    // another instance, except when the call isn't `repeatable` and may have been carried out.
    template <typename Value>
    using Call = std::function<Client::OperationPtr(Client&, Fid, const Callback<Value>&)>;
    template <typename Value>
    void ask(const RequestPtr& request, bool repeatable, const Call<Value>& call,
             const Callback<Value>& then);

    Mounts& mounts;
    const std::shared_ptr<Mounts::Service> service;
    const std::uint64_t instance;  // the only one to use, by its id; 0: any
    const User user;
    const Mounts::Parent parent;
    File::Names path;         // below the service
    std::vector<Qid> qids;    // as users see them, for each name that is known to exist
    std::size_t checked = 0;  // names that existed before this handle was made
    bool open = false;
    OpenMode mode;
    bool only_here = false;  // no other instance can have the same file

private:
    template <typename Value, typename Start>
    static void start(const RequestPtr& request, const std::shared_ptr<Backend>& backend,
                      Start call, const Callback<Value>& then);
    void find_now(const RequestPtr& request, const Callback<Done>& then);
    std::shared_ptr<Backend> choose(const RequestPtr& request);
    void walk_from(const RequestPtr& request, const std::shared_ptr<Backend>& backend, Fid from,
                   std::size_t done, const Callback<Done>& then);
    void on_walked(const RequestPtr& request, const std::shared_ptr<Backend>& backend,
                   std::size_t done, const base::Result<Client::Found>& found,
                   const Callback<Done>& then);
    void open_again(const RequestPtr& request, const Callback<Done>& then);
    void find_elsewhere(const RequestPtr& request, const std::shared_ptr<Backend>& backend,
                        const base::Error& why, const Callback<Done>& then);
    void note_failure(const RequestPtr& request, const std::shared_ptr<Backend>& backend);
    void clunk_fid();

    std::shared_ptr<Backend> backend_;  // where the fid is, or was last
    std::uint64_t epoch_ = 0;
    Fid fid_ = no_fid;
    bool had_fid_ = false;
    bool finding_ = false;
    std::vector<std::function<void()>> waiting_;  // requests that wait until the file is found
    bool closed_ = false;
    std::weak_ptr<const FileHandle> origin_;  // the handle where the walk to this one began
    std::vector<std::weak_ptr<Request>> requests_;
};

// Starts an operation at an instance, and keeps it in the request while it is under way.
template <typename Value, typename Start>
void FileHandle::start(const RequestPtr& request, const std::shared_ptr<Backend>& backend,
                       Start call, const Callback<Value>& then) {
    const std::uint64_t step = ++request->step;
    request->backend = backend;
    request->epoch = backend->epoch();
    const Client::OperationPtr operation =
        call(Callback<Value>([request, step, then](base::Result<Value> value) {
            if (request->step == step) {
                ++request->step;
                request->operation = nullptr;
            }
            then(std::move(value));
        }));
    if (request->step == step) {
        request->operation = operation;
    }
}

template <typename Value>
void FileHandle::ask(const RequestPtr& request, bool repeatable, const Call<Value>& call,
                     const Callback<Value>& then) {
    find(request, [self = shared_from_this(), request, repeatable, call,
                   then](const base::Result<Done>& found) {
        if (!found || !self->has_fid()) {
            return then(found ? error("ENOENT") : found.error());
        }
        const std::shared_ptr<Backend> backend = self->backend_;
        const auto answered = [self, request, repeatable, call, then,
                               backend](base::Result<Value> value) {
            if (self->closed_) {
                return then(error("EINTR"));
            }
            if (value) {
                return then(std::move(value));
            }
            const base::Error why = value.error();
            if (why.code == "ETIMEDOUT") {
                backend->on_timeout();
            }
            if (!is_of_connection(why)) {
                return then(why);
            }
            if (why.code == "unanswered" && !repeatable) {
                return then(error("EIO"));
            }
            if (self->only_here) {
                return then(error("EIO", why.detail));
            }
            self->note_failure(request, backend);
            self->ask(request, repeatable, call, then);
        };
        start<Value>(
            request, backend,
            [&](const Callback<Value>& done) { return call(self->client(), self->fid_, done); },
            answered);
    });
}

}  // namespace jetway::mounts
