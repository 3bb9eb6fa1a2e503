"""Which jobs run when: builds beside tests, tiers, paths, and time limits on a busy machine."""

import fnmatch
import os
import re
import subprocess
import unittest

import counts
from jobs import ROOT, Job, Outcome, Running
from parts import ALONE, ALONE_IN_LONG_RUN, Part, all_parts, python_job
from paths import part_of
from report import Report
from schedule import Schedule
from test_runner import WithFolder
from tiers import LEFT_TO_CI, Tier, is_left_to_ci

CPP_SAMPLE = """
#include <ctime>
#include "tests/unit/watchdog.h"
int main(int, char** arguments) {
    jetway::watchdog::start("sample", 3);
    while (std::clock() < std::atof(arguments[1]) * CLOCKS_PER_SEC) {}
}
"""
PYTHON_SAMPLE = """
import subprocess, sys, unittest
class Sample(unittest.TestCase):
    def test_computes(self):
        subprocess.run([sys.executable, "-c", "import time\\nwhile time.process_time() < 0.6: pass"])
"""
# The command gets an eighth of one core, at most.
CROWDED = "for _ in 1 2 3 4 5 6 7; do while :; do :; done & done; trap 'kill $(jobs -p)' EXIT; \"$@\""


def names(jobs):
    return [job.name for job in jobs]


class Builds(WithFolder):
    def setUp(self):
        super().setUp()
        self.program, self.units = (Job(name, [], unit="builds") for name in ("program", "units"))
        self.parts = {
            "e2e": Part(lambda: [Job("e2e test", [])], [self.program]),
            "unit": Part(lambda: [Job("unit test", [])], [self.program, self.units]),
        }

    def test_tests_start_while_the_next_build_runs(self):
        schedule = Schedule(lambda part: part.jobs())
        self.assertEqual(names(schedule.begin(self.parts)), ["program"])
        test, build = schedule.after(Outcome(self.program, 0, "", 1))
        self.assertEqual((test.part, build), ("e2e", self.units))
        self.assertEqual(schedule.after(Outcome(test, 0, "", 1)), [])
        self.assertEqual(names(schedule.after(Outcome(self.units, 0, "", 1))), ["unit test"])
        self.assertEqual(names(schedule.begin(self.parts)), ["e2e test", "unit test"])

    def test_a_failed_build_stops_only_its_own_parts(self):
        schedule = Schedule(lambda part: part.jobs())
        schedule.begin({**self.parts, "other": Part(list, [self.units])})
        self.assertEqual(names(schedule.after(Outcome(self.program, 1, "", 1))), ["units"])
        self.assertEqual(schedule.unbuilt_parts, ["e2e", "unit"])

    def test_progress_has_ninjas_last_step(self):
        running = Running(Job("build", ["printf", "[1/9] a\\n[2/9] b\\n"]))
        self.addCleanup(running.finish)
        os.waitid(os.P_PID, running.process.pid, os.WEXITED | os.WNOWAIT)
        self.assertIn("build (2 of 9 steps, ", running.progress())

    def test_each_part_has_its_time(self):
        report = Report(self.folder, in_ci=False)
        for ended_at in (10, 15):
            report.add(Outcome(Job("test", [], part="e2e"), 0, "", 10, 2, ended_at))
        self.assertRegex(report.times(20), r"15 s +4 s  e2e\n +20 s +4 s  the whole run")


class Choice(unittest.TestCase):
    def jobs(self, tier):
        parts = [
            part
            for name, part in all_parts(tier=tier).items()
            if part.tier <= tier and name not in ("units", "sanitized-parsers", "sanitizers", "mutations")
        ]
        return [job for part in parts for job in part.jobs()]

    def test_the_lists_name_only_jobs_that_exist(self):
        programs = re.findall(r"^jetway_test\((\w+) ", (ROOT / "tests/unit/CMakeLists.txt").read_text(), re.M)
        known = [*names(self.jobs(Tier.CI)), *(f"release units: {program}" for program in programs)]
        self.assertEqual(
            [one for one in (*LEFT_TO_CI, *ALONE, *ALONE_IN_LONG_RUN) if not fnmatch.filter(known, one)], []
        )

    def test_ci_runs_every_file_that_needs_no_containers_releases_or_model_servers(self):
        files = {file.relative_to(ROOT) for file in ROOT.glob("tests/**/test_*.py")}
        known = names(self.jobs(Tier.CI))
        self.assertEqual(
            {file.parts[2] for file in files if str(file) not in known},
            {"cluster", "kubernetes", "mixed_mesh", "model_servers", "packages"},
        )

    def test_the_first_tier_has_tests_of_each_group(self):
        folders = {(ROOT / job.name).parent for job in self.jobs(Tier.FIRST) if not is_left_to_ci(job)}
        self.assertLessEqual({file.parent for file in ROOT.glob("tests/system/e2e/*/test_*.py")}, folders)

    def test_a_path_chooses_its_tests(self):
        def part(word):
            return part_of(word, "dev", all_parts("dev"))

        for word, target in (
            ("router/jobs/job_wire.cpp", "units-router-jobs"),
            ("tests/unit/gossip", "units-gossip"),
            ("cli/agent/", "units-cli"),
        ):
            self.assertIn(target, part(word).builds[-1].command)
        file = "tests/system/e2e/jobs/test_pools.py"
        self.assertEqual(names(part(file).jobs()), [f"{file} with dev"])
        self.assertEqual([part(word) for word in ("docs", "router/absent", "/etc", ".")], [None] * 4)


class BusyMachine(WithFolder):
    """Each sample computes for 0.6 s, which takes longer than its limit of 3 s by the clock."""

    def assert_passes_in_a_crowd(self, job):
        job.command = ["taskset", "-c", str(min(os.sched_getaffinity(0))), "bash", "-c", CROWDED, "bash", *job.command]
        outcome = Running(job).finish()
        self.assertEqual(outcome.exit_code, 0, outcome.output)

    def test_python(self):
        (self.folder / "test_sample.py").write_text(PYTHON_SAMPLE)
        job = python_job(self.folder)
        job.command[-3] = "3"
        self.assert_passes_in_a_crowd(job)

    def test_cpp_and_its_endless_loop(self):
        program = self.folder / "sample"
        subprocess.run(["c++", f"-I{ROOT}", "-x", "c++", "-", "-o", program], input=CPP_SAMPLE, text=True, check=True)
        self.assert_passes_in_a_crowd(Job("sample", [program, "0.6"], counts.cpp, timeout=3))
        self.assertEqual(Running(Job("sample", [program, "1e9"])).finish().output, "TIMEOUT after 3 s: sample\n")
