"""Installs what the tests need, builds Jetway, and runs the tests. When one fails, the others still run."""

import argparse
import dataclasses
import os
import signal
import subprocess
import sys
import textwrap
import time
from pathlib import Path

from durations import Durations
from jobs import CORES, IN_CI, ROOT, Job, Outcome, run_jobs
from parts import Part, all_parts
from paths import part_of
from report import Report
from schedule import Schedule
from tiers import Tier, is_left_to_ci


def parse_arguments() -> tuple[argparse.Namespace, dict[str, Part]]:
    names = [", ".join(name for name, part in all_parts().items() if part.tier == tier) for tier in Tier]
    parser = argparse.ArgumentParser(
        prog="scripts/test", description=__doc__, epilog="Parts: {}. --ci adds: {}. --all adds: {}.".format(*names))
    parser.add_argument("parts", nargs="*", metavar="PART|PATH",
                        help="run only these parts, or the tests of these files and folders, such as router/jobs")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--quick", action="store_true", help="the unit tests and a short simulation")
    choice.add_argument("--ci", action="store_true", help="the second tier, which CI runs")
    choice.add_argument("--all", action="store_true", help="the third tier: all parts, with long outages; takes hours")
    choice.add_argument("--dev", action="store_true", help="use the unoptimized build, by default for the unit tests")
    parser.add_argument("--added", action="store_true", help="with --ci: only what it adds to the first tier")
    parser.add_argument("--delays", action="store_true", help="delay the input of routers and commands at random")
    parser.add_argument("--repeat", type=int, default=1, metavar="N", help="run each job N times; all runs must pass")
    parser.add_argument("--jobs", type=int, default=min(3 * CORES + 1, 12), help="most jobs at a time (%(default)s)")
    parser.add_argument("--record", action="store_true", help="write each job's time to tests/runner/durations.json")
    parser.add_argument("--no-build", action="store_true", help="install and build nothing first")
    parser.add_argument("--prepare", action="store_true", help="only install and build")
    options = parser.parse_intermixed_args()
    if min(options.jobs, options.repeat) < 1:
        parser.error("--jobs and --repeat must be at least 1")
    if options.quick and options.parts:
        parser.error("--quick chooses the parts itself")
    if options.added and (options.parts or not options.ci):
        parser.error("--added needs --ci, and takes no parts")
    if options.prepare and options.no_build:
        parser.error("--prepare with --no-build would do nothing")
    if not (delay := os.environ.get("JETWAY_DELAY_MS", "0")).isdecimal():
        parser.error(f"JETWAY_DELAY_MS must be a number of milliseconds, such as 50, and not {delay!r}")
    if (mode := os.environ.get("JETWAY_MESH", "plain")) not in ("plain", "joined"):
        parser.error(f"JETWAY_MESH must be plain or joined, and not {mode!r}")
    options.tier = Tier.ALL if options.all else Tier.CI if options.ci else Tier.FIRST
    options.parts = options.parts or (["units", "sim"] if options.quick else ["units"] if options.dev else [])
    options.leaves_jobs_to_ci = options.tier == Tier.FIRST and not options.parts
    if options.all:
        os.environ["JETWAY_LONG"] = "1"
    preset = "dev" if options.dev else "release"
    known = all_parts(preset, options.tier)
    chosen = {word: known.get(word) or part_of(word, preset, known) for word in options.parts}
    if unknown := [word for word, part in chosen.items() if part is None]:
        parser.error(f"{unknown[0]} is no part, and no path with tests from the top of the repository. {parser.epilog}")
    return options, chosen or {name: part for name, part in known.items() if part.tier <= options.tier}


def install(parts: dict[str, Part], options: argparse.Namespace) -> None:
    needed = {part.setup or ("--test", "--ci", "--all")[part.tier] for part in parts.values()}
    widest = max(needed, key=["--quick", "--test", "--ci", "--all"].index)
    if options.leaves_jobs_to_ci:
        widest = "--first"
    for option in [widest, "--dev"] if options.dev else [widest]:
        if code := subprocess.call([ROOT / "scripts/setup", option]):
            sys.exit(code)


def own_files_in_etc() -> set[str]:
    """Other new files may come from the machine's own updates."""
    paths = (str(Path(folder, name)) for folder, folders, files in os.walk("/etc") for name in folders + files)
    return {path for path in paths if "jetway" in path or path.startswith("/etc/netns")}


class Run:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.durations = options, Durations()
        self.report = Report(ROOT / "build/test-logs", IN_CI)
        self.schedule = Schedule(self.jobs_of, options.no_build)
        self.left_to_ci: list[str] = []

    def jobs_of(self, part: Part) -> list[Job]:
        jobs = [] if self.options.prepare else list(part.jobs())
        if self.options.added and part.tier == Tier.FIRST:
            jobs = list(filter(is_left_to_ci, jobs))
        elif self.options.leaves_jobs_to_ci:
            self.left_to_ci += [job.name for job in jobs if is_left_to_ci(job)]
            jobs = [job for job in jobs if not is_left_to_ci(job)]
        jobs = list(map(self.durations.applied_to, jobs))
        further_runs = range(2, self.options.repeat + 1)
        return jobs + [dataclasses.replace(job, name=f"{job.name}, run {run}") for run in further_runs for job in jobs]

    def add(self, outcome: Outcome) -> list[Job]:
        self.report.add(outcome)
        if self.options.record and self.options.repeat == 1 and outcome.job.unit != "builds":
            self.durations.record(outcome)
        return self.schedule.after(outcome)

    def run(self, parts: dict[str, Part]) -> None:
        """The parts of the first two tiers run together, and the others one after the other."""
        in_etc, slots = own_files_in_etc(), self.options.jobs
        together = {name: part for name, part in parts.items() if part.tier < Tier.ALL}
        run_jobs(self.schedule.begin(together), slots, self.add)
        for name, part in parts.items():
            if name not in together:
                run_jobs(self.schedule.begin({name: part}), slots if part.mostly_waits else min(slots, CORES), self.add)
        if left := own_files_in_etc() - in_etc:
            self.report.add(Outcome(Job("the host's /etc", []), 1, f"left behind: {' '.join(sorted(left))}\n", 0))

    def left_out(self, parts: dict[str, Part]) -> str:
        groups = {"Not run, because a build has failed": self.schedule.unbuilt_parts}
        details = {Tier.CI: [*self.left_to_ci, "more seeds"], Tier.ALL: ["the long forms of tests", "more seeds"]}
        for tier in Tier if self.options.quick or not self.options.parts else ():
            names = [name for name, part in all_parts().items() if part.tier == tier and name not in parts]
            groups[f"Left to `{tier.command}`"] = names + (details[tier] if tier > self.options.tier else [])
        lines = [f"{title}: {'; '.join(names)}." for title, names in groups.items() if names]
        if self.options.all and not self.options.parts and not lines:
            lines = ["No part was left out."]
        return "".join(textwrap.fill(line, 120, subsequent_indent="  ") + "\n" for line in lines)


def main() -> int:
    began = time.monotonic()
    options, parts = parse_arguments()
    sys.stdout.reconfigure(line_buffering=True)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda received, _frame: sys.exit(128 + received))
    if options.delays:
        os.environ.setdefault("JETWAY_DELAY_MS", "50")
    if delay := os.environ.get("JETWAY_DELAY_MS"):
        print(f"The input of routers and commands is delayed by up to {delay} ms.")
    if not options.no_build and "JETWAY_IN_BUILD_ENV" not in os.environ:  # scripts/build-env has installed
        install(parts, options)
    run = Run(options)
    run.run(parts)
    print(f"\n{run.report.times(time.monotonic() - began)}\n\n{run.left_out(parts)}{run.report.summary()}")
    return int(bool(run.report.failed_jobs))


if __name__ == "__main__":
    sys.exit(main())
