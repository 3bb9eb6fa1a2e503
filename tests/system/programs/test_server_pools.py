"""Servers with slots: docs/jobs.md."""

import http.client
import json
import re
import signal
import socket
import sys

from tests.system.e2e.agents.test_agent import AgentMesh
from tests.fixtures.harness import BINARY, ROOT, until
from tests.fixtures.programs.tcp_service import Service, echo

MODEL = [sys.executable, "-B", ROOT / "tests/fixtures/programs/model_server.py"]


class ServerMesh(AgentMesh):
    def setUp(self):
        super().setUp()
        self.hub, self.gate, self.address = self.init(), self.world.folder / "gate", self.free_address()
        self.pool("wait: 10m")
        forward = self.at_hub("forward", self.address, "llm")
        until(lambda: "listening" in forward.text())

    def at_hub(self, *words):
        return self.world.process(words[0], BINARY, *words, "--socket", self.hub.socket)

    def pool(self, options):
        self.succeeds(self.apply(f"services: [{{name: llm, policy: pool, {options}}}]", "--yes"))

    def rent(self, slots, *loaded):
        address = self.free_address()
        agent = self.agent(self.ephemeral("--offer", "llm"), "--register", f"llm=http://{address}", "--slots", slots,
                           "--", *MODEL, address, slots, *loaded)
        agent.expected = (128 + signal.SIGTERM,)
        return agent

    def register(self, *options):
        address = self.free_address()
        server = self.world.process("model", *MODEL, address, 1)
        server.expected = (-signal.SIGTERM,)
        self.succeeds(self.at("hub", "register", "llm", f"http://{address}", *options))
        return server

    def ask(self, address=None, path="/", **body):
        client = http.client.HTTPConnection(address or self.address, timeout=40)
        self.addCleanup(client.close)
        client.request("POST", path, json.dumps(body))
        return client

    def occupy(self, address=None):
        response = self.ask(address, gate=str(self.gate)).getresponse()
        self.addCleanup(response.close)
        self.assertIn(b"data:", response.readline())
        return response

    def are_served(self, *clients):
        for client in clients:
            self.assertIn(b"[DONE]", client.getresponse().read())

    def have_to_wait(self, count):
        until(lambda: self.hub.ask("pools")["pools"][0]["waiting"] == count, 20, f"{count} waiting requests")


class Queue(ServerMesh):
    def test_requests_wait_for_a_confined_server_that_loads_and_idle_connections_take_no_slot(self):
        for _ in range(3):
            self.addCleanup(socket.create_connection(self.address.split(":")).close)
        clients = [self.ask(max_tokens=3) for _ in range(8)]
        self.have_to_wait(8)
        self.rent(2, self.gate)
        until(lambda: "503" in str(self.hub.ask("services")), 20)
        self.assertIn("gets no requests", self.at("hub", "pools").stdout)
        clients.append(self.ask())
        self.have_to_wait(9)
        self.gate.touch()
        self.are_served(*clients, self.ask(image="x" * 10_000_000))
        self.assertIn("[DONE]", str(self.hub.client().request("llm", {"max_tokens": 1}).data))
        self.assertEqual(len(self.hub.ask("lookup", service="llm")["instances"]), 1)

    def test_the_requests_of_two_machines_are_served_in_their_order(self):
        self.add("app")
        other = self.free_address()
        forward = self.world.process("forward", BINARY, "forward", other, "llm", "--socket", self.routers["app"].socket)
        until(lambda: "listening" in forward.text())
        agent, clients = self.rent(1), []
        self.occupy()
        for user, address in enumerate([None, None, None, other, other, None], 1):
            clients.append(self.ask(address, user=user, max_tokens=10))
            until(lambda user=user: re.search(rf"llm +{user} ", self.at("hub", "pools").stdout))
        self.gate.touch()
        self.are_served(*clients)
        self.assertEqual(re.findall(r"began (\d)", agent.text()), list("123456"))

    def test_a_full_queue_and_an_ended_wait_give_503(self):
        for options in "wait: 1s", "wait: 10m, breaker: {pending: 1}":
            self.pool(options)
            if "pending" in options:
                self.ask()
                self.have_to_wait(1)
            response = self.ask().getresponse()
            self.assertEqual((response.status, response.getheader("Retry-After")), (503, "5"))

    def test_each_tcp_connection_is_a_job(self):
        server = Service(echo)
        self.addCleanup(server.close)
        self.succeeds(self.at("hub", "register", "llm", f"tcp://127.0.0.1:{server.port}", "--slots", 1))
        with socket.create_connection(self.address.split(":"), 30) as first:
            first.sendall(b"1")
            self.assertEqual(first.recv(9), b"1")
            second = self.world.stack.enter_context(socket.create_connection(self.address.split(":"), 30))
            second.sendall(b"2")
            second.shutdown(socket.SHUT_WR)
            self.have_to_wait(1)
        self.assertEqual([second.recv(9), second.recv(9)], [b"2", b""])

    def test_a_server_without_slots_serves_as_before_and_doctor_says_so(self):
        client = self.ask()
        self.have_to_wait(1)
        self.register("--check", "tcp interval=100ms")
        self.are_served(client)
        self.assertIn("`pool` does nothing", self.at("hub", "doctor").stdout)

    def test_access_rules_apply(self):
        self.register("--slots", 1)
        self.are_served(self.ask())
        self.succeeds(self.apply("services: [{name: llm, policy: pool}]\naccess: {llm: {call: [app]}}", "--yes"))
        done = self.at("hub", "connect", "llm", stdin="")
        self.assertEqual(done.returncode, 6, done.stderr)


class Ends(ServerMesh):
    def test_a_client_that_hangs_up_leaves_the_queue_or_its_slot_also_at_the_ingress(self):
        ingress, folder = self.free_address(), self.world.folder / "i"
        self.world.ingress_folders.append(folder)
        self.at_hub("ingress", self.world.write("routing.yml", 'routes: [{to: "mesh:llm"}]'), "--folder", folder,
                    "--listen", f"http://{ingress}")
        early = until(lambda: self.ask(ingress), 20, every=0.1)
        self.have_to_wait(1)
        agent = self.rent(1)
        self.are_served(early)
        for address in self.address, ingress:
            first = self.ask(address, gate=str(self.gate))
            running = first.getresponse()
            impatient, last = self.ask(address, user="impatient"), self.ask(address)
            self.have_to_wait(2)
            impatient.close()
            self.have_to_wait(1)
            running.close()
            first.close()
            self.are_served(last)
        self.assertNotIn("impatient", agent.text())

    def test_a_stopping_agent_finishes_its_request_and_takes_no_other(self):
        agent = self.rent(1)
        running, waiting = self.occupy(), self.ask()
        agent.signal(signal.SIGTERM)
        self.rent(1)
        self.are_served(waiting)
        self.gate.touch()
        self.assertIn(b"[DONE]", running.read())
        self.ends_with(agent, 128 + signal.SIGTERM)

    def test_a_request_that_a_dead_server_has_not_seen_goes_to_another(self):
        server = self.register("--slots", 1)
        self.are_served(self.ask())
        server.kill()
        client = self.ask()
        self.rent(1)
        self.are_served(client)

    def test_slots_outlast_a_restart_and_a_drain(self):
        self.register("--slots", 1)
        self.stop("hub")
        self.hub = self.start("hub")
        self.are_served(self.ask())
        self.succeeds(self.at("hub", "drain", "llm"))
        client = self.ask()
        self.have_to_wait(1)
        self.succeeds(self.at("hub", "drain", "llm", "--undo"))
        self.are_served(client)

    def test_a_run_timeout_ends_a_request(self):
        self.pool("wait: 10m, run_timeout: 2s")
        self.rent(1)
        with self.assertRaises((OSError, http.client.HTTPException)):
            self.occupy().read()
        self.are_served(self.ask())
