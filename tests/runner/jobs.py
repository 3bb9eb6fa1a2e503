"""Runs commands in parallel, the longest first, each under supervise.py."""

import dataclasses
import os
import re
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
CORES = len(os.sched_getaffinity(0))
IN_CI = os.environ.get("CI", "").lower() in ("true", "1")
HOUR = 3600
PROGRESS_SECONDS = 20


@dataclasses.dataclass
class Job:
    name: str
    command: list
    count: Callable = lambda _text: None  # from counts.py. With None, the job counts as one.
    unit: str = "tests"  # what is counted
    timeout: float = 900
    environment: dict = dataclasses.field(default_factory=dict)
    folder: Path = ROOT
    expected_seconds: float = 0
    cores: float = 0.5  # how many it keeps busy, on average
    in_background: bool = False  # it only computes, so it yields to the jobs that have deadlines
    alone: bool = False  # it checks a rate or a latency, so no other job runs beside it
    part: str = ""


@dataclasses.dataclass
class Outcome:
    job: Job
    exit_code: int
    output: str
    seconds: float
    cpu_seconds: float = 0
    ended_at: float = dataclasses.field(default_factory=time.monotonic)


def in_background(job: Job) -> Job:
    """The job yields to the other tests. Linux may share time between sessions first."""
    script = '[ ! -w /proc/self/autogroup ] || echo 5 >/proc/self/autogroup; exec nice -5 "$@"'
    return dataclasses.replace(job, command=["sh", "-c", script, "sh", *job.command], in_background=True)


def cpu_seconds_of_ended_children():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Running:
    def __init__(self, job):
        self.job, self.began, self.log = job, time.monotonic(), tempfile.TemporaryFile()
        self.reported_at = self.began
        self.state = tempfile.TemporaryDirectory(prefix="jetway-state-")  # routers keep out of the user's home
        self.process = subprocess.Popen(
            [sys.executable, "-B", HERE / "supervise.py", str(job.timeout), *job.command],
            cwd=job.folder,
            env={**os.environ, "XDG_STATE_HOME": self.state.name, **job.environment},
            stdin=subprocess.DEVNULL,
            stdout=self.log,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )

    def has_ended(self):
        return os.waitid(os.P_PID, self.process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None

    def progress(self) -> str:
        """Returns a line with the last step that ninja has finished."""
        size = os.fstat(self.log.fileno()).st_size
        printed = os.pread(self.log.fileno(), size, 0).decode(errors="replace")
        steps = re.findall(r"^\[([1-9]\d*)/(\d+)\] ", printed, re.MULTILINE)
        step = "{} of {} steps, ".format(*steps[-1]) if steps else ""
        return f"...    {self.job.name} ({step}{time.monotonic() - self.began:.0f} s)"

    def show_progress(self) -> None:
        interval = PROGRESS_SECONDS * (1 if self.job.unit == "builds" else 6)
        if time.monotonic() - self.reported_at >= interval:
            self.reported_at = time.monotonic()
            print(self.progress())

    def finish(self):
        cpu_before = cpu_seconds_of_ended_children()
        exit_code = self.process.wait()  # the supervisor has the deadline
        seconds, cpu_seconds = time.monotonic() - self.began, cpu_seconds_of_ended_children() - cpu_before
        with self.log:
            self.log.seek(0)
            return Outcome(self.job, exit_code, self.log.read().decode(errors="replace"), seconds, cpu_seconds)


def next_job(waiting, running, slots, cores=CORES):
    """The job to start now, or None. Many jobs run at once if they mostly wait."""
    if any(job.alone for job in running) or (slots == 1 and running):
        return None
    in_front = [job for job in running if not job.in_background]
    if any(job.unit == "builds" for job in running):  # it fills the idle time, and more tests would starve it
        slots = min(slots, 2 * cores)
    busy = sum(job.cores for job in in_front)

    def has_room(job: Job) -> bool:
        if job.alone:
            return not running
        if job.unit == "builds":  # there is only one at a time, and tests wait for it
            return True
        if job.in_background:
            return len(running) - len(in_front) <= cores
        return len(in_front) < slots and (busy == 0 or busy + job.cores <= cores)

    ready = filter(has_room, waiting)
    return max(ready, key=lambda job: (job.alone, job.expected_seconds), default=None)


def run_jobs(jobs, slots, on_outcome):
    """`on_outcome` can return further jobs."""
    waiting, running = list(jobs), []
    try:
        while waiting or running:
            while job := next_job(waiting, [each.job for each in running], slots):
                waiting.remove(job)
                running.append(Running(job))
            time.sleep(0.05)
            for ended in [each for each in running if each.has_ended()]:
                running.remove(ended)
                waiting += on_outcome(ended.finish()) or []
            for each in running:
                each.show_progress()
    finally:
        for each in running:
            each.process.terminate()
        for each in running:
            each.finish()
            print(f"interrupted: {each.job.name}")
