// Listing: the entries of an open directory of a 9P service. They are all read before the first one
// is given out. So if the instance is lost meanwhile, another one is read from the beginning, no
// entry comes twice, and the user can read on from any entry. The size of all listings is bounded.
#pragma once

#include <memory>

#include "faces/mounts/file_handle.h"

namespace jetway::mounts {

struct Listing {
    explicit Listing(std::size_t& of_all) : total(of_all) {}
    ~Listing() { total -= bytes; }
    Listing(const Listing&) = delete;
    Listing& operator=(const Listing&) = delete;

    std::size_t& total;  // bytes of all listings
    std::size_t bytes = 0;
    Entries entries;
};

// Reads all entries of the directory, which must be open.
void load_listing(const std::shared_ptr<FileHandle>& directory,
                  const FileHandle::RequestPtr& request, const std::shared_ptr<Listing>& listing,
                  const Client::Callback<Done>& then);

// Replies with the entries after the cookie that have room in the answer.
void give_entries(const std::shared_ptr<FileHandle>& directory,
                  const FileHandle::RequestPtr& request,
                  const std::shared_ptr<const Listing>& listing, const DirectoryRead& what,
                  const Reply<Entries>& reply);

}  // namespace jetway::mounts
