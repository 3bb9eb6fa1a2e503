"""Installs, upgrades and removes Jetway's packages, as a user does."""

import json
import os
import pathlib
import re
import subprocess
import tempfile
import time
import unittest

from tests.fixtures.harness import BINARY
from tests.fixtures.pages import block_with
from tests.fixtures.systems.internet import Internet
from tests.fixtures.systems.system import (
    PREFIX, ROOT, System, jetway_packages, libraries_of, router_package, run, until,
)

HERE = pathlib.Path(__file__).parent
OF_APT = ("var/lib/dpkg", "var/lib/apt", "var/cache", "var/log", "run", "tmp", "proc", "sys", "dev", "root")

EVERYTHING = """\
state: /var/lib/jetway
machines:
  "*":
    names: {listen: ["127.0.0.1:53"], upstream: ["127.0.0.2:53"]}
    ingress: {routes: routing.yml, listen: ["http://127.0.0.1:80"]}
    services: [{name: web, address: "http://127.0.0.1:3000"}]
"""
ROUTING = '{version: "1", default: all, placements: {all: {endpoints: ["http://127.0.0.1:3000"]}}}\n'


def from_readme(words):
    """The README's block of commands that has these words."""
    return block_with("README.md", words)


class Packages(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.packages = jetway_packages()
        cls.router_package = router_package(cls.packages)
        cls.libraries = libraries_of(cls.router_package)

    def system(self, *packages, **how):
        system = System(*packages, *self.libraries, **how)
        self.addCleanup(system.close)
        return system

    def install(self, system, *names):
        """Installs these packages of Jetway, or all."""
        chosen = [path for path in self.packages if not names or path.name.split("_")[0] in names]
        system.run("apt-get", "install", "--yes", "--no-install-recommends", "--reinstall", *system.copy(*chosen))

    def files(self, system):
        """All files and users of the system, without those that apt itself changes."""
        found = {f"user {line.split(':')[0]}" for line in (system.root / "etc/passwd").read_text().splitlines()}
        for folder, folders, files in os.walk(system.root):
            inside = pathlib.Path(folder).relative_to(system.root)
            folders[:] = [name for name in folders if str(inside / name) not in OF_APT]
            found.update(str(inside / name) for name in folders + files)
        return found

    def remove(self, system, before):
        names = [path.name.split("_")[0] for path in self.packages]
        system.run("apt-get", "remove", "--yes", *names)
        self.assertTrue((system.root / "etc/jetway/deployment.yml").exists(), "`remove` keeps the configuration")
        system.run("apt-get", "purge", "--yes", "jetway")
        self.assertEqual(self.files(system) - before - {"etc/shadow-", "etc/gshadow-"}, set())  # userdel's own backups

    def test_the_program_is_hardened_and_apt_patches_its_libraries(self):
        for library in ("libssl", "libuv", "libc-?ares", "libsqlite3"):
            self.assertRegex(" ".join(self.libraries), library)
        with tempfile.TemporaryDirectory(prefix=PREFIX) as folder:
            run(["dpkg-deb", "--extract", self.router_package, folder])
            said = run(["hardening-check", f"{folder}/usr/bin/jetway"], check=False)
        for feature in ("Position Independent Executable", "Stack protected", "Fortify Source functions",
                        "Read-only relocations", "Immediate binding"):
            self.assertIn(f"{feature}: yes", said.stdout)

    def test_lintian_finds_no_error(self):
        said = run(["lintian", "--allow-root", "--fail-on", "error", *self.packages], check=False)
        self.assertEqual(said.returncode, 0, said.stdout + said.stderr)

    def test_a_system_without_systemd(self):
        system = self.system("systemd-standalone-sysusers", "python3-msgpack")
        before = self.files(system)
        self.install(system)
        system.run("sh", "-c", "jetway run >/tmp/router.log 2>&1 &")
        self.first_service(system, "root")
        self.remove(system, before)

    def test_a_system_with_systemd(self):
        system = self.system("systemd", "python3-msgpack", "sudo", "haproxy")
        system.run("useradd", "--create-home", "--home-dir", "/tmp/ada", "ada")
        (system.root / "etc/sudoers.d/ada").write_text("ada ALL=NOPASSWD: ALL\n")
        system.run("install", "-D", "--target-directory", "/tmp/ada/build/packages", *system.copy(*self.packages))
        before = self.files(system)
        began = time.monotonic()
        self.paste(system, "ada", from_readme("apt-get install"))
        self.first_service(system, "ada")
        print(f"\n  from the package to the first answer: {time.monotonic() - began:.0f} s", flush=True)
        for step in (self.upgrade, self.reload, self.hang, self.names_and_ingress):
            with self.subTest(step.__name__):
                try:
                    step(system)
                except Exception:
                    print(system.run("journalctl", "--lines", "30", "--unit", "jetway*").stdout)
                    raise
        self.remove(system, before)

    def test_whoever_installs_with_sudo_may_offer_and_a_refusal_says_how_others_can(self):
        for file, install in (self.router_package, "apt-get install --yes --no-install-recommends {}"), (
                BINARY.with_name("jetway-static"), "{} install"):
            system = self.system("systemd", "sudo")
            system.write("/etc/sudoers.d/admin", "admin ALL=(ALL) NOPASSWD: ALL\n")
            system.shell("useradd --create-home admin; useradd --create-home web")
            self.paste(system, "admin", "sudo " + install.format(*system.copy(file)))
            jetway = "PATH=$PATH:/usr/local/bin timeout 2 jetway"
            offer = f"{jetway} serve login --echo"
            self.assertIn("serving as login", self.paste(system, "admin", offer))
            self.assertEqual(self.paste(system, "web", f"{jetway} request echo hello").strip(), "hello")
            remedy = re.search(r"To admit that user: (.*reload jetway)", self.paste(system, "web", offer))[1]
            self.paste(system, "admin", remedy)
            until(lambda at=system, command=offer: "serving as login" in self.paste(at, "web", command), 20, "the offer")

    def test_four_machines_become_a_mesh_as_the_readme_says(self):
        internet = Internet()
        self.addCleanup(internet.close)
        systems = {name: self.system("systemd", "sudo", name=name) for name in ("hub", "server", "home", "office")}
        for number, (name, system) in enumerate(systems.items(), 1):
            address = internet.connect(system.pid, number, behind_nat=name in ("home", "office"))
            if name == "hub":
                hosts = f"{address} hub.example\n"
            (system.root / "etc/hosts").write_text(f"127.0.0.1 localhost {name}\n{hosts}")  # in place of DNS
            self.install(system, "jetway")
        hub, _, home, office = systems.values()
        init, invite, join = from_readme("jetway init").splitlines()
        self.assertIn("The router runs.", self.paste(hub, "root", init))
        for name in ("server", "office", "home"):
            token = self.paste(hub, "root", invite.replace("laptop --call '*'", name)).split()[-1]
            self.assertIn("is connected", self.paste(systems[name], "root", join.replace("TOKEN", token)))

        def members(system):
            rows = json.loads(system.run("jetway", "members", "--json").stdout)["members"]
            return {row["machineId"]: row["state"] for row in rows}
        until(lambda: members(home) == dict.fromkeys(systems, "up"), 30, "four members", every=0.1)
        self.assertIn('"address":"198.51.100.3:', hub.run("jetway", "terminals", "--json").stdout, "by its NAT")
        self.assertEqual(home.run("jetway", "request", "echo@office", "hello").stdout.strip(), "hello")
        self.assertEqual(hub.run("jetway", "doctor").stdout, "nothing is wrong, 4 machines asked\n")
        self.assertEqual(hub.run("stat", "-c", "%U %a", "/var/lib/jetway/certs/ca.key").stdout, "jetway 600\n")

        revoke = re.search(r"`(sudo jetway revoke .*?)`", (ROOT / "README.md").read_text())[1]
        self.paste(hub, "root", revoke.replace("laptop", "office"))
        until(lambda: members(home)["office"] == "revoked", 10, "the revocation", every=0.1)
        for system in systems.values():
            system.run("systemctl", "restart", "jetway")
        until(lambda: "is revoked" in office.run("journalctl", "--unit", "jetway", "--lines", "3").stdout, 30, "a refusal")
        until(lambda: members(home) == {**dict.fromkeys(systems, "up"), "office": "revoked"}, 30, "three members", every=0.1)

    def paste(self, system, user, commands):
        """Runs the commands in the user's home. Returns their output, also if one goes on in the background."""
        system.run("timeout", "120", "runuser", "--user", user, "--", "bash", "-ec", f"cd; exec >out 2>&1\n{commands}",
                   check=False)
        return system.run("sh", "-c", f"cat ~{user}/out").stdout

    def first_service(self, system, user):
        said = self.paste(system, user, block_with("docs/tutorial-mesh.md", "adder.py"))
        self.assertIn("42", said.splitlines(), said)

    def upgrade(self, system):
        load, = system.copy(HERE / "load.py")
        with subprocess.Popen([*system.inside, "python3", load], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              text=True) as running:
            def counts():
                running.stdin.write("\n")
                running.stdin.flush()
                return json.loads(running.stdout.readline())

            until(lambda: counts().get("answered", 0) > 200, 30, "200 answers")
            first = self.router(system)
            self.install(system, "jetway")
            self.assertNotEqual(self.router(system), first, "the upgrade restarts the router")
            after = counts()
            until(lambda: counts()["answered"] > after["answered"] + 200, 30, "200 more answers")
            result = counts()
            running.stdin.close()
        print(f"\n  upgrade: {result}", flush=True)
        self.assertEqual(set(result), {"answered", "connected"}, "nothing is lost or refused")

    def reload(self, system):
        first = self.router(system)
        file = system.root / "etc/jetway/deployment.yml"
        good = file.read_text()
        file.write_text("machine: {}\n")
        self.assertNotEqual(system.run("systemctl", "reload", "jetway", check=False).returncode, 0)
        file.write_text(good)
        system.run("systemctl", "reload", "jetway")
        self.assertEqual(self.router(system), first)

    def hang(self, system):
        system.run("sh", "-c", "mkdir -p /run/systemd/system/jetway.service.d; "
                               "printf '[Service]\\nWatchdogSec=3s\\n' >/run/systemd/system/jetway.service.d/test.conf")
        system.run("systemctl", "daemon-reload")
        system.run("systemctl", "restart", "jetway")
        first = self.router(system)
        system.run("sh", "-c", f"kill -STOP {first}")
        until(lambda: self.router(system) not in (first, "0"), 60, "another router", every=0.1)
        until(lambda: system.run("jetway", "request", "adder", "[1, 2]", "--json-data", check=False).stdout == "3\n", 30,
              "an answer")

    def names_and_ingress(self, system):
        """The hardened units have the rights for both, and HAProxy goes on without Jetway."""
        def answers(url):
            ask = f"from urllib.request import *; urlopen(Request({url!r}, headers={{'X-Routing-Key': 'any'}}), timeout=5)"
            return system.run("python3", "-c", ask, check=False).returncode == 0

        routing = system.root / "etc/jetway/routing.yml"
        routing.write_text(ROUTING)
        (system.root / "etc/jetway/deployment.yml").write_text(EVERYTHING)
        system.run("systemd-run", "python3", "-m", "http.server", "--bind", "127.0.0.1", "3000")
        until(lambda: answers("http://127.0.0.1:3000/"), 30, "the web server", every=0.1)
        system.run("systemctl", "reload", "jetway")
        system.run("jetway", "names", "/etc/jetway/deployment.yml", "--apply")
        until(lambda: answers("http://web:3000/"), 30, "an answer by name", every=0.1)
        system.run("jetway", "policy", "web", "rules=path=/etc:capability=gpu")  # the router's own HAProxy
        self.assertEqual((answers("http://web/"), answers("http://web/etc/")), (True, False))
        system.run("systemctl", "enable", "--now", "jetway-ingress")
        until(lambda: system.run("jetway", "ingress", "status", check=False).stdout == "machine-a: version 1\n", 30,
              "the ingress", every=0.1)
        system.run("systemctl", "stop", "jetway-ingress")
        self.assertTrue(answers("http://127.0.0.1/"))

        # As after a reboot, and the routing file is gone: the last good rules are used.
        system.run("systemctl", "stop", "jetway-haproxy")
        system.run("rm", "-r", "/run/jetway/ingress")
        routing.unlink()
        system.run("systemctl", "start", "jetway-ingress")
        until(lambda: answers("http://127.0.0.1/"), 30, "an answer by the last good rules", every=0.1)

    def router(self, system):
        """The router's process id."""
        return system.run("systemctl", "show", "--property", "MainPID", "--value", "jetway").stdout.strip()


if __name__ == "__main__":
    unittest.main()
