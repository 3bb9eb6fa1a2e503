"""Retries and balancing with a real HAProxy, between services and at the ingress: docs/ingress.md."""

import collections
import concurrent.futures
import os
import select
import shutil
import unittest

from tests.fixtures.meshes.proxied import Proxied
from tests.fixtures.meshes.square import SLOW, until

RETRY = {"attempts": 4, "on": ["5xx"], "budget": "100%"}
POLICIES = ("round-robin", "weighted", "nearest", "random", "least-conn", "fastest", "sticky source",
            "sticky header:x-user-id", "sticky cookie:session")


class OtherInstances(Proxied):
    def assert_no_instance_is_tried_twice(self, way, *fields):
        def get(user):
            path = f"/{way}/{user}"
            status, _ = self.get(way, path, f"X-User-Id: {user}", f"Cookie: session={user}", *fields)
            return status, max(collections.Counter(self.tries.pop(path)).values())
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            self.assertEqual(set(pool.map(get, range(24))), {(200, 1)}, (way, fields))

    def three_of_four_fail(self):
        return [self.server("a", 503), self.server("b", 500), self.server("c"), self.server("d", None)]

    def test_with_each_policy(self):
        addresses = self.three_of_four_fail()
        self.start_router(*({"name": f"web{number}", "address": addresses, "policy": policy, "retry": RETRY}
                            for number, policy in enumerate(POLICIES)))
        for number, policy in enumerate(POLICIES):
            with self.subTest(policy):
                self.assert_no_instance_is_tried_twice(f"web{number}")

    def test_least_conn_with_the_default_retry_on_while_the_good_instance_is_busy(self) -> None:
        self.start_router({"name": "web", "address": [self.server("a", None), self.server("b", None), self.server("c")],
                           "policy": "least-conn", "timeout": "1m", "retry": {"budget": "100%"}})
        self.connect("web").sendall(self.head("/held"))
        self.held.get(timeout=20 * SLOW)
        self.assert_no_instance_is_tried_twice("web")

    def test_with_a_split_and_instances_that_come_later(self):
        a, b, c, d = self.three_of_four_fail()
        self.start_router({"name": "web", "address": a, "version": "v1", "policy": "sticky cookie:session",
                           "split": {"v1": 95, "v2": 5}, "retry": RETRY})
        self.start_ingress("--socket", self.router.socket, routes=[{"to": "mesh:web"}])
        self.assertEqual(self.get("web")[0], 503)
        for address, version in ((b, "v1"), (d, "v1"), (c, "v2")):
            self.router.ask("register", service="web", address=address, version=version)
        for way in ("web", "ingress"):
            until(lambda way=way: self.get(way)[0] == 200, what="the new instances", every=0.1)
            self.assert_no_instance_is_tried_twice(way)

    def test_at_the_ingress_while_an_endpoint_is_down(self):
        down = f"http://{self.host}:{self.free_ports.pop()}"
        endpoints = [self.server("a", 503), down, self.server("b", 502), self.server("c")]
        self.start_ingress(routes=[{"to": "web"}], placements={"web": {"endpoints": endpoints}})
        until(lambda: "is DOWN" in self.ingress.text(), what="the failed check")
        self.assert_no_instance_is_tried_twice("ingress")

    def test_a_haproxy_with_an_unknown_hash_gets_a_warning_and_still_retries(self):
        script = f'#!/bin/sh\nsed -i s/sdbm/djb2/ {self.folder}/haproxy.cfg\nexec {shutil.which("haproxy")} "$@"\n'
        self.world.write("haproxy", script).chmod(0o755)
        endpoints = [self.server("a", 503), self.server("b"), self.server("c")]
        self.start_ingress(before=("env", f"PATH={self.world.folder}:{os.environ['PATH']}"),
                           routes=[{"to": "web"}], placements={"web": {"endpoints": endpoints}})
        self.assertIn("failed the self-test", self.ingress.text())
        self.assert_no_instance_is_tried_twice("ingress")

    def test_the_ingress_takes_the_attempts_of_the_service(self):
        addresses = [self.server(name, 503) for name in "abcde"]
        self.start_router({"name": "once", "address": addresses, "retry": {"attempts": 1}},
                          {"name": "often", "address": addresses, "retry": {"attempts": 5}})
        self.start_ingress("--socket", self.router.socket,
                           routes=[{"path": "/once", "to": "mesh:once"}, {"to": "often"}],
                           placements={"often": {"endpoints": ["mesh:often"], "retry_on": ["5xx"]}})
        self.assertEqual((self.get("ingress", "/once")[0], self.get("ingress", "/often")[0]), (503, 503))
        self.assertEqual((len(self.tries["/once"]), sorted(self.tries["/often"])), (1, list("abcde")))

    def test_the_budget_also_limits_retries_after_a_missing_response(self):
        self.start_router({"name": "web", "address": [self.server("a", None), self.server("b", None)],
                           "timeout": "20s", "retry": {"attempts": 2, "budget": "1%"}})
        self.assertEqual({self.get("web")[0] for _ in range(40)}, {502})
        self.assertIn(len(self.tries["/"]), range(45, 66))


class FirstTries(Proxied):
    def names(self, count, *fields):
        return "".join(self.get("web", "/", *fields)[1]["name"] for _ in range(count))

    def test_requests_without_a_session_take_turns(self):
        self.start_router({"name": "web", "address": [self.server(name) for name in "abc"],
                           "policy": "sticky cookie:session"})
        names = self.names(9)
        self.assertEqual((sorted(names[:3]), names), (list("abc"), names[:3] * 3))
        self.assertEqual(len(set(self.names(5, "Cookie: session=1"))), 1)

    def test_least_conn_keeps_to_a_split(self):
        self.start_router({"name": "web", "address": self.server("a"), "version": "v1", "policy": "least-conn",
                           "split": {"v1": 80, "v2": 20}})
        self.router.ask("register", service="web", address=self.server("b"), version="v2")
        until(lambda: "b" in self.names(5))
        self.assertEqual(self.names(20).count("b"), 4)

    def assert_a_busy_instance_is_passed_over(self, **policy):
        self.start_router({"name": "web", "address": [self.server(name) for name in "abc"], **policy})
        self.connect("web").sendall(self.head("/held"))
        busy = self.held.get(timeout=20 * SLOW)
        self.assertEqual(set(self.names(40)), set("abc") - {busy})

    def test_least_conn_with_retries_passes_over_a_busy_instance(self):
        self.assert_a_busy_instance_is_passed_over(policy="least-conn", retry=RETRY)

    def test_round_robin_passes_over_a_full_instance(self):
        self.assert_a_busy_instance_is_passed_over(policy="round-robin", breaker={"requests": 1})


class Bodies(Proxied):
    def setUp(self):
        super().setUp()
        addresses = [self.server("busy", 503), self.server("good")]
        self.start_router({"name": "web", "address": addresses, "policy": "sticky header:x-user-id", "retry": RETRY})
        self.start_ingress(routes=[{"to": "web"}], placements={"web": {"endpoints": addresses}})
        self.users = {way: self.user_of(way, "busy") for way in ("web", "ingress")}

    def user_of(self, way, server):
        for user in range(100):
            self.get(way, "/first", f"X-User-Id: {user}")
            if self.tries.pop("/first")[0] == server:
                return f"X-User-Id: {user}"
        raise AssertionError(f"no user has the server {server}")

    def begin(self, way, *fields, path="/"):
        connection = self.connect(way)
        connection.sendall(self.head(path, self.users[way], *fields, method="POST"))
        return connection

    def test_a_small_body_that_follows_its_head_is_retried(self):
        chunked = "Transfer-Encoding: chunked"
        for way in self.users:
            for fields, pieces, size in (
                (["Content-Length: 4"], [b"ab", b"cd"], 4),
                (["Content-Length: 29000"], [b"x" * 29_000], 29_000),
                ([chunked], [b"2\r\nab\r\n", b"0\r\n\r\n"], 2),
                (["Content-Length: 2", "Expect: 100-continue"], [b"a", b"b"], 2),
                ([chunked, "Expect: 100-continue"], [b"2\r\nab\r\n", b"0\r\n\r\n"], 2),
            ):
                with self.subTest(way=way, fields=fields):
                    connection = self.begin(way, "Idempotency-Key: 1", *fields)
                    if len(fields) == 2:
                        self.assertEqual(connection.recv(99), b"HTTP/1.1 100 Continue\r\n\r\n")
                    for piece in pieces:
                        self.assertEqual(select.select([connection], [], [], 0.03)[0], [], "an early response")
                        connection.sendall(piece)
                    status, seen = self.response(connection)
                    self.assertEqual((status, seen["size"]), (200, size))

    def test_a_large_body_is_sent_once(self):
        for way in self.users:
            connection = self.begin(way, "Idempotency-Key: 1", "Content-Length: 200000")
            connection.sendall(b"x" * 200_000)
            status, seen = self.response(connection)
            self.assertEqual((status, seen["size"]), (503, 200_000))

    def test_an_upload_reaches_the_server_before_it_ends(self):
        for way in self.users:
            for fields in ([], ["Idempotency-Key: 1"]):
                path = f"/{way}/{len(fields)}"
                connection = self.begin(way, "Transfer-Encoding: chunked", *fields, path=path)
                connection.sendall(b"2\r\nab\r\n")
                until(lambda path=path: self.tries[path], what="the head at the server")
                connection.sendall(b"1\r\nc\r\n0\r\n\r\n")
                self.assertEqual(self.response(connection)[1]["size"], 3)


if __name__ == "__main__":
    unittest.main()
