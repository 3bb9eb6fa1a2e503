"""Conversations under /svc belong to whoever opened them, and nobody can use up the places of the others."""

import unittest

from tests.fixtures.ninep.raw9p import ORDWR, Client, Refused
from tests.fixtures.ninep.routers import OneRouter, run_jetway, until
from tests.fixtures.peers.attacker import Attack, open_to_everybody

MOST = 1024  # conversations of one user


def steal(path, number):
    """Tries to find and open another user's conversation. Returns what worked."""
    worked = []
    with Client.at(path) as client:
        if number in client.ls("/talk"):
            worked.append("listed")
        for name in ("data", "ctl", "status", "remote"):
            try:
                client.open(f"/talk/{number}/{name}", ORDWR if name in ("data", "ctl") else 0)
                worked.append(name)
            except Refused:
                pass
    return worked


def hoard(path):
    """Opens as many conversations as possible over two connections. Returns their number."""
    opened = 0
    with Client.at(path) as one, Client.at(path) as other:
        for client in (one, other):
            try:
                for _ in range(4 * MOST):
                    client.open("/talk/clone", ORDWR)
                    opened += 1
            except Refused:
                pass
    return opened


class Conversations(OneRouter):
    def setUp(self):
        super().setUp()
        open_to_everybody(self.router)
        self.unix.parent.chmod(0o755)
        self.world.serve(self.router, "talk", handler=lambda envelope: b"secret")
        self.own = self.client(unix=True)
        until(lambda: "talk" in self.own.ls("/"), 10, "the service")

    def open(self, client):
        control = client.open("/talk/clone", ORDWR)
        return client.pread(control).decode().strip()

    def test_another_user_does_not_read_the_answer(self):
        number = self.open(self.own)
        data = self.own.open(f"/talk/{number}/data", ORDWR)
        self.own.pwrite(data, b"what is it?")
        with Attack(steal, str(self.unix), number) as attack:
            self.assertEqual(attack.result(), [])
        self.assertEqual(self.own.pread(data), b"secret")

    def test_all_connections_of_a_user_share_conversations_and_those_over_tcp_do_not(self):
        number = self.open(self.own)
        again = self.client(unix=True)
        self.assertIn(number, again.ls("/talk"))
        data = again.open(f"/talk/{number}/data", ORDWR)
        again.pwrite(data, b"what is it?")
        self.assertEqual(again.pread(data), b"secret")
        self.assertEqual(steal((self.host, self.port), number), [])
        by_tcp = self.client()
        self.assertEqual(steal((self.host, self.port), self.open(by_tcp)), [])

    def test_one_user_does_not_take_the_places_of_others(self):
        with Attack(hoard, str(self.unix)) as attack:
            self.assertEqual(attack.result(60), MOST)
        self.open(self.own)
        said = run_jetway("doctor", socket=self.router.socket).stdout
        self.assertGreater(self.router.ask("statistics")["clientsDenied"]["9p"], 0)
        self.assertIn("user 65534 has too many conversations under /svc (at most 1024)", said)


if __name__ == "__main__":
    unittest.main()
