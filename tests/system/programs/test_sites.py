"""The ingress for browsers, gRPC and event streams, with a real HAProxy: docs/ingress.md."""

import concurrent.futures
import http.client
import http.server
import json
import queue
import random
import shutil
import socket
import string
import subprocess
import unittest

from tests.fixtures.harness import free_addresses, run_jetway, run_program
from tests.fixtures.meshes.square import BINARY, SLOW, TestCase, time_limit, until

try:
    import grpc
except ImportError:
    grpc = None


class Site(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(500 if self.server.name == "broken" else 200)
        self.send_header("Content-Type", "text/event-stream" if self.path == "/events" else "text/html")
        self.end_headers()
        self.wfile.write(f"<p>{self.server.name}</p>\n".encode())
        if self.path == "/events":
            self.wfile.write(self.server.events.get(timeout=30))

    def log_message(self, *_):
        pass


class Sites(TestCase):
    def setUp(self):
        super().setUp()
        if not shutil.which("haproxy"):
            self.skipTest("missing: haproxy")
        self.host, (self.port, self.spare) = free_addresses(1, 2)[0]
        self.file = self.world.folder / "routing.json"
        self.folder = self.world.folder / "in"
        self.events = queue.Queue()
        self.version = 0

    def site(self, name, address=None):
        server = http.server.ThreadingHTTPServer(address or (self.host, 0), Site)
        server.name, server.events = name, self.events
        self.world.in_background(server.serve_forever, 0.02)
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return "http://{}:{}".format(*server.server_address)

    def write(self, **routing):
        self.version += 1
        self.world.write("next", json.dumps({"version": str(self.version), **routing})).rename(self.file)

    def start(self, *more, before=(), **routing):
        self.write(**routing)
        self.ingress = self.world.process("ingress", *before, BINARY, "ingress", self.file, "--folder", self.folder,
                                          "--listen", f"http://{self.host}:{self.port}", *more)
        self.addCleanup(lambda: run_jetway("ingress", "--stop", "--folder", self.folder))
        self.addCleanup(self.ingress.end)  # first, since a running ingress could start HAProxy again
        self.world.ingress_folders.append(self.world.folder)
        self.says("HAProxy started")

    def says(self, words):
        until(lambda: words in self.ingress.text(), 15, words)

    def open(self, path="/", headers=None):
        connection = http.client.HTTPConnection(self.host, self.port, timeout=10 * SLOW)
        self.addCleanup(connection.close)
        connection.request("GET", path, headers=headers or {})
        return connection.getresponse()

    def get(self, path="/", headers=None, **more):
        """The name of the site, or the ingress's own error."""
        with self.open(path, {**(headers or {}), **more}) as response:
            return response.headers["X-Error"] or response.read().decode()[3:-5]

    @time_limit(120)
    def test_chromium_loads_two_sites_by_their_names(self):
        if not shutil.which("chromium"):
            self.skipTest("missing: chromium")
        mesh = self.world.write("mesh.yml", json.dumps(
            {"machines": {"a": {"services": [{"name": "web", "address": self.site("shop")}]}}}))
        router = self.world.router(mesh, "a").ready()
        self.start("--socket", router.socket, routes=[{"host": "blog.example", "to": self.site("blog")},
                                                      {"host": "*.shop.example", "to": "mesh:web"}])
        until(lambda: self.get(Host="www.shop.example") == "shop")
        for host, name in (("blog.example", "blog"), ("www.shop.example", "shop")):
            page = run_program(
                ["chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking",
                 "--disable-component-update", "--disable-dev-shm-usage", "--no-proxy-server",
                 f"--host-resolver-rules=MAP *.example {self.host}, MAP * ~NOTFOUND", "--dump-dom",
                 f"--user-data-dir={self.world.folder / name}", f"http://{host}:{self.port}/"],
                capture_output=True, text=True, timeout=60 * SLOW, check=False)
            self.assertIn(f"<p>{name}</p>", page.stdout, page.stderr)

    def test_routes_come_before_keys_from_hosts_and_cookies(self):
        one, two, three = map(self.site, ("one", "two", "three"))
        self.start(routes=[{"host": "Blog.example", "path": "/api", "to": two}, {"host": "blog.example", "to": one},
                           {"host": "other.example:81", "to": three}, {"path": "/caf%C3%a9", "to": two}],
                   key_from=["cookie:tenant", "host:*.shop.example"], keys={"acme": two, "globex": three})
        for expected, path, headers in (
            ("one", "/", {"Host": "BLOG.example.:8080", "Cookie": "tenant=globex"}),
            ("two", "/x/../api/y", {"Host": "blog.example"}),
            ("three", "/", {"Host": "other.example:81"}),
            ("no-route", "/", {"Host": "other.example"}),
            ("two", "/caf%c3%A9", {"Host": "other.example"}),
            ("two", "/", {"Host": "Acme.shop.example"}),
            ("three", "/", {"Host": "acme.shop.example", "Cookie": "a=b; tenant=globex"}),
            ("no-route", "/", {"Host": "nobody.shop.example"}),
            ("no-route", "/", {"X-Routing-Key": "acme"}),
        ):
            self.assertEqual(self.get(path, headers), expected, headers)
        done = run_jetway("explain", "--folder", self.folder, "--http", "GET /x", "--header", "Host: blog.example")
        self.assertIn("route 2 (host blog.example) leads to", done.stdout)

    def test_a_real_grpc_client_streams_both_ways(self):
        if grpc is None:
            self.skipTest("missing: python3-grpcio")
        shout = grpc.stream_stream_rpc_method_handler(lambda parts, _: (part.upper() for part in parts))
        server = grpc.server(concurrent.futures.ThreadPoolExecutor(2),
                             [grpc.method_handlers_generic_handler("t", {"Shout": shout})])
        address = f"http://{self.host}:{server.add_insecure_port(f'{self.host}:0')}"
        server.start()
        self.addCleanup(server.stop, 0)
        mesh = self.world.write("mesh.yml", json.dumps({"machines": {"a": {
            "services": [{"name": "rpc", "address": address, "breaker": {"errors": 5}}],
            "forwards": [{"listen": f"{self.host}:{self.spare}", "to": "rpc"}]}}}))
        router = self.world.router(mesh, "a").ready()
        until(lambda: router.ask("lookup", service="rpc")["instances"])
        self.start("--socket", router.socket, routes=[{"header": "x-way=mesh", "to": "mesh:rpc"}, {"to": address}])
        for port, way in ((self.port, "direct"), (self.port, "mesh"), (self.spare, "between services")):
            parts = queue.Queue()
            with grpc.insecure_channel(f"{self.host}:{port}", [("grpc.enable_http_proxy", 0)]) as channel:
                answers = channel.stream_stream("/t/Shout")(iter(parts.get, None), metadata=[("x-way", way)],
                                                            timeout=20 * SLOW)
                for part in (b"one", b"x" * 300_000, b"three"):
                    parts.put(part)
                    self.assertEqual(next(answers), part.upper(), way)
                parts.put(None)
                self.assertEqual(list(answers), [])

    def test_a_quiet_event_stream_outlasts_the_timeout(self):
        silent = self.world.stack.enter_context(socket.create_server((self.host, self.spare)))
        self.start(
            routes=[{"path": "/events", "to": "events"}, {"to": "silent"}],
            placements={
                "events": {"endpoints": [self.site("events")], "timeout": "300ms"},
                "silent": {"endpoints": ["http://{}:{}".format(*silent.getsockname())], "timeout": "1s"},
            },
        )
        with self.open("/events", {"Accept": "text/event-stream"}) as stream:
            stream.readline()
            self.assertEqual(self.get(), "timeout")
            self.events.put(b"data: late\n")
            self.assertEqual(stream.readline(), b"data: late\n")

    def test_a_500_is_retried_if_the_file_says_so(self):
        placement = {"endpoints": [self.site("broken"), self.site("good")]}
        self.start(routes=[{"path": "/again", "to": "again"}, {"to": "once"}],
                   placements={"once": placement, "again": {**placement, "retry_on": ["5xx", "connect-failure"]}})
        users = [{"X-User-Id": f"user-{number}"} for number in range(60)]
        self.assertEqual({self.get("/", user) for user in users}, {"broken", "good"})
        self.assertEqual({self.get("/again", user) for user in users[:10]}, {"good"})

    def test_any_text_matches_itself_and_nothing_else(self):
        chance = random.Random(28)
        letters = string.punctuation + "  aZé"
        values = {"".join(chance.choices(letters, k=chance.randint(1, 6))).strip() or "}" for _ in range(150)}
        values |= {"}", "{", "--", "-i", "or", "if", "%[src]", "${HOME}", "\\", "'", '"', "#", "\\x41"}
        names = {value: "x" + "".join(chance.choices("!#$%&'*+.^_`|~", k=3)) for value in sorted(values)}
        self.folder = self.world.folder / "a b#'\"\\;%{)"
        mesh = self.world.write("mesh.yml", "machines: {a: {}}")
        router = self.world.router(mesh, "a").ready()
        self.start("--socket", router.socket, default=self.site("other"),
                   routes=[{"header": f"{name}={value}", "to": "mesh:web"} for value, name in names.items()])
        router.ask(
            "register", service="web", address=self.site("same", ("localhost", 0)).replace("127.0.0.1", "localhost")
        )
        until(lambda: self.get("/", {names["}"]: "}"}) == "same", what="the instance")
        for value, name in names.items():
            self.assertEqual(self.get("/", {name: value.encode()}), "same", value)
            self.assertEqual(self.get("/", {name: value.encode() + b"x"}), "other", value)
        refused = run_jetway("ingress", self.file, "--folder", self.world.folder / "a,b")
        self.assertEqual((refused.returncode, "without `,`" in refused.stderr), (2, True))

    def test_a_name_is_followed_and_outlives_a_failed_lookup(self):
        if subprocess.run(["unshare", "--mount", "true"], check=False).returncode != 0:
            self.skipTest("mount namespaces need root")
        (old, _), (new, _), (dead, _) = free_addresses(3)
        self.site("old", (old, self.spare))
        self.site("new", (new, self.spare))
        hosts, switch = self.world.write("hosts", ""), self.world.write("nsswitch", "hosts: files\n")
        mounts = f'mount --bind {hosts} /etc/hosts; mount --bind {switch} /etc/nsswitch.conf; exec "$@"'
        self.start(before=("unshare", "--mount", "sh", "-c", mounts, "-"),
                   routes=[{"to": f"http://app.example:{self.spare}"}])
        self.assertEqual(self.get(), "no-endpoint")
        for text, name in ((f"{old} app.example\n", "old"), (f"{dead} app.example\n{new} app.example\n", "new")):
            hosts.write_text(text)
            until(lambda name=name: self.get() == name, what=name, every=0.1)
        hosts.write_text("")
        until(lambda: self.ingress.text().count("no address") == 2)
        self.assertEqual(self.get(), "new")

    def test_a_change_that_haproxy_refused_is_tried_again(self):
        extra = self.world.write("extra.cfg", "")
        self.world.write("haproxy", f'#!/bin/sh\nexec {shutil.which("haproxy")} "$@" -f {extra}\n').chmod(0o755)
        self.start(before=("env", f"PATH={self.world.folder}:/usr/bin"), routes=[{"to": self.site("old")}])
        extra.write_text("nonsense\n")
        self.write(routes=[{"to": self.site("new")}])
        self.says("the next try is in")
        self.assertEqual(self.get(), "old")
        extra.write_text("")
        until(lambda: self.get() == "new", 30, every=0.1)

    def test_a_rule_that_never_matches_is_refused_unless_the_file_is_in_use(self):
        def placements(host):
            return {"p": {"endpoints": [self.site("p")], "rules": [{"host": host, "to": "p"}]}}
        self.start(default="p", placements=placements("http://blog.example"))
        self.assertRegex(self.ingress.text(), "warning: .*can never match")
        self.assertEqual((self.get(), self.get("/", {"X-Routing-Key": "k"})), ("no-routing-key", "p"))
        self.assertEqual(run_jetway("check", self.file).returncode, 3)
        self.write(default="p", placements=placements("blog.*"))
        self.says("the rules from before stay in use")


if __name__ == "__main__":
    unittest.main()
