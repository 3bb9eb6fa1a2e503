"""The test runner, with tests that fail, hang, crash and leave processes behind."""

import contextlib
import io
import signal
import socket
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

import counts
from assertions import LOGS_HEADING
from jobs import HERE, ROOT, Job, Outcome, Running, next_job
from parts import node_job, python_job
from report import Report, excerpt, judge

# Connects to the test, and leaves the connection to a daemon. So the connection ends when the daemon does.
DAEMON = """
import os, signal, socket, sys
connection = socket.socket(socket.AF_UNIX)
connection.connect(sys.argv[1])
if os.fork() == 0:
    os.setsid()
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    connection.send(b"!")
    os.fork()
    signal.pause()
if sys.argv[2] == "stay":
    signal.pause()
"""
HARNESS_SAMPLE = """
from tests.fixtures import harness
class Sample(harness.TestCase):
    def setUp(self):
        super().setUp()
        process = self.world.process("talker", "sh", "-c", "yes log line | head -400")
        process.wanted = True
        process.wait()
    def test_a(self): self.assertEqual(1, 2)
    def test_b(self): {}["absent"]
"""
CPP_SAMPLE = """
#define DOCTEST_CONFIG_IMPLEMENT_WITH_MAIN
#include <doctest/doctest.h>
void talk() { for (int i = 0; i < 400; ++i) std::cout << "log line" << std::endl; }
TEST_CASE("first") { talk(); CHECK(1 == 2); }
TEST_CASE("second") { talk(); REQUIRE(3 == 4); }
"""
NODE_SAMPLE = """
import assert from "node:assert/strict";
import { describe, test } from "node:test";
const talk = () => console.log("log line\\n".repeat(400));
test("first", () => { talk(); oops; });
describe("group", () => test("second", () => { talk(); assert.equal(3, 4); }));
"""


class WithFolder(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))


class Processes(WithFolder):
    def setUp(self):
        super().setUp()
        path = str(self.folder / "socket")
        self.listener = self.enterContext(socket.create_server(path, family=socket.AF_UNIX))
        self.listener.settimeout(30)
        self.command = [sys.executable, "-c", DAEMON, path]

    def accept_daemon(self):
        connection = self.enterContext(self.listener.accept()[0])
        connection.settimeout(30)
        self.assertEqual(connection.recv(1), b"!")
        return connection

    def test_a_daemon_that_is_left_behind_is_killed_and_fails_the_job(self):
        running = Running(Job("leaks", [*self.command, "leave"]))
        daemon, outcome = self.accept_daemon(), running.finish()
        self.assertEqual((daemon.recv(1), outcome.exit_code), (b"", 1))
        self.assertIn("left behind: ", outcome.output)

    def test_no_process_outlives_a_runner_that_gets_a_signal(self):
        runner = (
            "import jobs, signal, sys; signal.signal(signal.SIGINT, signal.default_int_handler);"
            "jobs.run_jobs([jobs.Job('stays', sys.argv[1:])], 1, print)"
        )
        command = [sys.executable, "-Bc", runner, *self.command, "stay"]
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGKILL):
            with self.subTest(number), subprocess.Popen(command, cwd=HERE, stderr=subprocess.DEVNULL) as process:
                daemon = self.accept_daemon()
                process.send_signal(number)
                self.assertEqual(daemon.recv(1), b"")

    def test_a_job_has_a_timeout(self):
        outcome = Running(Job("hangs", ["sleep", "1000"], timeout=0.1)).finish()
        self.assertEqual((outcome.exit_code, outcome.output), (1, "TIMEOUT after 0.1 s\n"))

    def test_a_missing_program_is_named(self):
        outcome = Running(Job("absent", ["/nonexistent"])).finish()
        self.assertEqual(outcome.exit_code, 1)
        self.assertIn("can't start /nonexistent", outcome.output)


class TestFiles(WithFolder):
    def run_python(self, methods, limit=60):
        head = "import os, signal, unittest\nclass Sample(unittest.TestCase):\n"
        (self.folder / "test_sample.py").write_text(head + textwrap.indent(textwrap.dedent(methods), "    "))
        job = python_job(self.folder)
        job.command[-3] = str(limit)
        return Running(job).finish()

    def test_only_the_output_of_a_failing_test_is_kept(self):
        outcome = self.run_python("""
            def test_a(self): os.system("echo noise")
            def test_b(self):
                os.system("echo evidence >&2")
                for number in range(2):
                    with self.subTest(number): self.fail("wrong")
            def test_c(self): print("noise")
        """)
        self.assertEqual(judge(outcome, in_ci=False), counts.Counts(2, 1))
        self.assertIn("=== test_sample.Sample.test_b\nevidence\n", outcome.output)
        self.assertNotIn("noise", outcome.output)

    def test_an_error_is_reported_before_the_failed_cleanup_that_it_causes(self):
        outcome = self.run_python("def test_a(self):\n self.addCleanup(self.fail, 'effect')\n raise OSError('cause')")
        self.assertRegex(outcome.output, r"(?s)OSError: cause.*AssertionError: effect")

    def test_a_hanging_test_is_named_with_its_stack_and_cleans_up(self):
        methods = "def test_hangs(self):\n self.addCleanup(print, 'cleaned')\n while True: signal.pause()"
        outcome = self.run_python(methods, limit=1)
        self.assertEqual(judge(outcome, in_ci=False), counts.Counts(0, 1))
        for text in ("TIMEOUT after 1 s: test_sample.Sample.test_hangs", "line 5 in test_hangs", "cleaned\n"):
            self.assertIn(text, outcome.output)

    def test_a_long_test_gets_the_time_that_it_declares(self):
        outcome = self.run_python("time_limit = 500\ndef test_long(self): assert signal.alarm(0) > 400")
        self.assertEqual(judge(outcome, in_ci=False), counts.Counts(1))

    def test_a_crashing_test_is_named(self):
        outcome = self.run_python("def test_crashes(self): os.kill(os.getpid(), signal.SIGKILL)")
        self.assertEqual(outcome.output, "=== test_sample.Sample.test_crashes\nended by a signal: Killed\n")

    def test_a_file_without_tests_fails(self):
        self.assertEqual(judge(self.run_python("pass"), in_ci=False), counts.Counts(0, 1))

    def test_a_missing_tool_fails_only_in_ci(self):
        outcome = self.run_python("""
            def test_a(self): self.skipTest("missing: tmux")
            def test_b(self): self.skipTest("needs root")
        """)
        skips = ["test_sample.Sample.test_a: missing: tmux", "test_sample.Sample.test_b: needs root"]
        self.assertEqual(judge(outcome, in_ci=False), counts.Counts(0, 0, skips))
        self.assertEqual(judge(outcome, in_ci=True), counts.Counts(0, 1, skips[1:]))

    def run_node(self, tests, limit=60):
        file = self.folder / "sample.mjs"
        file.write_text(f'import {{ test }} from "node:test"; {tests}')
        job = node_job(file)
        job.environment["JETWAY_TEST_TIMEOUT"] = str(limit)
        return Running(job).finish()

    def test_node_tests_are_counted_and_the_failing_one_is_shown(self):
        outcome = self.run_node('test("good", () => {}); test("bad", () => oops); test("later", {skip: "why"});')
        self.assertEqual(judge(outcome, in_ci=False), counts.Counts(1, 1, ["later: why"]))
        self.assertIn("oops is not defined", excerpt(outcome.output))
        self.assertNotIn("good", excerpt(outcome.output))

    def test_a_hanging_node_test_is_named(self):
        outcome = self.run_node('test("blocks", () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0));', 5)
        self.assertIn("TIMEOUT after 5 s: blocks", outcome.output)


class FailureReports(WithFolder):
    """Each sample logs more lines than a report shows, and then fails twice."""

    def report(self, job):
        printed = io.StringIO()
        with contextlib.redirect_stdout(printed):
            Report(self.folder / "logs", in_ci=False).add(Running(job).finish())
        return [line.removeprefix("    | ").strip() for line in printed.getvalue().splitlines()[1:]]

    def assert_reports(self, job, first, second):
        lines = self.report(job)
        self.assertRegex("\n".join(lines[:2]), first)
        assertions, _, logs = "\n".join(lines).partition(LOGS_HEADING)
        self.assertIn(second, assertions)
        self.assertNotIn("log line", assertions)
        self.assertIn("log line", logs)
        (log,) = (self.folder / "logs").iterdir()
        self.assertEqual(log.read_text().splitlines()[0], lines[0])
        self.assertEqual(log.read_text().count("log line"), 800)

    def write_harness_sample(self):
        (self.folder / "test_sample.py").write_text(HARNESS_SAMPLE)
        return {"PYTHONPATH": str(ROOT), "JETWAY": sys.executable}  # the samples start no router

    def test_python(self):
        job = python_job(self.folder, **self.write_harness_sample())
        self.assert_reports(job, r"^FAILED test_sample.Sample.test_a\nAssertionError: 1 != 2$", "KeyError: 'absent'")

    def test_the_harness_without_the_runner(self):
        command = [sys.executable, "-Bm", "unittest", "test_sample.Sample.test_a"]
        job = Job("sample", command, environment=self.write_harness_sample(), folder=self.folder)
        before, _, after = Running(job).finish().output.partition("AssertionError: 1 != 2")
        self.assertEqual((before.count("log line"), after.count("log line")), (0, 400))

    def test_cpp(self):
        program = self.folder / "sample"
        subprocess.run(["c++", "-x", "c++", "-", "-o", program], input=CPP_SAMPLE, text=True, check=True)
        job = Job("sample", [program], counts.cpp)
        self.assert_reports(job, r"^FAILED first\n.*ERROR: CHECK\( 1 == 2 \) is NOT correct!$", "REQUIRE( 3 == 4 )")

    def test_node(self):
        (self.folder / "sample.mjs").write_text(NODE_SAMPLE)
        job = node_job(self.folder / "sample.mjs")
        self.assert_reports(job, r"^FAILED first\nerror: 'oops is not defined'$", "3 !== 4")

    def test_a_crash_is_named_before_the_logs(self):
        lines = self.report(Job("sample", ["sh", "-c", "echo log line; kill -9 $$"]))
        self.assertEqual(lines[:3], ["ended by a signal: Killed", LOGS_HEADING, "log line"])


class Bookkeeping(WithFolder):
    def test_the_longest_job_starts_first_and_some_run_alone(self):
        short, long, alone = Job("short", []), Job("long", [], expected_seconds=9), Job("alone", [], alone=True)
        self.assertIs(next_job([short, long, alone], [], 2), alone)
        self.assertIs(next_job([short, long, alone], [short], 2), long)
        self.assertIsNone(next_job([short], [alone], 2))
        self.assertIsNone(next_job([short], [short, long], 2))

    def test_jobs_that_wait_fill_the_time_that_busy_jobs_leave(self):
        busy, waits = Job("busy", [], expected_seconds=9, cores=0.9), Job("waits", [], cores=0.1)
        background = Job("background", [], cores=2, in_background=True)
        self.assertIs(next_job([busy, waits], [busy, background], 9, cores=2), busy)
        self.assertIs(next_job([busy, waits], [busy, busy], 9, cores=2), waits)
        self.assertIsNone(next_job([busy], [busy, busy], 9, cores=2))
        self.assertIs(next_job([busy], [], 9, cores=0.5), busy)

    def test_the_summary_repeats_the_first_failed_assertion(self):
        report = Report(self.folder, in_ci=False)
        output = "log\nFAILED test_a\nTraceback (most recent call last):\n  here\nKeyError: 1\n0 passed, 1 failed\n"
        with contextlib.redirect_stdout(io.StringIO()):
            report.add(Outcome(Job("sample", [], counts.python), 1, output, 1))
        self.assertIn("FAILED sample\n    | FAILED test_a\n    | KeyError: 1\n", report.summary())

    def test_seeds_and_builds_are_not_counted_as_tests(self):
        report = Report(self.folder, in_ci=False)
        with contextlib.redirect_stdout(io.StringIO()):
            report.add(Outcome(Job("build", [], unit="builds"), 0, "", 1))
            report.add(Outcome(Job("sim", [], counts.seeds, "seeds"), 1, "3,000 runs, 9 s\n2 violations", 1))
            report.add(Outcome(Job("io", [], counts.cpp), 0, "[doctest] test cases: 7 | 7 passed | 0 failed", 1))
        self.assertEqual(
            report.summary(),
            "FAILED sim\n    | 3,000 runs, 9 s\n    | 2 violations\n"
            "builds: 1 of 1 ok\nseeds: 2998 of 3000 ok\n7 passed, 0 failed, 0 skipped",
        )
