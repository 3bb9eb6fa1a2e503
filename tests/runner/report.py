"""Prints the result of each job, and the totals."""

import collections
import re

from assertions import assertions_first
from counts import Counts

MISSING = ": missing: "  # in the reason for a skip, if a tool is not installed or a download has failed
SHOWN_LINES = 300
REASON_WIDTH = 300  # the summary repeats the first failed assertion of each job
REASON_LINES = 12  # or the end of its output, if it has no assertions
PASSED_NODE_TEST = re.compile(r"^ *# Subtest: .*\n *ok \d+ .*\n +---\n(?: +\w+: .*\n)* +\.\.\.\n", re.MULTILINE)


def judge(outcome, in_ci):
    """The counts of a job. It has also failed if it ends badly or finds no tests."""
    counts = outcome.job.count(outcome.output) or Counts(int(outcome.exit_code == 0))
    if in_ci:
        counts.failed += sum(MISSING in skip for skip in counts.skipped)
        counts.skipped = [skip for skip in counts.skipped if MISSING not in skip]
    if outcome.exit_code != 0 or not (counts.passed or counts.skipped):
        counts.failed = max(counts.failed, 1)
    return counts


def excerpt(output):
    lines = PASSED_NODE_TEST.sub("", output).splitlines()
    if len(lines) > SHOWN_LINES:
        lines[SHOWN_LINES // 2 : -SHOWN_LINES // 2] = [f"[{len(lines) - SHOWN_LINES} more lines]"]
    return "\n".join(f"    | {line}" for line in lines)


class Report:
    def __init__(self, log_folder, in_ci):
        self.log_folder, self.in_ci = log_folder, in_ci
        self.totals = collections.defaultdict(lambda: Counts(0))
        self.failed_jobs = []
        self.reasons = {}
        self.outcomes = collections.defaultdict(list)  # by part

    def add(self, outcome):
        job, counts = outcome.job, judge(outcome, self.in_ci)
        self.outcomes[job.part or job.name].append(outcome)
        total = self.totals[job.unit]
        total.passed += counts.passed
        total.failed += counts.failed
        total.skipped += counts.skipped
        amount = "" if job.unit == "builds" else f"{counts.passed} of {counts.passed + counts.failed} {job.unit}, "
        verdict = "FAILED" if counts.failed else "ok" if counts.passed else "skip"
        print(f"{verdict:6} {job.name} ({amount}{outcome.seconds:.0f} s, {outcome.cpu_seconds:.0f} s of CPU)")
        for skip in counts.skipped:
            print(f"         skipped: {skip}")
        if counts.failed:
            self._show_failure(outcome)

    def _show_failure(self, outcome):
        self.failed_jobs.append(outcome.job.name)
        log = self.log_folder / (re.sub(r"\W+", "-", outcome.job.name) + ".log")
        log.parent.mkdir(parents=True, exist_ok=True)
        output = assertions_first(outcome.output)
        log.write_text(output)
        reason = output.splitlines()[:2] if output.startswith("FAILED ") else output.splitlines()[-REASON_LINES:]
        self.reasons[outcome.job.name] = [f"    | {line[:REASON_WIDTH]}" for line in reason]
        print(excerpt(output))
        why = f"exit code {outcome.exit_code}" if outcome.exit_code else "it ran no test, or a tool is missing"
        print(f"    {why}; the whole output is in {log}")

    def times(self, total_seconds: float) -> str:
        """A part's time by the clock lasts from the start of its first job to the end of its last. Parts overlap."""
        rows = []
        for part, outcomes in self.outcomes.items():
            seconds = max(one.ended_at for one in outcomes) - min(one.ended_at - one.seconds for one in outcomes)
            rows.append((part, seconds, sum(one.cpu_seconds for one in outcomes)))
        rows.append(("the whole run", total_seconds, sum(row[2] for row in rows)))
        return "\n".join(["  clock      CPU", *(f"{clock:5.0f} s  {cpu:5.0f} s  {part}" for part, clock, cpu in rows)])

    def summary(self):
        tests = self.totals["tests"]
        lines = [line for name in self.failed_jobs for line in (f"FAILED {name}", *self.reasons.get(name, []))]
        for unit, total in self.totals.items():
            if total is not tests:
                lines.append(f"{unit}: {total.passed} of {total.passed + total.failed} ok")
        return "\n".join([*lines, f"{tests.passed} passed, {tests.failed} failed, {len(tests.skipped)} skipped"])
