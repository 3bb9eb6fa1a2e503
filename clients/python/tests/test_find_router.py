"""How the client finds its router. The rules are those of the command-line tools."""

import os
import pathlib
import socket
import sys
import tempfile
import unittest
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jetway import Client  # noqa: E402
from jetway.find_router import Address, local_router, named_router, parse_address  # noqa: E402


class Names(unittest.TestCase):
    def test_addresses(self):
        for text, address in {
                "unix:///run/a.sock": Address(path="/run/a.sock"), "/run/a.sock": Address(path="/run/a.sock"),
                "a.sock": Address(path="a.sock"), "tcp://10.0.0.1:7": Address(host="10.0.0.1", port=7),
                "localhost:7": Address(host="localhost", port=7), "tcp://[::1]:7": Address(host="::1", port=7),
                "tls://a.example:7": Address(host="a.example", port=7, tls=True)}.items():
            self.assertEqual(parse_address(text), address)
            self.assertEqual(parse_address(str(address)), address)

    def test_what_is_no_address(self):
        for text in ("nonsense", "unix://", "tcp://host", "tcp://:7", "host:x", "host:0", "host:70000", "ws://host:7/x"):
            with self.subTest(text), self.assertRaisesRegex(ValueError, "write unix:///path"):
                Client(text)

    def test_a_misused_client_says_what_is_wrong(self):
        with self.assertRaisesRegex(TypeError, "must be a string, not PosixPath"):
            Client(pathlib.PosixPath("/run/a.sock"))
        with self.assertRaisesRegex(TypeError, "write `async with`"), Client("/run/a.sock"):
            pass

    def test_the_argument_wins_over_the_environment(self):
        with mock.patch.dict(os.environ, JETWAY_SOCKET="/run/b.sock"):
            self.assertEqual(named_router("/run/a.sock"), Address(path="/run/a.sock"))
            self.assertEqual(named_router(None), Address(path="/run/b.sock"))
        with mock.patch.dict(os.environ, JETWAY_SOCKET=""):
            self.assertIsNone(named_router(None))


class Search(unittest.TestCase):
    """Plays a user who isn't root, with a folder of their own."""

    def setUp(self):
        self.above = pathlib.Path(self.enter(tempfile.TemporaryDirectory()))
        self.folder = self.above / "jetway"
        self.folder.mkdir()
        self.ours = f"{socket.gethostname()}.sock"
        user = os.geteuid() or 1000
        for path in (self.above, self.folder):
            if os.geteuid() == 0:
                os.chown(path, user, -1)
        self.enter(mock.patch("jetway.find_router.SYSTEM_FOLDER", self.above / "system"))
        self.enter(mock.patch("os.geteuid", lambda: user))
        self.enter(mock.patch.dict(os.environ, XDG_RUNTIME_DIR=str(self.above)))

    def enter(self, context):
        self.addCleanup(context.__exit__, None, None, None)
        return context.__enter__()

    def listen(self, *names):
        for name in names:
            listener = self.enter(socket.socket(socket.AF_UNIX))
            listener.bind(str(self.folder / name))

    def test_an_empty_folder_means_the_socket_with_the_name_of_the_host(self):
        self.assertEqual(local_router().path, str(self.folder / self.ours))

    def test_the_only_socket(self):
        self.listen("other.sock")
        (self.folder / "file.sock").touch()
        self.assertEqual(local_router().path, str(self.folder / "other.sock"))

    def test_the_host_s_own_among_several(self):
        self.listen("other.sock", self.ours)
        self.assertEqual(local_router().path, str(self.folder / self.ours))

    def test_the_system_s_router_if_the_user_has_none(self):
        (self.above / "system").mkdir()
        self.listen("../system/a.sock")
        self.assertEqual(local_router().path, str(self.above / "system/a.sock"))
        self.listen("own.sock")
        self.assertEqual(local_router().path, str(self.folder / "own.sock"))

    def test_the_system_s_router_if_the_user_s_folder_is_unsafe_or_missing(self):
        (self.above / "system").mkdir(0o755)
        self.listen("own.sock", "../system/a.sock", f"../system/{self.ours}")
        self.above.chmod(0o1777)
        self.folder.chmod(0o777)
        self.assertEqual(local_router().path, str(self.above / "system" / self.ours))
        self.folder.rename(self.above / "gone")
        self.assertEqual(local_router().path, str(self.above / "system" / self.ours))

    def test_several_others(self):
        self.listen("a.sock", "b.sock")
        with self.assertRaisesRegex(OSError, "several routers.*a.sock.*b.sock"):
            local_router()

    def test_a_missing_folder_is_not_connected_to(self):
        self.folder.rmdir()
        with self.assertRaises(FileNotFoundError):
            local_router()

    def test_a_folder_that_others_can_change_is_not_safe(self):
        self.above.chmod(0o1777)
        local_router()
        self.folder.chmod(0o777)
        with self.assertRaisesRegex(PermissionError, "not safe"):
            local_router()
        self.folder.chmod(0o700)
        self.above.chmod(0o777)  # without the sticky bit, others can replace the folder
        with self.assertRaisesRegex(PermissionError, "not safe"):
            local_router()


if __name__ == "__main__":
    unittest.main()
