// Client: a 9P client on one connection. Its calls are those of a file system, in the types of
// protocols/ninep/file.h, for servers of both dialects.
//
// It promises to check what the server sends, and to free every fid: each belongs to the caller
// until clunk() or remove(). If a call that creates a fid is cancelled or times out, the Client
// clunks the fid itself. If 9P2000 has no message for a call, the Client takes several steps, or
// the call fails with EOPNOTSUPP.
//
// Errors are those of connection.h. An invalid answer ends the connection. Callbacks are called
// once, perhaps before the call returns, and must not destroy the Client. The caller chooses the
// server and has the socket.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "faces/mounts/connection.h"
#include "protocols/ninep/file.h"

namespace jetway::mounts {

class Client {
public:
    template <typename Value>
    using Callback = std::function<void(base::Result<Value>)>;

    // A call that is under way, for cancel(). It may consist of several requests.
    struct Operation {
        Connection::RequestId request = 0;
        bool cancelled = false;
    };
    using OperationPtr = std::shared_ptr<Operation>;

    struct Found {
        Fid fid = no_fid;  // no_fid unless all names were found
        std::vector<Qid> qids;
    };
    struct Root {
        Fid fid = no_fid;
        Qid qid;
    };

    explicit Client(const ConnectionOptions& options, std::size_t most_fids = 65'536);

    Connection& connection() { return connection_; }
    const Connection& connection() const { return connection_; }
    Dialect dialect() const { return connection_.dialect(); }
    // Bytes in one read or write.
    std::uint32_t most_data() const { return connection_.msize() - 24; }
    std::size_t fids() const { return fids_.size() - free_.size(); }

    // The call ends with EINTR, or with the result if that comes first.
    void cancel(const OperationPtr& operation);

    OperationPtr attach(const std::string& uname, std::uint32_t n_uname, const std::string& aname,
                        const Callback<Root>& then);
    // `fid` must not be open. There may be any number of names, but no `..`; without names the
    // result is a copy of the fid. Leave out `operation`, here and below: only this class uses it.
    OperationPtr walk(Fid fid, const File::Names& names, const Callback<Found>& then,
                      const OperationPtr& operation = begin());
    OperationPtr open(Fid fid, const OpenMode& mode, const Callback<Opened>& then,
                      const OperationPtr& operation = begin());
    // Reads at most most_data() bytes.
    OperationPtr read(Fid fid, std::uint64_t offset, std::uint32_t count,
                      const Callback<base::Bytes>& then);
    // Writes everything, unless the server takes less or fails after a part of it.
    OperationPtr write(Fid fid, std::uint64_t offset, base::Bytes data,
                       const Callback<std::uint32_t>& then);
    // The entries after `cookie`, which is 0 or the `next` of an entry; none at the end. `.` and
    // `..` are left out. Only 9P2000 servers give each entry's info.
    OperationPtr read_directory(Fid fid, std::uint64_t cookie, const Callback<Entries>& then);
    // The name is empty if the server speaks 9P2000.L.
    OperationPtr stat(Fid fid, const Callback<FileInfo>& then,
                      const OperationPtr& operation = begin());
    // The same for the file at the path `names` below `fid`, which must not be open. There must be
    // at least one name.
    OperationPtr stat_entry(Fid fid, const File::Names& names, const Callback<FileInfo>& then);
    // Use rename() to change the name: 9P2000.L can't do it here.
    OperationPtr change(Fid fid, const Changes& changes, const Callback<Done>& then);
    // `parent` must be the directory that the file is in.
    OperationPtr rename(Fid fid, Fid parent, const std::string& name, const Callback<Done>& then,
                        const OperationPtr& operation = begin());
    // Creates a file in the directory `fid`, which then refers to the new file, open.
    OperationPtr create(Fid fid, const NewFile& what, const Callback<Opened>& then);
    OperationPtr sync(Fid fid, const Callback<Done>& then);
    // See File::linux_request(). The fids in the message are this Client's. 9P2000 servers support
    // Tmkdir, Tunlinkat and Tstatfs, and Trenameat within a directory.
    struct LinuxAnswer {
        File::LinuxAnswer answer;
        Fid fid = no_fid;  // for Txattrwalk: the new fid
    };
    OperationPtr linux_request(const Message& request, const Callback<LinuxAnswer>& then);

    // The fid is free after these, even if they fail.
    void clunk(
        Fid fid, const Callback<Done>& then = [](const base::Result<Done>&) {});
    void remove(Fid fid, const Callback<Done>& then);

private:
    struct FidState {
        bool remove_on_clunk = false;
        bool ending = false;  // its clunk or remove was sent
    };
    struct Walk;

    static OperationPtr begin() { return std::make_shared<Operation>(); }
    base::Result<Fid> new_fid();
    void on_fid(Fid fid, bool exists, bool awaited);
    void end_fid(Type how, Fid fid, const Callback<Done>& then);

    // Sends the next request of an operation. An error goes to `then`, an answer to `on_answer`.
    template <typename Value, typename OnAnswer>
    OperationPtr send(const OperationPtr& operation, const Message& request,
                      const Callback<Value>& then, OnAnswer on_answer) {
        if (operation->cancelled) {
            then(error("EINTR"));
            return operation;
        }
        operation->request = connection_.send(
            request, [then, on_answer = std::move(on_answer)](base::Result<const Message*> answer) {
                if (!answer) {
                    return then(answer.error());
                }
                on_answer(**answer);
            });
        return operation;
    }
    OperationPtr send(const OperationPtr& operation, const Message& request,
                      const Callback<Done>& then) {
        return send<Done>(operation, request, then, [then](const Message&) { then(Done{}); });
    }
    OperationPtr send_open(const OperationPtr& operation, const Message& request,
                           const OpenMode& mode, const Callback<Opened>& then);
    // Walks to `names`, or copies the fid if there are none. Calls `use` with the new fid, and
    // clunks the fid when `use` has finished.
    template <typename Value, typename Use>
    OperationPtr with_entry(const OperationPtr& operation, Fid fid, const File::Names& names,
                            const Callback<Value>& then, Use use) {
        return walk(
            fid, names,
            [this, then, use](const base::Result<Found>& found) {
                if (!found || found->fid == no_fid) {
                    return then(found ? error("ENOENT") : found.error());
                }
                use(found->fid,
                    Callback<Value>([this, then, at = found->fid](base::Result<Value> value) {
                        clunk(at);
                        then(std::move(value));
                    }));
            },
            operation);
    }
    void walk_on(const OperationPtr& operation, const std::shared_ptr<Walk>& walk);
    void write_on(const OperationPtr& operation, Fid fid, std::uint64_t offset,
                  const std::shared_ptr<const base::Bytes>& data, std::size_t done,
                  const Callback<std::uint32_t>& then);
    void read_entries(const OperationPtr& operation, Fid fid, std::uint64_t cookie, int empty_reads,
                      const Callback<Entries>& then);

    // client_dialects.cpp
    OperationPtr create_directory(Fid fid, const NewFile& what, const Callback<Opened>& then);
    OperationPtr linux_request_in_plain(const Message& request, const Callback<LinuxAnswer>& then);
    OperationPtr unlink_in_plain(const Message& request, const Callback<LinuxAnswer>& then);

    Connection connection_;
    std::size_t most_fids_;
    std::vector<FidState> fids_;
    std::vector<Fid> free_;
};

}  // namespace jetway::mounts
