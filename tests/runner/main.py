"""Installs what the tests need, builds Jetway, and runs the tests. When one fails, the others still run."""

import argparse
import os
import signal
import subprocess
import sys
import time

from durations import Durations
from jobs import CORES, ROOT, Outcome, in_idle_time, run_jobs
from parts import BUILDS, DEFAULT, EXTRA, IN_CI, QUICK, SEPARATE_BUILDS
from report import Report


def parse_arguments():
    parser = argparse.ArgumentParser(
        prog="scripts/test",
        description=__doc__,
        epilog=f"Default parts: {', '.join(DEFAULT)}. Further parts: {', '.join(EXTRA)}.",
    )
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("parts", nargs="*", default=[], metavar="PART", help="run only these parts")
    choice.add_argument("--quick", action="store_true", help="the unit tests and a short simulation")
    choice.add_argument("--all", action="store_true", help="all parts, with long outages; takes hours")
    parser.add_argument("--jobs", type=int, default=min(3 * CORES + 1, 12), help="most jobs at a time (%(default)s)")
    parser.add_argument("--record", action="store_true", help="write each job's time to tests/runner/durations.json")
    parser.add_argument("--no-build", action="store_true", help="install and build nothing first")
    parser.add_argument(
        "--prepare",
        action="store_true",
        help="only make the parts' sanitized build and earlier releases, in the CPU time that other tests leave",
    )
    options = parser.parse_args()
    if unknown := set(options.parts) - {*DEFAULT, *EXTRA}:
        parser.error(f"no part is called {', '.join(sorted(unknown))}. {parser.epilog}")
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    options.parts = [*DEFAULT, *EXTRA] if options.all else options.parts or list(DEFAULT)
    return options


class Run:
    def __init__(self, skip_builds, records_durations=False):
        self.durations, self.records_durations = Durations(), records_durations
        self.report = Report(ROOT / "build/test-logs", IN_CI)
        self.tried_builds = set(BUILDS) if skip_builds else set()
        self.test_seconds = 0

    def build(self, name):
        """Builds only once. Returns whether it has worked."""
        job = BUILDS[name]
        if name not in self.tried_builds:
            self.tried_builds.add(name)
            print(f"...    {job.name}; the first one can take minutes")
            run_jobs([job], 1, self.report.add)
        return job.name not in self.report.failed_jobs

    def prepare(self, parts):
        jobs = [job for name, job in SEPARATE_BUILDS.items() if any(name in part.builds for part in parts)]
        run_jobs(map(in_idle_time, jobs), 1, self.report.add)

    def add(self, outcome: Outcome) -> None:
        self.report.add(outcome)
        if self.records_durations:
            self.durations.record(outcome)

    def together(self, parts, slots):
        jobs = [job for part in parts if all(map(self.build, part.builds)) for job in part.jobs()]
        began = time.monotonic()
        run_jobs(map(self.durations.applied_to, jobs), slots, self.add)
        self.test_seconds += time.monotonic() - began


def main():
    options = parse_arguments()
    sys.stdout.reconfigure(line_buffering=True)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda received, _frame: sys.exit(128 + received))
    if options.all:
        os.environ["JETWAY_LONG"] = "1"
    default, extra = ([parts[name] for name in parts if name in options.parts] for parts in (DEFAULT, EXTRA))
    installs = not options.no_build and "JETWAY_IN_BUILD_ENV" not in os.environ  # scripts/build-env has installed
    if installs and (code := subprocess.call([ROOT / "scripts/setup", *([] if extra else ["--test"])])):
        return code
    run = Run(options.no_build, options.record)
    if options.prepare:
        run.prepare(default + extra)
        return int(bool(run.report.failed_jobs))
    run.together(QUICK if options.quick else default, options.jobs)
    for part in extra:
        run.together([part], options.jobs if part.mostly_waits else min(options.jobs, CORES))
    print(f"\n{run.test_seconds:.0f} s besides the builds\n{run.report.summary()}")
    return int(bool(run.report.failed_jobs))


if __name__ == "__main__":
    sys.exit(main())
