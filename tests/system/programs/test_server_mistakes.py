"""Slots without a pool, and pools with mixed kinds of workers: docs/jobs.md."""

import json
import signal
import socket

from tests.fixtures.harness import BINARY, until
from tests.fixtures.programs.tcp_service import Service, echo
from tests.system.programs.test_server_pools import MODEL, ServerMesh


class Mistakes(ServerMesh):
    def doctor_reports(self, words, machine):
        def reported(*options):
            findings = json.loads(self.at("hub", "doctor", "--json", *options).stdout)["findings"]
            return [row["machineId"] for row in findings if words in row["what"]]
        until(lambda: reported() == [machine], 30, words, every=0.3)
        self.assertEqual(reported("--at", machine), [machine])

    def test_doctor_reports_the_slots_of_a_confined_agent_in_a_mesh_without_pools(self):
        self.succeeds(self.apply("services: []", "--yes"))
        self.doctor_reports("the slots of llm have no effect", self.name_of(self.rent(1)))

    def test_programs_get_no_connections_neither_new_ones_nor_those_that_wait(self):
        self.register("--slots", 1)
        self.occupy()
        clients = [self.ask() for _ in range(3)]
        self.have_to_wait(3)
        agent = self.agent(self.ephemeral("--offer", "llm"), "--", BINARY, "serve", "llm", "--echo")
        self.doctor_reports("this one is a program that attaches", self.name_of(agent))
        self.world.serve(self.hub, "llm")
        clients += [self.ask() for _ in range(3)]
        self.have_to_wait(6)
        self.assertEqual(self.hub.client().request("llm", "message").data, "message")
        self.gate.touch()
        self.are_served(*clients)
        self.assertEqual([row["failed"] for row in self.hub.ask("pools")["workers"]], [0, 0])

    def test_a_tcp_server_gets_no_messages_in_a_pool_of_programs(self):
        server = Service(echo)
        self.addCleanup(server.close)
        self.world.serve(self.hub, "llm")
        self.succeeds(self.at("hub", "register", "llm", f"tcp://127.0.0.1:{server.port}", "--slots", 4))
        until(lambda: self.hub.ask("pools")["pools"][0]["slots"] == 5)
        client = self.hub.client()
        self.assertEqual([client.request("llm", number).data for number in range(10)], list(range(10)))
        self.assertIn("mixed kinds of workers", self.succeeds(self.at("hub", "doctor")))

    def test_idle_connections_take_no_slot_although_one_server_has_a_tcp_address(self):
        address = self.free_address()
        self.world.process("model", *MODEL, address, 1).expected = (-signal.SIGTERM,)
        self.succeeds(self.at("hub", "register", "llm", f"tcp://{address}", "--slots", 1))
        self.rent(1)
        self.doctor_reports("this one is a server without http://", "hub")
        for _ in range(3):
            self.addCleanup(socket.create_connection(self.address.split(":")).close)
        self.are_served(*[self.ask() for _ in range(6)])
