"""Health checks of servers with an address: over TCP, HTTP and HTTPS, and by a command."""

import http.server
import json
import select
import socket
import ssl
import threading
import unittest

from tests.fixtures.certificates import self_signed
from tests.fixtures.harness import BINARY, TestCase, ask_json, free_addresses, run_jetway, until


class Web(http.server.ThreadingHTTPServer):
    """A web server on a free port. It answers each path with `statuses[path]`, and notes what it was asked."""

    def __init__(self, context=None):
        asked = self.asked = []
        statuses = self.statuses = {}

        class Answer(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                asked.append((self.path, self.headers["Host"]))
                self.send_response(statuses.get(self.path, 404))
                self.end_headers()

            def log_message(self, *_):
                pass
        super().__init__(("127.0.0.1", 0), Answer)
        if context is not None:
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *why):
        self.shutdown()
        super().__exit__(*why)


class Checks(TestCase):
    def start(self, services):
        path = self.world.write("deployment.yml", f"""
check: {{interval: 100ms, timeout: 500ms, unhealthy: 1}}
machines:
  a:
    services:
{services}""")
        (self.router,) = self.world.routers(path, ("a",))

    def state(self, service="web"):
        row = next(row for row in self.router.ask("services")["services"] if row["name"] == service)
        return row["health"], row["reason"]

    def becomes(self, health, reason, service="web"):
        until(lambda: self.state(service)[0] == health and reason in self.state(service)[1], 10, f"{health}: {reason}")

    def test_a_web_server_is_used_while_its_path_answers_well(self):
        with Web() as web:
            web.statuses["/up?full=1"] = 503
            address = f"127.0.0.1:{web.server_port}"
            self.start(f"      - {{name: web, address: 'http://{address}', check: {{http: '/up?full=1'}}}}\n")
            self.becomes("unhealthy", "HTTP status 503 for /up?full=1")
            refused = run_jetway("connect", "web", socket=self.router.socket)
            self.assertIn("no-instance", refused.stderr)
            self.assertIn("HTTP status 503", run_jetway("doctor", socket=self.router.socket).stdout)
            self.assertIn("HTTP status 503", run_jetway("services", socket=self.router.socket).stdout)
            web.statuses["/up?full=1"] = 204
            self.becomes("up", "")
            self.assertEqual(web.asked[-1], ("/up?full=1", address))
            web.statuses["/up?full=1"] = 500
            self.becomes("unhealthy", "HTTP status 500")

    def test_a_server_with_tls_may_show_any_certificate(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*self_signed(self.world.folder, "somebody.example"))
        with Web(context) as web:
            web.statuses["/health"] = 200
            self.start(f"      - {{name: web, address: 'https://127.0.0.1:{web.server_port}', check: {{https}}}}\n")
            self.becomes("up", "")

    def test_a_command_decides_by_its_status_and_only_the_log_has_its_output(self):
        flag = self.world.folder / "ready"
        self.start(f"""      - name: web
        address: unix:///nowhere.sock
        check: {{command: 'test -e {flag} || {{ echo "$JETWAY_SERVICE at $JETWAY_ADDRESS has no flag"; exit 3; }}'}}
      - name: slow
        address: unix:///nowhere.sock
        check: {{command: 'sleep 1000 & wait'}}
""")
        self.becomes("unhealthy", "the command ended with 3: see its router's log")
        until(lambda: "web at unix:///nowhere.sock has no flag" in self.router.text(), what="the output in the log")
        for verb in "services", "history", "status", "doctor":
            self.assertNotIn("has no flag", run_jetway(verb, "--json", socket=self.router.socket).stdout, verb)
        self.assertNotIn("has no flag", str(self.router.ask("events")))
        self.becomes("unhealthy", "the command took too long", "slow")
        flag.touch()
        self.becomes("up", "")

    def test_a_status_at_another_port_tells_a_standby_from_a_primary(self):
        with Web() as patroni, socket.create_server(("127.0.0.1", 0)) as server:
            patroni.statuses["/primary"] = 200
            self.start(f"""      - name: web
        address: tcp://127.0.0.1:{server.getsockname()[1]}
        check: {{http: /primary, port: {patroni.server_port}, standby: 503}}
""")
            self.becomes("up", "")
            patroni.statuses["/primary"] = 503
            self.becomes("standby", "")
            self.assertIn("a standby takes no", run_jetway("connect", "web", socket=self.router.socket).stderr)
            server.close()
            self.becomes("unhealthy", "connection refused")

    def test_a_standby_is_a_finding_only_without_a_primary(self):
        self.start("      - {name: web, address: 'unix:///standby.sock', check: {command: exit 7, standby: 7}}\n")
        self.becomes("standby", "")
        self.assertIn("no primary is up", run_jetway("doctor", socket=self.router.socket).stdout)
        self.assertEqual(self.router.ask("statistics")["withoutPrimary"], [{"service": "web"}])
        self.router.ask("register", service="web", address="unix:///primary.sock", check="off")
        until(lambda: not self.router.ask("statistics")["withoutPrimary"])
        self.assertNotIn("web", run_jetway("doctor", socket=self.router.socket).stdout)

    def test_a_check_can_be_given_to_a_server_that_is_registered_by_hand(self):
        self.start("      - other\n")
        with Web() as web:
            web.statuses["/health"] = 200
            address = f"http://127.0.0.1:{web.server_port}"
            registered = ask_json("register", "web", address, "--check", "http interval=1s", socket=self.router.socket)
            self.assertEqual(registered["check"], "http=/health interval=1s timeout=500ms healthy=2 unhealthy=1")
            self.becomes("up", "")
        refused = run_jetway("register", "web", address, "--check", "command=true", socket=self.router.socket)
        self.assertIn("deployment file", refused.stderr)
        self.assertNotEqual(refused.returncode, 0)

    def test_a_server_does_not_see_a_tcp_check_and_its_end_is_noticed(self):
        with socket.create_server(("127.0.0.1", 0)) as server:
            self.start(f"      - {{name: web, address: 'tcp://127.0.0.1:{server.getsockname()[1]}'}}\n")
            self.becomes("up", "")
            self.assertEqual(select.select([server], [], [], 0)[0], [])
        self.becomes("unhealthy", "refused")

    def test_without_checks_only_a_failed_connection_takes_a_server_out_and_it_returns(self):
        address = f"unix://{self.world.folder}/nobody.sock"
        self.start(f"      - {{name: web, address: '{address}', check: off}}\n")
        ask_json("register", "db", address, "--check", "off", socket=self.router.socket)
        for service in ("web", "db"):
            self.becomes("up", "", service)
        self.assertNotEqual(run_jetway("connect", "web", stdin="", socket=self.router.socket).returncode, 0)
        until(lambda: "instance out" in self.router.text())
        self.becomes("up", "")

    def test_a_program_follows_the_instances_of_a_service(self):
        self.start("      - other\n")
        told = self.world.folder / "told"
        fails_first = f"test -e {told}.failed || {{ touch {told}.failed; exit 1; }}"
        watch = self.world.process("watch", BINARY, "watch", "web", "--socket", self.router.socket,
                                   "--exec", f"{fails_first}; cat >>{told}")

        def last():
            *_, line = ["null", *told.read_text().splitlines()]
            found = json.loads(line)
            return found and [row["address"] for row in found["instances"]]
        until(lambda: last() == [], 10, "the first line, although the first command failed")
        with Web() as web:
            address = f"tcp://127.0.0.1:{web.server_port}"
            run_jetway("register", "web", address, "--lease", "1s", socket=self.router.socket)
            until(lambda: last() == [address], 10, "the new instance")
            until(lambda: last() == [], 10, "the end of its lease")
        watch.end()


class Refused(TestCase):
    """Three servers behind one name, at another machine than their callers."""

    def test_a_refused_connection_goes_to_another_instance_with_all_that_was_sent(self):
        (a, (a_port,)), = free_addresses(1)
        with Web() as one, Web() as two:
            for web in (one, two):
                web.statuses["/health"] = 200
            gone = socket.create_server(("127.0.0.1", 0))
            addresses = [f"http://127.0.0.1:{port}" for port in
                         (gone.getsockname()[1], one.server_port, two.server_port)]
            path = self.world.write("deployment.yml", f"""
machines:
  a:
    listen: '{a}:{a_port}'
    services:
      - {{name: web, address: {addresses}, policy: round-robin}}
  b:
    terminals: [{{name: to-a, type: network, address: '{a}:{a_port}'}}]
""")
            router_a, router_b = self.world.routers(path, ("a", "b"))
            until(lambda: [row["health"] for row in router_b.ask("services")["services"]] == ["up"] * 3, 20, "three up")
            gone.close()  # its router still believes that it is up
            for _ in range(3):
                done = run_jetway("connect", "web", stdin="GET /health HTTP/1.0\r\n\r\n", socket=router_b.socket)
                self.assertIn("200 OK", done.stdout, done.stderr)
            states = [row["health"] for row in router_a.ask("services")["services"]]
            self.assertEqual(sorted(states), ["unhealthy", "up", "up"])


if __name__ == "__main__":
    unittest.main()
