#include "faces/mounts/listing.h"

#include <algorithm>
#include <utility>

namespace jetway::mounts {

namespace {

constexpr std::size_t entry_cost = sizeof(DirectoryEntry) + 64;
constexpr std::size_t least_entry = 24;   // bytes of a 9P2000.L entry, without its name
constexpr std::size_t least_stat = 60;    // the same for 9P2000
constexpr std::size_t most_at_once = 64;  // requests for the info of entries

// The position to read from next. Another instance starts from the beginning.
struct Position {
    const Backend* backend = nullptr;
    std::uint64_t epoch = 0;
    std::uint64_t cookie = 0;
};

void clear(Listing& listing) {
    listing.total -= std::exchange(listing.bytes, 0);
    listing.entries.clear();
}

base::Result<Done> add_entries(FileHandle& directory, Listing& listing, Entries entries) {
    const MountOptions& most = directory.mounts.options();
    for (DirectoryEntry& entry : entries) {
        if (listing.entries.size() >= most.listed_entries) {
            return error("EIO", "a directory of more than " + std::to_string(most.listed_entries) +
                                    " files");
        }
        const FileInfo& info = entry.info;
        const std::size_t cost = entry_cost + entry.name.size() + info.name.size() +
                                 info.owner.size() + info.group.size() + info.modifier.size();
        if (listing.total + cost > most.listed_bytes) {
            return error("ENOMEM", "too many directories are being read");
        }
        listing.total += cost;
        listing.bytes += cost;
        entry.qid = entry.info.qid = directory.translate_entry(entry.name, entry.qid);
        entry.next = listing.entries.size() + 1;
        listing.entries.push_back(std::move(entry));
    }
    return Done{};
}

void load_from(const std::shared_ptr<FileHandle>& directory, const FileHandle::RequestPtr& request,
               const std::shared_ptr<Listing>& listing, const std::shared_ptr<Position>& position,
               const Client::Callback<Done>& then) {
    directory->ask<Entries>(
        request, true,
        [directory, listing, position](Client& client, Fid fid, const auto& answered) {
            const Backend* backend = directory->backend().get();
            if (backend != position->backend || backend->epoch() != position->epoch) {
                *position = {backend, backend->epoch(), 0};
                clear(*listing);
            }
            return client.read_directory(fid, position->cookie, answered);
        },
        [directory, request, listing, position, then](base::Result<Entries> entries) {
            if (!entries || entries->empty()) {
                return then(entries ? base::Result<Done>(Done{}) : entries.error());
            }
            position->cookie = entries->back().next;
            const base::Result<Done> added = add_entries(*directory, *listing, std::move(*entries));
            if (!added) {
                clear(*listing);
                return then(added.error());
            }
            load_from(directory, request, listing, position, then);
        });
}

// Asks an instance for the info of one entry. The directory's own fid is open, so the walk to the
// entry starts at the user's root.
void ask_info(const std::shared_ptr<FileHandle>& directory, const std::string& name,
              const Client::Callback<FileInfo>& then) {
    File::Names names = directory->path;
    names.push_back(name);
    const auto call = [directory, names](
                          Client& /*client*/, Fid /*fid*/,
                          const Client::Callback<FileInfo>& answered) -> Client::OperationPtr {
        const std::shared_ptr<Backend> backend = directory->backend();
        backend->root(directory->user,
                      [backend, names, answered](const base::Result<Client::Root>& root) {
                          if (!root || backend->client() == nullptr) {
                              return answered(root ? error("unanswered") : root.error());
                          }
                          backend->client()->stat_entry(root->fid, names, answered);
                      });
        return nullptr;
    };
    directory->ask<FileInfo>(std::make_shared<FileHandle::Request>(), true, call, then);
}

// Adds the info of each entry, which 9P2000.L servers don't list.
struct Collection {
    Entries entries;
    std::vector<bool> exists;
    std::size_t missing = 0;
    base::Error failure;
};

void add_infos(const std::shared_ptr<FileHandle>& directory, const FileHandle::RequestPtr& request,
               const std::shared_ptr<const Listing>& listing, const DirectoryRead& what,
               Entries entries, const Reply<Entries>& reply) {
    const auto all = std::make_shared<Collection>();
    const std::size_t count = entries.size();
    all->missing = count;
    all->exists.assign(count, false);
    all->entries = std::move(entries);
    const auto answer = [directory, request, listing, what, reply, all] {
        if (!all->failure.code.empty()) {
            return reply(all->failure);
        }
        DirectoryRead next = what;
        next.cookie = all->entries.back().next;
        Entries given;
        for (std::size_t i = 0; i < all->entries.size(); ++i) {
            if (all->exists[i]) {
                given.push_back(std::move(all->entries[i]));
            }
        }
        if (given.empty()) {  // all were deleted meanwhile, but more may follow
            return give_entries(directory, request, listing, next, reply);
        }
        reply(std::move(given));
    };
    for (std::size_t i = 0; i < count; ++i) {
        ask_info(directory, all->entries[i].name, [all, i, answer](base::Result<FileInfo> info) {
            if (info) {
                info->qid = all->entries[i].qid;
                all->entries[i].info = std::move(*info);
                all->exists[i] = true;
            } else if (info.error().code != "ENOENT") {
                all->failure = info.error();
            }
            if (--all->missing == 0) {
                answer();
            }
        });
    }
}

}  // namespace

void load_listing(const std::shared_ptr<FileHandle>& directory,
                  const FileHandle::RequestPtr& request, const std::shared_ptr<Listing>& listing,
                  const Client::Callback<Done>& then) {
    load_from(directory, request, listing, std::make_shared<Position>(), then);
}

void give_entries(const std::shared_ptr<FileHandle>& directory,
                  const FileHandle::RequestPtr& request,
                  const std::shared_ptr<const Listing>& listing, const DirectoryRead& what,
                  const Reply<Entries>& reply) {
    const Entries& entries = listing->entries;
    std::size_t bytes = 0;
    Entries given;
    for (std::size_t i = std::min<std::uint64_t>(what.cookie, entries.size()); i < entries.size();
         ++i) {
        bytes += entries[i].name.size() + (what.with_info ? least_stat : least_entry);
        if (bytes > what.bytes && !given.empty()) {
            break;
        }
        given.push_back(entries[i]);
    }
    if (!what.with_info || given.empty() || given.front().info.mode != 0) {
        return reply(std::move(given));
    }
    given.resize(std::min(given.size(), most_at_once));
    add_infos(directory, request, listing, what, std::move(given), reply);
}

}  // namespace jetway::mounts
