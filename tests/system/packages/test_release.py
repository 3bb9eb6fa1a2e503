"""The folder of scripts/release, and its install script: docs/building.md and docs/install.md."""

import shutil
import sys
import tempfile
import unittest
from pathlib import Path

from tests.fixtures.systems.release import PORT, offer_release, release_folder
from tests.fixtures.systems.system import ROOT, System, libraries_of, router_package, run

VERSION = (ROOT / "VERSION").read_text().strip()
URL = f"http://127.0.0.1:{PORT}"
INSTALL = f"curl -fsS {URL}/install.sh | sh -s {URL}"


class Release(unittest.TestCase):
    def setUp(self):
        self.release = release_folder()
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def system(self, *packages, folder=None):
        system = System(*packages)
        self.addCleanup(system.close)
        system.write("/etc/hosts", "127.0.0.1 localhost machine-a\n")
        offer_release(self, system, folder)
        return system

    def test_the_wheel_and_the_npm_package_install(self):
        run([sys.executable, "-m", "pip", "install", "--no-index", "--no-deps", "--target", self.folder,
             *self.release.glob("*.whl")])
        run(["npm", "install", "--offline", "--prefix", self.folder, self.release / f"jetway-client-{VERSION}.tgz"])
        for command in ([sys.executable, "-Ec", "import jetway; print(jetway.__version__)"],
                        ["node", "-e", "import('jetway-client').then((it) => console.log(it.version))"]):
            self.assertEqual(run(["env", "-C", self.folder, *command]).stdout.strip(), VERSION)

    def test_sudo_finds_the_program_without_usr_local_until_it_is_uninstalled(self):
        system = self.system("systemd", "sudo", "curl")
        system.write("/etc/sudoers.d/path", "Defaults secure_path=/usr/sbin:/usr/bin\n")
        system.shell(f"{INSTALL}; sudo jetway init --address 127.0.0.1:9001")
        self.assertIn("installed already", system.shell(INSTALL))
        system.shell("rm /usr/local/bin/jetway")
        self.assertIn("Replaced", system.shell(INSTALL))
        self.assertIn("issuer", system.shell("sudo jetway members"))
        system.shell("sudo jetway uninstall --purge")
        self.assertEqual(system.shell("find /usr -name '*jetway*'"), "")

    def test_installed_packages_are_upgraded_as_packages(self):
        package = router_package(self.release.glob("*.deb"))
        system = self.system("systemd", "curl", *libraries_of(package))
        system.run("dpkg", "--install", *system.copy(package))
        system.shell(f"sed -i '/^Package: jetway$/,/^$/s/^Version: .*/Version: 0.0.1/' /var/lib/dpkg/status; {INSTALL}")
        self.assertIn(VERSION, system.shell("jetway status >/dev/null; dpkg-query --show jetway"))
        self.assertEqual(system.shell("ls -A /usr/local/bin"), "")

    def test_busybox_is_enough_and_a_damaged_file_changes_nothing(self):
        shutil.copytree(self.release, self.folder, dirs_exist_ok=True)
        system = self.system("busybox-static", folder=self.folder)
        system.shell("mkdir /box; busybox --install -s /box; useradd --create-home --home-dir '/home/a b' user")
        install = ["runuser", "-u", "user", "--", "env", "PATH=/box", "sh", "-c",
                   INSTALL.replace("curl -fsS", "wget -qO-")]
        self.assertIn("add /home/a b/.local/bin to PATH", system.run(*install).stdout)
        for file in self.folder.glob("jetway-linux-*"):
            file.write_bytes(file.read_bytes()[:-1])
        refused = system.run(*install, check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("wrong checksum", refused.stderr)
        self.assertRegex(system.shell("cd /home/a*/.local/bin; ls -A; ./jetway --version"),
                         f"^jetway\njetway {VERSION}")
