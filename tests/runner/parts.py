"""The parts of a test run: which builds each one needs, and which jobs it has."""

import dataclasses
import json
import os
import subprocess
import sys
import tomllib
from collections.abc import Callable, Iterator

import counts
from jobs import HERE, ROOT, Job, in_background

IN_CI = os.environ.get("CI", "").lower() in ("true", "1")
JETWAY = "build/release/cli/jetway"
JS_CLIENT = ROOT / "clients/js"
HOUR = 3600
LAST_RELEASE = "ef14ef45"
RELEASES = (LAST_RELEASE, "4a35586", "178577a")  # those whose routers work in one mesh with today's
RELEASED_TESTS = ROOT / "build/released-tests"

# Each of these fills two cores.
ALONE = {"tests/attacks/test_all_at_once.py", "tests/e2e/agents/test_fleet_churn.py", "tests/faults/test_discovery.py"}
ALONE_IN_LONG_RUN = {
    "tests/e2e/jobs/test_operations_faults.py",
    "tests/e2e/jobs/test_operations_released.py",
    "tests/faults/test_crowd.py",
    "tests/faults/test_slow_service.py",
    "tests/programs/test_beside_streams.py",
    "tests/programs/test_web_page.py",
}
# These run again in the harness's second mode: see tests/fixtures/joined_mode.py.
JOINED_SUITES = {
    "tests/e2e": """client line document streams stream_resets calls names http_services instances registration
        decisions drain checks service_metrics ledger views""",
    "tests/programs": "http_rules names programs restarts",
}


def build_job(name, command):
    huge_pages = {"GLIBC_TUNABLES": "glibc.malloc.hugetlb=1"}  # the compiler then has fewer page faults
    return Job(name, command, unit="builds", timeout=3 * HOUR, environment=huge_pages)


def cmake_build(preset, *options):
    options = [*options, "-DJETWAY_WERROR=ON"] if IN_CI else options
    script = f"cmake --preset {preset} -DJETWAY_TESTS=ON {' '.join(options)} && cmake --build --preset {preset}"
    return build_job(f"{preset} build", ["sh", "-c", script])


def compat_build(name, script, *arguments):
    return build_job(name, [sys.executable, "-B", "-m", script, *arguments])


IMPORTED_PYTHON = ("clients/python/jetway", "clients/conformance", "tests/e2e")
NPM_BUILD = "npm ci --prefer-offline --no-audit --no-fund && npm run build"
# These share no folder with the default parts, so they can be made while those run.
SEPARATE_BUILDS = {
    **{commit: compat_build(f"build of {commit}", "tests.fixtures.releases", commit) for commit in RELEASES},
    "asan": cmake_build("asan"),
}
BUILDS = {
    **SEPARATE_BUILDS,
    "release": cmake_build("release", "-DJETWAY_BENCH=OFF"),
    "benchmarks": dataclasses.replace(cmake_build("release", "-DJETWAY_BENCH=ON"), name="benchmarks build"),
    "static": build_job("static build", ["cmake", "--build", "--preset", "release", "--target", "jetway_static"]),
    "static-arm64": build_job("static build for arm64", ["scripts/build-arm64", "jetway_static"]),
    "released-tests": compat_build("build of the released tests", "tests.compat.released_tests", LAST_RELEASE, RELEASED_TESTS),
    # Hundreds of short Python processes import these, and none of them writes bytecode.
    "python": build_job("Python bytecode", [sys.executable, "-m", "compileall", "-q", *IMPORTED_PYTHON]),
    "js": Job("JavaScript build", ["sh", "-c", NPM_BUILD], unit="builds", folder=JS_CLIENT),
}


def is_long_run():
    return bool(os.environ.get("JETWAY_LONG"))


def units(preset="release"):
    """A job for each program that ctest knows."""
    listing = subprocess.check_output(["ctest", "--show-only=json-v1"], cwd=ROOT / "build" / preset, timeout=60)
    tests = json.loads(listing)["tests"]
    if not tests or not all("command" in test for test in tests):
        sys.exit(f"test: build/{preset} lacks the unit tests; run without --no-build")
    for test in tests:
        job = Job(f"{preset} units: {test['name']}", test["command"], counts.cpp)
        if test["name"].startswith("sim") or test["name"] in ("router", "gossip"):  # they compute for long
            job.environment = {"JETWAY_TEST_TIMEOUT": "600" if preset == "asan" else "180"}
            job.expected_seconds = 60 if test["name"] == "sim" else 15
            if preset == "asan":  # the limit of each test still catches one that hangs
                job.timeout = HOUR
        yield job


def python_job(folder, pattern="test*.py", limit=60, preset="release", **environment):
    """One process for all files that match. `limit` is the time limit of each test, in seconds."""
    name = f"{folder}/{pattern}"
    limit = max(limit, 900) if is_long_run() else limit
    return Job(
        name if preset == "release" else f"{name} with {preset}",
        [sys.executable, "-B", HERE / "python_tests.py", str(limit), folder, pattern],
        counts.python,
        timeout=15 * limit,
        environment={"JETWAY": str(ROOT / "build" / preset / "cli/jetway"), **environment},
        alone=name in ALONE or (is_long_run() and name in ALONE_IN_LONG_RUN),
    )


def python_files(folder, pattern="test*.py", root=ROOT, **how):
    files = sorted((root / folder).rglob(pattern))
    return [dataclasses.replace(python_job(file.parent.relative_to(root), file.name, **how), folder=root) for file in files]


def node_job(file, root=ROOT):
    command = ["node", "--test-reporter=tap", "--require", HERE / "watchdog.cjs", file]
    return Job(os.path.relpath(file, root), command, counts.node, folder=root / "clients/js")


def clients(root=ROOT):
    yield from (node_job(file, root) for file in sorted(root.glob("clients/js/test/*.test.*js")))
    yield from python_files("clients/python/tests", root=root, PYTHONPATH=str(root / "clients/python"))
    yield from python_files("tests/clients", root=root, limit=600)  # they compile and install


def conformance(root=ROOT):
    drivers = {
        "Python": ["clients/python/conformance.py"],
        "blocking Python": ["--without", "cancel", "clients/python/conformance.py", "--blocking"],
        "JavaScript": ["--without", "compute", "node", "clients/js/conformance.js"],
        "C++": ["build/release/clients/cpp/jetway-conformance"],
    }
    for name, driver in drivers.items():
        for router, options in (("mock", []), ("real", ["--real", ROOT / JETWAY])):
            command = ["clients/conformance/run", *options, *driver]
            title = f"conformance of {name}, {router} router"
            environment = {"NODE_EXTRA_CA_CERTS": ""}  # each of hundreds of processes would parse that file
            yield Job(title, command, counts.python, environment=environment, folder=root, expected_seconds=20)


def simulation(seeds, *options):
    command = [JETWAY, "sim", "--seeds", str(seeds), *options]
    return in_background(Job("simulator", command, counts.seeds, "seeds", timeout=HOUR + seeds))


def first_seeds() -> list[Job]:
    """It takes about 800 seeds until every workload has met every fault."""
    if IN_CI or is_long_run():
        return [simulation(2000, "--first", "1", "--require-coverage")]
    return [simulation(200, "--first", "1")]


def sanitizers():
    yield from units("asan")
    yield from python_files("tests/e2e", "test*.py" if is_long_run() else "test_hostile.py", limit=300, preset="asan")
    if is_long_run():
        for file in ("test_http_rules.py", "test_sites.py", "test_addresses.py", "test_ingress_traces.py"):
            yield from python_files("tests/programs", file, limit=300, preset="asan")


def joined():
    for folder, suites in JOINED_SUITES.items():
        for suite in suites.split():
            (job,) = python_files(folder, f"test_{suite}.py", JETWAY_MESH="joined")
            yield dataclasses.replace(job, name=f"{job.name} in a joined mesh")


def static() -> Iterator[Job]:
    yield python_job("tests/packages", "static_file.py", 900)
    for job in joined():
        job.environment["JETWAY"] += "-static"
        yield dataclasses.replace(job, name=f"{job.name}, static")


def qemu():
    return [python_job("tests/ninep", file, 600, JETWAY_QEMU="1") for file in ("test_shell.py", "test_outside.py")]


def mixed_mesh():
    files = ("tests/compat", "test_mixed_mesh.py"), ("tests/e2e/jobs", "test_operations_released.py")
    files += (("tests/compat", "test_mixed_revocations.py"),)
    files += (("tests/compat", "test_released_tokens.py"),)
    return [python_job(folder, file, HOUR, JETWAY_BUILD_RELEASED="1") for folder, file in files]


def with_private_etc(command: list) -> list:
    """What the command writes to /etc disappears when it ends. It needs root."""
    script = """mount -t tmpfs tmpfs "$0" && mkdir "$0/upper" "$0/work" &&
        mount -t overlay -o "lowerdir=/etc,upperdir=$0/upper,workdir=$0/work" overlay /etc && exec "$@" """
    folder = ROOT / "build/private-etc"
    folder.mkdir(exist_ok=True)
    return ["unshare", "--mount", "sh", "-c", script, folder, *command]


def released_tests():
    """The last release's own tests, with today's router and libraries."""
    root = RELEASED_TESTS
    jobs = [*clients(root), *conformance(root)]
    jobs.append(Job("C++ client", ["build/release/clients/cpp/tests/jetway-client-tests"], counts.cpp, folder=root))
    for folder in ("tests/e2e", "tests/ninep", "tests/programs"):
        jobs += python_files(folder, root=root)
    expected = tomllib.loads((ROOT / "tests/compat/expected_failures.toml").read_text())
    if unknown := set(expected) - {job.name for job in jobs}:
        sys.exit(f"test: expected_failures.toml names {', '.join(unknown)}, which {LAST_RELEASE} doesn't have")
    for job in jobs:
        job.environment["JETWAY"] = str(ROOT / JETWAY)
        if job.name == "tests/programs/test_resolvers.py" and os.geteuid() == 0:  # its router adopts resolv.conf
            job.command = with_private_etc(job.command)
        yield dataclasses.replace(job, name=f"{LAST_RELEASE}: {job.name}", expected_failures=expected.get(job.name, {}))


def soak():
    scale = ["build/release/tests/bench/jetway-scale", "--machines", "1000", "--services", "10000", "--failures", "0"]
    yield Job("rehearsal, an hour", ["scripts/soak", "60"], timeout=2 * HOUR, expected_seconds=HOUR)
    yield simulation(20_000)
    yield Job("a thousand machines", ["nice", *scale], timeout=HOUR)


@dataclasses.dataclass
class Part:
    jobs: Callable  # is called after the builds
    builds: tuple = ("release",)
    mostly_waits: bool = False  # a further part then runs as many jobs at a time as the default parts do


# These run together.
DEFAULT = {
    "units": Part(units),
    "sim": Part(first_seeds),
    "e2e": Part(lambda: python_files("tests/e2e"), ("release", "js", "python")),
    "ninep": Part(lambda: python_files("tests/ninep")),
    "compat": Part(lambda: python_files("tests/compat"), ("release", "js")),
    "attacks": Part(lambda: python_files("tests/attacks")),
    "faults": Part(lambda: python_files("tests/faults")),
    "programs": Part(lambda: python_files("tests/programs")),
    "clients": Part(clients, ("release", "js")),
    "conformance": Part(conformance, ("release", "js", "python")),
    "runner": Part(lambda: python_files("tests/runner"), ()),
}
# These run one after the other.
EXTRA = {
    "lint-batches": Part(lambda: python_files("tests/lint", PYTHONPATH=str(ROOT / "scripts")), ()),
    "joined": Part(joined, mostly_waits=True),
    "sanitizers": Part(sanitizers, ("asan",)),
    "qemu": Part(qemu),
    "cluster": Part(lambda: [python_job("tests/cluster", limit=900)]),  # the files share a Docker engine
    "kubernetes": Part(lambda: [python_job("tests/kubernetes", limit=900)], ("release", "static")),
    "packages": Part(lambda: [python_job("tests/packages", limit=HOUR)], ("release", *RELEASES[:2])),
    "mixed-mesh": Part(mixed_mesh, ("release", *RELEASES)),
    "released-tests": Part(released_tests, ("release", "released-tests"), mostly_waits=True),
    "benchmarks": Part(lambda: [Job("costs", ["tests/bench/costs"], counts.python)], ("benchmarks",)),
    "arm64": Part(lambda: [Job("arm64", ["scripts/test-arm64"], timeout=3 * HOUR)], ()),
    "static": Part(static, ("release", "static", "static-arm64"), mostly_waits=True),
    "build-env": Part(lambda: [python_job("tests/packages", "from_empty_clone.py", 3 * HOUR)], ()),
    "soak": Part(soak, ("benchmarks",)),
}
QUICK = [DEFAULT["units"], Part(lambda: [simulation(150, "--first", "1")])]
