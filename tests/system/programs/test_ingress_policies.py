"""The ingress with the policy and the metrics of a service: docs/ingress.md."""

import json
import re
import select
import unittest
import urllib.request

from tests.fixtures.harness import run_jetway
from tests.fixtures.meshes.proxied import Proxied
from tests.fixtures.meshes.square import SLOW, until


class Policies(Proxied):
    def test_pending_limits_the_queue(self) -> None:
        self.start_router({"name": "web", "address": self.server("a"), "breaker": {"requests": 1, "pending": 1}})
        self.start_ingress("--socket", self.router.socket, routes=[{"to": "mesh:web"}])
        first = self.connect("ingress")
        first.sendall(self.head("/held"))
        self.held.get(timeout=20 * SLOW)

        def is_overloaded() -> bool:
            connections = [self.connect("ingress") for _ in range(4)]
            for connection in connections:
                connection.sendall(self.head("/"))
            answered = select.select(connections, [], [], 20 * SLOW)[0]
            return any(b"x-error: overloaded" in connection.recv(999) for connection in answered)
        until(is_overloaded, what="a refusal")
        self.release.set()
        self.assertEqual(self.response(first)[0], 200)

    def test_policy_from_applies_the_rules_beside_other_endpoints(self) -> None:
        self.start_router({"name": "api", "address": self.server("api")},
                          {"name": "old", "address": self.server("old")},
                          {"name": "web", "address": self.server("web"), "rules": ["path=/api:service=api"],
                           "retry": {"on": ["5xx"], "budget": "100%"}})
        endpoints = ["mesh:old", "mesh:web", self.server("static", 500)]
        self.start_ingress("--socket", self.router.socket, routes=[{"path": "/plain", "to": "plain"}, {"to": "ruled"}],
                           placements={"plain": {"endpoints": endpoints},
                                       "ruled": {"endpoints": endpoints, "policy_from": "web"}})
        for user in range(30):
            self.assertEqual(self.get("ingress", "/api", f"X-User-Id: {user}")[1]["name"], "api")
            self.assertEqual(self.get("ingress", "/", f"X-User-Id: {user}")[0], 200)
        self.assertEqual(re.findall(r"hold in (\w+).*`policy_from: web`", self.ingress.text()), ["plain"])

    def test_always_sticky_keeps_a_client_at_one_instance_under_least_conn(self) -> None:
        self.start_router({"name": "web", "address": [self.server("a"), self.server("b")], "policy": "least-conn"})
        self.start_ingress("--socket", self.router.socket, routes=[{"path": "/kept", "to": "kept"}, {"to": "mesh:web"}],
                           placements={"kept": {"endpoints": ["mesh:web"], "always_sticky": True}})

        def instances(path: str) -> int:
            return len({self.get("ingress", path)[1]["name"] for _ in range(20)})
        until(lambda: instances("/") == 2, what="both instances")
        self.assertEqual(instances("/kept"), 1)

    def test_policy_from_must_name_an_endpoint(self) -> None:
        text = 'default: p\nplacements: {p: {endpoints: ["mesh:web"], policy_from: wbe}}\n'
        done = run_jetway("check", self.world.write("routing.yml", text))
        self.assertEqual(done.returncode, 3)
        self.assertIn("a service in `endpoints`", done.stderr)

    def test_via_router_counts_local_requests(self) -> None:
        admin = f"{self.host}:{self.free_ports.pop()}"
        self.start_router({"name": "web", "address": self.server("a")}, admin={"listen": [admin]})
        routes = [{"to": "mesh:web"}]
        self.start_ingress("--socket", self.router.socket, routes=routes)

        def count_after_a_request() -> int:
            self.assertEqual(self.get("ingress")[0], 200)
            with urllib.request.urlopen(f"http://{admin}/metrics", timeout=20 * SLOW) as page:
                return sum(map(int, re.findall(rb'service_requests_total{.*"web".*} (\d+)', page.read())))
        self.assertEqual(count_after_a_request(), 0)
        self.world.write("routing.json", json.dumps({"routes": routes, "via_router": True}))
        until(count_after_a_request, 20, "a counted request", every=0.1)


if __name__ == "__main__":
    unittest.main()
