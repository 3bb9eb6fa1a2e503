"""The tools know the members of a joined mesh, also without its hub: docs/joining.md."""

import json
import signal
import time
import unittest

from tests.fixtures.harness import until
from tests.fixtures.meshes.applied_mesh import RULE, AppliedMesh


class Members(AppliedMesh):
    def findings(self, machine):
        done = self.at(machine, "doctor", "--json")
        return done.returncode, [(row["severity"], row["machineId"], row["what"])
                                 for row in json.loads(done.stdout)["findings"]]

    def states(self, machine):
        members = json.loads(self.at(machine, "members", "--json").stdout)["members"]
        return {row["machineId"]: row["state"] for row in members}

    def test_a_sleeping_laptop_is_a_note_and_a_lost_service_is_an_error(self):
        self.mesh_with_db("laptop")
        self.await_settled(fully_linked=True)  # `doctor` would report a handshake that the sleep cuts off
        laptop = self.routers.pop("laptop")
        laptop.signal(signal.SIGSTOP)
        self.addCleanup(laptop.signal, signal.SIGCONT)
        self.at("app", "doctor", "--timeout", "1s")  # its unanswered questions are no finding later
        self.await_settled(40)
        code, findings = self.findings("app")
        self.assertEqual((code, [finding[:2] for finding in findings if finding[1] == "laptop"]),
                         (0, [("note", "laptop")]), findings)
        self.stop("store")
        self.await_settled()
        code, findings = self.findings("app")
        self.assertEqual((code, findings[0][:2]), (1, ("error", "store")), findings)
        self.assertIn("These services went with it: db", findings[0][2])
        self.assertIn("store can't be reached", self.at("app", "explain", "db").stdout)

    def test_a_new_machine_learns_of_missing_members_and_keeps_them_until_they_are_revoked(self):
        self.mesh_with_db("stolen")
        self.stop("store", "stolen")
        self.add("late")
        self.succeeds(self.at("hub", "revoke", "stolen", "--file", self.file("hub")))
        until(lambda: self.states("late") == {"hub": "up", "app": "up", "late": "up", "store": "unreachable",
                                              "stolen": "revoked"})
        self.stop("hub", "app", "late")
        missing = self.start("late").ask("graph")["missing"]
        self.assertEqual({row["machineId"]: row["services"] for row in missing},
                         {"hub": [], "app": [], "store": ["db"]})

    def test_a_revoked_machine_that_meets_an_uninformed_member_has_not_joined_again(self):
        self.mesh_with_db("stolen")
        self.await_settled(fully_linked=True)
        self.have_stored_addresses("store", "app", "stolen")
        self.stop("app", "stolen")
        self.succeeds(self.at("hub", "revoke", "stolen", "--file", self.file("hub")))
        revocation, = until(lambda: self.routers["store"].ask("certificates")["revocations"])
        self.stop("hub", "store")
        until(lambda: time.time() > revocation["issuedUntilUnixMs"] / 1000 + 2)
        self.start("app")
        self.start("stolen")
        self.await_settled()
        self.start("store")
        for machine in ("app", "store"):
            until(lambda machine=machine: self.routers[machine].ask("graph")["revoked"] == ["stolen"])
            until(lambda machine=machine: self.states(machine)["stolen"] == "revoked")
        self.assertNotIn("stolen", [machine for _, machine, _ in self.findings("app")[1]])

    def test_all_restart_without_the_hub(self):
        self.mesh_with_db("laptop")
        members = ("store", "app", "laptop")
        self.is_whole_beside_hub()
        self.routers.pop("hub").kill()
        self.await_settled()
        self.have_stored_addresses(*members)
        for machine in members:
            self.routers.pop(machine).kill()
        for machine in members:
            self.start(machine)
        self.await_settled()

    def test_plan_and_prove_take_the_running_mesh(self):
        self.mesh_with_db()
        self.succeeds(self.apply(RULE))
        for arguments in (("live",), (), (self.file("app"),)):
            self.assertIn("3 machines", self.succeeds(self.at("app", "plan", *arguments)))
        done = self.at("app", "plan", "live", "--fail", "machine:store")
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("db", done.stdout)
        self.assertIn("0 loops", self.succeeds(self.at("app", "prove", "live", "--failures", "1")))


if __name__ == "__main__":
    unittest.main()
