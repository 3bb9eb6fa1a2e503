"""Direct links in a joined mesh: docs/networks.md. Two machines that relay nothing are never neighbours."""

import contextlib
import json
import signal
import socket
import threading
import unittest

from tests.fixtures.harness import BINARY, JetwayError, until
from tests.fixtures.meshes.applied_mesh import RULE, AppliedMesh
from tests.fixtures.meshes.sites import Requests, path


class DirectLinks(AppliedMesh):
    def mesh(self, *others, **settings):
        """The hub, `app` and `store`. `settings` has more lines for the file of a machine."""
        self.init()
        for machine in ("app", "store", *others):
            self.succeeds(self.join(machine, self.invite(machine), "--no-relay"))
            self.file(machine).write_text(self.file(machine).read_text() + settings.get(machine, ""))
            self.start(machine)
        self.await_settled()
        return self.routers["app"], self.routers["store"]

    def is_direct(self, one="app", other="store"):
        def links(machine):
            return {(row["machineId"], row["state"]) for row in self.routers[machine].ask("neighbours")["direct"]}
        until(lambda: (other, "up") in links(one) and (one, "up") in links(other), what="a direct link")

    def relayed(self):
        statistics = self.routers["hub"].ask("statistics")
        return statistics["envelopes"]["forwarded"] + statistics["streams"]["forwarded"]["frames"]

    def hub_is_left_out(self, requests):
        def next_ones_pass_by():
            before, answered = self.relayed(), requests.answered
            until(lambda: requests.answered >= answered + 20)
            return self.relayed() - before < 5  # a tunnel's PINGs may go on
        until(next_ones_pass_by, what="traffic that leaves the hub out")

    def warnings(self):
        return [line for router in self.routers.values() for line in router.text().splitlines()
                if '"level":"warning"' in line or '"level":"error"' in line]

    def test_steady_traffic_goes_directly_and_the_tools_show_it(self):
        app, _ = self.mesh()
        self.serve("store", "db")
        self.assertIn("is relayed: the traffic to it is neither", self.succeeds(self.at("app", "explain", "db")))
        with Requests(app, "db") as requests:
            self.is_direct()
            self.hub_is_left_out(requests)
        self.assertEqual(requests.failures, [])
        self.assertIn("the path to store is a direct link", self.succeeds(self.at("app", "explain", "db")))
        self.assertRegex(self.succeeds(self.at("app", "neighbours")), r"store +direct-store +direct")
        self.assertRegex(self.succeeds(self.at("app", "trace", "db")), r"direct-store.*direct link")
        self.assertEqual({hops for _, hops in app.ways("db")}, {2})
        self.assertEqual(app.ask("statistics")["direct"]["up"], 1)
        self.assertEqual(self.at("app", "doctor").returncode, 0)
        self.assertEqual(self.warnings(), [])

    def test_numbered_envelopes_stay_in_order_while_the_link_comes_and_goes(self):
        app, store = self.mesh()
        receiver, sender, sent, arrived = store.client("sink"), app.client(), 0, []
        until(lambda: app.ways("sink"))

        def send_until(state):
            def sends():
                nonlocal sent
                for _ in range(50):
                    sender.send("sink", [sent, "x" * (20_000 if sent % 97 == 0 else 0)])
                    sent += 1
                while len(arrived) < sent - 200:
                    arrived.append(receiver.receive())
                return path(app, "store")["state"] == state
            until(sends, what=f"a path that is {state}", every=0)
        send_until("direct")
        self.file("store").write_text(self.file("store").read_text() + "direct_links: false\n")
        store.signal(signal.SIGHUP)
        send_until("relayed")
        arrived += [receiver.receive() for _ in range(sent - len(arrived))]
        self.assertEqual([envelope.data[0] for envelope in arrived], list(range(sent)))
        until(lambda: "direct links are off at store" in path(app, "store")["why"])

    def test_rules_and_revocations_hold(self):
        app, store = self.mesh("laptop")
        self.succeeds(self.apply(RULE))
        self.has_serial(1)
        self.serve("store", "db")
        laptop = self.routers["laptop"]
        with Requests(app, "db") as requests, Requests(laptop, "echo@store"):
            self.is_direct()
            self.is_direct("laptop")
            with self.assertRaisesRegex(JetwayError, "forbidden"):
                laptop.client().request("db", 1)
            self.hub_is_left_out(requests)
        self.assertEqual(requests.failures, [])
        self.succeeds(self.at("hub", "revoke", "app", "--file", self.file("hub")))
        until(lambda: [row["machineId"] for row in store.ask("neighbours")["direct"]] == ["laptop"])

    def test_a_protected_stream_needs_no_tunnel(self):
        app, _ = self.mesh()
        self.succeeds(self.apply(RULE))
        self.has_serial(1)
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.succeeds(self.at("store", "register", "db", f"tcp://127.0.0.1:{server.getsockname()[1]}"))
        until(lambda: app.ask("lookup", service="db")["instances"])
        with Requests(app, "echo@store"):
            self.is_direct()

        def answer():
            data = b""
            while not data:  # health checks send nothing
                with server.accept()[0] as connection, contextlib.suppress(ConnectionError):
                    connection.sendall((data := connection.recv(100)).upper())
        thread = threading.Thread(target=answer, daemon=True)
        thread.start()
        self.assertEqual(self.succeeds(self.at("app", "connect", "db", stdin="secret")), "SECRET")
        self.assertEqual([row for row in app.ask("streams")["streams"] if row["service"] == "router"], [])

    def test_pool_jobs_survive_the_restart_of_an_end_and_of_the_relay(self):
        app, store = self.mesh()
        worker = self.world.process("worker", BINARY, "serve", "render", "--echo", "--socket", store.socket)
        until(lambda: app.ways("render"))
        self.succeeds(self.at("store", "policy", "render", "pool"))
        with Requests(app, "render") as requests:
            for machine in "store", "hub":
                self.is_direct()
                self.stop(machine)
                self.start(machine)
                self.await_settled()
                self.is_direct()
                self.hub_is_left_out(requests)
        self.assertEqual(requests.failures, [])
        self.assertTrue(worker.alive())

    def test_the_number_of_links_has_a_bound(self):
        app, _ = self.mesh("laptop", store="limits: {direct_links: 1}\n")
        with Requests(app, "echo@store"):
            self.is_direct()
            with Requests(self.routers["laptop"], "echo@store") as requests:
                until(lambda: "limits.direct_links" in path(self.routers["laptop"], "store")["why"])
        self.assertEqual(requests.failures, [])

    def test_a_machine_that_relays_nothing_has_two_links_at_most_and_no_route_through_it(self):
        self.mesh()
        self.add("second", "third")
        app = self.routers["app"]

        def links():
            return [row["machineId"] for row in app.ask("neighbours")["neighbours"] if row["state"] == "up"]
        until(lambda: len(links()) == 2, what="a second link")
        for machine, router in self.routers.items():
            ways = router.ask("graph", all=True)["ways"]
            self.assertEqual([way for way in ways if way["neighbour"] == "app" != way["machineId"]], [], machine)
        self.is_whole_beside_hub()
        self.routers.pop("hub").kill()
        self.await_settled(20)
        self.assertLessEqual(len(links()), 2)
        plan = json.loads(self.at("app", "plan", "live", "--json").stdout)
        self.assertEqual(len(plan["machines"]), 4)


if __name__ == "__main__":
    unittest.main()
