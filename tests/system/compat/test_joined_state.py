"""What `init`, `invite`, `join`, `revoke` and the routers of 4a35586 have stored opens whole.

4a35586/joined has the folders of three machines. The release wrote them with its clock at noon of 1 January 2010, and
libfaketime sets the clock of today's program to two hours later. The keys protect nothing, and have expired.
"""

import datetime

from tests.system.compat.stored_mesh import StoredMesh
from tests.fixtures.harness import run_jetway, time_limit, until

CLOCK = datetime.datetime(2010, 1, 1, 14, tzinfo=datetime.timezone.utc)
POLICIES = [
    ("db", "policy", "least-conn split=v2:100 breaker=errors:3,interval:10s,eject:30s,max_ejected:50%", "laptop"),
    ("web", "policy", "random", "hub"),
]


@time_limit(180)
class JoinedState(StoredMesh):
    release, unix_seconds = "4a35586", CLOCK.timestamp()

    def decisions(self, router):
        rows = router.ask("decisions")["decisions"]
        return sorted((row["service"], row["kind"], row["value"], row["setAt"]) for row in rows)

    def test_the_deployment_files_are_valid_without_warnings(self):
        for machine in ("hub", "laptop"):
            self.assertNotIn("warning", self.succeeds(run_jetway("check", self.file(machine))))

    def test_a_member_has_its_decisions_and_revocations_without_the_issuer(self):
        for _ in range(2):  # the second start reads what today's router has saved
            laptop = self.start("laptop")
            expected = [
                *POLICIES,
                ("db", "registration", "tcp://127.0.0.1:1", "laptop"),
                ("old", "registration", "tcp://127.0.0.1:3", "laptop"),
                ("old", "drain", "tcp://127.0.0.1:3", "laptop"),
                ("web", "registration", "http://127.0.0.1:2", "laptop"),
                ("web", "unhealthy", "http://127.0.0.1:2", "laptop"),
            ]
            self.assertEqual(self.decisions(laptop), sorted(expected))
            self.assertEqual(self.revoked(laptop), ["lost"])
            db = laptop.ask("health", service="db", address="tcp://127.0.0.1:1", health="up")
            self.assertEqual((db["weight"], db["version"]), (3, "v2"))
            self.assertIn("interval=7s", db["check"])
            rows = laptop.ask("services")["services"]
            self.assertEqual([row["capabilities"] for row in rows if row["name"] == "db"], [["gpu", "ssd"]])
            self.stop("laptop")
        self.assertEqual(list(self.world.folder.rglob("*.damaged-*")), [])

    def test_the_issuer_has_its_decisions_and_admits_only_the_member_that_is_not_revoked(self):
        hub = self.start("hub")
        self.assertEqual(self.decisions(hub), [("", "drain", "the whole router", "hub"), *POLICIES])
        self.assertEqual(self.revoked(hub), ["lost"])
        lost = self.start("lost")
        until(lambda: "revoked" in lost.text() + hub.text().partition("router started")[2], 30, "the refusal")
        self.start("laptop")
        self.await_settled(30, without=["lost"])
        self.assertEqual(self.reached_by(lost), {"lost"})
        self.assertNotEqual(run_jetway("invite", "laptop", "--file", self.file("hub")).returncode, 0)

    def test_tokens_keep_their_name_their_uses_and_their_expiry(self):
        self.start("hub").ask("undrain", all=True)
        for token, machine, reason in (
            ("laptop", "laptop", "has been used"),
            ("late", "late", "has expired"),
            ("fleet", "other", "edge-*"),
        ):
            self.assertIn(reason, self.join_with(token, "refused", "--machine", machine).stderr)
        for machine in ("edge-1", "edge-2"):
            self.succeeds(self.join_with("fleet", machine, "--machine", machine))
            self.start(machine)
        self.assertIn("has been used", self.join_with("fleet", "edge-3", "--machine", "edge-3").stderr)
        self.start("laptop")
        self.await_settled(30)
