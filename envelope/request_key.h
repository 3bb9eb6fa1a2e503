// RequestKey: what a request, its answer and its cancellation have in common: the address for the
// answer, and the id. Every table that matches them uses this key.
//
// A service decodes an id and encodes it again, often in another width: `ce 00 00 00 01` comes back
// as `01`. So the key has the id's type and value, and not its bytes.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/bytes.h"

namespace jetway::envelope {

// It holds views of the address and the id.
class RequestKey {
public:
    // `id` is raw msgpack: a uint, str or bin.
    RequestKey(std::string_view answer_to, base::ByteView id) : answer_to_(answer_to) {
        constexpr std::uint8_t fixint_max = 0x7f;
        if (id.size() == 1 && id.front() <= fixint_max) {
            number_ = id.front();
        } else if (id.size() == 5 && id.front() == 0xce) {
            number_ = base::read_be<std::uint32_t>(&id[1]);
        } else if (id.size() == 9 && id.front() == 0xcf) {
            number_ = base::read_be<std::uint64_t>(&id[1]);
        } else {
            read(id);
        }
    }

    // The same key for all ids that a careless client could confuse, such as 7, "7" and the byte `7`.
    RequestKey without_type() const;

    // A table may keep only this, if it can bear a rare collision.
    std::uint64_t hash() const;
    struct Hash {
        std::size_t operator()(const RequestKey& key) const { return key.hash(); }
    };

    friend bool operator==(const RequestKey&, const RequestKey&) = default;

private:
    enum class Type : std::uint8_t { number, text, binary };

    void read(base::ByteView id);

    Type type_ = Type::number;
    std::uint64_t number_ = 0;
    std::string_view bytes_;  // of a text or a binary
    std::string_view answer_to_;
};

}  // namespace jetway::envelope
