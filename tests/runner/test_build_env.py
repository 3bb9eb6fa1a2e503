"""The decisions of scripts/build-env, on made-up systems. The part `build-env` makes a real environment."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from jobs import ROOT

# Runs only the checks, and prints any other command.
SUDO = 'case "$*" in true) ;; *" true") shift; "$@" ;; *) echo sudo "$@" ;; esac'


class BuildEnvironment(unittest.TestCase):
    def setUp(self) -> None:
        """Makes a Debian 11 without a compiler, and a user with sudo."""
        self.clone = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="with space"))).resolve()
        shutil.copytree(ROOT / "scripts", self.clone / "scripts")
        self.bin = self.clone / "bin"
        self.bin.mkdir()
        for name in ("bash", "dirname", "mkdir", "mktemp", "rm", "sed", "tr"):
            (self.bin / name).symlink_to(str(shutil.which(name)))
        for name in ("apt-get", "unshare", "flock", "pivot_root", "micromamba"):
            self.fake(name)
        self.fake("getconf", "echo glibc 2.31")
        self.fake("uname", "echo Linux x86_64")
        self.fake("id", "echo 1234")
        self.fake("sudo", SUDO)

    def fake(self, name: str, script: str = "") -> None:
        (self.bin / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.bin / name).chmod(0o755)

    def script(self, line: str, **variables: str) -> subprocess.CompletedProcess[str]:
        command, environment = f"scripts/{line}".split(), {"PATH": str(self.bin), **variables}
        return subprocess.run(command, cwd=self.clone, env=environment, capture_output=True, text=True, check=False)

    def is_needed(self) -> bool:
        return {0: True, 1: False}[self.script("build-env --needed").returncode]

    def assert_refused(self, reason: str, **variables: str) -> None:
        for line in ("run --once", "test"):
            done = self.script(line, **variables)
            self.assertEqual(done.returncode, 6, done.stderr)
            self.assertIn(reason, done.stderr)
            self.assertIn("install GCC 16, CMake 4.4", done.stderr)
            self.assertFalse((self.clone / "build").exists())

    def test_apt_supplies_the_libraries_from_debian_12_on(self) -> None:
        for version, needed in (("2.31", True), ("2.35", True), ("2.36", False), ("2.41", False)):
            self.fake("getconf", f"echo glibc {version}")
            self.assertEqual(self.is_needed(), needed, version)

    def test_without_apt_a_trial_configuration_decides(self) -> None:
        (self.bin / "apt-get").unlink()
        self.fake("getconf", "echo glibc 2.41")
        for cmake, needed in (("true", False), ("false", True)):
            self.fake("cmake", cmake)
            self.assertEqual(self.is_needed(), needed, cmake)

    def test_an_older_compiler_or_cmake_is_named(self) -> None:
        for compiler, cmake, code in (("true", "4.4.1", 0), ("true", "5.0.0", 0), ("true", "4.3.9", 6),
                                      ("true", "3.25.1", 6), ("false", "4.4.1", 6)):
            self.fake("c++", compiler)
            self.fake("cmake", f"echo cmake version {cmake}")
            done = self.script("toolchain")
            self.assertEqual((done.returncode, "GCC 16 and CMake 4.4" in done.stderr), (code, code != 0), cmake)

    def test_a_build_that_the_user_has_configured_is_kept(self) -> None:
        (self.clone / "build/release").mkdir(parents=True)
        (self.clone / "build/release/build.ninja").touch()
        self.assertFalse(self.is_needed())

    def test_the_tests_get_the_packages_for_their_parts(self) -> None:
        for arguments, packages in (("--quick", "--quick"), ("--jobs 2", "--test"), ("qemu", "--all")):
            expected = rf"--as-root 1234 1234 \d+ {packages} scripts/test {arguments}\n"
            self.assertRegex(self.script(f"test {arguments}").stdout, expected)

    def test_help_downloads_nothing(self) -> None:
        self.assertRegex(self.script("test --help").stdout, r"\AUsage: .*\n\Z")

    def test_a_proxy_passes_sudo_without_its_password_in_the_arguments(self) -> None:
        said = self.script("test", https_proxy="http://user:secret@127.0.0.1:1", CXXFLAGS="-m32").stdout
        self.assertIn(",https_proxy", said)
        self.assertNotRegex(said, "secret|CXXFLAGS")

    def test_a_user_without_sudo_is_told(self) -> None:
        self.fake("sudo", "false")
        self.assert_refused("root or sudo")
        (self.bin / "sudo").unlink()
        self.assert_refused("root or sudo")

    def test_a_container_that_cannot_mount_is_told(self) -> None:
        self.fake("unshare", "false")
        self.assert_refused("the right to mount")

    def test_a_system_without_apt_is_told_all_missing_packages(self) -> None:
        (self.bin / "apt-get").unlink()
        self.assert_refused("gpgv debian-archive-keyring", JETWAY_DEBIAN_KEYRING=str(self.clone / "none"))

    def test_another_kernel_is_named(self) -> None:
        self.fake("uname", "echo Darwin arm64")
        self.assert_refused("not Darwin arm64")
