// Views: the text of each answer to a control request (docs/protocol.md, "Requests to
// router@machine"). Fields that are missing or have another type are left empty, because a router
// of another version may not have them. Every line ends in a newline.
#pragma once

#include <string>
#include <vector>

#include "envelope/json.h"
#include "faces/console/table.h"

namespace jetway::console {

std::string status_text(const envelope::Json& answer, bool colour);
std::string routes_text(const envelope::Json& answer, bool colour);
std::string services_text(const envelope::Json& answer, bool colour);
std::string streams_text(const envelope::Json& answer, bool colour);
std::string terminals_text(const envelope::Json& answer, bool colour);
std::string neighbours_text(const envelope::Json& answer, bool colour);
std::string refusals_text(const envelope::Json& answer, bool colour);
// Why machines of the deployment file can't be reached: a row of `cutOff`.
std::string cut_off_text(const envelope::Json& row);
std::string explain_text(const envelope::Json& answer, bool colour);
std::string decisions_text(const envelope::Json& answer, bool colour);
std::string policies_text(const envelope::Json& answer, bool colour);
std::string registration_text(const envelope::Json& answer, bool colour);
// Each change needs a `time`. The oldest comes first, as in a log.
std::string history_text(const envelope::Json& answer, bool colour);

// A state or health as a cell: green is good, red is bad.
Cell state_cell(const std::string& state);

// How a column shows a field of each row.
enum class Form { text, number, count, rate, bytes, state, ago, list, yes_no, milliseconds, bad };

struct Field {
    const char* heading;
    const char* key;
    Form form = Form::text;
};

// A table with a line for each row (an array of objects), or the sentence `none`.
std::string table_text(const envelope::Json& rows, const std::vector<Field>& fields,
                       const char* none, bool colour);

}  // namespace jetway::console
