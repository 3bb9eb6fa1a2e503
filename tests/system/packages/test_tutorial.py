"""Pastes the commands of the tutorials and the README into installed machines, and compares what they print."""

import re
import subprocess
import unittest

from tests.fixtures.pages import steps
from tests.fixtures.systems.internet import Internet
from tests.fixtures.systems.release import PORT, offer_release, release_folder
from tests.fixtures.systems.system import ROOT, System, run, until

OWN = ["systemd", "sudo"]
POSTGRES = [*OWN, "postgresql", "postgresql-client"]
ONCE = ("sudo", "curl", "mkdir", "jetway map", "jetway send")  # these must succeed at the first try
FARM = "docs/tutorial-farm.md"
INSTALL = steps(FARM)[0][1]
IS_SHRUNK = ("hub", "cmp <(cat logs/*) <(zcat done/*) && echo equal", "equal")
PYTHON_WORKER = """import gzip
from jetway.blocking import Client
with Client() as client:
    client.serve("shrink", lambda job: gzip.compress(job.data, 1))
    client.run()"""
# The README's database and farm take this mesh for granted.
JOINED = [
    *((name, INSTALL, "...") for name in ("hub", "store", "app", "rented")),
    ("hub", "sudo jetway init --address 198.51.100.1:9001", "..."),
    ("hub", "sudo jetway invite store", "..."),
    ("store", "sudo jetway join TOKEN", "..."),
    ("hub", "sudo jetway invite app", "..."),
    ("app", "sudo jetway join TOKEN --names", "..."),
]


def pattern_of(output):
    """`...` matches anything, and blanks may differ. Only in times and versions may the numbers differ, too."""
    literals = (re.split(r"\d+(?= (?:d|h|min|s|ms)\b)|(?<= )\d\.\d+\.\d+(?= )", part)
                for part in " ".join(output.split()).split("..."))
    return ".*".join(r"[\d.]+".join(map(re.escape, pieces)) for pieces in literals)


class Tutorial(unittest.TestCase):
    def start_systems(self, **installed):
        """The systems have no network for apt, so they get what the page installs beforehand."""
        release = release_folder()
        internet = Internet()
        self.addCleanup(internet.close)
        self.systems = {}
        for number, (name, programs) in enumerate(installed.items(), 1):
            host = f"debian-2gb-{number}"
            system = self.systems[name] = System(*programs, "curl", name=host)
            self.addCleanup(system.close)
            internet.connect(system.pid, number, behind_nat=name != "hub")
            system.write("/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {host}\n")
            system.write("/etc/resolv.conf", "nameserver 127.0.0.99\n")  # a server that knows nothing
            system.write("/etc/sudoers.d/user", "user ALL=(ALL) NOPASSWD: ALL\n")
            system.run("useradd", "--create-home", "--shell", "/bin/bash", "user")
        offer_release(self, self.systems["hub"], release)

    def paste(self, machine, command):
        command = command.replace("$RELEASE", f"http://198.51.100.1:{PORT}")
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
        if command.startswith(ONCE):
            self.assertEqual(tries[-1].returncode, 0, f"{command}: {tries[-1].stdout}")
        return tries[-1].stdout

    def follow(self, all_steps, count_min):
        token = ""
        self.assertGreaterEqual(len(all_steps), count_min)
        for machine, command, shown in all_steps:
            # News cross the mesh faster than a reader types, but not faster than this test.
            is_repeatable = not command.startswith((*ONCE, "echo", "JETWAY")) and not command.endswith("&")
            output = self.check_step(machine, re.sub(r"\bTOKEN", token, command), shown, 40 if is_repeatable else 0)
            token = re.search(r"jetway join (\S+)", output)[1] if "invite" in command else token

    def test_the_database_tutorial(self):
        self.start_systems(hub=OWN, store=POSTGRES, app=POSTGRES)
        self.follow(list(steps("docs/tutorial.md")), 26)

    def start_farm(self):
        self.start_systems(hub=[*OWN, "python3"], rented=["python3"])

    def test_the_farm_tutorial(self):
        self.start_farm()
        for name, text in re.findall(r"^```\w+\n# (\S+)\n(.*?)^```", (ROOT / FARM).read_text(), re.M | re.S):
            for system in self.systems.values():
                system.write(f"/home/user/{name}", text)
        self.assertIn("jetway map", list(steps(FARM))[7][1])
        self.follow([*steps(FARM), IS_SHRUNK], 15)

    def test_eight_commands_put_a_folder_through_a_python_worker(self):
        self.start_farm()
        *set_up, _, make_inputs, run_map = list(steps(FARM))[:8]
        self.check_step(*make_inputs, 0)
        commands = [*set_up, ("rented", f"echo '{PYTHON_WORKER}' >worker.py", ""),
                    ("rented", "JETWAY_JOIN_TOKEN=TOKEN ./jetway agent -- python3 worker.py >log 2>&1 &", ""), run_map]
        self.assertEqual(len(commands), 8)
        self.follow([*commands, IS_SHRUNK], 9)

    def test_the_database_and_the_farm_of_the_readme(self):
        self.start_systems(hub=OWN, store=POSTGRES, app=POSTGRES, rented=["sudo", "ffmpeg"])
        hub, store = (self.systems[name].root / "home/user" for name in ("hub", "store"))
        (hub / "videos").mkdir()
        run(["ffmpeg", "-f", "lavfi", "-i", "testsrc=duration=2", "-c:v", "rawvideo", "-pix_fmt", "uyvy422",
             hub / "videos/intro.mov"])
        register = re.search(r"`(sudo jetway register .*?)`", (ROOT / "README.md").read_text())[1]
        # The README omits the farm's output. This test adds a hairpin, for which the worker must call `archive`.
        omitted = {"policy": "...", "invite": "... jetway join TOKEN", "map": "...done/intro.mp4..."}
        examples = [(machine, command.replace("--offer", "--call archive --offer"),
                     next((text for verb, text in omitted.items() if f"jetway {verb} " in command), shown))
                    for machine, command, shown in steps("README.md") if machine]
        self.follow([*JOINED, ("store", register, "db at tcp://127.0.0.1:5432 is registered at store ..."), *examples,
                     ("store", "jetway serve archive --raw --exec 'cat >intro.mp4' >log 2>&1 &", ""),
                     ("hub", "jetway send encode --raw --reply-to archive <videos/intro.mov", "")], len(JOINED) + 8)
        self.assertIn("h264", run(["ffprobe", hub / "done/intro.mp4"]).stderr)
        until(lambda: (store / "intro.mp4").read_bytes() == (hub / "done/intro.mp4").read_bytes(), 60, "the hairpin")


if __name__ == "__main__":
    unittest.main()
