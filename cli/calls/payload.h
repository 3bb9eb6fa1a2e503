// The data of an envelope: read from an argument, a file or stdin, and printed. It can be text,
// JSON or bytes.
#pragma once

#include <string>

#include "base/bytes.h"
#include "base/result.h"
#include "cli/cli11_fwd.h"
#include "envelope/envelope.h"
#include "envelope/json.h"

namespace jetway::cli {

struct PayloadOptions {
    std::string data;       // the argument; "-" means stdin
    bool has_data = false;  // there is an argument
    std::string file;
    bool json = false;
    bool raw = false;
};

void add_payload(CLI::App& app, PayloadOptions& options);

// The data as msgpack; empty if there is none. Without an argument or file it reads stdin, unless
// that is a terminal.
base::Result<base::Bytes> read_payload(const PayloadOptions& options);

base::Result<base::Bytes> pack_payload(const std::string& content, bool json, bool raw);

// The error `bad-data` if the functions below would give a description in place of the data.
base::Result<void> check_showable(base::ByteView raw);

// For stdout: text with a newline, bytes as they are, everything else as JSON. For a terminal,
// control characters are replaced, and bytes get a newline too. Elsewhere, `is_exact` treats text
// like bytes.
std::string show_data(base::ByteView raw, bool to_terminal, bool is_exact = false);

// For the stdin of a program: text and bytes as they are, everything else as JSON.
std::string show_exactly(base::ByteView raw);

// The same for a part of a streamed call, with a newline after JSON.
base::Result<std::string> show_part(base::ByteView raw);

// One line for a person. Bytes that are not text are shown as `<12 bytes>`.
std::string show_line(base::ByteView raw);

// The whole envelope as an object.
envelope::Json show_envelope(const envelope::EnvelopeView& view);

}  // namespace jetway::cli
