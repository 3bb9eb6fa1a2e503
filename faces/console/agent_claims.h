// AgentClaims: what an agent says about itself in an answer. Nobody has checked these texts.
#pragma once

#include <array>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "base/utf8.h"
#include "faces/console/fields.h"
#include "faces/console/table.h"

namespace jetway::console {

class AgentClaims {
public:
    AgentClaims() = default;
    // `fields` is the object `agent` of an answer, or a row that add_to() has filled.
    explicit AgentClaims(const envelope::Json& fields) {
        constexpr std::size_t text_bytes_max = 128;
        for (std::size_t i = 0; i < keys.size(); ++i) {
            texts_[i] = base::utf8_prefix(text_at(fields, keys[i]), text_bytes_max);
        }
    }

    bool empty() const { return texts_ == AgentClaims().texts_; }
    std::string text() const {
        return "runs on " + texts_[0] + ", with the build " + texts_[1] +
               (texts_[2].empty() ? "" : ": " + texts_[2]);
    }

    void add_to(envelope::Json& row) const {
        for (std::size_t i = 0; i < keys.size() && !empty(); ++i) {
            row[keys[i]] = texts_[i];
        }
    }
    void add_to(std::vector<Cell>& cells) const {
        for (const std::string& text : texts_) {
            cells.emplace_back(text);
        }
    }
    static void add_columns(std::vector<Column>& columns) {
        columns.insert(columns.end(), {"HOST", "BUILD", "LABEL"});
    }

private:
    static constexpr std::array keys = {"host", "build", "label"};

    std::array<std::string, keys.size()> texts_;
};

}  // namespace jetway::console
