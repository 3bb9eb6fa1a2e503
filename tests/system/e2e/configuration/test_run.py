"""How `jetway run` finds the machine's name and the deployment file, and how `jetway up` runs all machines."""

import os
import pathlib
import random
import re
import signal
import socket
import struct
import time
import unittest

from tests.fixtures.harness import BINARY, SLOW, Client, TestCase, run_jetway, until

DEPLOYMENT = "machines:\n  one:\n    services: [only-here]\n  two:\n"
DEFAULT_FILE = pathlib.Path("/etc/jetway/deployment.yml")


class Run(TestCase):
    def started(self, name, *arguments, **environment):
        path = self.world.folder / f"{name}.sock"
        self.world.process(name, BINARY, "run", *arguments, "--socket", path, env=environment)
        until(lambda: Client(path, timeout=2).close() or True, 10, f"a router on {path}")
        with Client(path) as client:
            return client.address.partition("@")[2]

    def refused(self, *arguments, **environment):
        process = self.world.process("refused", BINARY, "run", *arguments, env=environment)
        process.wanted, process.expected = True, (3,)
        self.assertEqual(process.wait(), 3)
        return process.text()

    def test_the_machine_is_that_of_JETWAY_MACHINE_unless_an_option_names_another(self):
        file = self.world.write("deployment.yml", DEPLOYMENT)
        self.assertEqual(self.started("by-environment", file, JETWAY_MACHINE="one"), "one")
        self.assertEqual(self.started("by-option", file, "--machine", "two", JETWAY_MACHINE="one"), "two")

    def test_without_either_it_is_the_host_name(self):
        file = self.world.write("deployment.yml", DEPLOYMENT)
        if "JETWAY_MACHINE" in os.environ:
            self.skipTest("JETWAY_MACHINE is set here")
        self.assertIn(f"no machine is named `{socket.gethostname()}`", self.refused(file))

    @unittest.skipIf(DEFAULT_FILE.exists(), f"there is a {DEFAULT_FILE} here")
    def test_without_a_file_it_reads_the_one_of_etc(self):
        self.assertIn(str(DEFAULT_FILE), self.refused("--machine", "one"))

    @unittest.skipIf(os.geteuid() != 0, "a resolver of one's own needs root")
    def test_a_name_that_the_resolver_is_silent_on_does_not_hold_its_end(self):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
            address = f"127.{random.randrange(1, 192)}.{random.randrange(256)}.{random.randrange(1, 255)}"
            silent.bind((address, 53))
            resolver = self.world.write("resolv.conf", f"nameserver {address}\noptions timeout:10 attempts:2\n")
            file = self.world.write("deployment.yml", "machines:\n  one:\n    listen: []\n    terminals:\n"
                                    "      - {name: to-two, type: network, address: 'nobody.example:9001'}\n  two:\n")
            path = self.world.folder / "one.sock"
            router = self.world.process("one", "unshare", "--mount", "sh", "-c",
                                        'mount --bind "$1" /etc/resolv.conf && shift && exec "$@"', "sh", resolver,
                                        BINARY, "run", file, "--machine", "one", "--socket", path)
            silent.settimeout(10)
            silent.recv(512)  # the router is now asking for the name
            until(lambda: Client(path, timeout=2).close() or True, 10, f"a router on {path}")
            began = time.monotonic()
            router.signal(signal.SIGTERM)
            self.assertEqual(router.wait(8), 0)
            self.assertLess(time.monotonic() - began, 3 * SLOW)


class Up(TestCase):
    FILE = """\
machines:
  attic:
    terminals: [{name: to-hall, type: network, address: "10.0.0.2:9001"}]
  hall: {}
  barn:
    services: [gpu-server]
    terminals: [{name: to-hall, type: network, address: "10.0.0.2:9001"}]
"""

    def up(self, name="up"):
        """Starts all machines. Returns the process, the folder of the sockets, and a function that types a line."""
        folder = self.world.folder / name
        folder.mkdir()
        typed = folder / "typed"
        os.mkfifo(typed)
        keyboard = os.open(typed, os.O_RDWR)
        self.addCleanup(os.close, keyboard)
        file = self.world.write("deployment.yml", self.FILE)
        up = self.world.process(name, "sh", "-c", 'exec "$@" <"$0"', typed, BINARY, "up", file, "--sockets", folder)
        until(lambda: "all 3 routers answer" in up.text(), 20, "three routers")
        return up, folder, lambda line: os.write(keyboard, line.encode() + b"\n")

    def router_of(self, machine, folder):
        """The process id of that machine's router."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(folder / f"{machine}.sock"))
            return struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]

    def reaches_barn(self, folder):
        return run_jetway("explain", "router@barn", socket=folder / "attic.sock").returncode == 0

    def test_the_others_go_on_when_one_dies_and_it_can_be_started_again(self):
        up, folder, write = self.up()
        until(lambda: self.reaches_barn(folder), 10, "a way to barn")
        os.kill(self.router_of("hall", folder), signal.SIGKILL)
        until(lambda: "the router of hall was ended by signal 9; the others go on. To start it again, type: start hall"
              in up.text(), 10, "the news")
        until(lambda: not self.reaches_barn(folder), 10, "no way to barn")
        write("start hall")
        until(lambda: "hall runs" in up.text(), 20, "hall's router")
        until(lambda: self.reaches_barn(folder), 20, "a way to barn")
        up.signal(signal.SIGINT)
        self.assertEqual(up.wait(), 0)

    def test_without_the_machine_between_them_doctor_and_explain_name_the_one_that_is_cut_off(self):
        up, folder, write = self.up()
        until(lambda: self.reaches_barn(folder), 10, "a way to barn")
        write("stop hall")
        until(lambda: "hall is stopped" in up.text(), 10, "the end of hall's router")
        reason = "barn can't be reached: the only way there leads through hall, which can't be reached either"
        until(lambda: reason in run_jetway("explain", "gpu-server", socket=folder / "attic.sock").stdout, 10, reason)
        doctor = run_jetway("doctor", socket=folder / "attic.sock")
        self.assertIn(reason.replace("barn can't", "barn: can't"), doctor.stdout)
        self.assertIn("the link to hall is down", doctor.stdout)
        write("stop nobody")
        until(lambda: "expected `stop MACHINE` or `start MACHINE`" in up.text(), 10, "what can be typed")

    def test_two_on_one_host_have_addresses_of_their_own(self):
        first, _, _ = self.up("first")
        second, folder, _ = self.up("second")
        ranges = [re.search(r"^10\.0\.0\.2 +127\.(\d+)\.0\.\d+$", up.text(), re.M)[1] for up in (first, second)]
        self.assertNotEqual(*ranges)
        until(lambda: self.reaches_barn(folder), 10, "a way in the second mesh")

    def test_it_ends_with_its_last_router(self):
        up, folder, _ = self.up()
        for machine in ("attic", "hall", "barn"):
            os.kill(self.router_of(machine, folder), signal.SIGKILL)
        up.wanted, up.expected = True, (1,)
        self.assertEqual(up.wait(), 1)


if __name__ == "__main__":
    unittest.main()
