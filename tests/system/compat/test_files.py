"""Deployment and routing files of earlier releases mean today what they meant then."""

import pathlib
import re
import signal

from tests.fixtures.harness import Netns, TestCase, run_jetway, until

HERE = pathlib.Path(__file__).resolve().parent
WEB = {"9p://10.0.0.2:564/srv/web", "9p://10.0.0.3:564", "9p+unix:///nonexistent/web.sock!/srv/web"}

# The values that the files of both releases have for machine-a. None is a default.
SETTINGS = {
    "strict_services": "true",
    "unknown_neighbours": "refuse",
    "control_group": "root",
    "hop_limit": "16",
    "shutdown_grace": "1s",
    "admin.remote": "machine-b",
    "ninep.listen": "127.0.0.1:5640, 127.0.0.1:5641 (write)",
    "check": "tcp interval=3s timeout=1500ms healthy=4 unhealthy=5",
    "balance.request_timeout": "20s",
    "gossip.interval": "4s",
    "gossip.min_interval": "10ms",
    "gossip.request_timeout": "400ms",
    "gossip.hello": "500ms",
    "gossip.dead_after": "9s",
    "limits.queue": "4MiB",
    "limits.max_frame": "2MiB",
    "limits.unacknowledged": "8MiB",
    "limits.held": "32MiB",
    "limits.hold_timeout": "20s",
    "limits.services": "100",
    "limits.machines": "50",
    "limits.terminals": "200",
    "limits.debug_sessions": "8",
    "limits.errors": "500",
    "limits.hello_timeout": "6s",
    "limits.frame_timeout": "30s",
    "limits.handshakes": "100",
    "limits.handshakes_per_address": "10",
    "limits.handshake_timeout": "7s",
}


class Check(TestCase):
    def check(self, file, code=0):
        done = run_jetway("check", HERE / file)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def test_df4afa6_is_valid_with_a_warning_for_each_deprecated_key(self):
        done = self.check("df4afa6/deployment.yml")
        self.assertIn("valid: 2 machines, 4 services, 2 network terminals; 7 warnings", done.stdout)
        self.assertEqual(done.stderr.count("is deprecated"), 7)

    def test_178577a_is_valid_without_warnings(self):
        done = self.check("178577a/deployment.yml")
        self.assertIn("valid: 2 machines, 7 services, 2 network terminals\n", done.stdout)

    def test_a_routing_file_is_the_same_in_yaml_and_json(self):
        files = [HERE / "178577a" / name for name in ("routing.yml", "routing.json")]
        for file in files:
            self.assertIn("valid: 2 routing keys, 2 placements\n", self.check(file).stdout)
        self.assertEqual(
            run_jetway("plan", files[0], "--against", files[1]).stdout, "no key goes to another endpoint\n"
        )

    def test_a_mistake_in_a_routing_file_is_reported_with_its_line(self):
        text = (HERE / "178577a/routing.yml").read_text().replace("placements:", "placments:")
        done = self.check(self.world.write("routing.yml", text), code=3)
        self.assertIn("routing.yml:6:1: unknown key `placments`: did you mean `placements`?", done.stderr)


class Run(TestCase):
    """The files run unchanged, in a network namespace without a way out."""

    def start(self, release):
        if why := Netns.why_not():
            self.skipTest(why)
        net = Netns({"machine-a": "10.0.0.1"}, [])
        self.addCleanup(net.close)
        file = self.world.write("deployment.yml", (HERE / release / "deployment.yml").read_text())
        self.router = self.world.router(file, "machine-a", net=net).ready()

    def test_the_router_logs_deprecated_keys(self):
        self.start("df4afa6")
        self.assertEqual(self.router.text().count("is deprecated"), 7)

    def addresses(self, service):
        return {row["address"] for row in self.router.ask("services")["services"] if row["name"] == service}

    def policy(self, service):
        return self.router.ask("policy", service=service)["services"][0]["policy"]

    def assert_settings(self, expected):
        """Reloads a file without settings. The router then reports the value that each one had."""
        self.router.file.write_text("machines: {machine-a: {terminals: [{name: apps, type: local}]}}")
        self.router.signal(signal.SIGHUP)
        events = until(lambda: re.findall(r"change=\"(\S+) changed from (.*) to ", self.event_log()), what="the reload")
        self.assertEqual({name: value for name, value in events if name in expected}, expected)

    def event_log(self):
        return run_jetway("9p", "read", "/svc/route/log", socket=self.router.socket).stdout

    def test_df4afa6(self):
        self.start("df4afa6")
        self.assertEqual(self.addresses("web"), WEB)
        self.assertEqual(self.policy("web"), "least-conn")
        self.assertEqual(self.policy("encoder"), "sticky header:user")
        self.assert_settings(SETTINGS)

    def test_178577a(self):
        self.start("178577a")
        self.assertEqual(self.addresses("web"), WEB)
        self.assertEqual(self.addresses("db"), {"tcp://127.0.0.1:5432", "unix:///nonexistent/db.sock"})
        self.assertEqual(
            self.policy("shop"),
            "fastest split=v1:80,v2:20 rules=x-beta=yes:version=v2 "
            "breaker=errors:3,interval:5s,eject:20s,max_ejected:30%,connections:9,requests:8,pending:7 "
            "timeout=2s domain=shop.example retry=attempts:2,budget:10%",
        )
        self.assert_settings(
            {
                **SETTINGS,
                "limits.streams": "100",
                "limits.stream_memory": "16MiB",
                "streams.patience": "20s",
                "names.listen": "127.0.0.1:5353",
                "names.upstream": "127.0.0.1:5354",
                "names.domain": "mesh.test",
                "names.domains": "example.com",
                "names.doors": "127.200.0.0/16",
                "names.answer": "endpoints",
                "names.ttl": "9s",
                "ingress.listen": "https://127.0.0.1:8443",
            }
        )
