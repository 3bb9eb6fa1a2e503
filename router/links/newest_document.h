// NewestDocument: the one mesh configuration that this router keeps, and which other one replaces it.
//
// Promises: only a document that a trusted CA has signed replaces the present one, and a trusted
// one is never replaced by an older one. Left to others: what the text means (config/mesh_file.h).
#pragma once

#include <optional>

#include "envelope/mesh_document.h"
#include "envelope/records.h"
#include "router/links/record_keys.h"

namespace jetway::router {

class NewestDocument {
public:
    // `keys` must outlive this object.
    explicit NewestDocument(const RecordKeys& keys) : keys_(keys) {}

    // Returns false if it is known already. Errors: `forbidden`, `outdated`.
    base::Result<bool> add(const envelope::MeshDocument& document);
    // Takes a stored one, also if its CA is no longer trusted: its rules must stay in force.
    void restore(const envelope::MeshDocument& document);
    // A stored copy is damaged, and may have been newer than all others. That lasts until add()
    // takes a document, which may be the present one.
    void note_damage() { is_in_doubt_ = true; }
    void on_keys_changed();

    const std::optional<envelope::MeshDocument>& held() const { return held_; }
    bool is_in_doubt() const { return is_in_doubt_; }
    bool is_trusted() const { return ca_number_ > 0; }
    // The one that this router passes on. Its serial is 0 if it passes none on.
    envelope::MeshVersion offered() const;

private:
    bool is_replaced_by(const envelope::MeshDocument& document, std::size_t ca_number) const;

    const RecordKeys& keys_;
    std::optional<envelope::MeshDocument> held_;
    std::size_t ca_number_ = 0;
    bool is_in_doubt_ = false;
};

}  // namespace jetway::router
