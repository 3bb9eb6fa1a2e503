"""How a pool judges its servers, and which requests hold a slot: docs/jobs.md."""

import contextlib
import http.client
import http.server
import os
import select
import socket
import threading
import time
import unittest

from tests.fixtures.harness import until
from tests.system.programs.test_server_pools import ServerMesh

GOOD = b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n[DONE]"


def status(code):
    return b"HTTP/1.1 %d X\r\nContent-Length: 0\r\n\r\n" % code


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.hosts.add(self.headers["Host"])
        self.server.probes += 1
        time.sleep(self.server.seconds)
        if self.server.health is None:
            self.rfile.read()
        else:
            self.wfile.write(self.server.health)

    def do_POST(self):
        self.server.hosts.add(self.headers["Host"])
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.posts.append(self.connection)
        self.server.gate.wait()
        time.sleep(self.server.seconds)
        self.wfile.write(self.server.answer)

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()


class ScriptedServers(ServerMesh):
    def serve(self, *options, confined=False, health=GOOD, answer=GOOD):
        server = self.world.stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        server.health, server.answer, server.address = health, answer, f"127.0.0.1:{server.server_port}"
        server.hosts, server.posts, server.probes, server.gate = set(), [], 0, threading.Event()
        server.seconds = 0  # that each answer takes
        server.gate.set()
        self.world.in_background(server.serve_forever, 0.05)
        self.addCleanup(server.shutdown)
        self.addCleanup(server.gate.set)
        if confined:
            self.agent(self.ephemeral("--offer", "llm"), "--register", f"llm=http://{server.address}",
                       "--slots", 1, *options)
        else:
            self.succeeds(self.at("hub", "register", "llm", f"http://{server.address}", "--slots", 1, *options))
        return server

    def get(self, path, address=None):
        client = http.client.HTTPConnection(address or self.address, timeout=90)
        self.addCleanup(client.close)
        client.request("GET", path)
        return client

    def workers(self):
        return self.hub.ask("pools")["workers"]

    def ask_in_turn(self, count):
        for _ in range(count):
            with contextlib.suppress(OSError, http.client.HTTPException), self.ask().getresponse() as response:
                response.read()
        until(lambda: not any(one["busy"] for one in self.workers()))


class Slots(ScriptedServers):
    def test_a_queued_query_is_demand_and_waits_for_a_slot(self):
        self.pool("wait: 10m, queries: queued")
        early = self.get("/v1/models")
        self.have_to_wait(1)
        server = self.serve()
        self.are_served(early)
        server.gate.clear()
        running = self.ask()
        until(lambda: server.posts)
        query = self.get("/v1/models/a/generate")
        self.have_to_wait(1)
        server.gate.set()
        self.are_served(running, query)

    def test_queries_need_no_slot_and_every_request_gets_the_servers_own_host(self):
        self.pool("wait: 10m")
        ingress, folder = self.free_address(), self.world.folder / "i"
        self.world.ingress_folders.append(folder)
        self.at_hub("ingress", self.world.write("routing.yml", 'routes: [{to: "mesh:llm"}]'), "--folder", folder,
                    "--listen", f"http://{ingress}")
        early, job = self.get("/v1/models"), self.ask()
        self.have_to_wait(1)
        server = self.serve("--rewrite-host", confined=True)
        self.are_served(early, job)
        caller = self.hub.client()
        caller.request("llm", {})
        server.gate.clear()
        running = self.ask()
        until(lambda: len(server.posts) == 3)
        page = self.get("/healthy-recipes")
        self.are_served(self.get("/health?x"), until(lambda: self.get("/api/tags", ingress), 20, every=0.1))
        self.assertEqual(caller.request("llm", None, headers={":path": "/v1/models"}).data, b"[DONE]")
        self.have_to_wait(1)
        server.gate.set()
        self.are_served(running, page)
        self.assertEqual(server.hosts, {server.address})

    def test_access_rules_apply_to_queries(self):
        self.pool("queries: direct")
        self.serve()
        self.are_served(self.get("/health"))
        rules = "services: [{name: llm, policy: pool, queries: direct}]\naccess: {llm: {call: [app]}}"
        self.succeeds(self.apply(rules, "--yes"))
        with self.assertRaises(ConnectionError):
            self.get("/health").getresponse()
        self.assertEqual(self.at("hub", "request", "llm", "--header", ":path=/health", stdin="").returncode, 6)

    def test_finish_requests_hides_a_hang_up_and_a_reset(self):
        server = self.serve("--finish-requests")
        for resets in 0, 1:
            server.posts.clear()
            server.gate.clear()
            impatient = self.ask()
            until(lambda: server.posts)
            impatient.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, bytes([resets]) + bytes(7))
            impatient.close()
            patient = self.ask()
            until(lambda: self.workers()[0]["oldestJobMs"] > 1500, every=0.2)
            self.assertEqual((len(server.posts), select.select(server.posts, [], [], 0)[0]), (1, []))
            server.gate.set()
            self.are_served(patient)

    @unittest.skipUnless(os.environ.get("JETWAY_LONG"), "it waits for 30 s")
    def test_a_patient_query_is_demand(self):
        self.pool("wait: 10m, queries: direct")
        query = self.get("/v1/models")
        until(lambda: self.hub.ask("pools")["pools"][0]["waiting"], 60, every=0.5)
        self.serve(confined=True)
        self.are_served(query)

    def test_a_run_timeout_ends_a_stalled_upload(self):
        self.pool("wait: 10m, run_timeout: 2s")
        server = self.serve("--finish-requests")
        with socket.create_connection(self.address.split(":"), 120) as stalled:
            stalled.sendall(b"POST / HTTP/1.1\r\nHost: slow\r\nContent-Length: 9\r\n\r\n1")
            until(lambda: "slow" in server.hosts)
            waiting = self.ask()
            self.assertIn(b" 504 ", stalled.recv(99))
        self.are_served(waiting)


class Health(ScriptedServers):
    def test_a_server_that_is_up_may_say_503_at_its_health_path(self):
        server = self.serve("--check", "interval=10ms unhealthy=1")
        self.ask_in_turn(1)
        server.health, server.probes = status(503), 0
        for _ in range(50):
            self.are_served(self.ask())
            self.assertEqual(server.probes, 0)

    def test_with_a_strict_check_a_server_that_says_503_is_out_long_before_its_next_check(self):
        server = self.serve("--check", "http=/health unhealthy=1 interval=1h")
        self.ask_in_turn(1)
        server.health = status(503)
        self.is_out_until_it_is_ready(server)

    def test_a_server_that_also_answers_a_request_with_503_is_out(self):
        server = self.serve("--check", "interval=1h")
        self.ask_in_turn(1)
        server.health = server.answer = status(503)
        self.is_out_until_it_is_ready(server)

    def is_out_until_it_is_ready(self, server):
        def held_request():
            client = self.ask()
            until(lambda: select.select([client.sock], [], [], 0)[0] or "status 503" in str(self.hub.ask("services")))
            return "status 503" in str(self.hub.ask("services")) and client
        client = until(held_request, 30)
        self.have_to_wait(1)
        server.health = server.answer = GOOD
        self.are_served(client)

    def test_http2_passes_the_default_check_and_503_does_not(self):
        server = self.serve(health=status(503))
        until(lambda: "status 503" in str(self.hub.ask("services")))
        server.health = b"\0\0\0\4\0\0\0\0\0"
        self.are_served(self.ask())

    def test_a_slow_health_path_does_not_delay_every_request(self):
        server = self.serve("--check", "http=/health unhealthy=1")
        self.ask_in_turn(1)
        server.seconds, server.probes = 0.3, 0
        self.ask_in_turn(6)
        self.assertLess(server.probes, 4)

    def test_the_whole_answer_counts(self):
        server = self.serve()
        for answer, failed in (status(400), 0), (b"HTTP/1.1 100 X\r\n\r\n" + status(500), 1), (GOOD[:-1], 2), (b"", 3):
            server.answer = answer
            self.ask_in_turn(1)
            self.assertEqual([(one["finished"], one["failed"]) for one in self.workers()], [(1, failed)])
        server.answer = status(500)
        self.assertIn("http-500", self.at("hub", "request", "llm", "1").stderr)
        self.assertEqual(self.workers()[0]["failed"], 4)

    def test_a_list_of_models_does_not_end_a_row_of_failures(self):
        self.pool("queries: queued")
        self.serve(answer=status(500))
        caller = self.hub.client()
        for _ in range(4):
            self.ask_in_turn(1)
            for _ in range(6):
                self.are_served(self.get("/v1/models"))
            caller.request("llm", None, headers={":path": "/api/tags"})
        self.assertEqual([(one["failuresInRow"], one["finished"]) for one in self.workers()], [(4, 28)])

    def test_a_server_without_its_model_is_held_back_but_is_not_broken(self):
        lacking = self.serve(answer=status(404))
        for _ in range(5):
            self.ask_in_turn(1)
            self.are_served(self.get("/"))
        good = self.serve()
        until(lambda: self.ask_in_turn(1) or (good.posts and len(lacking.posts) > 5), 30, every=0.1)
        self.assertIn("whether it has the model", self.at("hub", "pools").stdout)
        self.assertFalse(any(one["failedTrial"] for one in self.workers()))
        lacking.answer = GOOD
        until(lambda: self.ask_in_turn(1) or not any(one["refusing"] for one in self.workers()), 70, every=0.1)
