"""The journal of one machine's programs: lines of JSON, which ledger.py reads."""

import json
import socket
import time

MACHINE = socket.gethostname()


def note(what: str, call: str, **more: object) -> None:
    with open("/var/log/rehearsal", "ab", buffering=0) as journal:
        journal.write(json.dumps({"what": what, "call": call, "at": time.monotonic(), **more}).encode() + b"\n")


def expect(got: object, wanted: object) -> None:
    if got != wanted:
        raise AssertionError(f"wrong answer: {got!r} instead of {wanted!r}")
