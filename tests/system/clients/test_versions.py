"""All clients and their packages have the router's version."""

import json
import pathlib
import re
import runpy
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
CMAKE_PROJECT = r"^project\(\S+ VERSION (\S+)"


def found(file, pattern):
    return re.findall(pattern, (ROOT / file).read_text(), re.MULTILINE)


def manifest(file):
    return json.loads((ROOT / file).read_text())


class Versions(unittest.TestCase):
    def setUp(self):
        self.release = (ROOT / "VERSION").read_text().strip()

    def test_a_new_version_needs_the_edit_of_one_file(self):
        copy = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        files = runpy.run_path(ROOT / "scripts/version")["COPIES"]
        subprocess.run(["cp", "--parents", "VERSION", "scripts/version", "debian/changelog", *files, copy],
                       cwd=ROOT, check=True)

        def status(*options):
            return subprocess.run([copy / "scripts/version", *options], capture_output=True, check=False).returncode
        self.assertEqual(status("--check"), 0)
        (copy / "VERSION").write_text("7.8.9\n")
        self.assertEqual([status("--check"), status(), status("--check")], [1, 0, 0])
        self.assertFalse([name for name in files if ".md" not in name and self.release in (copy / name).read_text()])
        self.assertIn("_MINOR 8", (copy / "clients/cpp/include/jetway/version.h").read_text())

    def test_python(self):
        self.assertEqual(found("clients/python/pyproject.toml", r'^version = "(.*)"'), [self.release])
        self.assertEqual(found("clients/python/jetway/__init__.py", r'^__version__ = "(.*)"'), [self.release])

    def test_javascript(self):
        for file in ("package", "clients/js/package", "clients/js/package-lock"):
            self.assertEqual(manifest(f"{file}.json")["version"], self.release, file)
        self.assertEqual(manifest("clients/js/package-lock.json")["packages"][""]["version"], self.release)
        self.assertEqual(found("clients/js/src/exports.ts", r'const version\b.* = "(.*)"'), [self.release])
        self.assertEqual(set(found("clients/js/README.md", r"jetway-client-(\S+)\.tgz")), {self.release})

    def test_cpp(self):
        header = "clients/cpp/include/jetway/version.h"
        self.assertEqual(found("clients/cpp/CMakeLists.txt", CMAKE_PROJECT), [self.release])
        self.assertEqual(found(header, r'JETWAY_CLIENT_VERSION "(.*)"'), [self.release])
        self.assertEqual(found(header, r"JETWAY_CLIENT_VERSION_\w+ (\d+)"), self.release.split("."))


if __name__ == "__main__":
    unittest.main()
