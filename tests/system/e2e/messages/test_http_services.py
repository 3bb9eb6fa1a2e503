"""Messages to a service at an http:// address. The service is a web server of this test, at machine a. The programs
that ask it are at machine b.
"""

import http.client
import http.server
import json
import socket
import struct
import threading
import unittest

from tests.fixtures.harness import SLOW, TestCase, free_addresses, until
from tests.fixtures.peers.plain import JetwayError


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers with what it got. Some paths do something else."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/silent":
            self.server.waiting.release()
            self.server.go_on.wait(60)
        if self.path.startswith("/chunks"):
            self.wfile.write(b"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n"
                             b"Long: " + b"a" * 20000 + b"\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n")
            if self.path != "/chunks-cut":
                self.wfile.write(b"0\r\n\r\n")
                self.server.go_on.wait(60)
            return None
        if self.path == "/reset":
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\nhalf")
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            return socket.close(self.connection.detach())
        if self.path == "/long":
            return self.reply(b"x" * ((1 << 20) + 1), "text/plain")
        if self.path == "/cut":
            return self.reply(b"half", "text/plain", length=8)
        if self.path == "/marks":
            marks = [value for name, value in self.headers.items() if "jetway" in name.lower()]
            return self.reply(json.dumps(marks).encode(), "application/json")
        if self.path == "/no":
            return self.reply(b"no such item", "text/plain", status=404)
        self.server.seen.append((self.command, self.path, body))
        self.reply(json.dumps([self.command, self.path, body.decode()]).encode(), "application/json")

    do_GET = do_POST

    def reply(self, body, kind, length=None, status=200):
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body) if length is None else length))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 256


class HttpServices(TestCase):
    def setUp(self):
        super().setUp()
        (host, (port, admin_port)), = free_addresses(1, ports=2)
        self.admin = f"{host}:{admin_port}"
        self.server = Server(("127.0.0.1", 0), Handler)
        self.server.waiting, self.server.go_on, self.server.seen = threading.Semaphore(0), threading.Event(), []
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.world.stack.callback(self.server.server_close)
        self.world.stack.callback(self.server.shutdown)
        self.world.stack.callback(self.server.go_on.set)
        file = self.world.write("http.yml", f"""\
machines:
  a:
    services:
      - {{name: shop, address: "http://127.0.0.1:{self.server.server_port}"}}
  b:
    admin: {{listen: ["{self.admin}"]}}
    terminals: [{{name: to-a, type: network, address: "{host}:{port}"}}]
""")
        self.routers = dict(zip("ab", self.world.routers(file, "ab")))
        until(lambda: any(row["name"] == "shop" and row["reachable"]
                          for row in self.routers["b"].ask("services")["services"]), what="the service")
        self.client = self.routers["b"].client(timeout=20 * SLOW)

    def ask(self, path, data=None, **how):
        return self.client.request("shop", data, headers={":path": path}, **how)

    def test_a_message_becomes_a_request(self):
        answer = self.client.request("shop", {"item": 7}, headers={":path": "/cart"})
        self.assertEqual(answer.data, ["POST", "/cart", '{"item":7}'])
        self.assertEqual(answer.source, "shop@a")
        self.assertEqual(answer.headers[":status"], "200")
        self.assertEqual(self.client.request("shop@a", None).data, ["GET", "/", ""])

    def test_the_answer_can_go_to_a_third_service(self):
        """And the third one can be a web server, too."""
        third = self.routers["b"].client("third", timeout=20 * SLOW)
        self.client.send("shop", "x", reply_to="third", id=1)
        self.assertEqual(third.receive().data, ["POST", "/", '"x"'])
        self.client.send("echo", "y", reply_to="shop", id=2)
        until(lambda: ("POST", "/", b'"y"') in self.server.seen, 20, "the answer of echo")

    def test_errors(self):
        for path, code in (("/no", "http-404"), ("/long", "too-large"), ("/cut", "link-lost"), ("no", "bad-envelope")):
            with self.subTest(path), self.assertRaises(JetwayError) as raised:
                self.ask(path)
            self.assertEqual(raised.exception.code, code)

    def test_each_call_has_its_own_id_whatever_headers_it_brings(self):
        headers = {":path": "/marks", "x-jetway-call-id": "mine", "X_Jetway_Duplicate": "1"}
        first, second = (self.client.request("shop", None, headers=headers).data for _ in range(2))
        self.assertRegex(" ".join(first), r"^0 client-\d+@b-\d+$")
        self.assertNotEqual(first, second)

    def test_an_answer_and_its_stream_end_although_the_server_keeps_the_connection(self):
        self.assertEqual(self.ask("/chunks").data, "hello")
        until(lambda: not self.routers["a"].streams(), what="the end of the stream", every=0.1)

    def test_half_an_answer_is_an_error(self):
        for path in "/chunks-cut", "/reset":
            with self.subTest(path), self.refuses("link-lost"):
                self.ask(path)

    def test_a_check_waits_for_the_final_head(self):
        self.routers["a"].ask("register", service="checked", address=f"http://127.0.0.1:{self.server.server_port}",
                              check="http=/chunks")
        until(lambda: self.routers["a"].ask("lookup", service="checked")["instances"], what="a good check")

    def test_metrics_arrive_whole_or_not_at_all(self):
        def scrape(name):
            self.routers["a"].ask("register", service=name, address=f"http://127.0.0.1:{self.server.server_port}",
                                  capabilities=f"metrics=/{name}")
            row, = until(lambda: [row for row in self.routers["b"].ask("services")["services"] if row["name"] == name])
            admin = http.client.HTTPConnection(self.admin, timeout=20 * SLOW)
            self.addCleanup(admin.close)
            admin.request("GET", f"/metrics/{name}?at=a&instance={row['instance']}")
            return admin.getresponse()
        self.assertEqual(scrape("chunks").read(), b"hello")
        self.assertEqual([scrape(name).status for name in ("cut", "chunks-cut")], [502, 502])

    def test_one_program_leaves_places_for_others(self):
        for _ in range(64):
            self.client.send("shop", 1, headers={":path": "/silent"}, id=5)
        for _ in range(64):
            self.assertTrue(self.server.waiting.acquire(timeout=20 * SLOW))
        with self.refuses("overloaded"):
            self.ask("/x")
        # Another machine's router has places of its own.
        self.assertEqual(self.routers["a"].client().request("shop", 1).data[0], "POST")
        self.server.go_on.set()
        until(lambda: self.works(), 20, "a free place")

    def works(self):
        try:
            return self.ask("/y").data[1] == "/y"
        except JetwayError:
            return False


if __name__ == "__main__":
    unittest.main()
