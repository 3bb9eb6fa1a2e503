"""`jetway ingress` with a real HAProxy: which cell gets a request, and what happens while the rules change."""

import base64
import contextlib
import hashlib
import http.client
import json
import re
import shutil
import socket
import subprocess
import sys
import threading
import time
import unittest

from tests.fixtures.harness import Client, free_addresses, run_jetway, stop_haproxy, time_limit
from tests.fixtures.meshes.square import BINARY, LONG, WHY_NOT, Netns, TestCase, until

CELL = """\
import http.server, json, sys, time
class Cell(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1  # each answer in one piece
    def do_GET(self):
        if self.headers.get("Upgrade"):  # it sends back each line
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\\r\\nUpgrade: lines\\r\\nConnection: Upgrade\\r\\n\\r\\n")
            self.wfile.flush()
            while line := self.rfile.readline():
                self.wfile.write(line)
                self.wfile.flush()
            return
        if self.path.startswith("/slow"):
            size = int(self.path.rpartition("/")[2])
            self.wfile.write(b"HTTP/1.1 200 OK\\r\\nContent-Length: %d\\r\\n\\r\\n" % size)
            for _ in range(size):
                self.wfile.write(b"x")
                self.wfile.flush()
                time.sleep(0.1)
            return
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = json.dumps({"cell": sys.argv[1], "method": self.command, "path": self.path, "headers": dict(self.headers)}).encode()
        self.send_response(500 if "fail" in self.path else 200)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)
    do_POST = do_GET
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer.request_queue_size = 128  # with the usual 5, a busy machine drops connections
http.server.ThreadingHTTPServer((sys.argv[2], int(sys.argv[3])), Cell).serve_forever()
"""


class Ingress(TestCase):
    def setUp(self):
        super().setUp()
        if not shutil.which("haproxy"):
            self.skipTest("missing: haproxy")
        self.host, (self.port, *ports) = free_addresses(1, 5)[0]
        self.cells = dict(zip(("visa", "tier1", "tier2", "tier3"), ports))
        for cell, port in self.cells.items():
            self.world.process(f"cell-{cell}", "/usr/bin/python3", "-c", CELL, cell, self.host, port).expected = (0, -15)
        for port in ports:
            until(lambda port=port: socket.create_connection((self.host, port), 1).close() is None, 10, "a cell")
        self.rules = {"version": "1", "keys": {"visa": "visa", "acme": "tier1", "globex": "tier2"}, "default": "tier3",
                      "placements": {cell: {"kind": "dedicated" if cell == "visa" else "tier",
                                            "endpoints": [f"http://{self.host}:{port}"]}
                                     for cell, port in self.cells.items()}}
        self.file = self.world.folder / "routing.json"
        self.folder = self.world.folder / "ingress"
        self.said = 0

    def start(self, *more, source=None):
        self.write()
        self.ingress = self.world.process("ingress", BINARY, "ingress", *(source or [self.file]), "--folder", self.folder,
                                          "--listen", f"http://{self.host}:{self.port}", *more)
        self.world.ingress_folders.append(self.folder)
        until(lambda: "HAProxy started" in self.ingress.text(), 10, "HAProxy")

    def write(self):
        """Writes the rules under a new version."""
        self.rules["version"] = str(int(self.rules["version"]) + 1)
        beside = self.file.with_suffix(".new")
        beside.write_text(json.dumps(self.rules))
        beside.rename(self.file)

    def change(self):
        self.write()
        until(lambda: f"table {self.rules['version']}:" in self.ingress.text(), 20, "the new table")

    def ask(self, key=None, path="/", method="GET", connection=None, body=None, **headers):
        """The answer's status, its headers, and what the cell saw."""
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        if key:
            headers["X-Routing-Key"] = key
        own = connection or http.client.HTTPConnection(self.host, self.port, timeout=10)
        own.request(method, path, body, headers)
        answer = own.getresponse()
        text = answer.read()
        if connection is None:
            own.close()
        seen = json.loads(text) if text.startswith(b"{") else {"text": text.decode()}
        return answer.status, answer.headers, seen

    def debug(self, path, key=None):
        """What the ingress tells its owner."""
        with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(10)
            connection.sock.connect(str(self.folder / "debug.sock"))
            return self.ask(key, "/debug" + path, connection=connection)[2]

    def where(self, *arguments, **headers):
        _, answer, seen = self.ask(*arguments, **headers)
        self.assertEqual(seen.get("cell"), answer["X-Routed-To"])
        return answer["X-Routed-To"], answer["X-Route-Reason"]

    def test_the_key_chooses_the_cell_and_the_answer_says_why(self):
        self.start()
        self.assertEqual(self.where("visa"), ("visa", "dedicated"))
        self.assertEqual(self.where("acme"), ("tier1", "tier"))
        self.assertEqual(self.where("unknown"), ("tier3", "default"))
        for wrong in (None, "a b", "x" * 129):
            status, headers, seen = self.ask(wrong)
            self.assertEqual((status, headers["X-Error"]), (400, "no-routing-key"))
            self.assertIn("X-Routing-Key", seen["text"])
        # The ingress removes addresses that a client claims to have, and keeps the client's request ID.
        _, headers, seen = self.ask("visa", X_Forwarded_For="6.6.6.6", X_Forwarded_Host="evil", Forwarded="for=6.6.6.6",
                                    X_Real_IP="6.6.6.6", X_Request_Id="request-12345")
        sent = {name.lower(): value for name, value in seen["headers"].items()}
        self.assertNotIn("6.6.6.6", str(sent))
        self.assertEqual(sent["x-request-id"], "request-12345")
        self.assertEqual(headers["X-Request-Id"], "request-12345")
        self.assertRegex(sent["traceparent"], "^00-[0-9a-f]{32}-[0-9a-f]{16}-00$")
        self.assertEqual(self.ask("visa", "/a/../../b//./c")[2]["path"], "/b/c")
        log = {line["requestId"]: line for line in map(json.loads, filter(lambda line: line.startswith("{"),
                                                                          self.ingress.text().splitlines()))}
        self.assertEqual(log["request-12345"]["routedTo"], "visa")

    def test_only_the_owner_looks_into_the_rules(self):
        self.start()
        whole = self.debug("/config")
        self.assertEqual(whole["keys"], self.rules["keys"])
        self.assertIn('haproxy_backend_http_requests_total{proxy="to:visa"}', self.debug("/metrics")["text"])
        # A client on loopback may be another account, or a balancer.
        for headers in {}, {"X_Forwarded_For": "6.6.6.6"}:
            self.assertEqual(self.ask(None, "/debug/config", **headers)[2], {"version": "2", "loaded": whole["loaded"]})
        for path in "/debug/metrics", "/debug/explain/x":
            self.assertEqual(self.ask("visa", path)[2]["path"], path)

    def test_rules_limits_and_breakers(self):
        placements = self.rules["placements"]
        placements["tier1"]["rules"] = [{"path": "/api", "to": "tier2"}, {"header": "x-beta=yes", "to": "visa"},
                                        {"host": "shop.example", "to": "tier3"}]
        placements["tier2"]["limit"] = {"rate": 1, "burst": 5}
        placements["tier3"]["breaker"] = {"errors": 5, "interval": "2s"}
        self.start()
        self.assertEqual(self.where("acme", "/api"), ("tier2", "rule"))
        self.assertEqual(self.where("acme", "/api/x"), ("tier2", "rule"))
        self.assertEqual(self.where("acme", "/apix"), ("tier1", "tier"))
        explained = self.debug("/explain/api/x", "acme")
        self.assertEqual((explained["routedTo"], explained["reason"], explained["rule"]), ("tier2", "rule", "rule-tier1-1"))
        explain = ("explain", "--folder", self.folder, "--http", "GET /api/../x")
        done = run_jetway(*explain, "--header", "X-Routing-Key: acme", "--header", "X-Beta: yes")
        self.assertRegex(done.stdout, r"^/x goes to visa: http://.*\n"
                                      r"  the key acme leads to tier1\n"
                                      r"  rule 1 \(path /api, to tier2\) does not match\n"
                                      r"  rule 2 \(header x-beta=yes, to visa\) matches\n"
                                      r"  rule 3 .* is not tried\n$")
        self.assertIn("status 400: the header X-Routing-Key is missing", run_jetway(*explain).stdout)
        self.rules["keys"]["acme"] = "visa"
        other = self.world.write("other.json", json.dumps(self.rules))
        done = run_jetway("plan", other, "--against", self.folder)
        self.assertEqual(done.stdout, "acme moves from tier1 to visa\n")
        self.assertEqual(self.where("acme", X_Beta="yes"), ("visa", "rule"))
        self.assertEqual(self.where("acme", Host="shop.example"), ("tier3", "rule"))
        statuses = [self.ask("globex")[0] for _ in range(8)]
        self.assertEqual(sorted(set(statuses)), [200, 429])
        self.assertLessEqual(statuses.count(200), 5)
        status, headers, _ = self.ask("globex")
        self.assertEqual((status, headers["X-Error"]), (429, "rate-limit"))
        self.assertIn(int(headers["Retry-After"]), range(1, 3))

        self.assertEqual({self.ask("else", "/fail")[0] for _ in range(5)}, {500})
        until(lambda: self.ask("else")[1]["X-Error"] == "circuit-open", 2, "an open breaker")
        until(lambda: all(self.ask("else")[0] == 200 for _ in range(3)), 10, "a closed breaker", every=0.1)

    @time_limit(180)
    def test_a_canary_keeps_its_users(self):
        placements = self.rules["placements"]
        placements["tier1"]["canary"] = {"to": "visa", "share": "10%"}
        self.start()

        def users():
            """Those of 10,000 users that get the canary."""
            found, threads = set(), []

            def some(first):
                connection = http.client.HTTPConnection(self.host, self.port, timeout=10)
                for number in range(first, 10_000, 4):
                    if self.ask("acme", connection=connection, X_User_Id=f"user-{number}")[1]["X-Routed-To"] == "visa":
                        found.add(number)
                connection.close()
            for first in range(4):
                threads.append(threading.Thread(target=some, args=(first,)))
                threads[-1].start()
            for thread in threads:
                thread.join()
            return found
        before = users()
        self.assertAlmostEqual(len(before), 1000, delta=100)
        placements["tier1"]["canary"]["share"] = "11%"
        self.change()
        after = users()
        self.assertLessEqual(before, after)  # nobody goes back
        self.assertLessEqual(len(after - before), 120)

    @time_limit(180)
    def test_nothing_fails_while_everything_changes(self):
        """Requests, open connections and a long download go on while keys, endpoints and HAProxy's configuration change,
        an endpoint is killed, the control plane is gone for a minute and then sends a mistake, and Jetway ends. Only
        requests for a service of the mesh notice that their router restarts."""
        seconds = 60 if LONG else 8
        (host, (port, spare, between)), = free_addresses(1, 3)
        killed = self.world.process("cell-spare", "/usr/bin/python3", "-c", CELL, "tier1", self.host, spare)
        killed.expected = (0, -15)
        until(lambda: socket.create_connection((self.host, spare), 1).close() is None, 10, "a cell")
        mesh = self.world.write("mesh.yml", f"""\
machines:
  a:
    terminals: [{{name: to-b, type: network, address: "{host}:{between}"}}]
  b:
    services: [{{name: web, address: "http://{self.host}:{self.cells['tier2']}"}}]
""")
        router, _ = self.world.routers(mesh, "ab")
        self.rules["placements"]["tier1"]["endpoints"].append(f"http://{self.host}:{spare}")
        self.rules["placements"]["mesh"] = {"endpoints": ["mesh:web"]}
        self.rules["keys"]["far"] = "mesh"
        plane_at = ["--control-plane", f"ws://{host}:{port}"]

        def start_plane():
            return self.world.process("plane", BINARY, "control-plane", self.file, "--listen", f"ws://{host}:{port}")
        self.write()
        plane = start_plane()
        self.start("--socket", router.socket, source=plane_at)
        until(lambda: self.ask("far")[0] == 200, 20, "the service of the mesh", every=0.1)
        failed, count, stop = [], [0], threading.Event()
        far = []  # when a request to the service of the mesh began, and whether it was answered

        def ask_far():
            while not stop.wait(0.01):
                began = time.monotonic()
                try:
                    far.append((began, self.ask("far")[0] == 200))
                except (OSError, http.client.HTTPException):
                    far.append((began, False))

        def load(number):
            connection = http.client.HTTPConnection(self.host, self.port, timeout=10)
            while not stop.wait(0.004):
                method, headers = ("GET", {}) if number % 2 else ("POST", {"Idempotency_Key": "1"})
                try:
                    status, answer, seen = self.ask("acme", method=method, connection=connection, X_User_Id=str(count[0]), **headers)
                    # One table decides all of an answer: odd versions send `acme` to tier1, even ones to visa.
                    wanted = "tier1" if int(answer["X-Table-Version"]) % 2 else "visa"
                    if status != 200 or seen["cell"] != wanted or answer["X-Routed-To"] != wanted:
                        failed.append((status, dict(answer), seen))
                except (OSError, http.client.HTTPException) as error:
                    failed.append(repr(error))
                    connection.close()
                count[0] += 1
            connection.close()

        def talk_on():
            """A connection that stays open, as a WebSocket does: each line must come back."""
            with socket.create_connection((self.host, self.port), 10) as connection:
                connection.sendall(b"GET / HTTP/1.1\r\nHost: x\r\nX-Routing-Key: visa\r\nUpgrade: lines\r\n"
                                   b"Connection: Upgrade\r\n\r\n")
                lines = connection.makefile("rb")
                if b" 101 " not in (status := lines.readline()):
                    failed.append(status)
                while lines.readline().strip():
                    pass
                number = 0
                while not stop.wait(0.1):
                    number += 1
                    connection.sendall(b"%d\n" % number)
                    if lines.readline() != b"%d\n" % number:
                        failed.append("an open connection has ended")
                        return

        def download():
            size = seconds * (20 if LONG else 10)
            connection = http.client.HTTPConnection(self.host, self.port, timeout=10)
            connection.request("GET", f"/slow/{size}", headers={"X-Routing-Key": "globex"})
            if len(connection.getresponse().read()) != size:
                failed.append("the download was cut")
            connection.close()

        def swap():
            self.rules["keys"]["acme"] = "visa" if int(self.rules["version"]) % 2 else "tier1"
            self.change()
        swap()
        threads = [threading.Thread(target=load, args=(number,)) for number in range(4)]
        threads += [threading.Thread(target=talk_on) for _ in range(20)]
        threads += [threading.Thread(target=ask_far), threading.Thread(target=download)]
        for thread in threads:
            thread.start()
        began = time.monotonic()
        swaps = reloads = 0
        while time.monotonic() < began + seconds - 2 or swaps <= 5:
            swaps += 1
            if swaps % 3 == 0 and reloads < 10:  # another endpoint, and HAProxy must reload
                reloads += 1
                endpoints = self.rules["placements"]["tier3"]["endpoints"]
                endpoints.append(f"http://{self.host}:{self.cells['tier2']}") if len(endpoints) == 1 else endpoints.pop()
            if swaps == 4:
                killed.kill()
            swap()
        plane.kill()
        stopped = time.monotonic()
        router.signal(15)
        router.wait()
        router = self.world.router(mesh, "a").ready()
        restarted = time.monotonic()
        time.sleep(seconds)  # without the control plane
        self.assertFalse(self.push((host, port), b"{}")[1]["accepted"])
        plane = start_plane()
        swap()
        asked = list(far)  # without the ingress, nobody answers these requests
        self.ingress.signal(15)
        until(lambda: not self.ingress.alive(), 5, "the end of `jetway ingress`")
        before = count[0]
        until(lambda: count[0] > before + 100, 10, "requests without Jetway")
        threads[-1].join()  # the download
        stop.set()
        for thread in threads:
            thread.join()
        print(f"{count[0]} requests, {swaps} new tables, {reloads} reloads, {len(failed)} failed", file=sys.stderr)
        self.assertEqual(failed[:3], [])
        lost = [began for began, good in asked if not good]
        print(f"{len(asked)} requests to the mesh, {len(lost)} failed, for {lost[-1] - lost[0] if lost else 0:.2f} s; the last one began "
              f"{lost[-1] - restarted if lost else 0:.2f} s after the router was back", file=sys.stderr)
        self.assertTrue(all(stopped - 0.1 < began < restarted + 1 for began in lost))  # as in docs/performance.md
        self.assertIn("HAProxy reloaded", self.ingress.text())
        # The next `jetway ingress` begins with the last good rules.
        plane.kill()
        self.file.write_text("{")
        again = self.world.process("again", BINARY, "ingress", self.file, "--folder", self.folder, "--listen",
                                   f"http://{self.host}:{self.port}", "--socket", router.socket)
        until(lambda: "the last good rules are in use" in again.text(), 5, "the last good rules")
        self.assertEqual(self.ask("visa")[0], 200)

    def test_rules_that_could_not_be_written_are_tried_again(self):
        self.start()
        obstacle = self.folder / (next(self.folder.glob("*.map")).name + ".new")
        obstacle.mkdir()
        self.write()
        until(lambda: "can't make" in self.ingress.text(), 10, "the failure")
        obstacle.rmdir()
        until(lambda: f"table {self.rules['version']}:" in self.ingress.text(), 10, "the new rules")

    def test_https_with_a_new_certificate_while_it_runs(self):
        certificate, beside = self.world.folder / "site.pem", self.world.folder / "new.pem"

        def make(name):
            subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={name}", "-keyout", beside,
                            "-out", self.world.folder / "cert.pem"], check=True, capture_output=True)
            beside.write_bytes(beside.read_bytes() + (self.world.folder / "cert.pem").read_bytes())
            beside.rename(certificate)

        def curl(*arguments):
            return subprocess.run(["curl", "-ksv", "-H", "X-Routing-Key: visa", *arguments], capture_output=True, text=True,
                                  check=False)
        make("first")
        self.port_s = free_addresses(1)[0][1][0]
        self.start("--listen", f"https://{self.host}:{self.port_s}", "--certificate", certificate)
        done = curl(f"https://{self.host}:{self.port_s}/x")
        self.assertIn("HTTP/2 200", done.stderr)
        self.assertIn("CN=first", done.stderr)
        self.assertEqual({name.lower(): value for name, value in json.loads(done.stdout)["headers"].items()}["x-forwarded-proto"],
                         "https")
        # Requests without TLS are sent there.
        done = curl(f"http://{self.host}:{self.port}/x?y=1")
        self.assertIn(f"location: https://{self.host}:{self.port_s}/x?y=1", done.stderr)
        self.assertNotEqual(curl("--tls-max", "1.1", f"https://{self.host}:{self.port_s}/").returncode, 0)
        make("second")
        until(lambda: "CN=second" in curl(f"https://{self.host}:{self.port_s}/x").stderr, 10, "the new certificate", every=0.1)

    def test_an_endpoint_that_fails_its_checks_is_used_once_they_are_off(self):
        self.rules["placements"]["visa"]["check"] = "/fail"
        self.start()
        until(lambda: self.ask("visa")[2].get("cell") != "visa")
        self.rules["placements"]["visa"]["check"] = "off"
        self.change()
        until(lambda: self.ask("visa")[2].get("cell") == "visa")
        self.assertNotRegex((self.folder / "haproxy.cfg").read_text(), f"server .*:{self.cells['visa']}.* check")

    def test_many_keys_are_taken_at_once(self):
        self.start()
        self.rules["keys"].update({f"key-{number}": "visa" for number in range(100_000)})
        self.change()
        self.assertEqual(self.where("key-99999"), ("visa", "dedicated"))
        config = self.debug("/config")
        self.assertEqual((config["version"], config["keyCount"]), (self.rules["version"], 100_003))

    def push(self, address, rules):
        """Is a control plane that sends `rules`, whatever they are. Returns the two texts of the ingress."""
        with socket.create_server(address) as server:
            server.settimeout(10)
            connection, _ = server.accept()
        with connection:
            connection.settimeout(10)
            request = connection.recv(4096).decode()
            key = re.search(r"Sec-WebSocket-Key: (\S+)", request)[1]
            accept = base64.b64encode(hashlib.sha1((key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").encode()).digest()).decode()
            connection.sendall(("HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                                f"Sec-WebSocket-Accept: {accept}\r\nSec-WebSocket-Protocol: jetway-routing.1\r\n\r\n").encode())

            def read():
                head = connection.recv(2, socket.MSG_WAITALL)
                size = head[1] & 127
                if size == 126:
                    size = int.from_bytes(connection.recv(2, socket.MSG_WAITALL), "big")
                mask = connection.recv(4, socket.MSG_WAITALL)
                body = connection.recv(size, socket.MSG_WAITALL)
                return json.loads(bytes(byte ^ mask[number % 4] for number, byte in enumerate(body)))
            began = read()
            connection.sendall(bytes([0x81, len(rules)]) + rules)
            return began, read()

    def test_a_file_with_only_services_has_rules(self):
        self.rules = {"version": "1", "services": ["adder"]}
        self.start()
        for path, status in ("/readyz", 200), ("/other", 404):
            answer = self.ask(None, path=path)
            self.assertEqual(answer[0], status, answer)
        self.assertNotEqual(self.ask(None, path="/svc/adder")[1]["X-Error"], "no-rules")

    def test_a_control_plane_sends_the_rules(self):
        (host, (port,)), = free_addresses(1)
        source = ["--control-plane", f"ws://{host}:{port}"]
        self.start(source=source)
        status, headers, seen = self.ask("visa")
        self.assertEqual((status, headers["X-Error"]), (503, "no-rules"))

        def plane():
            process = self.world.process("plane", BINARY, "control-plane", self.file, "--listen", f"ws://{host}:{port}")
            until(lambda: "is in use" in process.text(), 10, "an answer of the ingress")
            return process
        process = plane()
        self.assertEqual(self.where("visa"), ("visa", "dedicated"))
        self.rules["keys"]["visa"] = "tier1"
        self.change()
        until(lambda: f"version {self.rules['version']} is in use" in process.text(), 5, "the word of the ingress")
        self.assertEqual(self.where("visa"), ("tier1", "tier"))

        # Without the plane, and after a restart without it, the rules stay.
        process.kill()
        self.ingress.signal(15)
        until(lambda: not self.ingress.alive(), 5, "the end of the ingress")
        self.assertEqual(self.where("visa"), ("tier1", "tier"))
        stop_haproxy(self.folder)
        self.start(source=source)
        self.assertEqual(self.where("visa"), ("tier1", "tier"))

        # Another plane sends rules with a mistake, and is told.
        began, answer = self.push((host, port), b'{"default": "x"}')
        self.assertEqual(int(began["version"]), int(self.rules["version"]) - 1)  # the file's was never sent
        self.assertFalse(answer["accepted"])
        self.assertIn("the control plane's rules:1:1: expected `placements`", answer["problems"][0])
        self.assertEqual(self.where("visa"), ("tier1", "tier"))

    def talk(self, request):
        """Sends the bytes, and returns all that comes back within a second."""
        with socket.create_connection((self.host, self.port), 5) as connection:
            connection.sendall(request)
            connection.settimeout(1)
            said = b""
            try:
                while part := connection.recv(65536):
                    said += part
            except OSError:
                pass
        return said

    def test_nobody_smuggles_a_request_or_a_header(self):
        self.start()
        start = b"POST / HTTP/1.1\r\nHost: x\r\nX-Routing-Key: visa\r\n"
        inner = b"GET /smuggled HTTP/1.1\r\nHost: x\r\nX-Routing-Key: acme\r\n\r\n"
        size = b"Content-Length: %d\r\n" % (len(inner) + 5)
        hostile = {
            "two ways to say the length": start + size + b"Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n" + inner,
            "two lengths": start + size + b"Content-Length: 0\r\n\r\n" + inner,
            "a length with a sign": start + b"Content-Length: +5\r\n\r\nhello",
            "an unknown encoding": start + b"Transfer-Encoding: chunked, identity\r\n\r\n0\r\n\r\n" + inner,
            "a blank before the colon": start + b"Transfer-Encoding : chunked\r\n\r\n0\r\n\r\n" + inner,
            "a folded header": start + b"X-A: b\r\n Transfer-Encoding: chunked\r\nContent-Length: 0\r\n\r\n",
            "a NUL": start + b"X-A: b\0c\r\nContent-Length: 0\r\n\r\n",
            "two routing keys": start + b"X-Routing-Key: acme\r\nContent-Length: 0\r\n\r\n",
            "a chunk that is too long": start + b"Transfer-Encoding: chunked\r\n\r\nfffffffffffffffff\r\n" + inner,
            "a long head": start + b"X-A: " + b"a" * 40_000 + b"\r\n\r\n",
            "no HTTP": b"\x16\x03\x01 hello",
        }
        for what, request in hostile.items():
            with self.subTest(what):
                said = self.talk(request)
                # A cell sees `/smuggled` only as a request that HAProxy itself has seen and answered.
                asked = [json.loads(line) for line in self.ingress.text().splitlines() if line.startswith("{")]
                self.assertEqual(said.count(b'"path": "/smuggled"'),
                                 sum(line["path"] == "/smuggled" and line["status"] == 200 for line in asked[-2:]))
                self.assertEqual(self.ask("visa")[2]["path"], "/")
        # Whatever clients write, each line of the log is JSON.
        for path in ('/"},{"status":999,"x":"', "/%0a%00%22", "/" + "%22" * 3000, "/\\u0000"):
            self.talk(f"GET {path} HTTP/1.1\r\nHost: x\r\nX-Routing-Key: visa\r\nX-Request-Id: a\"b,c\r\n\r\n".encode())
        for line in self.ingress.text().splitlines():
            if line.startswith("{"):
                self.assertNotEqual(json.loads(line)["status"], 999)

    def test_idle_connections_leave_room_for_others(self):
        self.start()
        with contextlib.ExitStack() as stack:
            for number in range(10_000):
                connection = stack.enter_context(socket.socket())
                connection.bind((f"127.0.0.{number // 5_000 + 1}", 0))
                with contextlib.suppress(OSError):  # those over the limit are closed
                    connection.connect((self.host, self.port))
                    connection.sendall(b"GET / HTTP/1.1\r\nHost: " if number % 2 else b"")
            # One client has at most 4,000 connections. Another one is served at once.
            with socket.create_connection((self.host, self.port), 5, source_address=("127.0.0.99", 0)) as other:
                other.settimeout(2)
                other.sendall(b"GET / HTTP/1.1\r\nHost: x\r\nX-Routing-Key: visa\r\n\r\n")
                self.assertTrue(other.recv(100).startswith(b"HTTP/1.1 200"))

    def test_what_is_wrong_is_told_with_its_line(self):
        del self.rules["default"]
        self.write()
        done = run_jetway("ingress", self.file, "--folder", self.folder)
        self.assertEqual(done.returncode, 3)
        self.assertRegex(done.stderr, r"routing.json:1:1: expected `default`")
        self.assertFalse((self.folder / "haproxy.cfg").exists())


class Deployment(TestCase):
    """The deployment file has the ingress, and `jetway up` runs everything."""

    def test_up(self):
        if not shutil.which("haproxy"):
            self.skipTest("missing: haproxy")
        (host, (cell, between, a, b)), = free_addresses(1, 4)
        self.world.process("cell", "/usr/bin/python3", "-c", CELL, "web", host, cell).expected = (0, -15)
        rules = {"version": "1", "default": "all", "placements": {"all": {"endpoints": ["mesh:web"]}}}
        routing = self.world.write("routing.json", json.dumps(rules))
        file = self.world.write("deployment.yml", f"""\
insecure: true
ingress: {{routes: routing.json}}
machines:
  a:
    ingress: {{listen: ["http://10.0.0.1:{a}"]}}
    services: [{{name: web, address: "http://{host}:{cell}", check: {{interval: 1s, timeout: 1s}}}}]
  b:
    ingress: {{listen: ["http://10.0.0.2:{b}"]}}
    terminals: [{{name: to-a, type: network, address: "10.0.0.1:{between}"}}]
""")
        up = self.world.process("up", BINARY, "up", file, "--sockets", self.world.folder)
        until(lambda: up.text().count("HAProxy started") == 2, 20, "both ingresses")
        for machine, port in ((1, a), (2, b)):
            here = re.search(rf"^10\.0\.0\.{machine} +(\S+)", up.text(), re.M)[1]
            ask = ["curl", "-s", "-H", "X-Routing-Key: any", f"http://{here}:{port}/"]
            until(lambda: json.loads(subprocess.check_output(ask))["cell"] == "web", 40, "the checked service", every=0.1)

        def status():
            done = run_jetway("ingress", "status", socket=self.world.folder / "b.sock")
            return done.returncode, sorted(done.stdout.splitlines())
        until(lambda: status() == (0, ["a: version 1", "b: version 1"]), 10, "what the mesh says")
        routing.write_text(json.dumps({**rules, "version": "10"}))
        until(lambda: status() == (0, ["a: version 10", "b: version 10"]), 10, "the new version")
        with Client(self.world.folder / "a.sock", [{"name": "ingress", "version": "9"}]):
            until(lambda: "a: version 9, behind version 10" in status()[1], 10, "the one that is behind")
            self.assertEqual(status()[0], 1)
        up.signal(15)
        self.assertEqual(up.wait(20), 0)
        self.assertEqual(subprocess.run(["pgrep", "-f", str(self.world.folder / "a/ingress")], check=False).returncode, 1)


MESH = """\
insecure: true
machines:
  a:
    terminals: [{name: to-b, type: network, address: "10.0.0.2:9001"}]
  b:
    terminals: [{name: to-c, type: network, address: "10.0.0.3:9001"}]
  c:
    terminals: [{name: to-d, type: network, address: "10.0.0.4:9001"}]
  d:
    check: {interval: 1s}
    services: [{name: web, address: ["http://127.0.0.1:8001", "http://127.0.0.1:8002"]}]
"""


class Mesh(TestCase):
    """The cells are instances of a service on machine d, three hops away. Machine a, where HAProxy runs, has no network to
    it."""

    def setUp(self):
        super().setUp()
        if WHY_NOT:
            self.skipTest(WHY_NOT)
        self.net = Netns({"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3", "d": "10.0.0.4"}, [("a", "b"), ("b", "c"), ("c", "d")])
        self.addCleanup(self.net.close)
        self.cells = {port: self.cell(port) for port in (8001, 8002)}
        self.routers = self.world.routers(self.world.write("mesh.yml", MESH), "abcd", net=self.net)
        rules = self.world.write("routing.json", json.dumps(
            {"default": "web", "placements": {"web": {"endpoints": ["mesh:web"]}}, "services": ["adder", "nobody"]}))
        folder = self.world.folder / "ingress"
        command = [*self.net.inside("a"), BINARY, "ingress"]
        self.ingress = self.world.process("ingress", *command, rules, "--folder", folder, "--socket", self.routers[0].socket)
        self.world.ingress_folders.append(folder)
        until(lambda: self.ask() == 200, 20, "an answer from machine d", every=0.1)

    def cell(self, port):
        process = self.world.process(f"cell-{port}", *self.net.inside("d"), "/usr/bin/python3", "-c", CELL, port,
                                     "127.0.0.1", port)
        process.expected = (0, -15)
        return process

    def ask(self, user="ada"):
        """The status of an answer. self.seen has the port of the instance that gave it."""
        done = subprocess.run([*self.net.inside("a"), "curl", "-s", "-w", "\n%{http_code}", "-H", "X-Routing-Key: any", "-H",
                               f"X-User-Id: {user}", "http://127.0.0.1:8080/"], capture_output=True, text=True, check=False)
        body, _, status = done.stdout.rpartition("\n")
        self.seen = json.loads(body).get("cell") if body.startswith("{") else body
        return int(status)

    def instances(self):
        found = set()
        for number in range(20):
            self.assertEqual(self.ask(f"user-{number}"), 200, self.seen)
            found.add(self.seen)
        return found

    def post(self, path, *arguments):
        """The status, the headers in lower case, and the body."""
        done = subprocess.run([*self.net.inside("a"), "curl", "-si", *arguments, f"http://127.0.0.1:8080{path}"],
                              capture_output=True, text=True, check=False).stdout.replace("\r", "")
        head, _, body = done.partition("\n\n")
        first, *fields = head.splitlines()
        return int(first.split()[1]), dict(line.lower().split(": ", 1) for line in fields), body

    def test_messages_over_http(self):
        def add(envelope):
            if envelope.data == "fail":
                raise ValueError("no numbers")
            return {"sum": sum(envelope.data), "asked": envelope.headers["x-request-id"]}
        self.world.serve(self.routers[2], "adder", handler=add)
        self.world.serve(self.routers[1], "adder", handler=add)
        until(lambda: self.post("/svc/adder", "-d", "[1]")[0] == 200, 10, "the service")
        status, headers, body = self.post("/svc/adder", "-d", "[1, 2, 39]", "-H", "X-Request-Id: question-1")
        self.assertEqual((status, json.loads(body)), (200, {"sum": 42, "asked": "question-1"}))
        self.assertEqual((headers["content-type"], headers["x-route-reason"]), ("application/json", "message"))
        answers = json.loads(self.post("/svc/adder@*?timeout=300ms", "-d", "[1, 2]")[2])
        self.assertEqual([answer["data"]["sum"] for answer in answers], [3, 3])
        for path, arguments, wanted in (
                ("/svc/router", ("-d", "1"), (404, "no-route")), ("/svc/echo", ("-d", "1"), (404, "no-route")),
                ("/svc/adder@c", ("-d", "1"), (404, "no-route")), ("/svc/web", ("-d", "1"), (404, "no-route")),
                ("/svc/nobody", ("-d", "1"), (404, "no-route")), ("/svc/adder", (), (405, "method")),
                ("/svc/adder", ("-d", "{"), (400, "bad-data")), ("/svc/adder?x=1", ("-d", "1"), (400, "bad-query")),
                ("/svc/adder", ("-d", "1", "-H", "Content-Type: text/plain"), (415, "media-type")),
                ("/svc/adder", ("-d", '"fail"'), (500, "failed"))):
            with self.subTest(path, arguments=arguments):
                status, _, body = self.post(path, *arguments)
                self.assertEqual((status, json.loads(body)["error"]["code"]), wanted)
        for service, wanted in ("nobody", "0"), ("adder", "1"):
            self.assertEqual(self.post(f"/svc/{service}", "-d", '"fail"')[1]["x-jetway-may-have-run"], wanted)

    def test_instances_come_and_go(self):
        until(lambda: self.instances() == {"8001", "8002"}, 10, "both instances")
        self.ask("ada")
        ada = self.seen
        for _ in range(5):
            self.ask("ada")
            self.assertEqual(self.seen, ada)
        self.cells[8001].kill()
        until(lambda: self.instances() == {"8002"}, 10, "the one that is left")
        self.cell(8001)
        until(lambda: self.instances() == {"8001", "8002"}, 20, "both again")


if __name__ == "__main__":
    unittest.main()
