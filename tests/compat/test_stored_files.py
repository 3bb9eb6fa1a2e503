"""The files that 0.3.0 has stored open whole. store.py shows the commands that have written them."""

import json

from tests.compat.store import FIRST_RULES, RULES
from tests.compat.stored_mesh import HERE, StoredMesh
from tests.fixtures.harness import BINARY, run_jetway, time_limit, until

DAY_MS = 86_400_000


@time_limit(180)
class OfFaf240de(StoredMesh):
    release = "faf240de"
    unix_seconds = int((HERE / release / "joined/stopped-at").read_text())

    def tearDown(self):
        self.assertEqual(list(self.world.folder.rglob("*.damaged-*")), [])

    def test_a_member_has_rules_members_revocations_and_decisions_without_the_issuer(self):
        self.assertNotIn("warning", self.succeeds(run_jetway("check", self.file("laptop"))))
        for _ in range(2):  # the second start reads what today's router has saved
            laptop = self.start("laptop")
            self.assertEqual(self.succeeds(self.at("laptop", "config", "--yaml")), RULES)
            members = json.loads(self.at("laptop", "members", "--json").stdout)["members"]
            self.assertEqual({row["machineId"] for row in members}, {"hub", "laptop", "lost"})
            (revocation,) = [row for row in laptop.ask("certificates")["revocations"] if row["machineId"] == "lost"]
            self.assertGreater(revocation["expiresUnixMs"], self.unix_seconds * 1000 + 100 * DAY_MS)
            self.assertCountEqual([row["value"] for row in laptop.ask("decisions")["decisions"]],
                                  ["tcp://127.0.0.1:1", "random outage_timeout=15m domain=db.internal"])
            self.stop("laptop")

    def test_roles_and_revocations_hold_and_the_issuer_can_roll_back(self):
        self.start("hub")
        lost = self.start("lost")
        until(lambda: "revoked" in lost.text(), 30, "the refusal")
        self.start("laptop")
        self.await_settled(30, without=["lost"])
        self.assertRegex(self.succeeds(self.at_issuer("roles", "laptop")), r"\bci\b")
        self.world.serve(self.routers["laptop"], "db")
        until(lambda: self.routers["hub"].ask("lookup", service="db")["instances"], what="db")
        self.assertEqual(self.call("laptop", "db"), "hello")
        with self.refuses("forbidden"):
            self.call("hub", "db")
        self.succeeds(self.at_issuer("apply", "--rollback", "--yes"))
        self.assertEqual(self.succeeds(self.at("laptop", "config", "--yaml")), FIRST_RULES)

    def test_a_domain_stays_reserved_while_its_service_is_away(self):
        (self.file("hub").parent / "state/hub.decisions.json").unlink()  # the policy there names the domain, too
        hub = self.start("hub")
        hub.ask("register", service="other", address="tcp://127.0.0.1:2")
        hub.ask("policy", service="other", policy="domain=db.internal")
        until(lambda: [text for text in hub.ask("status")["warnings"] if "db.internal" in text], what="the clash")

    def test_a_fleet_token_keeps_its_role_and_its_uses(self):
        self.start("hub")
        self.assertEqual(self.tokens()["gpu-*"]["usesLeft"], 2)
        name = self.enter((self.world.folder / "fleet.token").read_text())
        self.assertLessEqual({"role:gpu", "ephemeral"}, set(self.claims(name)))

    def test_the_agent_is_the_same_member_and_runs_the_kept_job(self):
        results = self.start("hub").client("results", timeout=30)
        (key,) = (self.world.folder / "rented").rglob("gpu-*.key")
        self.world.process("agent", BINARY, "agent", "--token-file", self.world.folder / "fleet.token",
                           "--state", self.world.folder / "rented", "--", BINARY, "serve", "render", "--echo")
        answer = results.receive(timeout=30)
        self.assertEqual((answer.data, answer.in_reply_to, answer.source), ("kept job", 7, f"render@{key.stem}"))
        self.assertEqual(self.tokens()["gpu-*"]["usesLeft"], 2)
