"""Starts the programs of a benchmark, reads their CPU time and memory, and ends them."""

import contextlib
import ctypes
import os
import resource
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.fixtures import harness


def installed(name, package=None):
    """The path of a program that Debian has in this package, or in one of the same name."""
    return shutil.which(name) or sys.exit(f"{name} is missing: apt-get install {package or name}")


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def listens(where):
    """Takes a TCP port or the path of a Unix socket. It doesn't connect, so the server notices nothing."""
    if isinstance(where, Path):
        return where.exists()
    rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
    return any(row[1].endswith(f":{where:04X}") and row[3] == "0A" for row in rows)


class Process(subprocess.Popen):
    """A program that runs until the benchmark ends. Its output goes to the file `log`."""

    def __init__(self, command, log, **how):
        self.log = log
        with log.open("wb") as output:
            super().__init__(command, **{"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output, **how})

    def text(self):
        return self.log.read_text(errors="replace")

    def cpu_seconds(self):
        """The CPU time of all its threads."""
        clock = ctypes.c_int()
        if ctypes.CDLL(None).clock_getcpuclockid(self.pid, ctypes.byref(clock)) != 0:
            raise ProcessLookupError(self.pid)
        return time.clock_gettime(clock.value)

    def kibibytes(self, *kinds):
        """The sum of these rows of smaps_rollup, such as Rss."""
        rows = (line.split() for line in Path(f"/proc/{self.pid}/smaps_rollup").read_text().splitlines())
        return sum(int(row[1]) for row in rows if row[0].rstrip(":") in kinds)

    def end(self):
        self.terminate()
        try:
            self.wait(10)
        except subprocess.TimeoutExpired:
            print(f"{' '.join(self.args)} did not end when told to", file=sys.stderr)
            self.kill()
            self.wait(10)


class Bench(contextlib.ExitStack):
    """A scratch folder and its processes, which end in reverse order.

    `options` are those of make_parser(). Without --build, $JETWAY names the router. All programs share one core,
    unless `free` or --free says otherwise.
    """

    def __init__(self, options, free=False):
        super().__init__()
        self.options, self.processes = options, []
        self.jetway = options.build / "cli/jetway" if "build" in options else harness.BINARY
        if not self.jetway.exists():
            sys.exit(f"{self.jetway} is missing: build it first")
        self.core = getattr(options, "core", None)
        if free or getattr(options, "free", False):
            self.core = None
        elif self.core is None:
            self.core = max(os.sched_getaffinity(0))
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="jetway-bench-")))
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)

    def program(self, name):
        """The path of a program that is built from this folder."""
        path = self.options.build / "tests/bench" / f"jetway-{name}"
        return path if path.exists() else sys.exit(f"{path} is missing: build with -DJETWAY_BENCH=ON")

    def write(self, name, text):
        path = self.folder / name
        path.write_text(text)
        return path

    def pinned(self, *command):
        return [*([] if self.core is None else ["taskset", "-c", str(self.core)]), *map(str, command)]

    def start(self, *command, at=(), deadline=15, pin=True, **how):
        """Starts a program, and waits until it listens at the ports and paths in `at`."""
        words = self.pinned(*command) if pin else list(map(str, command))
        process = Process(words, self.folder / f"{len(self.processes)}.log", **how)
        self.processes.append(process)
        self.callback(process.end)
        self.wait_until(lambda: all(map(listens, at)), f"the start of {' '.join(words)}", deadline)
        return process

    def wait_until(self, condition, what, deadline=15):
        """Ends the benchmark if one of its programs has ended."""
        def checked():
            for process in self.processes:
                if process.poll() is not None:
                    sys.exit(f"{' '.join(process.args)} ended with {process.returncode}:\n{process.text()}")
            return condition()
        return harness.until(checked, deadline, what, every=0.02)

    def run(self, *command, **how):
        """Runs a program to its end. By default, its output is captured."""
        how = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **how}
        return subprocess.run(self.pinned(*command), text=True, check=False, **how)

    def output(self, *command, **how):
        """The same for a program that must succeed. Returns what it has printed."""
        done = self.run(*command, **how)
        if done.returncode != 0:
            sys.exit(f"{' '.join(done.args)} ended with {done.returncode}: {done.stderr}")
        return done.stdout

    def wait_for_success(self, *command):
        self.wait_until(lambda: self.run(*command).returncode == 0, f"a success of {' '.join(map(str, command))}")


def cpu_shares(processes, seconds, each_second=lambda: None):
    """Waits, and returns the CPU time that each process has used meanwhile, as a part of one core."""
    before, began = [process.cpu_seconds() for process in processes], time.monotonic()
    while time.monotonic() < began + seconds:
        each_second()
        time.sleep(1)
    took = time.monotonic() - began
    return [(process.cpu_seconds() - then) / took for process, then in zip(processes, before)]
