"""The sources and the programs of earlier releases.

A release is unpacked from git and built once, without optimization, under ~/.cache/jetway/releases. To save that time,
name a finished build folder or a program in JETWAY_RELEASE_<COMMIT>, such as JETWAY_RELEASE_4A35586=/usr/bin/jetway.
JETWAY_RELEASED can name a program of 178577a or of 4a35586.
"""

import contextlib
import fcntl
import os
import pathlib
import re
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "jetway" / "releases"
BUILD_OPTIONS = ["-DCMAKE_BUILD_TYPE=Debug", "-DCMAKE_CXX_FLAGS_DEBUG=-O0", "-DJETWAY_TESTS=OFF", "-DJETWAY_BENCH=OFF"]
if shutil.which("clang++"):  # without optimization, it takes half the time of g++
    BUILD_OPTIONS += ["-DCMAKE_CXX_COMPILER=clang++", "-DCMAKE_C_COMPILER=clang"]
    BUILD_OPTIONS += ["-DCMAKE_C_FLAGS_DEBUG=-O0"]  # without -g: dwz, which packaging runs, fails on clang's DWARF 5


def named(commit):
    """The build folder or the program that the environment names for this release, or None."""
    if path := os.environ.get(f"JETWAY_RELEASE_{commit.upper()}"):
        return pathlib.Path(path).resolve()
    if path := os.environ.get("JETWAY_RELEASED"):
        # Both releases print the same version, but only the later one can join.
        can_join = re.search(r"^ +join ", subprocess.check_output([path, "--help"], text=True), re.MULTILINE)
        if commit == ("4a35586" if can_join else "178577a"):
            return pathlib.Path(shutil.which(path)).resolve()
    return None


@contextlib.contextmanager
def _locked(commit):
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / f"{commit}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def unpack(commit, folder):
    if subprocess.run(["git", "cat-file", "-e", commit], cwd=ROOT, check=False).returncode != 0:
        raise AssertionError(f"the release {commit} is not in this clone; run `git fetch --unshallow`")
    folder.mkdir(parents=True, exist_ok=True)
    archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
    subprocess.run(["tar", "-x"], input=archive, cwd=folder, check=True)


def source(commit):
    """The folder with the sources of the release. This builds nothing."""
    if (path := named(commit)) and path.is_dir():
        cache = (path / "CMakeCache.txt").read_text()
        return pathlib.Path(re.search(r"^CMAKE_HOME_DIRECTORY:INTERNAL=(.*)", cache, re.MULTILINE)[1])
    folder = CACHE / commit
    with _locked(commit):
        if not folder.exists():
            partial = CACHE / f"{commit}.partial"
            unpack(commit, partial)
            partial.rename(folder)
    return folder


def build(commit):
    """The folder of a finished build. With it in JETWAY_BUILD, the release's scripts/package compiles no router."""
    if (path := named(commit)) and path.is_dir():
        return path
    sources = source(commit)
    folder = sources / "build/release"
    with _locked(commit):
        if not (folder / "finished").exists():
            subprocess.run(["cmake", "--fresh", "--preset", "release", *BUILD_OPTIONS], cwd=sources, check=True)
            subprocess.run(["cmake", "--build", folder, "--target", "jetway_manual"], check=True)
            (folder / "finished").touch()
    return folder


def program(commit):
    """The `jetway` of the release."""
    if (path := named(commit)) and not path.is_dir():
        return path
    return build(commit) / "cli/jetway"


if __name__ == "__main__":
    print(program(sys.argv[1]))
