"""`names.proxy`: SOCKS5 and HTTP proxy requests reach protected services, and nothing else."""

import contextlib
import http.client
import os
import select
import shutil
import signal
import socket
import struct
import subprocess

from tests.fixtures.harness import SLOW, TestCase, free_addresses, until

GET = b"GET http://web/ HTTP/1.1\r\n\r\n"
GOT = b"GET / HTTP/1.1\r\nHost: web\r\nConnection: close\r\n\r\n"
EMPTY = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
UPGRADE = b"Upgrade: websocket\r\nConnection: Upgrade\r\n\r\n"
SWITCH = b"HTTP/1.1 101 Switching Protocols\r\n" + UPGRADE


def read_all(connection: socket.socket) -> bytes:
    with connection.makefile("rb") as file:
        return file.read()


def accept_program(listener: socket.socket) -> socket.socket:
    """Skips the connections of health checks, which send nothing."""
    while True:
        connection = listener.accept()[0]
        connection.settimeout(20 * SLOW)
        with contextlib.suppress(ConnectionResetError):
            if connection.recv(1, socket.MSG_PEEK):
                return connection
        connection.close()


def socks_request(host: str, port: int) -> bytes:
    return b"\5\1\0" + b"\5\1\0\3" + bytes([len(host)]) + host.encode() + struct.pack(">H", port)


class LocalProxy(TestCase):
    """The test plays both the client and the server."""

    in_joined_mode = True

    def setUp(self) -> None:
        super().setUp()
        (self.host, (self.proxy, self.port, self.further, self.closed, self.link)), = free_addresses(1, ports=5)
        self.listeners = {port: self.keep(socket.create_server((self.host, port)))
                          for port in (self.port, self.further)}
        self.listeners[0] = self.keep(socket.create_server(str(self.world.folder / "unix"), family=socket.AF_UNIX))
        self.file = self.world.write("mesh.yml", self.deployment())
        self.a, self.b = self.world.routers(self.file, ["a", "b"])
        self.await_health("web", "unix", "shop.invalid")

    def await_health(self, *names: str, is_up: bool = True) -> None:
        until(lambda: set(names) <= {row["name"] for row in self.a.ask("services")["services"]
                                     if row["reachable"] and (row["health"] == "up") == is_up}, 20, "their health")

    def deployment(self, allow: str = "", limits: str = "", names: str = "") -> str:
        address = f'address: "http://{self.host}:{self.port}"'
        return f"""\
access:
  web: {{call: [a], offer: [b]}}
  secret: {{call: [b]}}
machines:
  a:
    names: {names or f'{{proxy: "{self.host}:{self.proxy}"}}'}
    limits: {{{limits}}}
    terminals:
      - {{name: to-b, type: network, address: "{self.host}:{self.link}"}}
      - {{name: local, type: local, allow: {{{allow}}}}}
    services: [{{name: b.web, address: "http://{self.host}:{self.closed}"}}]  # it wants a protected name
  b:
    services:
      - {{name: web, {address}, ports: [{self.further}], domain: web.example}}
      - {{name: secret, {address}}}
      - {{name: shop.invalid, {address}}}
      - {{name: localhost, {address}}}
      - {{name: unix, address: "unix://{self.world.folder}/unix"}}
      - {{name: down, address: "http://{self.host}:{self.closed}"}}
"""

    def reload(self, **changes: str) -> None:
        before = self.a.text().count('"reloaded"')
        self.file.write_text(self.deployment(**changes))
        self.a.signal(signal.SIGHUP)
        until(lambda: self.a.text().count('"reloaded"') > before, what="the reload")

    def keep(self, connection: socket.socket) -> socket.socket:
        connection.settimeout(20 * SLOW)
        self.world.stack.callback(connection.close)
        return connection

    def send(self, request: bytes) -> socket.socket:
        client = self.keep(socket.create_connection((self.host, self.proxy)))
        client.sendall(request)
        return client

    def expect(self, connection: socket.socket, wanted: bytes) -> None:
        got = b""
        while len(got) < len(wanted) and wanted.startswith(got) and (more := connection.recv(len(wanted) - len(got))):
            got += more
        self.assertEqual(got, wanted)

    def accept(self, wanted: bytes, port: int | None = None) -> socket.socket:
        server = self.keep(accept_program(self.listeners[self.port if port is None else port]))
        self.expect(server, wanted)
        return server

    def status(self, client: socket.socket) -> int:
        with http.client.HTTPResponse(client) as response:
            response.begin()
            response.read()
            return response.status

    def test_tunnels_lead_where_dns_names_do(self) -> None:
        names = "web", "WEB", "web.mesh.internal.", "b.web.mesh.internal", "web.example", "shop.invalid.mesh.internal"
        ports = [("web", self.port, self.port), ("web", self.further, self.further), ("unix", 1, 0)]
        for host, port, reached in [(name, 80, self.port) for name in names] + ports:
            for request, reply in (
                    (socks_request(host, port), b"\5\0" + b"\5\0\0\1" + bytes(6)),
                    (f"CONNECT {host}:{port} HTTP/1.0\r\n\r\n".encode(),
                     b"HTTP/1.1 200 Connection established\r\n\r\n")):
                with self.subTest(request), self.send(request + b"early") as client:
                    client.shutdown(socket.SHUT_WR)
                    with self.accept(b"early", reached) as server:
                        self.assertEqual(read_all(server), b"")
                        server.sendall(b"late")
                    self.assertEqual(read_all(client), reply + b"late")
        until(lambda: not self.a.streams(), what="the end of all streams")

    def test_refusals_tell_their_cause_and_are_counted(self) -> None:
        targets = [(self.host, self.port, 403, 2), ("localhost", self.port, 403, 2), ("shop.invalid", 80, 403, 2),
                   ("secret", 80, 403, 2), ("web", 81, 502, 4), ("down", 80, 503, 5),
                   ("web@b", 80, 400, 1), ("web", 0, 400, 1)]
        for host, port, status, code in targets:
            with self.subTest(host=host, port=port):
                for line in (f"GET http://{host}:{port}/", f"CONNECT {host}:{port}"):
                    self.assertEqual(self.status(self.send(f"{line} HTTP/1.1\r\n\r\n".encode())), status)
                self.expect(self.send(socks_request(host, port)), bytes([5, 0, 5, code]))
        self.assertEqual(self.a.ask("statistics")["clientsRefused"]["proxy"], 3 * len(targets))
        # The answer is final only when the router has run for 10 s.
        self.assertRegex(read_all(self.send(GET.replace(b"web", b"nobody"))),
                         rb"(?s)503.*has just started|502.*no service has the name nobody")

    def test_each_refusal_is_logged_once(self) -> None:
        for host in "down", "shop.invalid":
            self.status(self.send(f"CONNECT {host}:80 HTTP/1.1\r\n\r\n".encode()))
        self.reload()  # its line follows those of the refusals
        refusals = [line for line in self.a.text().splitlines() if ' refused"' in line and '"from"' in line]
        self.assertEqual(len(refusals), 2, refusals)

    def test_malformed_requests_and_those_of_web_pages_reach_nothing(self) -> None:
        post = b"POST http://web/ HTTP/1.1\r\n"
        for request, status in (
                (b"POST / HTTP/1.1\r\nHost: web\r\nContent-Length: %d\r\n\r\n" % len(GET) + GET, 400),
                (b"GET //web/ HTTP/1.1\r\nHost: web\r\n\r\n", 400),
                (b"GET https://web/ HTTP/1.1\r\n\r\n", 501),
                (b"GET http://web:65616/ HTTP/1.1\r\n\r\n", 400),
                (b"\x16\3\1", 400),
                (post + b"Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n", 400),
                (post + b"Content-Length: 1\r\nContent-Length: 2\r\n\r\n", 400),
                (post + b"A: " + b"a" * 40_000, 431),
                (post + b"A: a\r\n" * 300, 431)):
            with self.subTest(request[:80]):
                self.assertEqual(self.status(self.send(request)), status)
        for request, reply in ((b"\4\1", b"\0\x5b"), (b"\5\1\2", b"\5\xff"),
                               (b"\5\1\0\5\2\0\1" + bytes(6), b"\5\0\5\7"),
                               (b"\5\1\0\5\1\0\1" + socket.inet_aton(self.host) + b"\0\x50", b"\5\0\5\2")):
            self.expect(self.send(request), reply)
        self.send(GET)
        self.accept(GOT)

    def test_a_second_request_never_reaches_the_first_service(self) -> None:
        second = b"GET http://secret/ HTTP/1.1\r\n\r\n"
        close, chunked = b"Connection: close\r\n\r\n", b"Transfer-Encoding: chunked\r\n"
        for sent, got in (
                (b"Host: secret\r\nProxy-Authorization: x\r\nConnection: A\r\nA: 1\r\nSOAPAction: 2\r\n\r\n",
                 b"SOAPAction: 2\r\n" + close),
                (b"Connection: content-length\r\nContent-Length: 2\r\n\r\nab",
                 b"Content-Length: 2\r\n" + close + b"ab"),
                (chunked + b"\r\n2;x\r\nab\r\n0\r\nT: 1\r\n\r\n", chunked + close + b"2\r\nab\r\n0\r\n\r\n"),
                (UPGRADE, UPGRADE),  # the server declines
                (UPGRADE.replace(b"websocket", b"h2c"), close)):
            with self.subTest(sent):
                client = self.send(b"POST http://web?q HTTP/1.1\r\n" + sent + second)
                server = self.accept(b"POST /?q HTTP/1.1\r\nHost: web\r\n" + got)
                server.sendall(EMPTY[:-2] + b"Connection: keep-alive\r\n\r\n")
                self.expect(client, EMPTY[:-2] + close)
                client.sendall(second)
                client.shutdown(socket.SHUT_WR)
                self.assertEqual(read_all(server), b"")

    def test_interim_responses_and_upgrades_pass(self) -> None:
        fields = b"Expect: 100-continue\r\nContent-Length: 2\r\n" + UPGRADE
        client = self.send(b"PUT http://web/ HTTP/1.1\r\n" + fields)
        server = self.accept(b"PUT / HTTP/1.1\r\nHost: web\r\n" + fields)
        for down, up in ((b"HTTP/1.1 100 Continue\r\n\r\n", b"ab"), (SWITCH + b"hello", b"\0any bytes")):
            server.sendall(down)
            self.expect(client, down)
            client.sendall(up)
            self.expect(server, up)

    def test_a_broken_message_never_looks_whole(self) -> None:
        for response in (b"", b"SSH-2.0\r\n", EMPTY[:-2], SWITCH):
            client = self.send(GET)
            with self.accept(GOT) as server:
                server.sendall(response)
            self.assertEqual(self.status(client), 502, response)

        client = self.send(GET)
        with self.accept(GOT) as server:
            server.sendall(b"HTTP/1.0 200 OK\r\n\r\nhalf")
            self.expect(client, b"HTTP/1.0 200 OK")
            server.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.assertRaises(ConnectionResetError, read_all, client)

        client = self.send(b"PUT http://web/ HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n")
        server = self.accept(b"PUT")
        client.sendall(b"no chunk\r\n")
        self.assertEqual(self.status(client), 400)
        self.assertRaises(ConnectionResetError, read_all, server)
        until(lambda: not self.a.streams(), what="the end of all streams")

    def test_a_reload_applies_rights_and_limits(self) -> None:
        waiting = self.send(GET)
        self.accept(GOT)
        self.reload(allow="send: [down, 'router@*']")
        self.assertEqual([self.status(waiting), self.status(self.send(GET))], [403, 403])

        self.reload(limits="handshakes: 2, handshake_timeout: 1m, streams: 4")
        idle = [self.send(b"GE") for _ in range(3)]
        self.assertIn(503, [self.status(one) for one in select.select(idle, [], [], 20 * SLOW)[0]])
        self.send(GET)
        self.accept(GOT)
        self.assertRegex(read_all(self.send(GET)), rb"(?s)503.*byte streams")

        self.reload(limits="handshake_timeout: 10ms")
        self.assertEqual(self.status(self.send(b"")), 408)
        self.reload(names="{}")
        self.assertRaises(ConnectionRefusedError, self.send, GET)

    def test_the_connecting_user_has_the_rights(self) -> None:
        if os.geteuid() != 0 or not shutil.which("curl"):
            self.skipTest("changing the user needs root" if os.geteuid() != 0 else "missing: curl")
        self.reload(allow="users: [60001]")
        for user, status in ((60001, b"503"), (60002, b"403")):
            done = subprocess.run(["curl", "-si", "-x", f"{self.host}:{self.proxy}", "http://down/"],
                                  user=user, env={}, capture_output=True, check=True)
            self.assertEqual(done.stdout.split()[1], status)

    def test_it_follows_a_restart_and_a_drain(self) -> None:
        self.a.kill()
        self.a = self.world.router(self.file, "a").ready()
        self.await_health("web")
        client = self.send(GET)
        server = self.accept(GOT)
        self.b.ask("drain", service="web")
        self.await_health("web", is_up=False)
        self.assertEqual(self.status(self.send(GET)), 503)
        server.sendall(EMPTY)
        self.assertEqual(self.status(client), 200)
