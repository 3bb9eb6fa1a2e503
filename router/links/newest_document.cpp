#include "router/links/newest_document.h"

#include "envelope/digest.h"

namespace jetway::router {

// A new CA signs the same statement again, so that this can't bring an old text back.
bool NewestDocument::is_replaced_by(const envelope::MeshDocument& document,
                                    std::size_t ca_number) const {
    if (!held_ || is_trusted() != (ca_number > 0)) {
        return !is_trusted();
    }
    return document.statement == held_->statement ? ca_number > ca_number_
                                                  : document.supersedes(*held_);
}

base::Result<bool> NewestDocument::add(const envelope::MeshDocument& document) {
    if (!is_in_doubt_ && is_trusted() && document == held_) {
        return false;
    }
    const std::string name =
        "the mesh configuration with serial " + std::to_string(document.serial);
    const std::size_t ca_number = keys_.ca_number(document.statement, document.signature);
    if (ca_number == 0) {
        return base::Error{"forbidden", name +
                                            " is not signed by a CA that this router trusts, or "
                                            "was changed after it was signed"};
    }
    if (is_replaced_by(document, ca_number)) {
        held_ = document;
        ca_number_ = ca_number;
        is_in_doubt_ = false;
        return true;
    }
    if (document.statement != held_->statement) {
        return base::Error{"outdated", name + " is older than the one in force, with serial " +
                                           std::to_string(held_->serial)};
    }
    return std::exchange(is_in_doubt_, false);
}

void NewestDocument::restore(const envelope::MeshDocument& document) {
    const std::size_t ca_number = keys_.ca_number(document.statement, document.signature);
    if (is_replaced_by(document, ca_number)) {
        held_ = document;
        ca_number_ = ca_number;
    }
}

void NewestDocument::on_keys_changed() {
    ca_number_ = held_ ? keys_.ca_number(held_->statement, held_->signature) : 0;
}

envelope::MeshVersion NewestDocument::offered() const {
    if (!is_trusted() || is_in_doubt_) {
        return {};
    }
    // Each signature belongs to one statement, and is much shorter.
    return {.serial = held_->serial, .digest = envelope::first_of_sha256(held_->signature)};
}

}  // namespace jetway::router
