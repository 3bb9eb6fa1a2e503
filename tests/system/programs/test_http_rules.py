"""HTTP rules between services, with curl and nginx on three machines: docs/ingress.md."""

import contextlib
import http.server
import json
import os
import pathlib
import signal
import socket
import subprocess
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.fixtures.certificates import jetway_certs
from tests.fixtures.meshes.access_mesh import logged
from tests.fixtures.meshes.square import BINARY, time_limit, until
from tests.fixtures.meshes.web_mesh import BROKEN, GOOD, OTHER, PROXIED, SILENT, WebMesh, service

WEB = "http://web/"
INGRESS = "http://127.0.0.1:8080/"
RESILIENT = """policy: round-robin, timeout: 5s, retry: {attempts: 4, on: [5xx, connect-failure], timeout: 1s},
    breaker: {connections: 100, pending: 10, requests: 1000, errors: 5, interval: 10s, eject: 30s}"""


class Discovery(WebMesh):
    def test_a_service_is_deployed_with_a_domain_scaled_checked_and_deregistered(self):
        self.write(c=service(GOOD, more="domain: web.test, policy: least-conn, timeout: 5s"))
        self.start(1)
        self.assertEqual(self.curl("http://web.test/"), {"c:8001": 1})
        check = "http=/health interval=10s timeout=2s healthy=2 unhealthy=3"
        for port in (GOOD, OTHER, 9):
            self.jetway("register", "web", f"http://127.0.0.1:{port}", "--check", check, at="b")
        self.has(3)
        self.assertEqual(set(self.curl("http://web.test/", times=30)), {"b:8001", "b:8002", "c:8001"})
        self.jetway("deregister", "web", f"http://127.0.0.1:{GOOD}", at="b")
        self.has(2)
        self.assertEqual(set(self.curl("http://web.test/", times=30)), {"b:8002", "c:8001"})

    def test_each_strategy_balances_the_requests_of_one_connection(self):
        self.write(b=service(GOOD, more="weight: 3, timeout: 5s"), c=service(GOOD))
        self.start(2)
        for policy, expected in (("nearest", {"b:8001": 40}), ("round-robin", {"b:8001": 20, "c:8001": 20}),
                                 ("weighted", {"b:8001": 30, "c:8001": 10})):
            self.jetway("policy", "web", policy)
            counts = self.curl(WEB, times=40)
            self.assertEqual(set(counts), set(expected), policy)
            for instance, count in expected.items():
                self.assertAlmostEqual(counts[instance], count, delta=2, msg=policy)
        self.jetway("policy", "web", "random")
        self.assertEqual(len(self.curl(WEB, times=100)), 2)
        self.jetway("policy", "web", "sticky", "source")
        self.assertEqual(len(self.curl(WEB, "-H", "Connection: close", times=20)), 1)
        for key, header in (("header:x-session", "X-Session: "), ("cookie:session", "Cookie: a=b; session=")):
            self.jetway("policy", "web", "sticky", key)
            sessions = [tuple(self.curl(WEB, "-H", f"{header}s{number}", times=5)) for number in range(24)]
            self.assertEqual(set(sessions), {("b:8001",), ("c:8001",)}, key)

    def test_a_service_without_rules_keeps_its_direct_stream(self):
        self.write(c=service(GOOD))
        self.start(1)
        self.assertEqual(self.curl(WEB), {"c:8001": 1})
        self.assertEqual(logged(self.a, "HAProxy started"), [])


class Routing(WebMesh):
    def setUp(self):
        super().setUp()
        rules = '''rules: ["path=/api/v2:service=api-v2", "x-beta=yes:version=v2", "x-size='#$(}:capability=gpu"]'''
        self.write(b=service(GOOD, more=f"version: v1, split: {{v1: 80, v2: 20}}, {rules}"),
                   c=service(GOOD, more="version: v2, capabilities: [gpu]") + ", " + service(OTHER, name="api-v2"))
        self.start(2)
        self.has(1, "api-v2")

    def test_paths_headers_and_weights(self):
        self.assertAlmostEqual(self.curl(WEB, times=500)["c:8001"], 100, delta=5)
        self.assertEqual(self.curl("http://web/api/v2", times=5), {"c:8002": 5})
        self.assertEqual(self.curl("http://web/api/v2/users", "--ipv6"), {"c:8002": 1})
        self.assertNotIn("c:8002", self.curl("http://web/api/v22", times=5))
        self.assertEqual(self.curl(WEB, "-H", "X-Beta: yes", times=20), {"c:8001": 20})
        self.assertEqual(self.curl(WEB, "-H", "X-Size: '#$(}", times=20), {"c:8001": 20})
        self.assertEqual(self.curl("http://b.web/api/v2"), {"b:8001": 1})
        self.jetway("split", "web", "v1=100")
        self.assertEqual(self.curl(WEB, "-H", "Cookie: " + "x" * 30_000, times=20), {"b:8001": 20})

    def test_messages_follow_the_same_rules(self):
        client = self.a.client()
        for headers, data in (({":path": "/api/v2/x"}, "c:8002\n"), ({"x-beta": "yes"}, "c:8001\n"),
                              ({"x-size": "'#$(}"}, "c:8001\n")):
            for _ in range(5):
                answer = client.request("web", None, headers=headers)
                self.assertEqual((answer.data, answer.source), (data, "web@c"))
                self.assertNotIn("x-jetway-instance", answer.headers)

    def test_explain_applies_the_rules(self):
        for header, port in ((":path=/api/v2/x?y", OTHER), ("X-Beta=yes", GOOD)):
            said = self.jetway("explain", "web", "--header", header)
            self.assertIn(f"http://127.0.0.1:{port} at c", said)
            self.assertIn("HAProxy chooses", said)
        self.assertIn("web", self.jetway("lookup", "?gpu", "--capabilities", "gpu, gpu"))
        self.assertEqual(self.jetway("lookup", "web", "--capabilities", "none"), "no instance of web is up and fits\n")

    def test_the_ingress_follows_them_and_keeps_each_user_with_a_version(self):
        self.start_ingress("routes: [{to: 'mesh:web'}]")
        self.assertEqual(self.curl(INGRESS + "api/v2"), {"c:8002": 1})
        self.assertEqual(self.curl(INGRESS, "-H", "X-Beta: yes"), {"c:8001": 1})
        users = [tuple(self.curl(INGRESS, "-H", f"X-User-Id: user-{number}", times=3)) for number in range(100)]
        self.assertEqual(set(users), {("b:8001",), ("c:8001",)})
        self.assertAlmostEqual(users.count(("c:8001",)), 20, delta=12)
        self.jetway("split", "web", "v2=100")
        until(lambda: all(self.curl(INGRESS, "-H", f"X-User-Id: user-{n}") == {"c:8001": 1} for n in range(20)))

    def test_a_killed_haproxy_is_started_again_and_ends_with_its_router(self):
        def processes():
            found = subprocess.run(["pgrep", "-f", f"{self.world.folder}/a/http/"], capture_output=True, check=False)
            return [int(pid) for pid in found.stdout.split()]
        self.curl(WEB)
        for pid in processes():
            with contextlib.suppress(ProcessLookupError):  # a worker ends with its master
                os.kill(pid, signal.SIGKILL)
        until(lambda: logged(self.a, "HAProxy has ended"))
        self.assertEqual(self.curl("http://web/api/v2"), {"c:8002": 1})
        self.a.kill()
        until(lambda: not processes(), what="the end of HAProxy")


class Failures(WebMesh):
    def test_no_get_fails_while_one_of_three_answers_500_and_its_breaker_opens(self):
        self.write(b=service(GOOD, more=RESILIENT), c=service(GOOD, BROKEN))
        self.start(3)
        self.assertEqual(set(self.curl(WEB, times=300)), {"b:8001", "c:8001"})
        self.assertEqual([event["at"] for event in logged(self.a, "breaker open")], ["http://127.0.0.1:8500 at c"])
        self.assertIn("the breaker is open for http://127.0.0.1:8500 at c", self.jetway("explain", "web"))
        before = len(self.served("c", BROKEN))
        self.assertEqual(set(self.curl(WEB, "--data", "x", times=30)), {"b:8001", "c:8001"})
        self.assertEqual(len(self.served("c", BROKEN)), before)

    def test_the_same_at_the_ingress(self):
        self.write(b=service(GOOD, more=RESILIENT), c=service(GOOD, BROKEN))
        self.start(3)
        self.start_ingress("routes: [{to: 'mesh:web'}]")
        for number in range(60):
            self.assertNotIn("broken", self.curl(INGRESS, "-H", f"X-User-Id: user-{number}"))
        self.assertEqual(len(logged(self.a, "breaker open")), 1)
        self.assertLess(len(self.served("c", BROKEN)), 10)

    def test_an_ejected_instance_is_tried_again(self):
        self.write(b=service(GOOD, more="policy: round-robin, breaker: {errors: 2, eject: 200ms}"), c=service(BROKEN))
        self.start(2)
        until(lambda: self.curl(WEB, times=4) and len(logged(self.a, "breaker open")) >= 2, what="a second ejection")

    def test_removing_the_breaker_brings_an_ejected_instance_back(self):
        self.write(b=service(GOOD, more="policy: round-robin, breaker: {errors: 2, eject: 1h}"), c=service(BROKEN))
        self.start(2)
        until(lambda: self.curl(WEB, times=4) and logged(self.a, "breaker open"), what="an ejection")
        self.jetway("policy", "web", "breaker=")
        self.assertEqual(len(self.curl(WEB, "-H", "Connection: close", times=4)), 2)

    def test_a_post_is_repeated_only_with_an_idempotency_key(self):
        self.write(b=service(BROKEN, more="retry: {on: 5xx}"), c=service(GOOD))
        self.start(2)
        self.assertEqual(self.curl(WEB, times=3), {"c:8001": 3})  # although `b` is nearer
        self.assertEqual(self.curl(WEB, "--data", "x", "-H", "Idempotency-Key: 1"), {"c:8001": 1})
        self.assertEqual(self.curl(WEB, "--data", "x"), {"broken": 1})
        self.assertEqual(self.served("c", GOOD).count("8001 POST /"), 1)

    def test_retries_stay_within_the_budget(self):
        self.write(b=service(BROKEN, more="policy: round-robin, retry: {attempts: 2, on: 5xx}"), c=service(BROKEN))
        self.start(2)
        self.assertEqual(self.curl(WEB, times=300), {"broken": 300})
        tries = len(self.served("b", BROKEN)) + len(self.served("c", BROKEN))
        self.assertAlmostEqual(tries, 300 + 60 + 10, delta=10)

    def test_timeouts_of_a_try_and_of_a_message(self):
        self.write(b=service(SILENT, more="policy: round-robin, retry: {timeout: 300ms}, breaker: {errors: 2}"),
                   c=service(GOOD) + ", " + service(SILENT, name="mute", more="timeout: 200ms"))
        self.start(2)
        self.has(1, "mute")
        self.assertEqual(self.curl(WEB, times=10), {"c:8001": 10})
        self.assertEqual([event["at"] for event in logged(self.a, "breaker open")], ["http://127.0.0.1:8600 at b"])
        self.assertEqual(self.curl("http://mute/"), {"the endpoint took too long": 1})
        self.assertIn("the service didn't answer in time", self.jetway("request", "mute", "x", code=5))

    def test_a_post_goes_to_another_instance_if_one_refuses_the_connection(self):
        self.write(b=service(SILENT, more="timeout: 5s"), c=service(GOOD))
        self.start(2)
        self.world.stack.close()  # the silent server, and the router hasn't noticed
        self.assertEqual(self.curl(WEB, "--data", "x"), {"c:8001": 1})


class Substitutes(WebMesh):
    """The router leads a refused connection to another instance, but HAProxy keeps it for the one that refused."""

    PORT = 8900

    def serve(self, machine, may_answer):
        class Page(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):  # noqa: N802
                may_answer.wait(50)
                self.wfile.write(f"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{machine}\n".encode())
        server = self.inside(machine, lambda: http.server.ThreadingHTTPServer(("127.0.0.1", self.PORT), Page))
        self.world.in_background(self.enterContext(server).serve_forever)
        self.addCleanup(server.shutdown)

    def test_a_drained_substitute_gets_no_more_requests(self):
        may_answer, pool = threading.Event(), self.enterContext(ThreadPoolExecutor())
        self.write(b=service(self.PORT, more="timeout: 50s, check: {interval: 1h, healthy: 1}"), c=service(self.PORT))
        self.serve("c", may_answer)
        with self.inside("b", lambda: socket.create_server(("127.0.0.1", self.PORT))):
            self.start(2)
        refused = pool.submit(self.curl, WEB)
        self.has(1)
        self.serve("b", may_answer)
        self.has(2)
        may_answer.set()
        self.assertEqual(refused.result(), {"c": 1})
        drain = pool.submit(self.jetway, "drain", "web", "--timeout", "40s", at="c")
        self.has(1)
        self.assertEqual(self.curl(WEB, times=5), {"b": 5})
        drain.result()


class Rollouts(WebMesh):
    def deploy(self, port):
        self.write(b=service(GOOD, more="version: v1, split: {v1: 100}, retry: {on: 5xx}"),
                   c=service(port, more="version: v2"))
        self.start(2)

    def roll_out_under_load(self, code):
        done, bodies = threading.Event(), set()

        def load():
            while not done.is_set():
                bodies.update(self.curl(WEB, times=20))
        loading = self.world.in_background(load)
        try:
            return self.jetway("rollout", "web", "v2", "--steps", "10,100", "--every", "2s", at="b", code=code), bodies
        finally:
            done.set()
            loading.join()

    def test_a_bad_version_goes_back_by_itself(self):
        self.deploy(BROKEN)
        said, bodies = self.roll_out_under_load(1)
        self.assertRegex(said, "requests to v2 failed, so the old split is back")
        self.assertEqual(bodies, {"b:8001"})
        self.assertIn("split=v1:100 ", self.jetway("policy", "web", at="b"))

    def test_a_good_version_is_promoted(self):
        self.deploy(GOOD)
        self.assertIn("100 % of the callers have v2", self.roll_out_under_load(0)[0])
        self.assertEqual(self.curl(WEB, times=10), {"c:8001": 10})

    def test_without_evidence_it_is_promoted_only_when_told(self):
        self.deploy(BROKEN)
        words = ("rollout", "web", "v2", "--steps", "10,100", "--every", "200ms")
        self.assertIn("seen 0 requests to v2", self.jetway(*words, code=1))
        self.assertIn("100 % of the callers have v2", self.jetway(*words, "--min-requests", "0"))


class Surroundings(WebMesh):
    @time_limit(90)
    def test_access_rules_and_the_server_see_the_true_caller(self):
        rules = 'rules: ["path=/admin:service=admin"], log_connections: true, proxy_protocol: true'
        self.write(c=service(PROXIED, more=rules) + ", " + service(GOOD, name="admin"),
                   top="security: {certificates: certs}\naccess: {web: {call: [a], offer: [c]}, admin: {call: [b]}}")
        jetway_certs(self.file, self.world.folder / "certs")
        self.start(1)
        for user in (0, 4321, 0):
            done = self.at("a", "setpriv", f"--reuid={user}", "curl", "-s", "--interface", "127.0.0.1", WEB, WEB)
            self.assertEqual(done.stdout.split(), ["10.0.0.1"] * 2)
        self.assertNotIn("c:8001", self.curl("http://web/admin"))
        self.assertIn("forbidden", self.jetway("request", "web", "x", at="b", code=6))
        self.assertIsNone(self.a.end())
        finished = until(lambda: len(found := logged(self.routers["c"], "connection finished")) >= 2 and found)
        self.assertEqual({(one["from"], one["authenticated"]) for one in finished},
                         {("user 0 at a", "true"), ("user 4321 at a", "true")})

    def test_without_haproxy_only_a_request_that_a_rule_matches_fails(self):
        self.write(c=service(GOOD, more='timeout: 5s, rules: ["path=/api:version=v2", "X-Beta=yes:service=x"]'))
        empty = self.world.write("empty", "")
        folders = (pathlib.Path(folder, "haproxy") for folder in os.environ["PATH"].split(":"))
        hidden = "; ".join(f"mount --bind {empty} {file}" for file in folders if file.exists())
        plain = self.net.inside
        self.net.inside = lambda machine: [*plain(machine), "sh", "-c", hidden + '; exec "$@"', "-"]
        self.start(1)
        self.assertEqual(self.curl(WEB), {"c:8001": 1})

        def statuses(*words):
            return self.at("a", "curl", "-s", *["-o", "/dev/null"] * 2, "-w", "%{http_code} ", *words).stdout
        self.assertEqual(statuses("http://web/apiary", "http://web/api?x"), "200 503 ")
        self.assertEqual(statuses("-H", "x-beta: yes", "http://web/", "http://web/"), "503 503 ")
        self.assertNotIn("200", statuses("--http2-prior-knowledge", "http://web/"))
        self.assertIn("need HAProxy", self.jetway("request", "web", "x", "--header", ":path=/api/x", code=1))
        self.assertIn("HAProxy is not installed", self.at("a", BINARY, "check", self.file).stderr)
        findings = json.loads(self.at("a", BINARY, "doctor", "--json", "--socket", self.a.socket).stdout)["findings"]
        self.assertIn("callers here reach web without its HTTP rules: HAProxy is not installed", str(findings))


if __name__ == "__main__":
    unittest.main()
