"""Pastes the commands of the tutorials and the README into installed machines, and compares what they print."""

import re
import subprocess
import unittest

from tests.fixtures.systems.internet import Internet
from tests.fixtures.systems.system import ROOT, System, jetway_packages, libraries_of, router_package, until

POSTGRES = ["postgresql", "postgresql-client"]
# The README's first examples take this mesh for granted.
JOINED = [
    *((name, "sudo apt-get install --yes ./jetway_*.deb", "...") for name in ("hub", "store", "app", "rented")),
    ("hub", "sudo jetway init --address 198.51.100.1:9001", "..."),
    ("hub", "sudo jetway invite store", "..."),
    ("store", "sudo jetway join TOKEN", "..."),
    ("hub", "sudo jetway invite app", "..."),
    ("app", "sudo jetway join TOKEN --names", "..."),
]


def steps(page):
    """Yields the machine, the command and the output of each step."""
    for block in re.findall(r"^```console\n(.*?)^```", (ROOT / page).read_text(), re.M | re.S):
        yield from re.findall(r"^(\w+)\$ (.*)\n((?:(?!\w+\$ ).*\n)*)", block, re.M)


def pattern_of(output):
    """`...` matches anything, and blanks may differ. Only in times and versions may the numbers differ, too."""
    literals = (re.split(r"\d+(?= (?:d|h|min|s|ms)\b)|(?<= )\d\.\d+\.\d+(?= )", part)
                for part in " ".join(output.split()).split("..."))
    return ".*".join(r"[\d.]+".join(map(re.escape, pieces)) for pieces in literals)


class Tutorial(unittest.TestCase):
    def start_systems(self, **installed):
        """The systems have no network for apt, so they get what the page installs beforehand."""
        packages = jetway_packages()
        package = router_package(packages)
        internet = Internet()
        self.addCleanup(internet.close)
        self.systems = {}
        for number, (name, programs) in enumerate(installed.items(), 1):
            system = self.systems[name] = System("systemd", "sudo", *programs, *libraries_of(package), name=name)
            self.addCleanup(system.close)
            internet.connect(system.pid, number, behind_nat=name != "hub")
            system.write("/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {name}\n")
            system.write("/etc/resolv.conf", "nameserver 127.0.0.99\n")  # a server that knows nothing
            system.write("/etc/sudoers.d/user", "user ALL=(ALL) NOPASSWD: ALL\n")
            system.run("useradd", "--create-home", "user")
            wanted = [path for path in packages if path == package or path.name.startswith("python3")]
            system.run("install", "--owner", "user", *system.copy(*wanted), "/home/user")

    def paste(self, machine, command):
        return subprocess.run([*self.systems[machine].inside, "runuser", "--login", "user", "--command", command],
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=120, check=False, env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"})

    def check_step(self, machine, command, shown, seconds_to_repeat):
        """Returns the output."""
        tries = []

        def prints_it():
            tries.append(self.paste(machine, command))
            return re.fullmatch(pattern_of(shown.replace("TOKEN", "...")), " ".join(tries[-1].stdout.split()))
        try:
            until(prints_it, seconds_to_repeat, every=0.2)
        except AssertionError:
            self.fail(f"{machine}$ {command}\n{tries[-1].stdout}but the page shows:\n{shown}")
        if command.startswith("sudo"):
            self.assertEqual(tries[-1].returncode, 0, f"{command}: {tries[-1].stdout}")
        return tries[-1].stdout

    def follow(self, all_steps, count_min):
        token = ""
        self.assertGreaterEqual(len(all_steps), count_min)
        for machine, command, shown in all_steps:
            # News cross the mesh faster than a reader types, but not faster than this test.
            is_repeatable = not command.startswith(("sudo", "echo", "JETWAY")) and not command.endswith("&")
            output = self.check_step(machine, re.sub(r"\bTOKEN", token, command), shown, 40 if is_repeatable else 0)
            token = re.search(r"jetway join (\S+)", output)[1] if "invite" in command else token

    def test_the_database_tutorial(self):
        self.start_systems(hub=[], store=POSTGRES, app=POSTGRES)
        self.follow(list(steps("docs/tutorial.md")), 26)

    def test_the_farm_tutorial(self):
        page = "docs/tutorial-farm.md"
        self.start_systems(**dict.fromkeys(("hub", "spot", "steady"), ("python3-msgpack",)))
        for name, text in re.findall(r"^```\w+\n# (\S+)\n(.*?)^```", (ROOT / page).read_text(), re.M | re.S):
            for system in self.systems.values():
                system.write(f"/home/user/{name}", text)
        self.follow(list(steps(page)), 13)

    def test_the_first_screen_of_the_readme(self):
        self.start_systems(hub=[], store=POSTGRES, app=POSTGRES, rented=[])
        *before, send, result = steps("README.md")
        is_attached = ("app", "jetway explain archive >/dev/null && echo yes", "yes")
        self.follow([*JOINED, *before, is_attached, send, result], len(JOINED) + 9)


if __name__ == "__main__":
    unittest.main()
