"""The mesh whose answers are recorded. It has something in every list, and different numbers in different columns."""

import contextlib
import http.client
import http.server
import re
import socket
import threading

from tests.fixtures.harness import BINARY, SLOW, JetwayError, free_addresses, run_jetway, until

from . import manual

FILE = """\
security: {{certificates: certs, network: tls}}
gossip: {{dead_after: 1m}}
limits: {{max_frame: 1MiB}}
state: state
expect: [{{from: a, to: mirror, max_hops: 3}}]
machines:
  a:
    admin: {{listen: [{{address: "{admin}", write: true}}, "{read_only}"]}}
    forwards: [{{listen: "{forward}", to: db}}]
    services:
      - {{name: web, address: "http://{web}", weight: 3, version: v1, capabilities: [metrics=/metrics]}}
      - {{name: tree, address: "9p+unix://{folder}/b/svc!/"}}
      - {{name: absent}}
    terminals:
      - {{name: to-b, type: network, address: "{b}", cost: 7}}
      - {{name: to-c, type: network, address: "{c}", cost: 20}}
      - {{name: to-off, type: network, address: "{off}", cost: 9}}
      - {{name: guests, type: local, address: "unix://{folder}/guests.sock", allow: {{send: [mirror]}}}}
      - {{name: apps, type: local}}
  b:
    admin: {{listen: []}}
    services:
      - {{name: mirror}}
      - {{name: db, address: "tcp://{web}", weight: 5, version: v2}}
    terminals: [{{name: to-a, type: network, cost: 7}}, {{name: to-c, type: network, address: "{c}", cost: 4}}]
  c:
    admin: {{listen: []}}
    terminals: [{{name: to-a, type: network, cost: 20}}, {{name: to-b, type: network, cost: 4}}]
  "off":
    terminals: [{{name: to-a, type: network, cost: 9}}]
"""
PLACES = ("admin", "read_only", "forward", "web", "b", "c", "off", "ingress")


class Web(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.server.last_headers = self.headers
        self.send_response(200)
        self.send_header("Content-Length", "5")
        self.end_headers()
        self.wfile.write(b"up 1\n")

    def log_message(self, *_):
        pass


def answer_with_errors(client):
    """Answers each request with the error code that its data names."""
    while True:
        envelope = client.receive(timeout=3600)
        client.reply(envelope, error={"code": envelope.data, "message": "as requested"})


class Mesh:
    """The machines a, b and c in a triangle, and one that is off. All questions go to `a`."""

    def __init__(self, world):
        self.world = world
        ((self.host, ports),) = free_addresses(1, len(PLACES))
        self.ports = dict(zip(PLACES, ports, strict=True))
        self.addresses = {place: f"{self.host}:{port}" for place, port in self.ports.items()}
        self.web = http.server.ThreadingHTTPServer((self.host, self.ports["web"]), Web)
        self.web.handle_error = lambda *_: None  # health checks reset their connections
        threading.Thread(target=self.web.serve_forever, args=(0.05,), daemon=True).start()
        world.stack.callback(self.web.server_close)
        world.stack.callback(self.web.shutdown)
        text = FILE.format(folder=world.folder, **self.addresses)
        if "`access`:" in manual.page("deployment.yml.5"):
            text += "access: {vault: {call: [a], offer: [b]}}\n"
        self.file = world.write("mesh.yml", text)
        done = run_jetway("certs", self.file, "--out", world.folder / "certs")
        assert done.returncode == 0, done.stderr
        self.c, self.b, self.a = (world.router(self.file, machine).ready(30) for machine in "cba")
        self._attach_services()
        self._make_traffic()

    def _attach_services(self):
        self.world.serve(self.b, "mirror", "vault")
        self.world.serve(self.a, "near")
        self.world.serve(self.c, "far")
        self.b.client("silent")
        self.a.client("leaving").close()
        for router, service in ((self.a, "refuser"), (self.b, "flaky"), (self.c, "flaky")):
            self.world.in_background(answer_with_errors, router.client(service))
        until(lambda: len(self.a.ask("lookup", service="flaky")["instances"]) == 2, 30, "flaky")
        for service in ("mirror", "vault", "near", "far", "silent", "db", "web", "tree"):
            until(lambda service=service: self.a.ask("lookup", service=service)["instances"], 30, service)
        until(lambda: self.a.ways("far") == {("b→c", 2)} and self.a.table("alternative", "unfeasible"), 30, "routes")
        for router in (self.a, self.b, self.c):
            until(lambda router=router: self._has_measured_links(router), 30, "round trips")

    @staticmethod
    def _has_measured_links(router):
        rows = [row for row in router.ask("neighbours")["neighbours"] if row["machineId"] != "off"]
        return len(rows) == 2 and all(row.get("roundTripMicroseconds") and row["streams"] == "up" for row in rows)

    def _make_traffic(self):
        client = self.a.client(timeout=20)
        self.a.ask("policy", service="flaky", policy="breaker=errors:1,eject:10m")
        for service in ("mirror", "vault", "near", "near", "far", "nobody", "absent", "absent", "flaky", "flaky"):
            with contextlib.suppress(JetwayError):
                client.request(service, "failed")
        stream = self.world.stack.enter_context(socket.create_connection((self.host, self.ports["forward"]), 20 * SLOW))
        stream.sendall(b"GET / HTTP/1.1\r\n\r\n")
        assert stream.recv(1)
        with socket.create_connection((self.host, self.ports["b"]), 20 * SLOW) as stranger:
            stranger.sendall(b"no TLS\r\n" * 10)
            until(lambda: self.b.ask("statistics")["handshakes"]["refused"], 30, "a refused handshake")
        self.jetway("revoke", "gone", "--force", "--certs", self.world.folder / "certs")
        self.a.ask("register", service="parked", address=f"tcp://{self.addresses['web']}")
        self.a.ask("drain", service="parked", quietMs=600_000)
        until(
            lambda: ("parked", "draining") in {(row["name"], row["health"]) for row in self.services()}, 30, "a drain"
        )
        self.jetway("policy", "near", "least-conn")

    def services(self):
        return self.a.ask("services")["services"]

    def jetway(self, *arguments, **how):
        return run_jetway(*arguments, socket=self.a.socket, timeout=60, **how)

    def start(self, name, *arguments):
        return self.world.process(name, BINARY, *arguments, env={"JETWAY_SOCKET": str(self.a.socket)})

    def http(self, request, place="admin", body=None, headers=None):
        """`request` is a method and a path. Returns the response, with its body in `text`."""
        connection = http.client.HTTPConnection(self.host, self.ports[place], timeout=30 * SLOW)
        with contextlib.closing(connection):
            connection.request(*request.split(), body, headers or {})
            response = connection.getresponse()
            response.text = response.read().decode(errors="replace")
        return response

    def anonymous(self, text):
        """The text without what differs from run to run."""
        for place, address in self.addresses.items():
            text = text.replace(address, place.upper())
        return re.sub(r"client-\d+", "CLIENT", text.replace(str(self.world.folder), "/FOLDER"))
