"""Attacks on what the routers tell each other about services: a user who attaches far too much, or without a pause, a
machine with very many services, and a neighbour that announces false catalogs of other machines."""

import contextlib
import itertools
import threading
import time
import unittest

import msgpack

from tests.fixtures.harness import Client, JetwayError, TestCase, free_addresses, plain, run_jetway, until
from tests.fixtures.peers import hostile
from tests.fixtures.peers.attacker import Attack, open_to_everybody
from tests.fixtures.peers.peers import Peer

SHARE = 2 << 20  # of the catalog, for the first user who asks


class Mesh(TestCase):
    """Machines in a line, each linked to the next."""

    def start(self, *machines, top=""):
        self.at = {machine: (host, ports[0]) for machine, (host, ports) in zip(machines, free_addresses(len(machines)))}
        lines = [top, "insecure: true", "trusted_users: [nobody]", "admin: {listen: []}", "machines:"]
        for number, (machine, (host, port)) in enumerate(self.at.items()):
            lines += [f"  {machine}:", f"    listen: \"{host}:{port}\"", "    terminals:"]
            for other in machines[max(number - 1, 0):number + 2]:
                if other != machine:
                    address = ", address: \"{}:{}\"".format(*self.at[other]) if other > machine else ""
                    lines.append(f"      - {{name: to-{other}, type: network{address}}}")
        file = self.world.write("deployment.yml", "\n".join(lines) + "\n")
        routers = self.world.routers(file, machines)
        for router in routers:
            open_to_everybody(router)
        until(lambda: all(row["state"] == "up" for router in routers for row in router.ask("neighbours")["neighbours"]),
              what="all links")
        return routers

    @staticmethod
    def known(router):
        """How many services the router knows."""
        return router.ask("status")["services"]

    @staticmethod
    def losses(router):
        """How often the router's links went down."""
        return sum(link["down"] for link in router.ask("statistics")["links"])


def greedy_services(first, count):
    """Each takes 32 KB of the catalog."""
    return [{"name": f"greedy-{first + i}", "capabilities": ["x" * 500] * 64} for i in range(count)]


def attach_too_much(socket):
    """Attaches 900 services with 64 long capabilities each, 28 MB in all, and keeps them."""
    client = Client(socket, timeout=30)
    for first in range(0, 900, 20):
        with contextlib.suppress(JetwayError):
            client.attach(*greedy_services(first, 20), timeout=30)
    client.attach("greedy-is-done", timeout=30)
    threading.Event().wait()


def attach_more(socket):
    """Returns why the router refuses more services."""
    with Client(socket, timeout=30) as client:
        try:
            client.attach(*greedy_services(1000, 20), timeout=30)
        except JetwayError as error:
            return str(error)
    return "it was accepted"


def attach_many(socket):
    """Attaches 12,000 services, which take 480 KB of the catalog. Returns their clients."""
    clients = [Client(socket, timeout=30) for _ in range(3)]
    for first, client in enumerate(clients):
        client.attach(*(f"many-{first}-{number}" for number in range(4000)), timeout=30)
    return clients


def attach_and_detach(socket):
    """Attaches and detaches one service without a pause. These changes travel as patches."""
    clients = attach_many(socket)
    while True:
        clients[0].attach("restless", timeout=30)
        clients[0].detach("restless", timeout=30)


def replace_long_services(socket):
    """Replaces 96 KB of services without a pause. That is too long for a patch, so whole catalogs travel."""
    clients = attach_many(socket)
    clients[0].attach(*greedy_services(0, 3), timeout=30)
    for first in itertools.count(0, 3):
        clients[0].attach(*greedy_services(first + 3, 3), timeout=30)
        clients[0].detach(*(service["name"] for service in greedy_services(first, 3)), timeout=30)


class Share(Mesh):
    def test_a_user_cannot_use_up_the_catalog(self):
        a, b = self.start("a", "b")
        with Attack(attach_too_much, a.socket):
            until(lambda: any(row["name"] == "greedy-is-done" for row in a.ask("services")["services"]), 120,
                  what="the end of the attack")
            self.world.serve(a, "honest")
            until(lambda: b.client().request("honest", 7).data == 7, what="a service that is attached afterwards")
            self.assertEqual(self.losses(b), 0)
            with Attack(attach_more, a.socket) as more:
                why = more.result()
            self.assertIn("forbidden", why)
            self.assertIn("catalog", why)
            self.assertLessEqual(a.ask("status")["catalog"]["attachedBytes"], SHARE + 1000)
            self.assertIn("services of user 65534 were refused", run_jetway("doctor", socket=a.socket).stdout)

    def test_a_hello_is_refused_as_well_and_more_connections_do_not_help(self):
        a, = self.start("a")
        services = greedy_services(0, 25)
        kept = [a.client(*services, timeout=30), a.client(*services, timeout=30)]
        with self.refuses("forbidden"):
            kept.append(a.client(*services, timeout=30))
        kept[0].close()
        until(lambda: a.client(*services, timeout=30), what="the room that a client gave back")


class Pace(Mesh):
    def test_a_user_who_changes_services_all_the_time_takes_a_small_share_of_a_link(self):
        self.assert_small_share(attach_and_detach, "sent", 10)

    def test_a_user_whose_changes_are_too_long_for_patches_takes_a_small_share_as_well(self):
        self.assert_small_share(replace_long_services, "bytesAnnounced", 3_000_000)

    def assert_small_share(self, attack, counter, growth):
        """Measures until a's gossip counter has grown by so much."""
        a, b = self.start("a", "b")
        with Attack(attack, a.socket):
            until(lambda: self.known(b) >= 12_000, 60, what="the attacker's services")
            began, before = time.monotonic(), a.ask("status")["gossip"]
            until(lambda: a.ask("status")["gossip"][counter] >= before[counter] + growth, 30, f"{growth} more {counter}")
            self.world.serve(a, "honest")
            until(lambda: b.client().request("honest", 7).data == 7, what="a service that is attached meanwhile")
            announced = a.ask("status")["gossip"]["bytesAnnounced"] - before["bytesAnnounced"]
            self.assertGreater(announced, 0)
            self.assertLess(announced, 1e6 * (time.monotonic() - began + 1))
        for router in (a, b):
            router.kill()  # with so many services, a clean end can take longer than a World waits


class Long(Mesh):
    def test_thirty_thousand_services_pass_a_queue_of_512_kib(self):
        # A slow test machine may be busy for long. Then the links must not end because of silence.
        a, b, c = self.start("a", "b", "c", top="limits: {queue: 512 KiB}\ngossip: {dead_after: 60s}")
        for client in range(10):
            a.client(*(f"service-{client}-{number}" for number in range(3000)), timeout=60)
        until(lambda: self.known(c) >= 30_000, 180, what="all services at the other end")
        self.assertEqual([self.losses(router) for router in (a, b, c)], [0, 0, 0])
        for router in (a, b, c):
            router.kill()  # with so many services, a clean end can take longer than a World waits


class Forged(Mesh):
    """A neighbour of a, over plain TCP, announces catalogs of b."""

    def setUp(self):
        super().setUp()
        self.a, self.b = self.start("a", "b")
        self.world.serve(self.b, "bank")
        self.asker = self.a.client()
        until(lambda: self.asker.request("bank", 1).data == 1, what="the bank")
        self.heard = {}  # the latest catalog of each machine
        self.liar = Peer(self.at["a"])
        self.addCleanup(self.liar.__exit__)
        self.liar.write(hostile.frame(plain.HELLO, msgpack.packb(hostile.router_hello("liar"))))
        self.addCleanup(self.liar.socket.shutdown, 2)  # ends the thread
        self.world.in_background(self.stay)

    def stay(self):
        for kind, body in self.liar.frames():
            if kind == plain.PING:
                self.liar.write(hostile.frame(plain.PONG, body))
            elif kind == plain.ANNOUNCE:
                for catalog in msgpack.unpackb(body).get("catalogs", []):
                    self.heard[catalog["machineId"]] = catalog

    def forge(self, incarnation, revision=1, services=()):
        catalog = {"machineId": "b", "incarnation": incarnation, "revision": revision, "release": "0.7.0", "services": services}
        self.liar.write(hostile.frame(plain.ANNOUNCE, msgpack.packb({
            "machineId": "liar", "incarnation": 1, "digest": bytes(8),
            "routes": [["liar", 1, 0, 0], ["b", 1, 9, 9]], "catalogs": [catalog]})))

    def test_an_incarnation_that_no_clock_gives_is_refused(self):
        for incarnation, revision in ((2**64 - 1, 1), (2**63, 1), (1, 2**64 - 1)):
            with self.subTest(incarnation=incarnation):
                before = self.a.ask("status")["gossip"]["refused"]
                self.forge(incarnation, revision)
                until(lambda: self.a.ask("status")["gossip"]["refused"] > before, what="the refusal")
                self.assertEqual(self.asker.request("bank", 2).data, 2)
        self.assertIn("announce-refused", self.a.text())
        self.assertIn("liar", run_jetway("doctor", socket=self.a.socket).stdout)

    def test_a_machine_overtakes_a_false_catalog_of_its_own(self):
        real = self.b.ask("status")["incarnation"]
        for ahead in (10, 10**6, 10**12):
            with self.subTest(ahead=ahead):
                said = self.b.text().count("catalog-restored")
                self.forge(real + ahead)
                until(lambda: self.b.text().count("catalog-restored") > said, what="the machine's answer")
                until(lambda: self.asker.request("bank", 3).data == 3, what="the bank")

    def test_a_machine_overtakes_a_false_catalog_that_has_its_own_numbers(self):
        until(lambda: "b" in self.heard, what="the true catalog")
        true = self.heard["b"]
        said = self.b.text().count("catalog-restored")
        self.forge(true["incarnation"], true["revision"], [{"name": f"false-{number}"} for number in range(20)])
        until(lambda: self.b.text().count("catalog-restored") > said, what="the machine's answer")
        until(lambda: self.asker.request("bank", 4).data == 4, what="the bank")


if __name__ == "__main__":
    unittest.main()
