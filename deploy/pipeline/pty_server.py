"""Runs a command on a real PTY, and streams what it prints to the parser: one part for each video frame."""

import fcntl
import os
import pty
import select
import struct
import subprocess
import sys
import termios
import time
from collections.abc import Iterator

from jetway.blocking import Client, Envelope

COLUMNS, LINES, FRAMES_PER_SECOND = 80, 24, 10


def output_by_frame(terminal: int) -> Iterator[bytes]:
    frame_ends = time.monotonic()
    while True:
        output = b""
        frame_ends += 1 / FRAMES_PER_SECOND
        while select.select([terminal], [], [], max(0, frame_ends - time.monotonic()))[0]:
            try:
                output += os.read(terminal, 65536)
            except OSError:  # the command has closed its terminal
                yield output
                return
            if time.monotonic() >= frame_ends:
                break
        yield output


def record(_: Envelope) -> Iterator[int]:
    """Yields the number of each frame that is on its way to the renderer."""
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", LINES, COLUMNS, 0, 0))
    command = subprocess.Popen(["setsid", "--ctty", "sh", "-c", sys.argv[1]], stdin=theirs, stdout=theirs,
                               stderr=theirs, env={**os.environ, "TERM": "linux"})
    os.close(theirs)
    try:
        yield from client.stream("parser-server", [COLUMNS, LINES], parts=output_by_frame(ours))
    finally:
        os.close(ours)
        command.kill()
        command.wait()


with Client(timeout=30) as client:
    client.serve("pty-server", record)
    client.run()
