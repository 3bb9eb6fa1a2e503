"""`trusted_networks`: containers on a bridge use DNS, virtual IPs, forwards and the proxy. Nobody else does."""

import signal
import socket
import subprocess
import unittest

from tests.system.e2e.names.test_local_proxy import accept_program
from tests.system.e2e.names.test_names import A, question
from tests.fixtures.harness import SLOW, Netns, TestCase, in_namespace, run_jetway, until

BRIDGE, BRIDGE6 = "172.17.0.1", "fd00:1::1"
CONNECT = b"CONNECT db:5432 HTTP/1.1\r\n\r\n"


def deployment(networks: str, more: str = "") -> str:
    return f"""\
trusted_networks: [{networks}]
names: {{listen: "[::]:53", proxy: "[::]:1080", doors: 10.99.0.0/16}}
machines:
  host:
    forwards: [{{listen: "[::]:15432", to: db}}]
    services: [{{name: db, address: "tcp://127.0.0.1:5432"}}]
    {more}
"""


class Settings(TestCase):
    def test_only_the_guarded_listeners_need_no_insecure(self) -> None:
        self.assertEqual(run_jetway("check", self.world.write("a.yml", deployment("br0"))).returncode, 0)
        for text, problem in (
                (deployment(""), "insecure: true"),
                (deployment("br0", "trusted_networks: []"), "`doors` has addresses"),
                (deployment("br0", "admin: {listen: '0.0.0.0:7930'}"), "insecure: true"),
                (deployment("br0", "names: {proxy: '[::]:15432'}"), "15432"),
                ("machines: {a: {names: {proxy: '0.0.0.0:1080'}}}", "trusted_networks"),
                *((deployment(entry), "expected an interface") for entry in ("10.0.0", "10.*", "10.0.0.0/33", "a b"))):
            done = run_jetway("check", self.world.write("a.yml", text))
            self.assertNotEqual(done.returncode, 0, text)
            self.assertIn(problem, done.stdout + done.stderr)

    def test_a_missing_interface_gets_a_warning(self) -> None:
        text = 'trusted_networks: [lo, "br-*", 10.0.0.0/8, 10.0.0.1, dokcer0]\nmachines: {a: {listen: []}}\n'
        router = self.world.router(self.world.write("a.yml", text), "a").ready()
        until(lambda: "names dokcer0" in router.text(), what="the warning")
        self.assertEqual(router.text().count("unknown interface"), 1)


@unittest.skipIf(Netns.why_not(), Netns.why_not())
class Bridge(TestCase):
    """container ── br0 ── host ── lan0 ── stranger. Both send all their packets through the host."""

    def setUp(self) -> None:
        super().setUp()
        self.net = Netns(dict.fromkeys(("host", "container", "stranger"), "127.0.0.2"), [])
        self.addCleanup(self.net.close)
        self.server = self.open("host")
        self.server.bind(("127.0.0.1", 5432))
        self.server.listen()
        self.file = self.world.write("host.yml", deployment("br*"))
        self.router = self.world.router(self.file, "host", net=self.net).ready()  # before the bridge exists
        until(lambda: all(row["health"] == "up" for row in self.router.ask("services")["services"]), what="health")
        self.ip("host", "link add br0 up type bridge",
                f"link add veth0 up master br0 type veth peer name eth0 netns {self.net.names['container']}",
                f"link add lan0 up type veth peer name eth0 netns {self.net.names['stranger']}")
        for machine, device, v4, v6 in (("container", "br0", "172.17.0.", "fd00:1::"),
                                        ("stranger", "lan0", "192.0.2.", "fd00:2::")):
            self.ip("host", f"addr add {v4}1/24 dev {device}", f"addr add {v6}1/64 dev {device} nodad")
            self.ip(machine, "link set eth0 up", f"addr add {v4}2/24 dev eth0", f"addr add {v6}2/64 dev eth0 nodad",
                    f"route add default via {v4}1", f"route add ::/0 via {v6}1")

    def ip(self, machine: str, *commands: str) -> None:
        subprocess.run(["ip", "-n", self.net.names[machine], "-b", "-"], input="\n".join(commands).encode(), check=True)

    def open(self, machine: str, host: str = BRIDGE, kind: int = socket.SOCK_STREAM) -> socket.socket:
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        made: socket.socket = in_namespace(self.net.names[machine], lambda: socket.socket(family, kind))
        made.settimeout(20 * SLOW)
        self.world.stack.callback(made.close)
        return made

    def ask(self, machine: str, host: str = BRIDGE) -> socket.socket:
        udp = self.open(machine, host, socket.SOCK_DGRAM)
        udp.sendto(question("db.mesh.internal", A), (host, 53))
        return udp

    def reach(self, machine: str, host: str, port: int) -> tuple[socket.socket, socket.socket]:
        client = self.open(machine, host)
        client.connect((host, port))
        if port == 1080:
            client.sendall(CONNECT)
            self.assertIn(b" 200 ", client.recv(100))
        client.sendall(b"?")
        server = self.world.stack.enter_context(accept_program(self.server))
        self.assertEqual(server.recv(1), b"?")
        server.sendall(b"!")
        self.assertEqual(client.recv(1), b"!")
        return client, server

    def assert_refused(self, machine: str, host: str, port: int) -> None:
        client = self.open(machine, host)
        with self.assertRaises(ConnectionResetError):
            client.connect((host, port))
            client.recv(1)

    def refusals(self) -> int:
        return int(self.router.ask("statistics")["limitsReached"].get("trustedNetworks", 0))

    def test_only_the_bridge_and_the_host_are_served(self) -> None:
        for host in (BRIDGE, BRIDGE6):
            for machine in ("container", "host"):
                self.reach(machine, host, 15432)
                self.reach(machine, host, 1080)
                self.assertTrue(self.ask(machine, host).recv(512))
            for port in (53, 1080, 15432):
                self.assert_refused("stranger", host, port)
        unanswered = self.ask("stranger")
        until(lambda: self.refusals() == 7, what="the count of refusals")
        unanswered.setblocking(False)
        self.assertRaises(BlockingIOError, unanswered.recv, 512)

    def test_virtual_ips_are_guarded(self) -> None:
        self.needs_doors(self.router)
        self.reach("container", BRIDGE, 15432)  # TCP waits until the bridge forwards
        address = socket.inet_ntoa(self.ask("container").recv(512)[-4:])
        for host in (address, f"fd6a:6574:7761::{address}"):
            self.reach("container", host, 5432)
            self.reach("host", host, 5432)
            self.assert_refused("stranger", host, 5432)
        client = self.open("container")  # a client of the proxy may resolve names itself
        client.connect((BRIDGE, 1080))
        client.sendall(CONNECT.replace(b"db", address.encode()))
        self.assertIn(b" 200 ", client.recv(100))

    def test_a_reload_ends_the_connections_of_a_removed_network(self) -> None:
        ends = [*self.reach("container", BRIDGE, 15432), *self.reach("container", BRIDGE, 1080)]
        client, server = self.reach("host", BRIDGE, 15432)
        dns = self.open("container")
        dns.connect((BRIDGE, 53))
        query = question("db.mesh.internal", A)
        dns.sendall(bytes([0, len(query)]) + query)
        self.assertTrue(dns.recv(512))
        self.file.write_text(deployment("192.0.2.0/24"))
        self.router.signal(signal.SIGHUP)
        for end in ends:
            self.assertRaises(ConnectionResetError, end.recv, 1)
        server.sendall(b"!")
        self.assertEqual(client.recv(1), b"!")
        dns.sendall(bytes([0, len(query)]) + query)
        self.assertEqual(dns.recv(512), b"")
        self.assert_refused("container", BRIDGE, 15432)
        self.reach("stranger", BRIDGE, 15432)
