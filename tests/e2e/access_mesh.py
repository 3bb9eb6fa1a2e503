"""A mesh with certificates and access rules, for the tests of protected services."""

import contextlib
import json
import signal
import socket

from certificates import jetway_certs
from harness import SLOW, TestCase, free_addresses, until

DB_RULE = "access: {db: {call: [a], offer: [c]}}"


def logged(process, event):
    lines = (json.loads(line) for line in process.text().splitlines() if line.startswith("{") and line.endswith("}"))
    return [line for line in lines if line.get("event") == event]


def read_exactly(connection, size):
    received = bytearray()
    while len(received) < size and (piece := connection.recv(size - len(received))):
        received += piece
    return bytes(received)


class AccessMesh(TestCase):
    """The machines `a`, `c` and `x` dial each relay, and not each other."""

    def setUp(self):
        super().setUp()
        names = ("b", "d", "tap", "server", "a", "x", "c")
        self.at = {name: (host, ports[0]) for name, (host, ports) in zip(names, free_addresses(len(names)))}
        self.certs = self.world.folder / "certs"
        self.routers = {}

    def address(self, name):
        return "{}:{}".format(*self.at[name])

    def deployment(self, top=DB_RULE, relays=("b",), tapped=False, **own):
        """`own` has more keys of each machine. The ends forward their port in `at` to `db`."""
        lines = ["security: {certificates: certs, network: tls}" if "security:" not in top else "", top,
                 "admin: {listen: []}", "machines:"]
        for relay in relays:
            lines += [f"  {relay}: {{listen: '{'tcp://' if tapped else ''}{self.address(relay)}'}}"]
        for end in "acx":
            links = ", ".join(
                f"{{name: to-{relay}, type: network, address: '{self.address('tap' if tapped else relay)}'}}"
                for relay in relays
            )
            lines += [f"  {end}: {{terminals: [{links}], forwards: [{{listen: '{self.address(end)}', to: db}}], "
                      f"{own.get(end, '')}}}"]
        self.file = self.world.write("deployment.yml", "\n".join(lines) + "\n")
        if not self.certs.exists():
            jetway_certs(self.file, self.certs)

    def start(self, machines="bacx"):
        self.routers.update(zip(machines, self.world.routers(self.file, machines)))
        for router in self.routers.values():
            until(lambda router=router: router.ask("status")["machines"] == len(self.routers), what="a whole mesh")
        return [self.routers[name] for name in "acx" if name in self.routers]

    def reload(self, *routers):
        for router in routers:
            before = router.ask("statistics")["configuration"]["loaded"]
            router.signal(signal.SIGHUP)
            until(lambda: router.ask("statistics")["configuration"]["loaded"] > before, what="a reload")  # noqa: B023

    def sees(self, router, service, count=1):
        until(lambda: len(router.ask("lookup", service=service)["instances"]) == count, what=f"{count} of {service}")

    def echo_server(self):
        """Returns the `services` of a machine that has it as `db`."""
        listener = self.world.stack.enter_context(socket.create_server(self.at["server"]))

        def echo(connection):
            with connection:
                while piece := connection.recv(1 << 16):
                    connection.sendall(piece)

        def accept():
            while True:
                self.world.in_background(echo, listener.accept()[0])
        self.world.in_background(accept)
        self.world.stack.callback(listener.shutdown, socket.SHUT_RDWR)
        return f"services: [{{name: db, address: 'tcp://{self.address('server')}'}}]"

    def connect(self, machine):
        return self.world.stack.enter_context(socket.create_connection(self.at[machine], 10 * SLOW))

    def assert_echoes(self, connection, data=b"hello"):
        connection.sendall(data)
        self.assertEqual(read_exactly(connection, len(data)), data)

    def assert_is_refused(self, machine):
        with self.assertRaises(ConnectionError):
            self.assert_echoes(self.connect(machine))

    def assert_breaks(self, connection):
        with contextlib.suppress(ConnectionError):
            self.fail(f"expected a broken connection, and read {connection.recv(1)!r}")
