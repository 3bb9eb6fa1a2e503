"""The issuer is revoked, damaged, restored from a backup, or starts again with a new CA: docs/production.md."""

import shutil

from tests.fixtures.harness import run_jetway, until
from tests.fixtures.meshes.standby_mesh import StandbyMesh


class StandbyFaults(StandbyMesh):
    def setUp(self):
        super().setUp()
        self.init()
        self.add("second")
        self.appoint()

    def test_a_revoked_issuer_learns_of_it_and_remembers_it(self):
        token = self.invite("laptop")
        self.stop("hub")
        self.succeeds(self.on("second", "standby", "--promote"))
        self.succeeds(self.on("second", "revoke", "hub"))
        self.start("hub")
        until(lambda: not self.certificate("hub")["issuing"], 60)
        self.stop("second", "hub")
        self.start("hub")
        self.assertNotEqual(self.join("laptop", token).returncode, 0)
        self.assertIn("revoked", self.on("hub", "invite", "other").stderr)
        self.assertIn("this machine is revoked", self.on("hub", "standby").stderr)

    def test_a_revoked_standby_stops_issuing(self):
        token = self.invite("gpu-*", "--ephemeral", "--uses", 4)
        self.await_copy()
        until(lambda: self.certificate("second")["issuing"], 60)
        self.stop("second")  # so it misses the end of its role
        self.succeeds(self.on("hub", "standby", "--remove"))
        self.succeeds(self.on("hub", "revoke", "second"))
        self.start("second")
        until(lambda: "revoked" in self.certificate("second").get("problem", ""), 60)
        self.assertFalse(self.certificate("second")["issuing"])
        self.assertFalse((self.certs("second") / "standby" / "ca.key").exists())
        self.stop("hub")
        self.assertNotEqual(self.join("worker", token).returncode, 0)

    def test_the_standby_admits_while_the_issuers_key_is_damaged(self):
        token = self.invite("gpu-*", "--ephemeral", "--uses", 4)
        self.await_copy()
        (self.certs("hub") / "ca.key").write_text("damaged")
        until(lambda: "ca.key" in self.certificate("second").get("problem", ""), 30)
        self.assertIn("ca.key", self.certificate("hub")["problem"])
        self.succeeds(self.join("worker", token))

    def test_a_restored_issuer_takes_back_what_is_newer(self):
        cancelled, used = self.invite("old-*", "--uses", 3), self.invite("app-*", "--uses", 3)
        self.await_copy()
        backup = shutil.copytree(self.certs("hub"), self.world.folder / "backup")
        fleet = self.invite("gpu-*", "--ephemeral", "--uses", 10)
        self.invite("laptop")
        self.succeeds(self.join("worker", fleet))
        self.succeeds(self.join("app-1", used, "--machine", "app-1"))
        self.succeeds(self.on("hub", "roles", "second", "--add", "db", "--timeout", "30s"))
        self.succeeds(self.on("hub", "tokens", "--cancel", cancelled, "--timeout", "30s"))
        self.stop("hub")
        shutil.rmtree(self.certs("hub"))
        backup.rename(self.certs("hub"))
        self.start("hub")
        self.await_settled(30)
        self.await_copy()
        tokens = self.tokens()
        self.assertEqual([tokens[name]["state"] for name in ("old-*", "laptop")], ["cancelled", "restored"])
        self.assertEqual([tokens[name]["usesLeft"] for name in ("app-*", "gpu-*")], [2, 9])
        self.assertIn("the mesh has a machine app-1", self.on("hub", "invite", "app-1").stderr)
        self.assertIn("db", self.succeeds(self.on("hub", "roles", "second")))
        # A file that the issuer deletes on purpose doesn't come back.
        (self.certs("hub") / "app-1.pem").unlink()
        self.await_copy()
        self.assertFalse((self.certs("second") / "standby" / "app-1.pem").exists())

    def test_a_new_ca_gets_a_standby_and_none_of_the_old_tokens(self):
        self.invite("old-*", "--ephemeral", "--uses", 4)
        self.await_copy()
        self.stop("second", "hub")
        shutil.rmtree(self.certs("hub"))
        self.file("hub").unlink()
        self.succeeds(run_jetway("init", "--file", self.file("hub"), "--machine", "hub", "--address", self.hub_address,
                                 "--listen", self.hub_address))
        self.start("hub")
        self.succeeds(run_jetway("join", self.invite("second"), "--file", self.file("second")))
        self.start("second")
        self.add("third")
        self.appoint()
        self.assertNotIn("old-*", self.tokens())
        self.succeeds(self.on("hub", "standby", "--remove"))
        self.appoint(standby="third")
        until(lambda: "lacks" not in self.at("hub", "doctor").stdout + self.at("hub", "members").stdout, 30)

    def test_a_lock_out_that_would_hit_the_standby_only_cancels_the_token(self):
        before = self.tokens()
        self.fails(self.on("hub", "tokens", "--cancel", before["second"]["id"], "--lock-out"), 6, "is the standby")
        self.assertNotEqual(self.tokens().get("second"), before["second"])
        self.await_copy()

    def test_members_know_that_a_withdrawn_standby_renews_nothing(self):
        self.add("app")
        self.is_whole_beside_hub()
        self.stop("hub")
        self.succeeds(self.on("second", "standby", "--remove"))
        until(lambda: not self.certificate("app")["canRenew"], 30)
        self.succeeds(self.on("second", "standby", "--accept"))
        self.start("hub")
        until(lambda: self.certificate("second")["issuing"], 60)
        self.stop("hub")
        until(lambda: "hub" not in self.reached_by(self.routers["app"]) and self.certificate("app")["canRenew"], 30)
