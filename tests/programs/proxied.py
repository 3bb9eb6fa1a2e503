"""Web servers behind a router's HAProxy and behind an ingress, all on one loopback address."""

import collections
import contextlib
import http.client
import http.server
import json
import queue
import shutil
import socket
import threading

from square import BINARY, SLOW, TestCase, until

from harness import free_addresses  # isort: skip


class Instance(http.server.BaseHTTPRequestHandler):
    """Answers with the server's status, or closes the connection if that is None. The body describes the request."""

    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def read_body(self):
        if "Transfer-Encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:-2]
        self.rfile.readline()
        return body

    def handle_expect_100(self):
        super().handle_expect_100()
        self.wfile.flush()
        return True

    def do_GET(self):
        test = self.server.test
        test.tries[self.path].append(self.server.name)
        if self.path.startswith("/held") and self.server.status == 200:
            test.held.put(self.server.name)
            test.release.wait(30 * SLOW)
        body = self.read_body()
        if self.server.status is None:
            self.close_connection = True
            return
        seen = {"name": self.server.name, "path": self.path, "size": len(body), "headers": dict(self.headers)}
        text = json.dumps(seen).encode()
        self.send_response(self.server.status)
        self.send_header("Content-Length", str(len(text)))
        if self.path == "/odd-header":
            self.send_header("X-Size[0]", "1")
        self.end_headers()
        self.wfile.write(text)

    def do_POST(self):
        self.do_GET()

    def log_message(self, *_):
        pass


class Proxied(TestCase):
    def setUp(self):
        super().setUp()
        if not shutil.which("haproxy"):
            self.skipTest("missing: haproxy")
        self.host, self.free_ports = free_addresses(1, 20)[0]
        self.tries = collections.defaultdict(list)  # for each path, the servers that got it
        self.held, self.release = queue.Queue(), threading.Event()
        self.addCleanup(self.release.set)
        self.folder = self.world.folder / "ingress"
        self.ports = {}

    def server(self, name, status=200, tls=None, place=None):
        server = http.server.ThreadingHTTPServer(place or (self.host, self.free_ports.pop()), Instance)
        server.socket.listen(128)
        server.name, server.status, server.test = name, status, self
        server.handle_error = lambda *_: None  # health checks reset their connections
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        self.world.in_background(server.serve_forever, 0.02)
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return "http://{}:{}".format(*server.server_address)

    def start_router(self, *services, **settings):
        """Each service gets a forward, whose port is in self.ports."""
        self.ports = {name: self.free_ports.pop() for name in {service["name"] for service in services}}
        forwards = [{"listen": f"{self.host}:{port}", "to": name} for name, port in self.ports.items()]
        mesh = {**settings, "machines": {"a": {"services": services, "forwards": forwards}}}
        self.router = self.world.router(self.world.write("mesh.yml", json.dumps(mesh)), "a").ready()
        for name in self.ports:
            until(lambda name=name: self.router.ask("lookup", service=name)["instances"], what=name)

    def start_ingress(self, *more, listen=None, before=(), **routing):
        self.ports["ingress"] = port = self.free_ports.pop()
        self.world.ingress_folders.append(self.folder)
        self.ingress = self.world.process(
            "ingress", *before, BINARY, "ingress", self.world.write("routing.json", json.dumps(routing)),
            "--folder", self.folder, "--listen", f"http://{listen or self.host}:{port}", *more)
        until(lambda: "HAProxy started" in self.ingress.text(), 20, "the ingress")

    def connect(self, way):
        connection = socket.create_connection((self.host, self.ports[way]), 20 * SLOW)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.addCleanup(connection.close)
        return connection

    @staticmethod
    def response(connection):
        """The status, and the server's description of the request."""
        with http.client.HTTPResponse(connection) as response:
            response.begin()
            text = response.read()
            return response.status, json.loads(text) if text.startswith(b"{") else {}

    def send(self, way, request):
        with contextlib.closing(self.connect(way)) as connection:
            connection.sendall(request)
            return self.response(connection)

    @staticmethod
    def head(path, *fields, method="GET"):
        return "\r\n".join((f"{method} {path} HTTP/1.1", "Host: web", *fields, "", "")).encode()

    def get(self, way, path="/", *fields):
        return self.send(way, self.head(path, *fields))
