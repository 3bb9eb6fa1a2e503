"""released_tests.py COMMIT FOLDER: unpacks a release into FOLDER, with today's client libraries in place of its own.

The release's tests, examples and manual then use today's libraries. `scripts/test released-tests` runs them.
"""

import pathlib
import shutil
import subprocess
import sys

from tests.fixtures import releases

LIBRARIES = ["clients/python/jetway", "clients/js/src", "clients/browser", "clients/cpp/include", "clients/cpp/cmake"]
MANIFESTS = [
    "package.json",
    "clients/cpp/CMakeLists.txt",
    "clients/cpp/jetway.cpp",
    "clients/js/package.json",
    "clients/js/package-lock.json",
    "clients/python/pyproject.toml",
]
BUILD = """
(cd clients/js && npm ci --prefer-offline --no-audit --no-fund && npm run build)
cmake -S clients/cpp -B build/release/clients/cpp -G Ninja \\
    -DJETWAY_CLIENT_EXAMPLES=OFF -DJETWAY_CLIENT_TESTS=ON -DJETWAY_CLIENT_CONFORMANCE=ON
cmake --build build/release/clients/cpp
"""


def main(commit, folder):
    shutil.rmtree(folder, ignore_errors=True)
    releases.unpack(commit, folder)
    if (races := releases.ROOT / "tests/compat" / commit / "test-races.diff").exists():
        subprocess.run(["patch", "--silent", "--strip=1", "--input", races], cwd=folder, check=True)
    for library in LIBRARIES:
        shutil.rmtree(folder / library)
        shutil.copytree(releases.ROOT / library, folder / library)
    for manifest in MANIFESTS:
        shutil.copy(releases.ROOT / manifest, folder / manifest)
    subprocess.run(["sh", "-ec", BUILD], cwd=folder, check=True)


if __name__ == "__main__":
    main(sys.argv[1], pathlib.Path(sys.argv[2]))
