"""Routers of a file without certificates and `insecure` share a secret: docs/security.md."""

import os
import pathlib
import select
import signal
import socket

import msgpack

from tests.fixtures.harness import BINARY, TestCase, free_address, needs_topology, run_jetway, until
from tests.fixtures.peers import hostile, plain
from tests.fixtures.programs.tcp_service import Service, read_all
from tests.system.compat.stored_mesh import clock_at

SECRET = "the same for both routers"
DIFFERENT = "different secrets"


@needs_topology
class SharedSecret(TestCase):
    def setUp(self):
        super().setUp()
        self.address, self.carried = free_address(), bytearray()
        tap = Service(self.tap)
        self.addCleanup(tap.close)
        self.tap_address = f"127.0.0.1:{tap.port}"
        self.write()

    def dial(self):
        host, port = self.address.split(":")
        return socket.create_connection((host, int(port)), 10)

    def tap(self, near):
        """Keeps a copy of all that the link carries."""
        with self.dial() as far:
            while ready := select.select([near, far], [], [], 60)[0]:
                if not (data := ready[0].recv(65536)):
                    return
                self.carried += data
                (far if ready[0] is near else near).sendall(data)

    def write(self, scheme="tcp", top=""):
        self.file = self.world.write("deployment.yml", f"""{top}
admin: {{listen: []}}
machines:
  a: {{terminals: [{{name: to-b, type: network, address: "{scheme}://{self.tap_address}"}}]}}
  b: {{listen: "{scheme}://{self.address}"}}
""")

    def secret_of(self, home):
        return self.world.folder / home / ".local/state/jetway/secret"

    def start(self, machine, home=None, arguments=(), **variables):
        variables = {"HOME": str(self.world.folder / (home or machine)), "XDG_STATE_HOME": "", **variables}
        return self.world.router(self.file, machine, env=variables, arguments=arguments)

    def pair(self, **how):
        return [router.ready() for router in [self.start(machine, **how) for machine in "ab"]]

    def is_readable(self, a, b):
        self.carried.clear()
        self.world.serve(b, "work")
        client = a.client()
        self.assertEqual(until(lambda: client.request("work", "private words").data, 30), "private words")
        self.assertTrue(self.carried)
        return b"private words" in self.carried

    def refusal(self, **variables):
        router = self.start("a", **variables)
        router.wanted, router.expected = True, (3,)
        self.assertEqual(router.wait(), 3, router.text())
        return router.text()

    def test_routers_with_one_home_encrypt_links_of_each_scheme(self):
        for scheme in ("tcp", "ws", "tls", "wss"):
            self.write(scheme)
            a, b = self.pair(home=scheme)
            self.assertFalse(self.is_readable(a, b), scheme)
            self.assertEqual(self.secret_of(scheme).stat().st_mode & 0o777, 0o600)
            self.assertEqual(run_jetway("doctor", socket=a.socket).returncode, 0)
            self.assertEqual((a.end(), b.end()), (None, None))

    def test_with_insecure_the_link_is_plain_and_needs_no_secret(self):
        for top, arguments in (("insecure: true", []), ("", ["--insecure"])):
            self.write(top=top)
            a, b = self.pair(arguments=arguments)
            self.assertTrue(self.is_readable(a, b))
            self.assertEqual((a.end(), b.end()), (None, None))
        self.assertEqual(list(self.world.folder.rglob("secret")), [])

    def test_a_reload_without_insecure_ends_the_plain_link(self):
        self.write(top="insecure: true")
        a, b = self.pair(home="one")
        self.assertTrue(self.is_readable(a, b))
        self.write()
        a.signal(signal.SIGHUP)
        until(lambda: "is not TLS" in a.text(), 30, "a new dial")
        b.signal(signal.SIGHUP)
        until(lambda: "links are encrypted" in b.text(), what="the reload")
        self.assertFalse(self.is_readable(a, b))

    def test_routers_with_different_secrets_say_what_to_copy(self):
        a, b = self.pair()
        for router in (a, b):
            until(lambda router=router: DIFFERENT in router.text(), 30, "the advice")
            self.assertIn(str(self.secret_of(router.machine)), router.text())
        self.assertIn(DIFFERENT, run_jetway("doctor", socket=a.socket).stdout)
        self.secret_of("b").write_bytes(b"\xef\xbb\xbf" + self.secret_of("a").read_bytes().replace(b"\n", b" \r\n"))
        b.signal(signal.SIGHUP)
        self.assertFalse(self.is_readable(a, b))

    def test_a_peer_without_tls_gets_no_hello(self):
        self.start("b").ready()
        with self.dial() as stranger:
            stranger.sendall(hostile.frame(plain.HELLO, msgpack.packb(hostile.router_hello("a"))))
            try:
                self.assertNotIn(b"machineId", read_all(stranger))
            except ConnectionResetError:
                pass

    def test_the_variable_needs_no_file_and_no_right_clock_and_stays_in_its_process(self):
        with clock_at(60):
            a = self.start("a", JETWAY_SECRET=SECRET).ready()
        with clock_at(3e9):
            b = self.start("b", JETWAY_SECRET=SECRET + "\n").ready()
        self.assertFalse(self.is_readable(a, b))
        self.assertEqual(list(self.world.folder.rglob("secret")), [])
        self.assertNotIn(SECRET.encode(), pathlib.Path(f"/proc/{a.pid}/environ").read_bytes())
        self.world.process("env", BINARY, "serve", "env", "--exec", "env", "--socket", a.socket,
                           env={"JETWAY_SECRET": SECRET})
        client = a.client()
        variables = until(lambda: client.request("env", "").data, 30)
        self.assertIn("PATH=", variables)
        self.assertNotIn(SECRET, variables)

    def test_a_reload_without_the_file_keeps_the_secret(self):
        a, b = self.pair(home="shared")
        self.secret_of("shared").unlink()
        a.signal(signal.SIGHUP)
        until(lambda: a.ask("statistics")["configuration"]["failed"], what="the refusal")
        self.assertFalse(self.secret_of("shared").exists() or self.is_readable(a, b))

    def test_a_weak_or_open_secret_is_refused(self):
        self.assertIn("has 6 characters, but needs at least 20", self.refusal(JETWAY_SECRET="secret"))
        self.assertIn("has 0 characters", self.refusal(JETWAY_SECRET=""))
        self.assertIn("not expanded", self.refusal(JETWAY_SECRET="${THE_SECRET_OF_THIS_MESH}"))
        self.secret_of("a").parent.mkdir(parents=True)
        self.secret_of("a").write_text(SECRET)
        self.secret_of("a").chmod(0o644)
        self.assertIn("chmod 600", self.refusal())
        if os.geteuid() == 0:
            self.secret_of("a").chmod(0o600)
            os.chown(self.secret_of("a"), 12345, 12345)
            self.assertIn("belongs to another user", self.refusal())

    def test_the_state_directory_has_it_and_a_router_without_links_needs_none(self):
        folder = self.world.folder / "unit"
        self.file = self.world.write("alone.yml", "machines: {a: {admin: {listen: []}}}")
        self.assertIsNone(self.start("a", STATE_DIRECTORY=str(folder)).ready().end())
        self.assertFalse((folder / "secret").exists())
        self.write()
        self.start("a", STATE_DIRECTORY=str(folder)).ready()
        self.assertEqual(list(self.world.folder.rglob("secret")), [folder / "secret"])

    def test_access_rules_hold_but_check_and_revoke_name_init(self):
        self.write(top="access: {work: {call: [a]}}")
        self.assertRegex(run_jetway("check", self.file).stderr, r":1:\d+: warning: access: .*`jetway init`")
        a, b = self.pair(home="one")
        self.assertFalse(self.is_readable(a, b))
        with self.refuses("forbidden"):
            b.client().request("work", "hello")
        revoked = run_jetway("revoke", "b", "--file", self.file, socket=a.socket)
        self.assertEqual(revoked.returncode, 2)
        self.assertIn("`jetway init`", revoked.stderr)
