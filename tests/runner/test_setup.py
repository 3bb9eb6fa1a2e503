"""scripts/setup beside another package manager. The real apt runs, but in a folder of the test, without sources."""

import fcntl
import os
import shutil
import subprocess
import unittest

from jobs import ROOT
from test_runner import WithFolder

LOCKS = ("var/lib/apt/lists/lock", "var/lib/dpkg/lock-frontend")


@unittest.skipUnless(shutil.which("apt-get"), "needs apt")
class BesideApt(WithFolder):
    def setUp(self):
        super().setUp()
        for folder in ("etc/apt/apt.conf.d", "var/lib/apt/lists", "var/lib/dpkg", "var/cache/apt", "bin"):
            (self.folder / folder).mkdir(parents=True)
        (self.folder / "var/lib/dpkg/status").touch()
        (self.folder / "apt.conf").write_text(f'Dir "{self.folder}";\n')
        for name, script in (("sudo", 'exec "$@"'), ("install", "cat >/dev/null"), ("rm", "")):
            (self.folder / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
            (self.folder / "bin" / name).chmod(0o755)

    def lock(self, name):
        file = self.enterContext(open(self.folder / name, "w"))
        fcntl.lockf(file, fcntl.LOCK_EX)
        return file

    def start(self, seconds):
        environment = {"PATH": f"{self.folder}/bin:{os.defpath}", "APT_CONFIG": self.folder / "apt.conf",
                       "TMPDIR": self.folder, "JETWAY_APT_TIMEOUT": str(seconds)}
        return self.enterContext(subprocess.Popen([ROOT / "scripts/setup", "--only", "absent"], env=environment,
                                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))

    def test_it_waits_for_each_lock_but_not_after_another_error(self):
        locks, setup = list(map(self.lock, LOCKS)), self.start(50)
        self.assertEqual(setup.stdout.readline(), "setup: installing absent\n")
        for lock in locks:
            self.assertIn(f"another package manager. Could not get lock {lock.name}", setup.stdout.readline())
            lock.close()
        self.assertIn("Unable to locate package absent", setup.stderr.read())
        self.assertEqual((setup.stdout.read(), setup.wait()), ("", 1))

    def test_the_wait_has_a_deadline(self):
        self.lock(LOCKS[0])
        setup = self.start(0)
        self.assertIn("Could not get lock", setup.stderr.read())
        self.assertEqual(setup.wait(), 1)
