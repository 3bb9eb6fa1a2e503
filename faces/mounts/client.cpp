#include "faces/mounts/client.h"

#include <algorithm>
#include <utility>

#include "faces/mounts/entries.h"
#include "protocols/ninep/errors.h"
#include "protocols/ninep/translate.h"

namespace jetway::mounts {

namespace {

constexpr std::uint32_t o_creat = 0100;            // of 9P2000.L
constexpr std::uint64_t basic_attributes = 0x7ff;  // Tgetattr: all but btime, gen, data_version
constexpr int most_empty_reads = 16;               // of a directory, without a name in them

}  // namespace

Client::Client(const ConnectionOptions& options, std::size_t most_fids)
    : connection_(options), most_fids_(most_fids) {
    connection_.on_fid(
        [this](Fid fid, bool exists, bool awaited) { on_fid(fid, exists, awaited); });
}

base::Result<Fid> Client::new_fid() {
    if (free_.empty()) {
        if (fids_.size() >= most_fids_) {
            return base::Error{"not-sent", "too many files are in use at the instance"};
        }
        free_.push_back(static_cast<Fid>(fids_.size()));
        fids_.emplace_back();
    }
    const Fid fid = free_.back();
    free_.pop_back();
    fids_[fid] = FidState{};
    return fid;
}

void Client::on_fid(Fid fid, bool exists, bool awaited) {
    if (!exists) {
        free_.push_back(fid);
    } else if (!awaited || fids_[fid].ending) {
        clunk(fid);
    }
}

void Client::cancel(const OperationPtr& operation) {
    if (operation != nullptr && !operation->cancelled) {
        operation->cancelled = true;
        connection_.cancel(operation->request);
    }
}

Client::OperationPtr Client::attach(const std::string& uname, std::uint32_t n_uname,
                                    const std::string& aname, const Callback<Root>& then) {
    const base::Result<Fid> fid = new_fid();
    if (!fid) {
        then(fid.error());
        return begin();
    }
    Message request = request_of(Type::tattach, *fid);
    request.uname = uname;
    request.n_uname = n_uname;
    request.aname = aname;
    return send<Root>(begin(), request, then, [then, fid = *fid](const Message& answer) {
        then(Root{fid, answer.qid});
    });
}

// A walk of any number of names. The first Twalk creates a fid, later ones move it.
struct Client::Walk {
    Fid from;
    File::Names names;
    Callback<Found> then;
    Found found;  // so far
};

Client::OperationPtr Client::walk(Fid fid, const File::Names& names, const Callback<Found>& then,
                                  const OperationPtr& operation) {
    walk_on(operation, std::make_shared<Walk>(Walk{fid, names, then, {}}));
    return operation;
}

void Client::walk_on(const OperationPtr& operation, const std::shared_ptr<Walk>& walk) {
    Found& found = walk->found;
    Message request = request_of(Type::twalk, found.fid);
    request.newfid = found.fid;
    const bool first = found.fid == no_fid;
    if (first) {
        if (operation->cancelled) {
            return walk->then(error("EINTR"));
        }
        const base::Result<Fid> made = new_fid();
        if (!made) {
            return walk->then(made.error());
        }
        request.fid = walk->from;
        request.newfid = *made;
    }
    const std::size_t done = found.qids.size();
    const std::size_t count = std::min(walk->names.size() - done, most_names);
    for (std::size_t i = 0; i < count; ++i) {
        request.names.push_back(walk->names[done + i]);
    }
    const auto answered = [this, operation, walk, first, count,
                           fid = request.newfid](const base::Result<const Message*>& answer) {
        Found& so_far = walk->found;
        if (!first && (!answer || (*answer)->qids.count < count)) {
            clunk(fid);
        }
        if (!answer) {
            const base::Error& why = answer.error();
            if (first || is_of_connection(why) || why.code == "EINTR" || why.code == "ETIMEDOUT") {
                return walk->then(why);
            }
            so_far.fid = no_fid;  // a name after the first 16 doesn't exist
            return walk->then(std::move(so_far));
        }
        so_far.qids.insert(so_far.qids.end(), (*answer)->qids.begin(), (*answer)->qids.end());
        so_far.fid = (*answer)->qids.count < count ? no_fid : fid;
        if (so_far.fid != no_fid && so_far.qids.size() < walk->names.size()) {
            return walk_on(operation, walk);
        }
        if (so_far.fid == no_fid && so_far.qids.empty()) {
            return walk->then(error("ENOENT"));
        }
        walk->then(std::move(so_far));
    };
    if (operation->cancelled) {
        return answered(base::Result<const Message*>(error("EINTR")));
    }
    operation->request = connection_.send(request, answered);
}

// Sends a request that opens the fid.
Client::OperationPtr Client::send_open(const OperationPtr& operation, const Message& request,
                                       const OpenMode& mode, const Callback<Opened>& then) {
    return send<Opened>(
        operation, request, then, [this, fid = request.fid, mode, then](const Message& answer) {
            fids_[fid].remove_on_clunk = dialect() == Dialect::linux && mode.remove_on_clunk;
            const std::uint32_t iounit = answer.iounit;
            then(Opened{answer.qid, iounit == 0 ? most_data() : std::min(iounit, most_data())});
        });
}

Client::OperationPtr Client::open(Fid fid, const OpenMode& mode, const Callback<Opened>& then,
                                  const OperationPtr& operation) {
    const bool linux = dialect() == Dialect::linux;
    Message request = request_of(linux ? Type::tlopen : Type::topen, fid);
    request.mode = plain_open(mode);
    request.flags = linux_open(mode);
    return send_open(operation, request, mode, then);
}

Client::OperationPtr Client::create(Fid fid, const NewFile& what, const Callback<Opened>& then) {
    const bool linux = dialect() == Dialect::linux;
    const bool directory = (what.mode & s_ifmt) == s_ifdir;
    if (linux && directory) {
        return create_directory(fid, what, then);
    }
    Message request = request_of(linux ? Type::tlcreate : Type::tcreate, fid);
    request.name = what.name;
    request.perm = linux ? what.mode & 07777U : (what.mode & 0777U) | (directory ? dm_dir : 0U);
    request.mode = plain_open(what.open);
    request.flags = linux_open(what.open) | o_creat;
    request.gid = what.gid;
    return send_open(begin(), request, what.open, then);
}

Client::OperationPtr Client::read(Fid fid, std::uint64_t offset, std::uint32_t count,
                                  const Callback<base::Bytes>& then) {
    Message request = request_of(Type::tread, fid);
    request.offset = offset;
    request.count = std::min(count, most_data());
    return send<base::Bytes>(begin(), request, then, [then](const Message& answer) {
        then(base::Bytes(answer.data.begin(), answer.data.end()));
    });
}

Client::OperationPtr Client::write(Fid fid, std::uint64_t offset, base::Bytes data,
                                   const Callback<std::uint32_t>& then) {
    const OperationPtr operation = begin();
    write_on(operation, fid, offset, std::make_shared<const base::Bytes>(std::move(data)), 0, then);
    return operation;
}

void Client::write_on(const OperationPtr& operation, Fid fid, std::uint64_t offset,
                      const std::shared_ptr<const base::Bytes>& data, std::size_t done,
                      const Callback<std::uint32_t>& then) {
    const std::size_t piece = std::min<std::size_t>(data->size() - done, most_data());
    Message request = request_of(Type::twrite, fid);
    request.offset = offset + done;
    request.data = base::ByteView(*data).subspan(done, piece);
    const Callback<std::uint32_t> failed = [then, done](base::Result<std::uint32_t> result) {
        then(done > 0 ? static_cast<std::uint32_t>(done) : std::move(result));
    };
    send<std::uint32_t>(
        operation, request, failed,
        [this, operation, fid, offset, data, done, piece, then](const Message& answer) {
            const std::size_t all = done + answer.count;
            if (answer.count < piece || all == data->size()) {
                return then(static_cast<std::uint32_t>(all));
            }
            write_on(operation, fid, offset, data, all, then);
        });
}

Client::OperationPtr Client::read_directory(Fid fid, std::uint64_t cookie,
                                            const Callback<Entries>& then) {
    const OperationPtr operation = begin();
    read_entries(operation, fid, cookie, 0, then);
    return operation;
}

// Reads on if an answer has only `.` and `..` in it, because that isn't the end.
void Client::read_entries(const OperationPtr& operation, Fid fid, std::uint64_t cookie,
                          int empty_reads, const Callback<Entries>& then) {
    const bool linux = dialect() == Dialect::linux;
    Message request = request_of(linux ? Type::treaddir : Type::tread, fid);
    request.offset = cookie;
    request.count = most_data();
    send<Entries>(operation, request, then,
                  [this, operation, fid, cookie, empty_reads, then, linux](const Message& answer) {
                      base::Result<ReadEntries> read = linux
                                                           ? entries_in_linux(answer.data, cookie)
                                                           : entries_in_plain(answer.data, cookie);
                      const bool empty = read && read->entries.empty() && !answer.data.empty();
                      if (empty && empty_reads < most_empty_reads) {
                          return read_entries(operation, fid, read->next, empty_reads + 1, then);
                      }
                      if (!read || empty) {
                          const base::Error why{"malformed", read ? "a directory without names"
                                                                  : read.error().detail};
                          connection_.end(why);
                          return then(base::Error{"unanswered", why.detail});
                      }
                      then(std::move(read->entries));
                  });
}

Client::OperationPtr Client::stat(Fid fid, const Callback<FileInfo>& then,
                                  const OperationPtr& operation) {
    const bool linux = dialect() == Dialect::linux;
    Message request = request_of(linux ? Type::tgetattr : Type::tstat, fid);
    request.mask = basic_attributes;
    return send<FileInfo>(operation, request, then, [then, linux](const Message& answer) {
        then(linux ? from_attributes(answer.attributes, "") : from_stat(answer.stat));
    });
}

Client::OperationPtr Client::stat_entry(Fid fid, const File::Names& names,
                                        const Callback<FileInfo>& then) {
    const OperationPtr operation = begin();
    return with_entry<FileInfo>(
        operation, fid, names, then,
        [this, operation, name = names.back()](Fid entry, const Callback<FileInfo>& done) {
            const auto add_name = [done, name](base::Result<FileInfo> info) {
                if (info) {
                    info->name = name;
                }
                done(std::move(info));
            };
            stat(entry, add_name, operation);
        });
}

Client::OperationPtr Client::sync(Fid fid, const Callback<Done>& then) {
    const bool linux = dialect() == Dialect::linux;
    Message request = request_of(linux ? Type::tfsync : Type::twstat, fid);
    request.stat = to_wstat(Changes{});
    return send(begin(), request, then);
}

void Client::end_fid(Type how, Fid fid, const Callback<Done>& then) {
    fids_[fid].ending = true;
    const auto answered = [then](const base::Result<const Message*>& answer) {
        then(answer ? base::Result<Done>(Done{}) : answer.error());
    };
    connection_.send(request_of(how, fid), answered, true);
}

void Client::clunk(Fid fid, const Callback<Done>& then) {
    end_fid(fids_[fid].remove_on_clunk ? Type::tremove : Type::tclunk, fid, then);
}

void Client::remove(Fid fid, const Callback<Done>& then) {
    end_fid(Type::tremove, fid, then);
}

}  // namespace jetway::mounts
