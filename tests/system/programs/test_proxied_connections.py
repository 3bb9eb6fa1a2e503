"""When a connection through HAProxy ends: not when its client half-closes, but when an access rule forbids it."""

import contextlib
import json
import signal
import socket
import unittest

from tests.fixtures.certificates import jetway_certs
from tests.fixtures.meshes.proxied import Proxied
from tests.fixtures.meshes.square import SLOW, until


class HalfClose(Proxied):
    def test_the_client_gets_its_response(self) -> None:
        addresses = [self.server("busy", 503), self.server("good")]
        self.start_router({"name": "web", "address": addresses, "policy": "round-robin", "retry": {"on": ["5xx"]}})
        self.world.serve(self.router, "mirror")
        self.start_ingress("--socket", self.router.socket, services=["mirror"], routes=[{"to": "mesh:web"}])
        # The list of answers comes when the timeout is over.
        for way, path in (("web", "/"), ("web", "/"), ("ingress", "/"), ("ingress", "/svc/mirror"),
                          ("ingress", "/svc/mirror@*?timeout=500ms")):
            connection = self.connect(way)
            connection.sendall(self.head(path, "Idempotency-Key: 1", "Content-Length: 1", method="POST") + b"1")
            connection.shutdown(socket.SHUT_WR)
            self.assertEqual(connection.recv(12), b"HTTP/1.1 200", (way, path))
        self.assertNotIn("self-test for retries", self.ingress.text() + self.router.text())


class NewAccessRules(Proxied):
    def setUp(self) -> None:
        super().setUp()
        jetway_certs(self.world.write("machines.yml", "machines: {a: {}}"), self.world.folder / "certs")
        address = self.server("web")
        self.start_router({"name": "web", "address": address}, {"name": "other", "address": address},
                          {"name": "ruled", "address": address, "timeout": "1m"}, security={"certificates": "certs"})
        self.start_ingress("--socket", self.router.socket,
                           routes=[{"path": "/held/other", "to": "mesh:other"}, {"to": "mesh:web"}])

    def set_rules(self, **access: dict[str, list[str]]) -> None:
        self.router.file.write_text(json.dumps({**json.loads(self.router.file.read_text()), "access": access}))
        self.router.signal(signal.SIGHUP)

    def hold(self, way: str, path: str = "/held") -> socket.socket:
        connection = self.connect(way)
        connection.sendall(self.head(path, method="POST"))
        self.held.get(timeout=20 * SLOW)
        return connection

    def assert_is_cut(self, connection: socket.socket) -> None:
        with contextlib.suppress(ConnectionError):
            self.assertGreaterEqual(self.response(connection)[0], 500)

    def test_only_forbidden_connections_end_and_idle_ones_serve_no_more(self) -> None:
        idle = self.connect("ingress")
        idle.sendall(self.head("/"))
        self.assertEqual(self.response(idle)[0], 200)
        web, ruled, other = self.hold("ingress"), self.hold("ruled"), self.hold("ingress", "/held/other")
        self.set_rules(web={"call": []}, ruled={"call": []}, other={"call": ["a"]})
        self.assert_is_cut(web)
        self.assert_is_cut(ruled)
        idle.sendall(self.head("/"))
        self.assert_is_cut(idle)
        self.release.set()
        self.assertEqual(self.response(other)[0], 200)

    def test_a_second_rule_reaches_the_process_from_before_the_first(self) -> None:
        web = self.hold("ingress")
        self.set_rules(web={"call": ["a"]})
        until(lambda: "Proxy ingress stopped" in self.ingress.text(), what="the reload")
        self.set_rules(web={"call": []})
        self.assert_is_cut(web)


if __name__ == "__main__":
    unittest.main()
