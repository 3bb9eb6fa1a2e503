"""Meshes without a CA stay apart when a machine moves between them: docs/networks.md."""

import json
import unittest

from tests.fixtures.harness import TestCase, free_addresses, until

NAMES = ("stage-hub", "stage-a", "prod-hub", "box")


class Moves(TestCase):
    in_joined_mode = False  # a joined mesh has a CA

    def setUp(self):
        super().setUp()
        self.addresses = dict(zip(NAMES, (f"{host}:{port}" for host, (port,) in free_addresses(4)), strict=True))
        self.routers = {}
        for name in "stage-hub", "stage-a", "box":
            self.start(name, "stage-hub")
        self.start("prod-hub", "prod-hub")
        for name in "stage-hub", "stage-a":
            until(lambda at=name: "box" in self.neighbours(at), 20, f"the link from {name} to box")

    def start(self, name, seed):
        file = self.world.write(f"{name}.json", json.dumps({
            "insecure": True, "seeds": [self.addresses[seed]],
            "machines": {"*": {"listen": self.addresses[name], "state": str(self.world.folder / f"{name}-state")}}}))
        self.routers[name] = self.world.router(file, name).ready()

    def neighbours(self, name):
        return [row["machineId"] for row in self.routers[name].ask("neighbours")["neighbours"] if row["state"] == "up"]

    def reached(self, name):
        return {row["machineId"] for row in self.routers[name].ask("graph")["machines"] if row["reachable"]}

    def test_former_neighbours_refuse_a_machine_with_other_seeds(self):
        members = self.world.folder / "box-state/box.members.json"
        until(lambda: "addresses" in members.read_text(), 20, "stored addresses")
        self.routers["box"].kill()
        self.start("box", "prod-hub")
        until(lambda: any("belongs to another mesh" in self.routers[name].text() for name in ("stage-hub", "stage-a")),
              20, "a refusal")
        until(lambda: self.reached("prod-hub") == {"prod-hub", "box"}, 20, "a mesh of two")
        self.assertEqual(self.neighbours("box"), ["prod-hub"])

    def test_the_replacement_of_a_lost_seed_is_no_move(self):
        self.routers["stage-hub"].end()
        until(lambda: self.reached("stage-a") == {"stage-a", "box"}, 30, "a mesh without its seed")
        self.routers["box"].end()
        self.start("box", "box")
        until(lambda: self.neighbours("box") == ["stage-a"], 30, "the link")

    def test_another_seed_of_the_same_mesh_is_no_move(self):
        self.routers["box"].kill()
        self.start("box", "stage-a")
        until(lambda: {"stage-hub", "stage-a"} == set(self.neighbours("box")), 30, "both links")


if __name__ == "__main__":
    unittest.main()
