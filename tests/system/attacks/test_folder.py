"""A user's default folder for sockets is /tmp/jetway-UID. Another user makes it first, to pretend to be the router."""

import contextlib
import os
import pathlib
import shutil
import socket
import subprocess
import unittest

import msgpack

from tests.fixtures.harness import BINARY, SLOW, TestCase, plain, until
from tests.fixtures.peers.attacker import NOBODY, Attack


def pretend(folder):
    """Greets like a router, and keeps what it hears."""
    os.umask(0)
    folder.mkdir(0o755)
    listening = socket.socket(socket.AF_UNIX)
    listening.bind(str(folder / "a.sock"))
    listening.listen()
    hello = {"protocol": [1], "role": "router", "machineId": "a", "incarnation": 1, "address": "client-1@a"}
    while True:
        connection, _ = listening.accept()
        connection.sendall(plain.frame(plain.HELLO, msgpack.packb(hello)))
        while heard := connection.recv(1 << 16):
            with open(folder / "heard", "ab") as file:
                file.write(heard)


def link(folder, to):
    folder.symlink_to(to)
    return True


@unittest.skipIf(os.geteuid() != 0, "to be another user takes root")
class Folder(TestCase):
    def setUp(self):
        super().setUp()
        self.uid = 100_000 + os.getpid()
        self.folder = pathlib.Path(f"/tmp/jetway-{self.uid}")
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)
        # Other users may not be able to read this checkout.
        self.world.folder.chmod(0o755)
        self.program = self.world.folder / "jetway"
        shutil.copy(BINARY, self.program)
        self.program.chmod(0o755)
        self.file = self.world.write("one.yml", "admin: {listen: []}\nmachines: {alpha: {}}\n")

    def as_victim(self, *arguments):
        done = subprocess.run([self.program, *map(str, arguments)], user=self.uid, group=self.uid, extra_groups=[],
                              env={"PATH": "/usr/bin:/bin"}, cwd="/", capture_output=True, text=True,
                              stdin=subprocess.DEVNULL, timeout=20 * SLOW, check=False)
        return done.returncode, done.stderr

    def test_tools_and_routers_do_not_use_a_folder_of_another_user(self):
        with Attack(pretend, self.folder):
            until((self.folder / "a.sock").exists, what="the thief's socket")
            for arguments in (("send", "bank", "secret"), ("status",), ("9p", "ls", "/svc")):
                code, said = self.as_victim(*arguments)
                self.assertFalse((self.folder / "heard").exists(), "the thief was asked")
                self.assertEqual(code, 4, said)
                self.assertIn(f"{self.folder} is not safe: it belongs to user {NOBODY}", said)
            for arguments in (("run", self.file, "--machine", "alpha"), ("up", self.file)):
                code, said = self.as_victim(*arguments)
                self.assertEqual(code, 1, said)
                self.assertIn(f"it belongs to user {NOBODY}", said)

    def test_a_link_of_another_user_is_not_followed(self):
        own = self.world.folder / "own"
        own.mkdir()
        os.chown(own, self.uid, self.uid)
        with Attack(link, self.folder, own) as attack:
            attack.result()
            self.addCleanup(self.folder.unlink)
            code, said = self.as_victim("status")
            self.assertEqual(code, 4, said)
            self.assertIn("not a folder, but a link", said)

    def test_an_own_folder_works_until_others_can_write_to_it(self):
        router = subprocess.Popen([self.program, "run", self.file, "--machine", "alpha"], user=self.uid,
                                  group=self.uid, extra_groups=[], env={}, cwd="/", stdin=subprocess.DEVNULL,
                                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        with contextlib.ExitStack() as stack:
            stack.callback(router.wait, 10 * SLOW)
            stack.callback(router.terminate)
            until(lambda: self.as_victim("status")[0] == 0, what="the router")
            self.folder.chmod(0o777)
            code, said = self.as_victim("status")
            self.assertEqual(code, 4, said)
            self.assertIn("others can write to it", said)


if __name__ == "__main__":
    unittest.main()
