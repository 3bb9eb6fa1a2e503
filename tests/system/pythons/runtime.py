"""runtime.py RUNTIME COMMAND...: runs a command, in which the word `python` stands for that runtime's Python.

A runtime is a version and settings, such as `3.14+uvloop+eager`. `system` is this Python, and micromamba installs the
others. The settings, `uvloop`, `eager` and `debug`, also apply to the Python programs that a test starts.
"""

import fcntl
import importlib.util
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import msgpack

HERE = Path(__file__).resolve().parent
CACHE = Path.home() / ".cache/jetway/pythons"
# They get this Python's msgpack without the C extension, as in the agent's zip. conda-forge has no packages for 3.15
# yet, and an extension could turn the global lock of the free-threaded one on again.
BARE_VERSIONS = ("3.14t", "3.15")
PACKAGES = ["msgpack-python", "uvloop", "gevent"]


def skip(runtime: str, missing: str) -> None:
    print(f"skipped: {runtime}: missing: {missing}\n0 passed, 0 failed")
    sys.exit(0)


def install(version: str) -> Path:
    prefix, is_bare = CACHE / version, version in BARE_VERSIONS
    python = f"python-freethreading={version[:-1]}" if version.endswith("t") else f"python={version}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (prefix / "finished").exists():
            if not shutil.which("micromamba"):
                skip(version, "micromamba, which installs Python from conda-forge")
            subprocess.run(["micromamba", "create", "--quiet", "--yes", "--prefix", prefix, "--override-channels",
                            "-c", "conda-forge", python, *([] if is_bare else PACKAGES)], check=True, timeout=600)
            if is_bare:
                shutil.copytree(Path(msgpack.__file__).parent, prefix / f"lib/python{version}/site-packages/msgpack",
                                ignore=shutil.ignore_patterns("*.so", "__pycache__"), dirs_exist_ok=True)
            (prefix / "finished").touch()
    return prefix / "bin/python"


def main(runtime: str, *command: str) -> int:
    version, _, settings = runtime.partition("+")
    if version == "system":
        version, python = "{}.{}".format(*sys.version_info), Path(sys.executable)
        if "uvloop" in settings and importlib.util.find_spec("uvloop") is None:
            skip(runtime, "python3-uvloop")
    else:
        python = install(version)
    with tempfile.TemporaryDirectory(prefix="jetway-") as base:
        site = Path(base, f"lib/python{version}/site-packages")  # not PYTHONPATH, which tests replace
        site.mkdir(parents=True)
        shutil.copy(HERE / "usercustomize.py", site)
        environment = {**os.environ, "PYTHONUSERBASE": base, "JETWAY_TEST_ASYNCIO": settings}
        environment["PYTHONWARNINGS"] = "error::DeprecationWarning,ignore:This process:DeprecationWarning"  # of fork()
        # Python would go on without a usercustomize that it ignores, or that fails.
        subprocess.run([python, "-c", "import sys; sys.modules['usercustomize']"], env=environment, check=True)
        return subprocess.call([python if word == "python" else word for word in command], env=environment)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
