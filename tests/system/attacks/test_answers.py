"""Envelopes whose answer goes where it does harm: to a router as a request, or to another service that answers it."""

import unittest

from tests.fixtures.harness import BINARY, SLOW, Client, JetwayError, TestCase, cut, run_jetway, until
from tests.fixtures.peers.attacker import Attack, open_to_everybody

DRAIN = {"request": "drain", "args": {"all": True}}


def drain_by_an_answer(socket):
    """Returns the codes of what the router refuses to a user without rights."""
    codes = []
    with Client(socket, timeout=5 * SLOW) as client:
        try:
            client.request("router@alpha", DRAIN)
        except JetwayError as error:
            codes.append(error.code)
        for router in ("router@alpha", "router"):
            client.send("mirror", DRAIN, reply_to=router)
        # `mirror` answers in order. So its other answers have been handled when this one comes.
        client.send("mirror", "last", id=1)
        while True:
            envelope = client.receive()
            if envelope.in_reply_to == 1:
                return codes
            codes.append(envelope.error["code"] if envelope.error else "no error")


class Answers(TestCase):
    def setUp(self):
        super().setUp()
        self.router, = self.world.routers(self.world.write("one.yml", "trusted_users: [nobody]\nmachines: {alpha: {}}\n"), ["alpha"])
        open_to_everybody(self.router)

    def mirrors(self, *names):
        for name in names:
            self.world.process(name, BINARY, "serve", name, "--echo", env={"JETWAY_SOCKET": str(self.router.socket)})
        until(lambda: all(self.router.ways(name) for name in names), what="the services")

    def test_nobody_drains_a_router_through_a_service_of_root(self):
        self.mirrors("mirror")
        with Attack(drain_by_an_answer, self.router.socket) as attack:
            codes = attack.result()
        self.assertEqual(self.router.ask("statistics")["state"], "running")
        self.assertEqual(codes, ["forbidden", "bad-envelope", "bad-envelope"])
        self.assertEqual(self.router.refused("bad-envelope"), 2)
        self.assertIn("`replyTo` can't be a router", run_jetway("doctor", socket=self.router.socket).stdout)

    def test_one_envelope_does_not_go_to_and_fro_for_ever(self):
        self.mirrors("one", "two")
        pairs = [("one", "two"), ("two", "two"), ("one", "echo"), ("echo", "two"), ("echo@alpha", "echo@alpha")]

        def attack():
            with Client(self.router.socket, timeout=5 * SLOW) as client:
                for destination, reply_to in pairs:
                    client.send(destination, "ball", reply_to=reply_to)
                client.ping()
        with Attack(attack) as started:
            started.result()
        asker = self.router.client()
        before = self.router.ask("status")["counters"]["received"]
        for number in range(200):  # each of them gives an endless pair time for many envelopes
            self.assertEqual(asker.request("one", number).data, number)
        # 200 requests and as many answers
        self.assertLess(self.router.ask("status")["counters"]["received"] - before, 500)

    def test_doctor_names_a_pair_of_foreign_services_that_answers_for_ever(self):
        def answer_everything(client, name):
            while True:
                envelope = client.receive(timeout=60)
                client.send(envelope.reply_to or envelope.source, envelope.data, source=f"{name}@alpha")
        clients = {name: Client(self.router.socket, [name], timeout=5 * SLOW) for name in ("ping", "pong")}
        for name, client in clients.items():
            self.world.stack.callback(cut, client)
            self.world.in_background(answer_everything, client, name)
        asker = self.router.client()
        for _ in range(100):
            asker.send("ping", "ball", reply_to="pong@alpha")
        until(lambda: "answer each other's answers" in run_jetway("doctor", socket=self.router.socket).stdout,
              60, "the finding")
        said = run_jetway("doctor", socket=self.router.socket).stdout
        self.assertIn("ping@alpha and pong@alpha answer each other's answers", said)
        self.assertGreater(self.router.ask("statistics")["envelopes"]["endless"], 0)


if __name__ == "__main__":
    unittest.main()
