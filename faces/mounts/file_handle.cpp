#include "faces/mounts/file_handle.h"

#include <algorithm>
#include <utility>

namespace jetway::mounts {

FileHandle::FileHandle(Mounts& of, std::shared_ptr<Mounts::Service> which, std::uint64_t only,
                       User who, Mounts::Parent above)
    : mounts(of),
      service(std::move(which)),
      instance(only),
      user(std::move(who)),
      parent(std::move(above)) {}

void FileHandle::close() {
    closed_ = true;
    finding_ = false;
    for (const std::function<void()>& next : std::exchange(waiting_, {})) {
        next();
    }
    for (const std::weak_ptr<Request>& each : std::exchange(requests_, {})) {
        if (const RequestPtr request = each.lock()) {
            cancel(request);
        }
    }
    clunk_fid();
    backend_ = nullptr;
}

std::shared_ptr<FileHandle> FileHandle::child(const File::Names& names) const {
    auto to = std::make_shared<FileHandle>(mounts, service, instance, user, parent);
    to->path = path;
    to->path.insert(to->path.end(), names.begin(), names.end());
    to->qids = qids;
    to->checked = path.size();
    if (!path.empty()) {  // a walk from the root may go to any instance
        to->backend_ = backend_;
        to->origin_ = weak_from_this();
    }
    return to;
}

std::shared_ptr<FileHandle> FileHandle::ancestor(std::size_t depth) const {
    auto to = std::make_shared<FileHandle>(mounts, service, instance, user, parent);
    to->path.assign(path.begin(), path.begin() + static_cast<std::ptrdiff_t>(depth));
    to->qids.assign(qids.begin(), qids.begin() + static_cast<std::ptrdiff_t>(depth));
    if (depth > 0) {
        to->backend_ = backend_;
    }
    return to;
}

Qid FileHandle::qid() const {
    return path.empty() || qids.size() < path.size() ? mounts.qids_.root(service->name)
                                                     : qids.back();
}

Qid FileHandle::translate(const Qid& theirs) {
    if (path.empty()) {
        return mounts.qids_.root(service->name);
    }
    const Qid ours = mounts.qids_.of(service->name, path, path.size(), backend_->id(), theirs);
    if (qids.size() == path.size()) {
        qids.back() = ours;
    }
    return ours;
}

Qid FileHandle::translate_entry(const std::string& name, const Qid& theirs) {
    path.push_back(name);
    const Qid ours = mounts.qids_.of(service->name, path, path.size(), backend_->id(), theirs);
    path.pop_back();
    return ours;
}

FileHandle::RequestPtr FileHandle::new_request() {
    std::erase_if(requests_, [](const auto& each) { return each.expired(); });
    auto request = std::make_shared<Request>();
    requests_.push_back(request);
    return request;
}

void FileHandle::cancel(const RequestPtr& request) {
    if (std::exchange(request->cancelled, true)) {
        return;
    }
    if (request->operation != nullptr && request->backend->epoch() == request->epoch &&
        request->backend->client() != nullptr) {
        return request->backend->client()->cancel(request->operation);
    }
    if (const auto on_cancel = std::exchange(request->on_cancel, nullptr)) {
        on_cancel();
    }
}

bool FileHandle::has_fid() const {
    return fid_ != no_fid && backend_->epoch() == epoch_ && backend_->client() != nullptr;
}

void FileHandle::set_fid(const std::shared_ptr<Backend>& backend, Fid fid) {
    clunk_fid();
    backend_ = backend;
    epoch_ = backend->epoch();
    fid_ = fid;
    had_fid_ = true;
    backend->use();
}

void FileHandle::forget_fid() {
    if (std::exchange(fid_, no_fid) != no_fid) {
        backend_->unuse();
    }
}

void FileHandle::clunk_fid() {
    if (has_fid()) {
        client().clunk(fid_);
    }
    forget_fid();
}

std::shared_ptr<Backend> FileHandle::choose(const RequestPtr& request) {
    const std::vector<std::uint64_t>& failed = request->failed_at;
    const auto tried = [&failed](const Backend& backend) {
        return std::find(failed.begin(), failed.end(), backend.id()) != failed.end();
    };
    if (instance != 0) {
        std::shared_ptr<Backend> only = service->by_id(instance);
        return only == nullptr || tried(*only) ? nullptr : only;
    }
    if (backend_ != nullptr && backend_->usable() && !tried(*backend_)) {
        return backend_;
    }
    return service->choose(failed, user);
}

// When an instance is lost, several requests for the file may need a new one. The first request
// finds it, and the others wait for that.
void FileHandle::find(const RequestPtr& request, const Callback<Done>& then) {
    if (has_fid()) {
        return find_now(request, then);
    }
    if (finding_) {
        waiting_.push_back(
            [self = shared_from_this(), request, then] { self->find(request, then); });
        return;
    }
    finding_ = true;
    find_now(request, [self = shared_from_this(), then](const base::Result<Done>& found) {
        self->finding_ = false;
        then(found);
        for (const std::function<void()>& next : std::exchange(self->waiting_, {})) {
            next();
        }
    });
}

void FileHandle::find_now(const RequestPtr& request, const Callback<Done>& then) {
    if (request->cancelled || closed_) {
        return then(error("EINTR"));
    }
    if (service->gone) {
        return then(error("EIDRM"));
    }
    if (has_fid()) {
        return then(Done{});
    }
    if (had_fid_ && only_here) {
        return then(error("EIO", "the connection to the file's instance was lost"));
    }
    const std::shared_ptr<Backend> backend = choose(request);
    if (backend == nullptr) {
        return then(error("EHOSTUNREACH",
                          request->failed_at.empty()
                              ? "no-instance: no healthy instance of " + service->name
                              : "no-instance: no instance of " + service->name + " answered"));
    }
    const std::shared_ptr<const FileHandle> origin = origin_.lock();
    if (origin != nullptr && origin->has_fid() && origin->backend_ == backend && !origin->open) {
        return walk_from(request, backend, origin->fid_, origin->path.size(), then);
    }
    backend->root(user, [self = shared_from_this(), request, backend,
                         then](const base::Result<Client::Root>& root) {
        if (!root) {
            return self->find_elsewhere(request, backend, root.error(), then);
        }
        self->walk_from(request, backend, root->fid, 0, then);
    });
}

// Walks the rest of the path from a fid that refers to its first `done` names.
void FileHandle::walk_from(const RequestPtr& request, const std::shared_ptr<Backend>& backend,
                           Fid from, std::size_t done, const Callback<Done>& then) {
    if (request->cancelled || closed_) {
        return then(error("EINTR"));
    }
    if (backend->client() == nullptr) {
        return find_elsewhere(request, backend, {"not-sent", {}}, then);
    }
    const File::Names names(path.begin() + static_cast<std::ptrdiff_t>(done), path.end());
    start<Client::Found>(
        request, backend,
        [&](const auto& walked) { return backend->client()->walk(from, names, walked); },
        [self = shared_from_this(), request, backend, done,
         then](const base::Result<Client::Found>& found) {
            self->on_walked(request, backend, done, found, then);
        });
}

void FileHandle::on_walked(const RequestPtr& request, const std::shared_ptr<Backend>& backend,
                           std::size_t done, const base::Result<Client::Found>& found,
                           const Callback<Done>& then) {
    if (!found) {
        return find_elsewhere(request, backend, found.error(), then);
    }
    if (closed_) {
        if (found->fid != no_fid) {
            backend->client()->clunk(found->fid);
        }
        return then(error("EINTR"));
    }
    if (found->fid == no_fid && had_fid_) {
        return then(error("ENOENT"));  // this instance doesn't have the file
    }
    qids.resize(std::min(qids.size(), done));
    for (std::size_t i = 0; i < found->qids.size(); ++i) {
        qids.push_back(
            mounts.qids_.of(service->name, path, done + i + 1, backend->id(), found->qids[i]));
    }
    if (found->fid == no_fid) {
        return then(Done{});
    }
    set_fid(backend, found->fid);
    if (open) {
        return open_again(request, then);
    }
    then(Done{});
}

void FileHandle::open_again(const RequestPtr& request, const Callback<Done>& then) {
    OpenMode again = mode;
    again.truncate = false;
    again.remove_on_clunk = false;
    client().open(fid_, again,
                  [self = shared_from_this(), request, backend = backend_,
                   then](const base::Result<Opened>& opened) {
                      if (!opened) {
                          self->clunk_fid();
                          return self->find_elsewhere(request, backend, opened.error(), then);
                      }
                      then(Done{});
                  });
}

void FileHandle::note_failure(const RequestPtr& request, const std::shared_ptr<Backend>& backend) {
    clunk_fid();
    request->failed_at.push_back(backend->id());
}

// Tries another instance, unless this one has answered. An error is an answer too.
void FileHandle::find_elsewhere(const RequestPtr& request, const std::shared_ptr<Backend>& backend,
                                const base::Error& why, const Callback<Done>& then) {
    if (why.code == "ETIMEDOUT") {
        backend->on_timeout();
    }
    if (!is_of_connection(why)) {
        return then(why);
    }
    note_failure(request, backend);
    find_now(request, then);
}

}  // namespace jetway::mounts
