"""Direct links through Linux NATs, and when their path fails: docs/networks.md.

With JETWAY_LONG=1, the stream has 2 GiB. tests/bench/direct counts how often the attempts succeed.
"""

import contextlib
import hashlib
import os
import random
import socket
import threading
import unittest

from tests.fixtures.harness import BINARY, TestCase, in_namespace, time_limit, until
from tests.fixtures.meshes.direct_stream import DirectStream, direct_terminals
from tests.fixtures.meshes.sites import Requests, SiteMesh, path, why_no_sites


@unittest.skipIf(why_no_sites(), why_no_sites())
class ThroughNat(TestCase):
    def two_sites(self, nat, other_nat, delay=0.005, settings=""):
        """Both sites have the same private range, and `app` and `store` the same address in it."""
        mesh = self.mesh = SiteMesh(self.world)
        for machine, site, kind in ("app", "home", nat), ("store", "office", other_nat):
            mesh.network.site(site, kind, delay)
            mesh.network.behind(machine, site)
            mesh.join(machine, settings=settings)
        mesh.await_settled()
        return mesh.routers["app"]

    def becomes_direct(self, app, deadline=30):
        with Requests(app, "echo@store") as requests:
            until(lambda: path(app, "store")["state"] == "direct", deadline, "a direct link")
        self.assertEqual(requests.failures, [])

    def stays_relayed(self, app, why):
        with Requests(app, "echo@store") as requests:
            until(lambda: why in path(app, "store")["why"], 30, "a failed attempt")
        self.assertEqual(requests.failures, [])
        self.assertIn(why, self.mesh.output("app", "explain", "echo@store"))
        self.assertNotRegex(self.mesh.output("app", "doctor"), "(?m)^(error|warning)")

    def test_nats_that_drop_unasked_packets(self):
        self.becomes_direct(self.two_sites("drop", "drop"))
        DirectStream(self.mesh).await_carried_by("direct-store-streams")
        for router in self.mesh.routers.values():
            self.assertNotIn('"level":"warning"', router.text())

    def test_nats_that_answer_with_a_reset(self):
        self.becomes_direct(self.two_sites("reset", "reset", delay=0.01))
        DirectStream(self.mesh).await_carried_by("direct-store-streams")

    @unittest.skipUnless(os.environ.get("JETWAY_LONG"), "waits for three rounds of dials: set JETWAY_LONG=1")
    @time_limit(120)
    def test_streams_share_the_link_while_it_can_have_no_second_connection(self):
        app = self.two_sites("drop", "drop")
        stream, network = DirectStream(self.mesh), self.mesh.network
        stream.await_carried_by("direct-store-streams")
        host, port = direct_terminals(app)["direct-store"]["address"].removeprefix("tls://").split(":")
        network.run("app", "nft", "--file", "-", input=f"""table ip block {{
            chain arriving {{ type filter hook prerouting priority -300; ip saddr {host} tcp sport != {port} drop; }}
        }}""")
        stream.await_carried_by("direct-store")
        stream.echo_until(lambda: app.ask("statistics")["direct"]["failedSecondConnections"], "a failed attempt")
        network.unblock("app")
        stream.await_carried_by("direct-store-streams")
        self.assertEqual(app.ask("statistics")["direct"]["up"], 1)

    def test_nats_that_choose_random_ports_are_no_fault(self):
        self.stays_relayed(self.two_sites("random", "random"), "the NATs of both choose random ports")

    def test_a_machine_without_a_listener_opens_no_nat(self):
        app = self.two_sites("drop", "drop")
        file = self.mesh.file("store")
        file.write_text(file.read_text().replace('listen: "[::]:9001"', "listen: []"))
        self.assertIsNone(self.mesh.routers["store"].end())
        self.mesh.start("store")
        self.mesh.await_settled()
        self.stays_relayed(app, "store can't open a NAT: it has no listener with TLS")

    def test_the_instance_in_the_same_office_is_nearest(self):
        mesh = SiteMesh(self.world)
        mesh.network.site("office", "drop", delay=0.02)
        for machine in "app", "store":
            mesh.network.behind(machine, "office")
        app, store = mesh.join("app", "--no-relay"), mesh.join("store")
        mesh.network.block("app", "store")  # so that app doesn't choose it as a neighbour
        for router in store, mesh.routers["hub"]:
            self.world.serve(router, "db", handler=lambda _, name=router.machine: name)
        mesh.network.unblock("app")
        until(lambda: app.ask("explain", destination="db")["boundTo"] == "store", 30, "the near instance")
        client = app.client()
        self.assertEqual({client.request("db").data for _ in range(10)}, {"store"})

    @time_limit(120)
    def test_a_stream_outlives_the_loss_and_the_return_of_its_direct_link(self):
        app = self.two_sites("drop", "drop", delay=0)
        network = self.mesh.network
        server = in_namespace(network.namespace("store"), lambda: socket.create_server(("127.0.0.1", 7000)))
        self.addCleanup(server.close)
        self.mesh.output("store", "register", "sink", "tcp://127.0.0.1:7000")
        until(lambda: app.ask("lookup", service="sink")["instances"])
        self.world.process("forward", *network.inside("app"), BINARY, "forward", 7001, "sink", "--socket", app.socket)
        client = self.enterContext(until(lambda: in_namespace(
            network.namespace("app"), lambda: socket.create_connection(("127.0.0.1", 7001), timeout=30))))
        sent, received, block = hashlib.sha256(), hashlib.sha256(), random.Random(1).randbytes(1 << 20)

        def receive():
            has_begun = False
            while not has_begun:  # health checks send nothing
                with server.accept()[0] as connection, contextlib.suppress(ConnectionError):
                    while data := connection.recv(1 << 20):
                        has_begun = True
                        received.update(data)
        receiver = threading.Thread(target=receive, daemon=True)
        receiver.start()
        size = 0

        def send(length):
            nonlocal size
            data = size.to_bytes(8, "big") + block[8:length]
            sent.update(data)
            client.sendall(data)
            size += length

        def send_until(is_direct):
            until(lambda: send(1 << 16) or (path(app, "store")["state"] == "direct") == is_direct, 60,
                  "a direct path" if is_direct else "a relayed path", every=0.002)
        total = 2 << 30 if os.environ.get("JETWAY_LONG") else 32 << 20
        send_until(True)
        while size < total // 2:
            send(1 << 20)
        network.block("app", "office")
        send_until(False)
        network.unblock("app")
        send_until(True)
        while size < total:
            send(1 << 20)
        client.shutdown(socket.SHUT_WR)
        receiver.join(60)
        self.assertEqual(received.hexdigest(), sent.hexdigest())
        self.assertEqual(app.ask("statistics")["direct"]["broken"], 1)


if __name__ == "__main__":
    unittest.main()
