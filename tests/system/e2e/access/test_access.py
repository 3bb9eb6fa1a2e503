"""Access rules, on every path to a service: docs/security.md."""

import http.server
import shutil
import signal
import socket
import struct
import unittest
import urllib.error
import urllib.request

from tests.fixtures.harness import BINARY, SLOW, ask_json, free_addresses, run_jetway, until
from tests.fixtures.meshes.access_mesh import DB_RULE, AccessMesh, logged, read_exactly


class Messages(AccessMesh):
    def mesh(self, top=DB_RULE, **own):
        self.deployment(top, **own)
        a, c, x = self.start()
        self.got = []
        self.world.serve(c, {"name": "db", "capabilities": ["sql"]},
                         handler=lambda envelope: self.got.append(envelope.data) or envelope.data)
        self.sees(a, "db")
        self.sees(x, "db")
        return a, c, x

    def test_only_the_named_machine_calls_however_it_names_the_service(self):
        a, c, x = self.mesh()
        for destination in ("db", "db@c", "db@*", "?sql", "?sql@c"):
            with self.subTest(destination):
                self.assertEqual(a.client().request(destination, "a").data, "a")
                for stranger in (x, c):
                    with self.refuses("forbidden") as caught:
                        stranger.client().request(destination, "stranger")
                    self.assertIn("may not call `db` (access: db: {call: [a], offer: [c]})", caught.exception.message)
        self.assertEqual(set(self.got), {"a"})
        self.assertEqual(run_jetway("ledger", socket=a.socket).returncode, 0)

    def test_the_router_of_the_service_does_not_rely_on_that_of_the_caller(self):
        for own_rules, why in (("{}", "only encrypted from end to end"), ("{db: {}}", "x may not call `db`")):
            with self.subTest(own_rules):
                self.deployment(x=f"access: {own_rules}")
                if self.routers:
                    self.reload(self.routers["x"])
                else:
                    self.mesh(x=f"access: {own_rules}")
                with self.refuses("forbidden") as caught:
                    self.routers["x"].client().request("db", "x")
                self.assertIn(why, caught.exception.message)
        self.assertEqual(self.got, [])
        self.assertIn("x: its `access`", run_jetway("doctor", socket=self.routers["a"].socket).stdout)

    def test_a_stranger_cannot_make_an_allowed_machine_call_for_it(self):
        for own_rules in ("{}", "{other: {}}"):
            self.deployment(x=f"access: {own_rules}")
            if self.routers:
                self.reload(self.routers["x"])
            else:
                a, c, x = self.mesh(x=f"access: {own_rules}")
                self.world.serve(a, "mirror", "other")
                self.sees(x, "other")
            client = x.client()
            for deputy in ("echo@a", "mirror", "other"):
                client.send(deputy, "by replyTo", reply_to="db", id=1)
                self.assertEqual(client.receive().error["code"], "forbidden")
        run_jetway("policy", "mirror", "rules=go=yes:service=db", socket=a.socket)
        until(lambda: "go=yes" in x.ask("policy", service="mirror")["services"][0]["policy"])
        with self.refuses("forbidden"):
            client.request("mirror", "by a rule", headers={"go": "yes"})
        self.assertEqual(a.client().request("mirror", "a", headers={"go": "yes"}).data, "a")
        self.assertEqual(self.got, ["a"])

    def test_a_hairpin_into_a_protected_service(self):
        self.deployment("access: {db: {call: [a, x], offer: [c]}}")
        a, c, x = self.start()
        db = c.client("db")
        self.world.serve(x, "upper", handler=lambda envelope: envelope.data.upper())
        self.sees(a, "upper")
        self.sees(x, "db")
        a.client().send("upper", "row", reply_to="db", id=4)
        self.assertEqual(db.receive().data, "ROW")

    def test_an_impostor_gets_nothing(self):
        a, c, x = self.mesh(x="access: {}")
        stolen = []
        self.world.serve(x, "db", "marker", handler=stolen.append)
        self.sees(a, "marker")
        run_jetway("policy", "db", "round-robin", "rules=go=yes:service=marker", socket=x.socket)
        client = a.client()
        for _ in range(10):
            self.assertTrue(client.request("db", "a", headers={"go": "yes"}).source.endswith("@c"))
        with self.refuses("forbidden"):
            client.request("db@x", "a")
        self.assertEqual(stolen, [])
        with self.refuses("forbidden"):
            a.client("db")
        with self.refuses("forbidden"):
            a.ask("register", service="db", address="tcp://127.0.0.1:1")

    def test_a_slow_service_slows_its_caller_down_and_loses_nothing(self):
        self.deployment(DB_RULE)
        a, c, _ = self.start()
        db = c.client("db", timeout=20)
        self.sees(a, "db")
        client, count = a.client(timeout=20), 0

        def send(numbers):
            for n in numbers:
                client.send("db", [n, bytes(2000)])

        # In steps, because a queue has headroom for only so much that is in flight when its HOLD leaves.
        while c.ask("status")["holds"]["told"] == 0:
            send(range(count, count + 200))
            count += 200
            until(lambda sent=count: c.ask("status")["counters"]["received"] >= sent)
        until(lambda: a.ask("status")["holds"]["destinations"] > 0, what="a HOLD through the tunnel")
        sending = self.world.in_background(send, range(count, count + 1000))
        count += 1000
        until(lambda: a.ask("status")["holds"]["told"] > 0, what="a HOLD at the caller")
        self.assertEqual([db.receive().data[0] for _ in range(count)], list(range(count)))
        sending.join()

    def test_large_messages_and_a_restart_of_the_far_router(self):
        a, c, _ = self.mesh()
        client, large = a.client(timeout=15), bytes(range(256)) * 40_000
        self.assertEqual(client.request("db", large).data, large)
        self.assertIsNone(c.end())
        self.start("c")
        self.world.serve(self.routers["c"], "db")
        self.sees(a, "db")
        self.assertEqual(client.request("db", "again").data, "again")

    def test_requests_with_reruns_fail_over_from_a_frozen_machine(self):
        a, c, x = self.mesh("access: {db: {call: [a]}}")
        self.world.serve(x, "db")
        self.sees(a, "db", 2)
        a.ask("policy", service="db", policy="reruns=1")
        client = a.client()
        self.assertEqual({client.request("db", 1).source[-1] for _ in range(4)}, {"c", "x"})
        c.signal(signal.SIGSTOP)
        self.addCleanup(c.signal, signal.SIGCONT)
        self.assertEqual({client.request("db", 1).source[-1] for _ in range(4)}, {"x"})

    def test_explain_plan_and_check_show_the_rule(self):
        a, _, x = self.mesh(c="services: [db]")
        self.assertIn("encrypted from end to end, by access: db: {call: [a], offer: [c]}",
                      run_jetway("explain", "db", socket=a.socket).stdout)
        denied = run_jetway("explain", "db", socket=x.socket)
        self.assertEqual(denied.returncode, 1)
        self.assertIn("x may not call `db`", denied.stdout)
        self.assertEqual(run_jetway("ping", "db", "-c", 1, socket=a.socket).returncode, 0)
        self.assertEqual(run_jetway("trace", "db", "--deliver", socket=a.socket).returncode, 0)
        self.assertIn("db@c: only a may call it", run_jetway("plan", self.file).stdout)
        self.assertEqual(ask_json("plan", self.file)["access"][0]["refused"], ["b", "c", "x"])
        self.deployment(DB_RULE + "\nexpect: [{from: x, to: db}]", c="services: [db]")
        self.assertIn("x may not call `db`", run_jetway("check", self.file).stderr)


class Connections(AccessMesh):
    def test_only_the_named_machine_connects_and_a_reload_ends_the_others(self):
        db = self.echo_server()
        self.deployment("access: {db: {call: [a, x]}}", c=db)
        a, c, x = self.start()
        self.sees(a, "db")
        self.sees(x, "db")
        kept, ended = self.connect("a"), self.connect("x")
        self.assert_echoes(kept)
        self.assert_echoes(ended)
        self.deployment(c=db)
        self.reload(c)
        self.assert_breaks(ended)
        self.assert_echoes(kept)
        self.assert_is_refused("x")
        self.assertIn("x may not call", run_jetway("connect", "db", socket=x.socket).stderr)
        self.assertIn("x may not call", run_jetway("refusals", socket=c.socket).stdout)
        self.assertEqual(run_jetway("connect", "db", socket=a.socket, stdin="half-close").stdout, "half-close")

    def test_a_new_rule_ends_connections_on_the_open_path(self):
        db = self.echo_server()
        self.deployment("", c=db)
        a, c, _ = self.start()
        self.sees(a, "db")
        unprotected = self.connect("a")
        self.assert_echoes(unprotected)
        self.deployment(c=db)
        self.reload(c)
        self.assert_breaks(unprotected)
        self.assert_is_refused("a")
        self.reload(a)
        self.assert_echoes(self.connect("a"))

    def test_a_connection_is_logged_and_the_server_learns_the_caller(self):
        self.deployment(c=self.echo_server().replace("}]", ", log_connections: true, proxy_protocol: true}]"))
        a, c, _ = self.start()
        self.sees(a, "db")
        connection = self.connect("a")
        head = read_exactly(connection, 16)
        self.assertEqual(head[:14], b"\r\n\r\n\0\r\nQUIT\n\x21\x11")
        body = read_exactly(connection, struct.unpack(">H", head[14:])[0])
        self.assertEqual(struct.unpack(">H", body[8:10])[0], connection.getsockname()[1])
        self.assertEqual(body[12:16], b"\xe0\0\1a")
        self.assert_echoes(connection)
        connection.close()
        line, = until(lambda: logged(c, "connection finished"))
        self.assertEqual([line[key] for key in ("service", "caller", "authenticated", "bytes_in", "end")],
                         ["db", "a", "true", "5", "closed"])

    @unittest.skipUnless(shutil.which("haproxy"), "missing: haproxy")
    def test_haproxy_understands_the_header_also_in_health_checks(self):
        configuration = self.world.write("haproxy.cfg", f"""\
defaults
    mode http
    timeout client 5s
frontend db
    bind {self.address('server')} accept-proxy
    http-request return status 200 content-type text/plain lf-string "%[src_port]"
""")
        self.world.process("haproxy", "haproxy", "-db", "-f", configuration).expected = (0, 143, -signal.SIGTERM)
        until(lambda: socket.create_connection(self.at["server"]).close() or True)
        self.deployment(c=f"services: [{{name: db, address: 'http://{self.address('server')}', "
                          "proxy_protocol: true, check: {http: /}}]")
        a, _, _ = self.start()
        self.sees(a, "db")
        connection = self.connect("a")
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        self.assertTrue(read_exactly(connection, 1000).endswith(b"\r\n\r\n%d" % connection.getsockname()[1]))

    def web_server(self):
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200)
                self.send_header("Content-Length", "0")
                self.end_headers()
            do_POST = do_GET

            def log_message(self, *_):
                pass
        server = self.world.stack.enter_context(http.server.ThreadingHTTPServer(self.at["server"], Handler))
        self.world.in_background(server.serve_forever, 0.05)
        self.world.stack.callback(server.shutdown)
        return f"services: [{{name: db, address: 'http://{self.address('server')}'}}]"

    def test_messages_to_an_http_service(self):
        self.deployment(c=self.web_server(), x="access: {db: {}}")
        a, _, x = self.start()
        self.sees(a, "db")
        self.sees(x, "db")
        for destination in ("db", "db@c"):
            self.assertEqual(a.client().request(destination).source, "db@c")
            with self.refuses("forbidden"):
                x.client().request(destination)

    @unittest.skipUnless(shutil.which("haproxy"), "missing: haproxy")
    def test_an_ingress_beside_the_instance_obeys_the_rule(self):
        (host, (port,)), = free_addresses(1)
        self.world.write("routing.yml", '{version: "1", default: all, placements: {all: {endpoints: ["mesh:db"]}}}\n')
        own = f"{self.web_server()}, ingress: {{routes: routing.yml, listen: ['http://{host}:{port}']}}"
        self.deployment("", c=own)
        _, c, _ = self.start()
        folder = self.world.folder / "ingress"
        self.world.ingress_folders.append(folder)
        self.world.process("ingress", BINARY, "ingress", self.file, "--machine", "c", "--socket", c.socket,
                           "--folder", folder)

        def status():
            request = urllib.request.Request(f"http://{host}:{port}/", headers={"X-Routing-Key": "k"})
            try:
                with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                    request, timeout=9 * SLOW
                ) as got:
                    return got.status
            except urllib.error.HTTPError as error:
                return error.code
        until(lambda: status() == 200)
        self.deployment(c=own)
        self.reload(c)
        until(lambda: status() >= 500, 20)
        self.assertIn("c may not call", run_jetway("refusals", socket=c.socket).stdout)


if __name__ == "__main__":
    unittest.main()
