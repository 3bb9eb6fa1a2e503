#include "faces/svc/local_files.h"

#include <algorithm>

#include "protocols/ninep/translate.h"

namespace jetway::svc {

bool LocalFile::removed() {
    const Path& path = at_.path;
    const bool below_route = path.size() > 2 && path[0] == "route" && path[1] == "service";
    if (path.empty() || (path[0] == "route" && !below_route)) {
        return false;
    }
    return tree().service(below_route ? path[2] : path[0]) == nullptr;
}

void LocalFile::walk(const Names& names, Reply<Walked> reply) {
    Path path = at_.path;
    if (names.empty()) {
        std::unique_ptr<File> same = tree().find(path, at_.client, at_.user);
        return reply(same != nullptr ? base::Result<Walked>(Walked{{}, std::move(same)})
                                     : error(removed() ? "EIDRM" : "ENOENT"));
    }
    Walked walked;
    for (std::size_t i = 0; i < names.size(); ++i) {
        if (i > 0 && !walked.qids.back().is_directory()) {
            walked.file = nullptr;
            break;
        }
        if (names[i] != "..") {
            path.push_back(names[i]);
        } else if (!path.empty()) {
            path.pop_back();
        }
        walked.file = tree().find(path, at_.client, at_.user);
        if (walked.file == nullptr) {
            break;
        }
        walked.qids.push_back(walked.file->qid());
        if (dynamic_cast<LocalFile*>(walked.file.get()) == nullptr && i + 1 < names.size()) {
            // The other names are below a 9P service.
            const Names rest(names.begin() + static_cast<std::ptrdiff_t>(i) + 1, names.end());
            const std::shared_ptr<File> root = std::move(walked.file);
            const auto join = [root, reply, qids = walked.qids](base::Result<Walked> below) {
                Walked all{qids, nullptr};
                if (below) {
                    all.qids.insert(all.qids.end(), below->qids.begin(), below->qids.end());
                    all.file = std::move(below->file);
                } else if (below.error().code != "ENOENT") {
                    return reply(below.error());
                }
                reply(std::move(all));
            };
            return root->walk(rest, Reply<Walked>(reply.request(), join));
        }
    }
    reply(walked.qids.empty() ? base::Result<Walked>(error("ENOENT")) : std::move(walked));
}

void LocalFile::open(const OpenMode& mode, Reply<Opened> reply) {
    const bool readable = (permissions_ & 0444U) != 0;
    const bool writable = (permissions_ & 0222U) != 0;
    if ((mode.read && !readable) || ((mode.write || mode.truncate) && !writable) ||
        (mode.execute && !is_directory()) || mode.remove_on_clunk) {
        return reply(error("EACCES"));
    }
    if (removed()) {
        return reply(error("EIDRM"));
    }
    if (const base::Result<void> begun = begin(mode); !begun) {
        return reply(begun.error());
    }
    reply(Opened{qid(), 0});
}

void LocalFile::stat(Reply<FileInfo> reply) {
    const RouterAccess& router = tree().router();
    FileInfo info;
    info.qid = qid();
    info.mode = permissions_ | (is_directory() ? s_ifdir : s_ifreg);
    info.name = at_.path.empty() ? "/" : at_.path.back();
    info.owner = owner_name(router.uid);
    info.group = owner_name(router.gid);
    info.uid = router.uid;
    info.gid = router.gid;
    info.size = length();
    info.blocks = (info.size + 511) / 512;
    info.nlink = is_directory() ? 2 : 1;
    info.atime.seconds = info.mtime.seconds = info.ctime.seconds = router.started;
    reply(std::move(info));
}

void LocalFile::change(const Changes& changes, Reply<Done> reply) {
    if ((permissions_ & 0222U) == 0 || !changes.truncates_only()) {
        return reply(error("EACCES"));
    }
    reply(Done{});
}

void LocalFile::linux_request(const Message& request, File* second, Reply<LinuxAnswer> reply) {
    if (request.type != Type::tstatfs) {
        return File::linux_request(request, second, std::move(reply));
    }
    LinuxAnswer answer;
    answer.message.file_system = unknown_file_system();
    reply(std::move(answer));
}

bool LocalFile::keep(std::size_t bytes) {
    const bool room = client().owner->take(client().owner->bytes, bytes);
    kept_ += room ? bytes : 0;
    return room;
}

base::Result<void> DirectoryFile::begin(const OpenMode& /*mode*/) {
    return tree().in_time_of(client(), [this]() -> base::Result<void> {
        std::vector<std::string> names = {".", ".."};
        std::size_t bytes = 0;
        for (std::string& name : tree().list(at().path, client())) {
            bytes += sizeof(name) + name.size();
            names.push_back(std::move(name));
        }
        if (!keep(bytes)) {
            return error("EAGAIN", "too many folders are open: close some");
        }
        names_ = std::move(names);
        return {};
    });
}

void DirectoryFile::read_directory(const DirectoryRead& what, Reply<Entries> reply) {
    constexpr std::size_t least_entry = 24;  // bytes in the answer
    constexpr std::size_t dots = 2;
    const std::size_t most = std::clamp<std::size_t>(what.bytes / least_entry, 1, 64);
    Entries entries;
    std::size_t i = std::min<std::uint64_t>(what.cookie, names_.size());
    i = what.with_info ? std::max(i, dots) : i;
    for (; i < names_.size() && entries.size() < most; ++i) {
        Path path = at().path;
        if (names_[i] == ".." && !path.empty()) {
            path.pop_back();
        } else if (i >= dots) {
            path.push_back(names_[i]);
        }
        const std::unique_ptr<File> file = tree().find(path, at().client, at().user);
        if (file == nullptr) {
            continue;  // it was removed after the open
        }
        DirectoryEntry entry;
        entry.name = names_[i];
        entry.qid = file->qid();
        entry.type = entry_type(entry.qid);
        entry.next = i + 1;
        if (what.with_info) {
            // Local files and the roots of 9P services answer at once.
            const auto info = std::make_shared<FileInfo>();
            file->stat(Reply<FileInfo>(reply.request(), [info](base::Result<FileInfo> found) {
                if (found) {
                    *info = std::move(*found);
                }
            }));
            entry.info = std::move(*info);
            entry.info.name = entry.name;
        }
        entries.push_back(std::move(entry));
    }
    reply(std::move(entries));
}

base::Bytes part_of(std::string_view text, std::uint64_t offset, std::uint32_t count) {
    const std::string_view part = text.substr(std::min<std::uint64_t>(offset, text.size()), count);
    return {part.begin(), part.end()};
}

base::Result<std::string> TextFile::make() {
    return tree().in_time_of(client(), [this] { return make_(at()); });
}

base::Result<void> TextFile::begin(const OpenMode& mode) {
    if (mode.read) {
        base::Result<std::string> text = make();
        if (!text) {
            return text.error();
        }
        if (!keep(text->size())) {
            return error("EAGAIN", "too many files are open: close some");
        }
        text_ = std::move(*text);
    }
    return {};
}

std::uint64_t TextFile::length() {
    if (text_) {
        return text_->size();
    }
    const base::Result<std::string> text = make();
    return text ? text->size() : 0;
}

void TextFile::read(std::uint64_t offset, std::uint32_t count, Reply<base::Bytes> reply) {
    if (removed()) {
        return reply(error("EIDRM"));
    }
    reply(part_of(*text_, offset, count));
}

}  // namespace jetway::svc
