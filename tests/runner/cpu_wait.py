"""Measures how long a job has waited for a processor. No time limit counts that time.

A test that computes is thereby limited by its CPU time, and one that hangs by the clock. The watchdogs and the harness
read the seconds, as a binary double, from the file that JETWAY_CPU_WAIT_FILE names.
"""

import contextlib
import os
import struct
import time
from collections.abc import Iterator
from pathlib import Path

SAMPLE_SECONDS = 0.4
EXCUSED_SHARE_MAX = 0.98  # so every limit ends at some time


def run_queue_seconds(pid: str) -> Iterator[tuple[str, float]]:
    """Yields each thread of the process and of its descendants, with the time that it has spent in a run queue."""
    with contextlib.suppress(OSError):
        for thread in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(OSError):
                folder = Path(f"/proc/{pid}/task/{thread}")
                yield thread, int((folder / "schedstat").read_bytes().split()[1]) / 1e9
                for child in (folder / "children").read_text().split():
                    yield from run_queue_seconds(child)


class CpuWait:
    def __init__(self) -> None:
        self._file = os.memfd_create("cpu-wait")
        self.path = f"/proc/{os.getpid()}/fd/{self._file}"
        self._seconds, self._sampled_at = 0.0, time.monotonic()
        self._by_thread: dict[str, float] = {}
        os.write(self._file, struct.pack("d", 0))

    def clock(self) -> float:
        """Returns the monotonic time without the wait. In each sample, the thread that has waited longest counts."""
        now = time.monotonic()
        if now - self._sampled_at >= SAMPLE_SECONDS:
            before, self._by_thread = self._by_thread, dict(run_queue_seconds(str(os.getpid())))
            longest = max([0, *(seconds - before.get(thread, 0) for thread, seconds in self._by_thread.items())])
            self._seconds += min(longest, EXCUSED_SHARE_MAX * (now - self._sampled_at))
            self._sampled_at = now
            os.pwrite(self._file, struct.pack("d", self._seconds), 0)
        return now - self._seconds


class JobClock:
    """Reads CpuWait.clock() inside the job. Without the runner, this is the monotonic time."""

    def __init__(self) -> None:
        self._path, self._waited = os.environ.get("JETWAY_CPU_WAIT_FILE"), 0.0

    def __call__(self) -> float:
        if self._path:
            with contextlib.suppress(OSError):  # some tests change their user, or use up their descriptors
                (self._waited,) = struct.unpack("d", Path(self._path).read_bytes())
        return time.monotonic() - self._waited


job_clock = JobClock()
