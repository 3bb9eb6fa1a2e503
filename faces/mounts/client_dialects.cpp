// The part of Client for calls that are one message in one dialect, but several messages or
// impossible in the other: changes, renames, new directories, and the messages that only 9P2000.L
// has.
#include "faces/mounts/client.h"
#include "protocols/ninep/errors.h"
#include "protocols/ninep/translate.h"

namespace jetway::mounts {

namespace {

Client::LinuxAnswer answer_with(const Message& message) {
    Client::LinuxAnswer answer;
    answer.answer.message = message;
    return answer;
}

// Turns Done into an answer of that type.
Client::Callback<Done> done_as(Type type, const Client::Callback<Client::LinuxAnswer>& then) {
    return [type, then](const base::Result<Done>& done) {
        if (!done) {
            return then(done.error());
        }
        then(answer_with(request_of(type, no_fid)));
    };
}

}  // namespace

Client::OperationPtr Client::change(Fid fid, const Changes& changes, const Callback<Done>& then) {
    const OperationPtr operation = begin();
    if (dialect() == Dialect::linux) {
        const bool group_unknown = changes.has(set_gid) && changes.gid == nobody &&
                                   changes.group != std::to_string(nobody);
        if (!changes.name.empty() || group_unknown) {
            then(!changes.name.empty()
                     ? error("EINVAL")
                     : error("EPERM", "no number is known for the group " + changes.group));
            return operation;
        }
        Message request = request_of(Type::tsetattr, fid);
        request.new_attributes = changes;
        return send(operation, request, then);
    }
    if (changes.has(set_uid)) {
        then(error("EPERM", "9P2000 can't change the owner of a file"));
        return operation;
    }
    Message request = request_of(Type::twstat, fid);
    request.stat = to_wstat(changes);
    if (!changes.has(set_mode)) {
        return send(operation, request, then);
    }
    // The mode's bits above the permissions must keep their values.
    return send<Done>(operation, request_of(Type::tstat, fid), then,
                      [this, operation, fid, changes, then](const Message& answer) {
                          Message change = request_of(Type::twstat, fid);
                          change.stat = to_wstat(changes);
                          change.stat.mode = (answer.stat.mode & ~0777U) | (changes.mode & 0777U);
                          send(operation, change, then);
                      });
}

Client::OperationPtr Client::rename(Fid fid, Fid parent, const std::string& name,
                                    const Callback<Done>& then, const OperationPtr& operation) {
    const bool linux = dialect() == Dialect::linux;
    Changes changes;
    changes.name = name;
    Message request = request_of(linux ? Type::trename : Type::twstat, fid);
    request.newfid = parent;
    request.name = name;
    request.stat = to_wstat(changes);
    return send(operation, request, then);
}

// 9P2000 opens a directory that it creates. Tmkdir doesn't, and leaves the fid at the parent.
Client::OperationPtr Client::create_directory(Fid fid, const NewFile& what,
                                              const Callback<Opened>& then) {
    const OperationPtr operation = begin();
    const auto open_it = [this, operation, fid, what, then](const Message& walked) {
        if (walked.qids.count != 1) {
            return then(error("ENOENT"));
        }
        open(fid, what.open, then, operation);
    };
    Message make = request_of(Type::tmkdir, fid);
    make.name = what.name;
    make.perm = what.mode & 07777U;
    make.gid = what.gid;
    return send<Opened>(operation, make, then,
                        [this, operation, fid, name = what.name, then, open_it](const Message&) {
                            Message walk = request_of(Type::twalk, fid);
                            walk.newfid = fid;
                            walk.names.push_back(name);
                            send<Opened>(operation, walk, then, open_it);
                        });
}

Client::OperationPtr Client::linux_request(const Message& request,
                                           const Callback<LinuxAnswer>& then) {
    if (dialect() == Dialect::plain) {
        return linux_request_in_plain(request, then);
    }
    Message ours = request;
    Fid made = no_fid;
    if (request.type == Type::txattrwalk) {
        const base::Result<Fid> fid = new_fid();
        if (!fid) {
            then(fid.error());
            return begin();
        }
        ours.newfid = made = *fid;
    }
    return send<LinuxAnswer>(begin(), ours, then, [then, made](const Message& message) {
        LinuxAnswer answer;
        answer.fid = made;
        append_message(answer.answer.bytes, message, Dialect::linux);
        answer.answer.message = *read_message(answer.answer.bytes, Dialect::linux);
        then(std::move(answer));
    });
}

Client::OperationPtr Client::linux_request_in_plain(const Message& request,
                                                    const Callback<LinuxAnswer>& then) {
    const OperationPtr operation = begin();
    const std::string name(request.name);
    switch (request.type) {
        case Type::tstatfs: {
            Message answer = request_of(Type::rstatfs, no_fid);
            answer.file_system = unknown_file_system();
            then(answer_with(answer));
            return operation;
        }
        case Type::tmkdir:
            // On a copy of the fid, which will refer to the new directory.
            return with_entry<LinuxAnswer>(
                operation, request.fid, {}, then,
                [this, operation, name, perm = request.perm](Fid copy,
                                                             const Callback<LinuxAnswer>& done) {
                    Message create = request_of(Type::tcreate, copy);
                    create.name = name;
                    create.perm = (perm & 0777U) | dm_dir;
                    send<LinuxAnswer>(operation, create, done, [done](const Message& created) {
                        Message answer = request_of(Type::rmkdir, no_fid);
                        answer.qid = created.qid;
                        done(answer_with(answer));
                    });
                });
        case Type::tunlinkat:
            return unlink_in_plain(request, then);
        case Type::trenameat:
            if (request.fid != request.newfid) {
                then(error("EOPNOTSUPP", "9P2000 renames within a directory only"));
                return operation;
            }
            return with_entry<LinuxAnswer>(operation, request.fid, {name}, then,
                                           [this, operation, fresh = std::string(request.name2)](
                                               Fid entry, const Callback<LinuxAnswer>& done) {
                                               rename(entry, no_fid, fresh,
                                                      done_as(Type::rrenameat, done), operation);
                                           });
        default:
            then(error("EOPNOTSUPP"));
            return operation;
    }
}

Client::OperationPtr Client::unlink_in_plain(const Message& request,
                                             const Callback<LinuxAnswer>& then) {
    constexpr std::uint32_t at_removedir = 0x200;
    const bool directory = (request.flags & at_removedir) != 0;
    return walk(request.fid, {std::string(request.name)},
                [this, then, directory](const base::Result<Found>& found) {
                    if (!found || found->fid == no_fid) {
                        return then(found ? error("ENOENT") : found.error());
                    }
                    if (found->qids.back().is_directory() != directory) {
                        clunk(found->fid);
                        return then(error(directory ? "ENOTDIR" : "EISDIR"));
                    }
                    remove(found->fid, done_as(Type::runlinkat, then));
                });
}

}  // namespace jetway::mounts
