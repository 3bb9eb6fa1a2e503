"""Builds Jetway and runs all test suites. scripts/test calls it.

When a suite fails, the others still run. A suite that runs no tests has failed. The last line counts the tests
of all suites, and skipped tests are listed with the reason.
"""

import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[1]
RELEASE, SANITIZED = "build/release", "build/asan"


class Suite:
    """A command that runs tests, and a function that counts the results in its output."""

    def __init__(self, name, command, count, nice=0, folder=".", **environment):
        self.name, self.count = name, count
        self.log = tempfile.TemporaryFile()
        self.began = time.monotonic()
        self.process = subprocess.Popen(["nice", "-n", str(nice), *map(str, command)], cwd=ROOT / folder,
                                        env={**os.environ, **environment}, stdin=subprocess.DEVNULL,
                                        stdout=self.log, stderr=subprocess.STDOUT)

    def join(self):
        """Waits for the end and prints the result. Returns (passed, failed, skipped)."""
        code = self.process.wait()
        seconds = time.monotonic() - self.began
        self.log.seek(0)
        text = self.log.read().decode(errors="replace")
        passed, failed, reasons = self.count(text)
        failed = max(failed, 1) if code or not passed else 0
        print(f"{self.name}: {passed} passed, {failed} failed, {len(reasons)} skipped ({seconds:.0f} s)")
        for reason in reasons:
            print(f"    skipped: {reason}")
        if failed:
            lines = [line for line in text.splitlines() if not line.endswith("... ok")]
            print(*(f"    | {line}" for line in lines[-100:]), sep="\n")
            print(f"    {self.name} ended with exit code {code}" + ("" if passed else " and ran no test"))
        sys.stdout.flush()
        return passed, failed, len(reasons)


def count_units(text):
    """Counts doctest's results in the output of `ctest -V`. A program without doctest counts as one test."""
    cases = re.findall(r"\[doctest\] test cases: +\d+ \| +(\d+) passed \| +(\d+) failed", text)
    others = len(re.findall(r"^ *\d+/\d+ Test +#.* Passed ", text, re.MULTILINE)) - len(cases)
    return sum(int(passed) for passed, _ in cases) + max(others, 0), sum(int(failed) for _, failed in cases), []


def count_python(text):
    """Reads the counts that run_python() and the conformance tests print at the end."""
    passed, failed = map(int, (re.findall(r"^(\d+) passed, (\d+) failed\b", text, re.MULTILINE) or [(0, 0)])[-1])
    return passed, failed, re.findall(r"^skipped: (.*)$", text, re.MULTILINE)


def run_python(folder, pattern):
    """Runs the Python tests of a folder in this process, and prints how many passed and failed."""
    result = unittest.TextTestRunner(verbosity=2).run(unittest.defaultTestLoader.discover(folder, pattern))
    for test, reason in result.skipped:
        print(f"skipped: {test.id()}: {reason}")
    failed = len({test.id() for test, _ in [*result.failures, *result.errors]}) + len(result.unexpectedSuccesses)
    skipped = sum(isinstance(test, unittest.TestCase) for test, _ in result.skipped)  # others are whole classes
    print(f"{result.testsRun - failed - skipped} passed, {failed} failed")
    return 0 if result.wasSuccessful() else 1


def count_runs(text):
    """Counts the meshes that `jetway sim` has simulated: each one is a test."""
    runs = sum(int(count.replace(",", "")) for count in re.findall(r"^([\d,]+) runs, ", text, re.MULTILINE))
    violations = sum(map(int, re.findall(r"^(\d+) violations", text, re.MULTILINE)))
    return max(runs - violations, 0), violations, []


def count_node(text):
    passed, failed = (sum(map(int, re.findall(rf"^\S {what} (\d+)$", text, re.MULTILINE))) for what in ("pass", "fail"))
    return passed, failed, []


def count_one(_text):
    return 1, 0, []


def build(preset, nice=0, *options):
    return Suite(f"{preset} build", ["sh", "-c", f"cmake --preset {preset} {' '.join(options)} && "
                                                 f"cmake --build --preset {preset}"], count_one, nice)


def units(preset):
    return Suite(f"{preset} units", ["ctest", "--preset", preset, "-V", "-j2", "--no-tests=error"], count_units)


def python_tests(folder, program=RELEASE, only="test*.py"):
    return Suite(f"{folder} ({pathlib.Path(program).name})",
                 [sys.executable, __file__, "python", folder if "/" in folder else f"tests/{folder}", only],
                 count_python, JETWAY=str(ROOT / program / "cli/jetway"))


def conformance():
    """Yields the results of each client library, with the made-up router and with a real one."""
    drivers = {"Python": ["clients/python/conformance.py"],
               "blocking Python": ["--without", "cancel", "clients/python/conformance.py", "--blocking"],
               "JavaScript": ["--without", "compute", "node", "clients/js/conformance.js"],
               "C++": ["--without", "cancel", f"{RELEASE}/clients/cpp/jetway-conformance"]}
    for name, driver in drivers.items():
        suites = [Suite(f"conformance of {name}, {router} router", ["clients/conformance/run", *options, *driver], count_python)
                  for router, options in (("made-up", []), ("real", ["--real", f"{RELEASE}/cli/jetway"]))]
        yield from map(Suite.join, suites)


def clients():
    yield Suite("clients/js", ["sh", "-c", "npm ci --no-audit --no-fund && npm test"], count_node, folder="clients/js").join()
    yield python_tests("clients/python/tests").join()
    yield from conformance()


def simulation(*arguments, nice=0):
    return Suite("simulated meshes " + " ".join(arguments), [f"{RELEASE}/cli/jetway", "sim", *arguments], count_runs,
                 nice)


def run(mode):
    """Yields the result of each suite, in the order in which they end."""
    print("building; this takes some minutes when it is the first time", flush=True)
    result = build("release", 0, "-DJETWAY_TESTS=ON", "-DJETWAY_BENCH=ON").join()
    yield result
    if result[1]:
        return  # nothing else can run
    if mode == "--quick":
        yield units("release").join()
        yield simulation("--seeds", "300", "--first", "1").join()
        return
    if mode == "--all":
        os.environ["JETWAY_LONG"] = "1"
    sanitized = build("asan", 19)  # runs at low priority, while the other tests mostly wait
    yield units("release").join()
    soak = Suite("soak, 30 minutes", ["scripts/soak", "30"], count_one) if mode == "--all" else None  # mostly waits
    ninep = python_tests("ninep")
    yield from clients()
    yield ninep.join()
    e2e = python_tests("e2e")
    yield python_tests("clients").join()
    yield python_tests("packages").join()
    yield e2e.join()
    yield python_tests("compat").join()
    yield python_tests("attacks").join()
    yield python_tests("faults").join()
    yield python_tests("programs").join()
    yield python_tests("cluster").join()
    yield simulation("--seeds", "3000", "--first", "1").join()  # --all also tries new ones
    result = sanitized.join()
    yield result
    if not result[1]:
        sanitized = units("asan")
        yield python_tests("e2e", SANITIZED, "test*.py" if mode == "--all" else "test_hostile.py").join()
        yield sanitized.join()
    if mode == "--all":
        yield simulation("--seeds", "20000", nice=19).join()
        yield Suite("a thousand machines", [f"{RELEASE}/tests/bench/jetway-scale", "--machines", "1000", "--services",
                                            "10000", "--failures", "0"], count_one, 19).join()
        yield soak.join()


def main():
    results = list(run(sys.argv[1] if len(sys.argv) > 1 else ""))
    passed, failed, skipped = map(sum, zip(*results))
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(run_python(*sys.argv[2:]) if sys.argv[1:2] == ["python"] else main())
