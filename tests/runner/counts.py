"""Reads from the output of a test program what has passed, failed and been skipped."""

import dataclasses
import re


@dataclasses.dataclass
class Counts:
    passed: int
    failed: int = 0
    skipped: list = dataclasses.field(default_factory=list)  # of "test: reason"


def _all(pattern, text):
    return re.findall(pattern, text, re.MULTILINE)


def _sum(pattern, text):
    return sum(int(number.replace(",", "")) for number in _all(pattern, text))


def python(text):
    """For python_tests.py and the conformance tests."""
    passed, failed = (_all(r"^(\d+) passed, (\d+) failed\b", text) or [(0, 0)])[-1]
    return Counts(int(passed), int(failed), _all(r"^skipped: (.*)$", text))


def cpp(text):
    """For doctest. Returns None for other programs."""
    for passed, failed in _all(r"\[doctest\] test cases: +\d+ \| +(\d+) passed \| +(\d+) failed", text)[-1:]:
        return Counts(int(passed), int(failed), _all(r"^skipped: (.*)$", text))
    return None


def node(text):
    skipped = [f"{test}: {reason}" for test, reason in _all(r"^ *ok \d+ - (.*) # SKIP ?(.*)$", text)]
    return Counts(_sum(r"^# pass (\d+)$", text), _sum(r"^# (?:fail|cancelled) (\d+)$", text), skipped)


def seeds(text):
    violations = _sum(r"^(\d+) violations", text)
    return Counts(max(_sum(r"^([\d,]+) runs, ", text) - violations, 0), violations)
