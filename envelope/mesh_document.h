// MeshDocument: the text of `mesh.yml` with a serial number, signed by the CA
// (docs/protocol.md, "RECORDS").
#pragma once

#include <cstdint>
#include <string>

#include "base/bytes.h"
#include "base/result.h"

namespace jetway::envelope {

struct MeshDocument {
    static constexpr std::size_t text_bytes_max = std::size_t{1} << 20U;
    // A document up to this size travels in one frame.
    static constexpr std::size_t small_text_bytes_max = std::size_t{32} << 10U;
    static constexpr std::size_t packed_bytes_max = text_bytes_max + (std::size_t{4} << 10U);
    static constexpr std::uint64_t serial_max = std::uint64_t{1} << 53U;

    std::uint64_t serial = 0;
    std::uint64_t signed_unix_ms = 0;
    std::string issuer{};    // the machine at which it was applied
    std::string previous{};  // SHA-256 of the text that it has replaced, in hexadecimal
    std::string text{};
    base::Bytes statement{};  // the fields above, as they are signed
    base::Bytes signature{};
    // The release that has signed it, if releases disagree on what `text` means. The format has
    // no field for it, so it is a comment at the end of the signed text.
    std::string signed_by{};

    // A total order of statements, so that all routers keep the same one.
    bool supersedes(const MeshDocument& other) const;
    // Tells statements apart, for people and for comparisons between routers.
    std::string short_digest() const;

    friend bool operator==(const MeshDocument&, const MeshDocument&) = default;
};

base::Bytes mesh_statement(const MeshDocument& document);
// The statement with its signature, as one msgpack value.
base::Bytes pack_mesh_document(const MeshDocument& document);
// It checks neither the signature nor the text. Errors: `too-large`, `bad-record`.
base::Result<MeshDocument> read_mesh_document(base::ByteView packed);
base::Error too_large_mesh_document(std::size_t bytes);

// Adds a part of a packed document of `size` bytes to `received`. The offset 0 begins anew. Returns
// true when the document is whole. Errors: `too-large`, and `bad-envelope` for a part out of order.
base::Result<bool> add_mesh_part(base::Bytes& received, base::ByteView part, std::uint64_t offset,
                                 std::uint64_t size);

}  // namespace jetway::envelope
