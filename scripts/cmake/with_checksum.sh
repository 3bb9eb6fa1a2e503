#!/bin/sh
# Runs a compiler's command, and writes the checksum of its output to OUTPUT.sum. ccache then hashes that file for each
# unit that uses a precompiled header, instead of the header's 100 MB.
set -eu
previous='' output=''
for word; do
    [ "$previous" != -o ] || output=$word
    previous=$word
done
rm -f "$output.sum"
"$@"
sha256sum <"$output" >"$output.sum"
