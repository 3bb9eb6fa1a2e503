"""The harness's second mode is in force: joined_mode.py. These tests use it whatever JETWAY_MESH says."""

import os
import signal
import socket
import ssl
import subprocess
import sys
import unittest

from tests.fixtures.harness import ROOT, SLOW, TestCase, free_addresses, needs_topology, run_jetway, until
from tests.fixtures.meshes.access_mesh import logged
from tests.fixtures.programs.tcp_service import Service, echo

PAYLOAD = b"x" * 50_000


class Joined(TestCase):
    """The test's file has plain links in a line: a ── b ── c."""

    in_joined_mode = True

    def write(self, scheme="", services=""):
        link = f"terminals: [{{name: to-b, type: network, address: '{scheme}{self.host}:{self.port}'}}]"
        db = f"{{name: db, address: 'tcp://127.0.0.1:{self.server.port}', retry: {{on: [connect-failure]}}}}"
        machines = f"a: {{{link}}}, b: {{}}, c: {{{link}, services: [{db}, {services}]}}"
        return self.world.write("mesh.yml", f"admin: {{listen: []}}\nmachines: {{{machines}}}\n")

    def start(self, scheme=""):
        ((self.host, (self.port,)),) = free_addresses(1)
        self.server = Service(echo)
        self.addCleanup(self.server.close)
        self.routers = self.a, self.b, self.c = self.world.routers(self.write(scheme), "abc")
        until(lambda: self.a.ask("lookup", service="db")["instances"], what="db")

    def assert_links_have_tls(self):
        client = ssl.create_default_context(cafile=self.world.joined.written_file("b").parent / "state/certs/ca.pem")
        listeners = [
            (router.machine, row["at"])
            for router in self.routers
            for row in router.ask("status")["listening"]
            if row["for"] == "neighbours"
        ]
        self.assertTrue(listeners)
        for machine, address in listeners:
            host, port = address.removeprefix("tls://").split(":")
            with socket.create_connection((host, int(port)), 10 * SLOW) as connection:
                client.wrap_socket(connection, server_hostname=machine).close()

    def assert_traffic_is_protected(self, by_tunnel):
        def sent(field, tunnels):
            rows = self.a.ask("statistics")["terminals"]
            return sum(row[field] for row in rows if row["type"] == "network" and (row["name"] == "tunnels") == tunnels)

        until(lambda: self.a.ways("db") == {("b→c", 2) if by_tunnel else ("c", 1)}, what="the way to c")
        self.assertEqual(self.a.client().request("echo@c", PAYLOAD).data, PAYLOAD)
        self.assertEqual((sent("envelopesOut", by_tunnel), sent("envelopesOut", not by_tunnel)), (1, 0))
        before = sent("bytesOut", by_tunnel)
        self.assertEqual(run_jetway("connect", "db", socket=self.a.socket, stdin=PAYLOAD).stdout, PAYLOAD.decode())
        self.assertGreater(sent("bytesOut", by_tunnel) - before, len(PAYLOAD))

    def test_the_machines_have_joined_and_choose_their_links(self):
        self.start()
        self.assertEqual(len(logged(self.world.processes[0], "machine joined")), 2)
        self.assertEqual([router.ask("status")["certificate"]["issuer"] for router in self.routers], ["b"] * 3)
        self.assert_traffic_is_protected(by_tunnel=False)  # over a link that the test's file lacks
        self.assert_links_have_tls()

    @needs_topology
    def test_a_marked_test_keeps_its_links(self):
        self.start()
        self.assert_links_have_tls()
        self.assert_traffic_is_protected(by_tunnel=True)
        self.assertEqual(logged(self.b, "seed met"), [])

    def test_a_decision_is_kept_in_the_machines_state(self):
        self.start()
        self.assertEqual(run_jetway("policy", "db", "random", socket=self.a.socket).returncode, 0)
        for router in self.routers:
            self.assertIsNone(router.end())
        state = self.world.joined.written_file("a").parent / "state"
        self.assertTrue([file for file in state.iterdir() if file.is_file() and b"random" in file.read_bytes()])

    @needs_topology
    def test_a_reload_reads_the_tests_file_again(self):
        self.start()
        self.write(services="added")
        self.c.signal(signal.SIGHUP)
        until(lambda: "added" in {row["name"] for row in self.a.ask("services")["services"]}, what="the new service")
        self.assert_traffic_is_protected(by_tunnel=True)

    @needs_topology
    def test_a_plain_link_fails_the_test(self):
        self.start("tcp://")
        self.assertEqual(self.world.close(), [f"b accepts links without TLS at {self.host}:{self.port}"])
        self.world.processes.clear()


class Choice(unittest.TestCase):
    def test_the_environment_chooses_the_mode(self):
        command = [sys.executable, "-Bc", "from tests.fixtures import harness; print(harness.TestCase.in_joined_mode)"]
        for mode, printed in (("joined", "True\n"), ("plain", "False\n"), ("misspelled", "")):
            environment = {**os.environ, "JETWAY_MESH": mode, "PYTHONPATH": str(ROOT)}
            done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
            self.assertEqual(done.stdout, printed)


if __name__ == "__main__":
    unittest.main()
