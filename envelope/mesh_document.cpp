#include "envelope/mesh_document.h"

#include <tuple>

#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/digest.h"
#include "envelope/packer.h"

namespace jetway::envelope {

namespace {

// The CA's key also signs certificates and revocations, which begin differently.
constexpr std::string_view mesh_statement_tag = "jetway.mesh/1";
constexpr std::uint32_t mesh_statement_fields = 6;
constexpr std::string_view signed_by_comment = "\n# jetway:signed-by ";

bool read_mesh_statement(MeshDocument& document) {
    Cursor cursor(document.statement);
    std::uint32_t fields = 0;
    std::string_view tag;
    std::string_view issuer;
    std::string_view previous;
    base::ByteView text;
    if (!cursor.read_array(fields) || fields != mesh_statement_fields || !cursor.read_text(tag) ||
        tag != mesh_statement_tag || !cursor.read_unsigned(document.serial) ||
        !cursor.read_unsigned(document.signed_unix_ms) || !cursor.read_text(issuer) ||
        !cursor.read_text(previous) || !cursor.read_binary(text) || !cursor.at_end()) {
        return false;
    }
    document.issuer = issuer;
    document.previous = previous;
    document.text = base::as_text(text);
    if (const std::size_t at = document.text.rfind(signed_by_comment);
        at != std::string::npos &&
        valid_name(document.text.substr(at + signed_by_comment.size()))) {
        document.signed_by = document.text.substr(at + signed_by_comment.size());
        document.text.resize(at);
    }
    return document.serial > 0 && document.serial <= MeshDocument::serial_max &&
           valid_name(issuer) && is_sha256_hex(previous);
}

}  // namespace

bool MeshDocument::supersedes(const MeshDocument& other) const {
    return std::tie(serial, signed_unix_ms, statement) >
           std::tie(other.serial, other.signed_unix_ms, other.statement);
}

std::string MeshDocument::short_digest() const {
    constexpr std::size_t digits = 16;
    return sha256_hex(statement).substr(0, digits);
}

base::Bytes mesh_statement(const MeshDocument& document) {
    base::Bytes bytes;
    Packer packer(bytes);
    packer.array(mesh_statement_fields).text(mesh_statement_tag);
    packer.number(document.serial).number(document.signed_unix_ms);
    const std::string marked = document.text + std::string(signed_by_comment) + document.signed_by;
    packer.text(document.issuer)
        .text(document.previous)
        .binary(base::as_bytes(document.signed_by.empty() ? document.text : marked));
    return bytes;
}

base::Bytes pack_mesh_document(const MeshDocument& document) {
    base::Bytes bytes;
    Packer(bytes).array(2).binary(document.statement).binary(document.signature);
    return bytes;
}

base::Error too_large_mesh_document(std::size_t bytes) {
    return {"too-large", "the mesh configuration has " + std::to_string(bytes) +
                             " bytes, and the limit is " +
                             std::to_string(MeshDocument::text_bytes_max)};
}

base::Result<bool> add_mesh_part(base::Bytes& received, base::ByteView part, std::uint64_t offset,
                                 std::uint64_t size) {
    if (size > MeshDocument::packed_bytes_max) {
        return too_large_mesh_document(size);
    }
    if (offset == 0) {
        received.clear();
    }
    if (offset != received.size() || offset + part.size() > size) {
        return base::Error{"bad-envelope", "the parts of a mesh configuration must come in order"};
    }
    base::append(received, part);
    return received.size() == size;
}

base::Result<MeshDocument> read_mesh_document(base::ByteView packed) {
    if (packed.size() > MeshDocument::packed_bytes_max) {
        return too_large_mesh_document(packed.size());
    }
    Cursor cursor(packed);
    std::uint32_t fields = 0;
    base::ByteView statement;
    base::ByteView signature;
    const bool is_whole = cursor.read_array(fields) && fields == 2 &&
                          cursor.read_binary(statement) && cursor.read_binary(signature) &&
                          cursor.at_end();
    MeshDocument document{.statement = {statement.begin(), statement.end()},
                          .signature = {signature.begin(), signature.end()}};
    if (!is_whole || !read_mesh_statement(document)) {
        return base::Error{"bad-record",
                           "the mesh configuration is damaged, or has an unknown format"};
    }
    if (document.text.size() > MeshDocument::text_bytes_max) {
        return too_large_mesh_document(document.text.size());
    }
    return document;
}

}  // namespace jetway::envelope
