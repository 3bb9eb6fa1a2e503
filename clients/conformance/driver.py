"""The program under test: a process that is told line by line what to do with its client."""

import asyncio
import contextlib
import json
import os
import signal
import time

from inbox import Inbox

LONGEST_LINE = 64 << 20
TO_EXIT = 20.0  # seconds from the end of its input


class Driver:
    """What it says waits in `inbox`. Its standard error goes to a file, for reports."""

    def __init__(self, command, folder, socket, note):
        self.inbox = Inbox()
        self.broken = None  # why nothing more can come from it
        self._command, self._socket, self._note = command, socket, note
        self._errors = folder / "driver.log"
        self._process = self._reading = None

    async def start(self):
        with open(self._errors, "wb") as errors:
            self._process = await asyncio.create_subprocess_exec(
                *self._command, stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, stderr=errors,
                limit=LONGEST_LINE, start_new_session=True, env={**os.environ, "JETWAY_SOCKET": f"unix://{self._socket}"})
        self._reading = asyncio.ensure_future(self._read())

    def tell(self, order):
        self._note(f"         driver ◄ {json.dumps(order)[:300]}")
        self._process.stdin.write(json.dumps(order).encode() + b"\n")

    async def signal(self, name, seconds):
        """Sends a signal when the driver is ready to catch it. Returns whether it was in time."""
        number, end = signal.Signals[f"SIG{name}"], time.monotonic() + seconds
        while not self._catches(number):
            if time.monotonic() > end or self.broken:
                return False
            await asyncio.sleep(0.01)
        with contextlib.suppress(ProcessLookupError):  # the next step says that it has ended
            self._process.send_signal(number)
        return True

    def _catches(self, number):
        try:
            with open(f"/proc/{self._process.pid}/status", encoding="ascii") as status:
                caught = next(line for line in status if line.startswith("SigCgt:"))
        except FileNotFoundError:  # not on Linux: a signal can come too early there
            return True
        return int(caught.split()[1], 16) >> number - 1 & 1

    def said_on_stderr(self):
        return self._errors.read_text(errors="replace")[-3000:]

    async def finish(self):
        """Ends its input. Returns what was wrong with the way it exited, or None."""
        self._process.stdin.close()
        try:
            code = await asyncio.wait_for(self._process.wait(), TO_EXIT)
        except asyncio.TimeoutError:
            return f"the driver did not exit within {TO_EXIT:g} s of the end of its input"
        return None if code == 0 else f"the driver exited with {code}, expected 0"

    async def kill(self):
        """Ends the driver, and all that it has started."""
        if self._process:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            await self._process.wait()
            self._reading.cancel()

    async def _read(self):
        why = "the driver ended its output"
        try:
            while line := await self._process.stdout.readline():
                self._note(f"         driver ► {line[:300].decode(errors='replace').rstrip()}")
                said = json.loads(line)
                if not isinstance(said, dict) or not ("call" in said or "event" in said):
                    raise ValueError("neither `call` nor `event`")
                self.inbox.put(said)
        except ValueError as error:
            why = f"the driver wrote {line[:300]!r}, expected one JSON object a line: {error}"
        self.broken = why
        self.inbox.wake()
