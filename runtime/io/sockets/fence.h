// A rule of nftables that keeps a range of addresses from the local servers that listen on all
// addresses. Unlike Steering, it outlasts this process, until the host reboots. It needs the
// capability NET_ADMIN, and Linux 5.10.
//
//     table ip jetway { chain fence { type filter hook input; ip daddr RANGE socket wildcard 1 reject } }
#pragma once

#include "base/bytes.h"
#include "base/result.h"

namespace jetway::io {

// `first` and `mask` have 4 bytes for IPv4, and 16 for IPv6. It replaces the family's earlier range.
base::Result<void> fence_off(base::ByteView first, base::ByteView mask);

}  // namespace jetway::io
