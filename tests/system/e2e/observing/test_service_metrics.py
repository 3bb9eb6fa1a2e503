"""The metrics of services, and the alert rules: docs/admin.md."""

import http.client
import re
import subprocess
import unittest
import urllib.request

from tests.fixtures.harness import ROOT, SLOW, JetwayError, free_addresses, time_limit, until
from tests.fixtures.programs import prometheus
from tests.fixtures.programs.collector import ObservedLine

RULES = ROOT / "deploy/alerts.yml"


class ServiceMetrics(ObservedLine):
    def page(self, machine):
        return urllib.request.urlopen(f"http://{self.places[machine][1]}/metrics", timeout=5 * SLOW).read().decode()

    def metric(self, machine, name, labels):
        found = re.search(rf"^jetway_service_{name}{{{labels}}} (\S+)$", self.page(machine), re.M)
        return found and float(found[1])

    def call_everything(self):
        """Returns an open connection."""
        (host, (port,)), = free_addresses(1)
        a, _, c = self.start(a={"forwards": [{"listen": f"{host}:{port}", "to": "web"}]},
                             c={"services": [{"name": "web", "address": self.web_server()}, "absent",
                                             {"name": "db", "policy": "round-robin breaker=errors:2"}]})
        self.world.serve(c, "db", handler=lambda envelope: 6 // envelope.data)
        self.sees("db", "web")
        client = a.client()
        self.assertEqual([client.request("db", number).data for number in (1, 2, 3)], [6, 3, 2])
        for service in ("db", "absent", "invented"):
            with self.assertRaises(JetwayError):
                client.request(service, 0)
        connection = http.client.HTTPConnection(host, port, timeout=5 * SLOW)
        self.addCleanup(connection.close)
        for status in (200, 404, 503):
            connection.request("GET", f"/{status}")
            connection.getresponse().read()
        return connection

    def test_messages_and_http_requests_count_at_the_router_of_the_instance(self):
        connection = self.call_everything()
        for service, requests in (("db", 4), ("web", 3)):
            label = f'service="{service}"'
            self.assertEqual(self.metric("c", "requests_total", label), requests)
            self.assertEqual(self.metric("c", "response_seconds_count", label), requests)
            self.assertEqual(self.metric("c", "errors_total", label + ',cause="failed"'), 1)
            for direction in ("in", "out"):
                self.assertGreater(self.metric("c", "bytes_total", f'{label},direction="{direction}"'), 100)
            self.assertIsNone(self.metric("a", "requests_total", label))
        self.assertEqual(self.metric("a", "errors_total", 'service="absent",cause="refused"'), 1)
        self.assertNotIn("invented", self.page("a"))
        self.assertEqual(self.metric("c", "open_connections", 'service="web"'), 1)
        connection.close()
        until(lambda: self.metric("c", "open_connections", 'service="web"') == 0, what="the end of the connection")
        self.assertEqual(self.metric("c", "connections_total", 'service="web"'), 1)

    def test_timeouts_of_a_policy_and_of_http_requests_are_errors(self):
        a, _, c = self.start(c={"services": [{"name": "web", "address": self.web_server()},
                                             {"name": "db", "timeout": "100ms"}]})
        c.client("db")
        self.sees("db", "web")
        with self.assertRaises(JetwayError):
            a.client().request("db", timeout=60)
        a.client().send("web", id=1, headers={":path": "/silent"}, timeout_ms=int(1000 * SLOW))
        for service in ("db", "web"):
            label = f'service="{service}"'
            until(lambda label=label: self.metric("c", "errors_total", label + ',cause="timeout"') == 1, what=label)
            self.assertEqual(self.metric("c", "requests_total", label), 1)

    def test_a_router_names_the_machines_that_it_misses(self):
        def missing():
            return re.findall(r'^jetway_machine_missing{peer="(.*)"} 1$', self.page("a"), re.M)
        _, _, c = self.start()
        until(lambda: missing() == [])
        c.kill()
        until(lambda: missing() == ["c"], 30)

    @time_limit(240)
    def test_promtool_accepts_the_metrics_and_the_rules_fire(self):
        if why := prometheus.why_not():
            self.skipTest(why)
        self.call_everything()
        page = self.page("c")
        for command in (["check", "metrics"], ["check", "rules", RULES],
                        ["test", "rules", ROOT / "tests/system/e2e/observing/alerts_test.yml"]):
            done = subprocess.run([prometheus.PROMTOOL, *command], input=page, capture_output=True, text=True,
                                  timeout=60, check=False)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        used = {name.removesuffix("_bucket") for name in re.findall(r"(?<![:\w])jetway_\w+", RULES.read_text())}
        self.assertEqual(used - set(re.findall(r"^# TYPE (\w+)", page, re.M)), set())


if __name__ == "__main__":
    unittest.main()
