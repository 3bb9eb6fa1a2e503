"""A router follows an engine that answers as Podman 4.3 does: its list has no health and no network mode."""

import http.server
import json
import queue
import socketserver
import threading
import unittest
import urllib.parse

from tests.fixtures.harness import TestCase, until


class Podman(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        url = urllib.parse.urlparse(self.path)
        self.wfile.write(b"HTTP/1.1 200 OK\r\nLibpod-Api-Version: 4.3.1\r\nTransfer-Encoding: chunked\r\n\r\n")
        if url.path == "/events":
            filters = json.loads(urllib.parse.parse_qs(url.query)["filters"][0])
            for event in iter(self.server.events.get, None):
                if event in filters["event"] and "label" not in filters:
                    self.chunk({"Action": event})
        elif url.path == "/containers/json":
            labels = {"jetway.service": "web", "jetway.port": str(self.server.port)}
            self.chunk([{"Id": name, "Labels": labels} for name in self.server.running])
        else:
            self.chunk(self.server.details[url.path.split("/")[2]])
        self.wfile.write(b"0\r\n\r\n")

    def chunk(self, value):
        line = json.dumps(value).encode() + b"\n"
        self.wfile.write(b"%x\r\n%b\r\n" % (len(line), line))


class Engine(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True

    def handle_error(self, *_):
        """The router can end in the middle of an answer."""


class ContainerEngine(TestCase):
    def setUp(self):
        super().setUp()
        web = self.world.stack.enter_context(socketserver.TCPServer(("127.0.0.1", 0), None))
        self.engine = self.world.stack.enter_context(Engine(str(self.world.folder / "engine.sock"), Podman))
        self.engine.port, self.engine.events, self.engine.running = web.server_address[1], queue.Queue(), ["one"]
        self.engine.details = {
            "one": {"HostConfig": {"NetworkMode": "container:pod"}},
            "pod": {"HostConfig": {"NetworkMode": "host"}},
        }
        threading.Thread(target=self.engine.serve_forever, args=(0.01,), daemon=True).start()
        self.world.stack.callback(self.engine.shutdown)
        self.world.stack.callback(self.engine.events.put, None)
        file = self.world.write("mesh.yml", f"machines: {{a: {{containers: {self.engine.server_address}}}}}\n")
        self.router = self.world.router(file, "a").ready()
        until(self.registered)

    def registered(self):
        return any(row["name"] == "web" for row in self.router.ask("services")["services"])

    def test_the_registration_follows_the_health_and_the_end(self):
        self.engine.details["one"]["State"] = {"Health": {"Status": "unhealthy"}}
        self.engine.events.put("health_status")
        until(lambda: not self.registered())
        self.engine.details["one"]["State"] = {"Health": {"Status": "healthy"}}
        self.engine.events.put("health_status")
        until(self.registered)
        self.engine.running = []
        self.engine.events.put("died")
        until(lambda: not self.registered())

    def test_a_flood_of_events_does_not_delay_the_list(self):
        self.engine.running = []
        until(lambda: self.engine.events.put("start") or not self.registered(), every=0.001)

    def test_a_lost_registration_is_back_after_a_restart_of_the_engine(self):
        self.router.ask("deregister", service="web", address=f"tcp://127.0.0.1:{self.engine.port}")
        self.engine.events.put(None)
        until(self.registered)


if __name__ == "__main__":
    unittest.main()
