"""`jetway standby`: docs/production.md. faults/test_lost_issuer.py has the loss of the issuer under load."""

import base64
import hashlib
import subprocess

import msgpack

from tests.fixtures.harness import until
from tests.fixtures.meshes.standby_mesh import StandbyMesh


class Standby(StandbyMesh):
    def setUp(self):
        super().setUp()
        self.init()
        self.add("second")

    def has_key(self, machine):
        return bool(list(self.certs(machine).rglob("ca.key")))

    def test_it_needs_consent_and_gives_the_key_up_again(self):
        self.fails(self.on("hub", "standby", "second"), 6, "has not consented")
        self.fails(self.on("second", "standby", "--promote"), 6, "is no standby")
        self.appoint()
        self.assertTrue(self.has_key("second"))
        self.fails(self.on("second", "invite", "other"), 6, "only hub has the CA")
        self.fails(self.on("second", "standby", "--promote"), 6, "still answers")
        self.succeeds(self.apply("state_readers: []"))
        self.fails(self.on("second", "standby", "--promote"), 6, "still answers")
        self.fails(self.on("hub", "revoke", "second"), 6, "is the standby")
        self.succeeds(self.on("hub", "standby", "--remove"))
        until(lambda: not self.has_key("second"))

    def test_a_member_that_takes_itself_for_the_standby_gets_no_key(self):
        self.add("other")
        self.succeeds(self.on("other", "standby", "--accept"))
        self.appoint()
        # It trusts a second CA, with which it appoints itself.
        forger = self.world.folder / "forger" / "deployment.yml"
        address = self.free_address()
        self.succeeds(self.at("hub", "init", "--machine", "hub", "--address", address, "--listen", address,
                              "--file", forger))
        self.stop("other")
        with (self.certs("other") / "ca.pem").open("r+") as cas:
            own = cas.read()
            cas.seek(0)
            cas.write((self.certs("forger") / "ca.pem").read_text() + own)
        (self.certs("other") / "appointment").write_bytes(self.forged_appointment())
        self.start("other")
        until(lambda: "is not the standby" in self.certificate("other").get("problem", ""), 20)
        self.assertFalse(self.has_key("other"))

    def forged_appointment(self):
        key = subprocess.check_output(["openssl", "pkey", "-in", self.certs("other") / "other.key", "-pubout",
                                       "-outform", "DER"])
        fields = "jetway.issuer/1", 0, 9, "hub", "other", hashlib.sha256(key).hexdigest()[:32], 1000
        digits = b"".join(map(msgpack.packb, fields)).ljust(96, b"\xff").hex()
        statement = msgpack.packb(["jetway.revocation/1", "ca", 0, [digits[at:at + 64] for at in (0, 64, 128)]])
        signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.certs("forger") / "ca.key"],
                                            input=statement)
        return base64.b64encode(msgpack.packb([statement, signature]))

    def test_a_token_has_exactly_its_uses_across_an_outage(self):
        self.appoint()
        token, permanent = self.invite("gpu-*", "--ephemeral", "--uses", 4), self.invite("laptop")
        self.await_copy()
        self.stop("hub")
        self.assertEqual([self.join(f"a{n}", token).returncode == 0 for n in range(3)], [True, True, False])
        self.assertIn("only ephemeral", self.join("laptop", permanent).stderr)
        self.start("hub")
        self.await_settled()
        self.await_copy()
        self.assertEqual([self.join(f"b{n}", token).returncode == 0 for n in range(3)], [True, True, False])

    def test_cancelling_says_whether_the_standby_has_heard(self):
        self.appoint()
        first, second = (self.invite("gpu-*", "--ephemeral", "--uses", 4) for _ in range(2))
        self.fails(self.on("hub", "tokens", "--cancel", first, "--timeout", "30s"), 0, "has heard of it")
        self.stop("second")
        self.fails(self.on("hub", "tokens", "--cancel", second, "--timeout", "1s"), 7, "NOT heard")

    def policies(self):
        return {row["service"] for row in self.routers["second"].ask("decisions")["decisions"]}

    def test_revoking_a_former_issuer_clears_only_what_it_has_set_since_the_promotion(self):
        self.appoint()
        for service in "before", "after":
            self.serve("second", service)
        self.succeeds(self.at("hub", "policy", "before", "random"))
        until(lambda: self.policies() == {"before"})
        self.succeeds(self.on("second", "standby", "--promote", "--force"))
        self.succeeds(self.at("hub", "policy", "after", "random"))
        until(lambda: self.policies() == {"before", "after"})
        self.succeeds(self.on("second", "revoke", "hub"))
        self.assertEqual(self.policies(), {"before"})

    def test_a_promotion_keeps_the_policies_that_only_the_issuer_may_set(self):
        self.appoint()
        self.succeeds(self.apply("policy_authors: owners"))
        self.serve("second", "db")
        self.succeeds(self.at("hub", "policy", "db", "random", "timeout=3s"))
        self.succeeds(self.at("hub", "policy", "render", "pool"))
        until(lambda: self.policies() == {"db", "render"})
        self.stop("hub")
        self.assertIn("mesh.yml is applied here", self.succeeds(self.on("second", "standby", "--promote")))
        self.succeeds(self.on("second", "revoke", "hub"))
        self.assertEqual(self.policies(), {"db", "render"})
        self.assertIn("random timeout=3s", self.at("second", "decisions").stdout)

    def test_a_promotion_keeps_the_policy_of_a_service_without_instances(self):
        self.appoint()
        self.serve("hub", "db")
        self.succeeds(self.at("hub", "policy", "db", "random"))
        until(lambda: self.policies() == {"db"})
        self.stop("hub", "second")
        self.start("second")
        self.succeeds(self.on("second", "standby", "--promote"))
        self.succeeds(self.on("second", "revoke", "hub"))
        self.assertEqual(self.policies(), {"db"})

    def test_a_former_issuer_steps_down_and_can_become_the_standby(self):
        self.appoint()
        self.stop("hub")
        self.succeeds(self.on("second", "standby", "--promote"))
        self.stop("second")
        self.start("second")
        self.start("hub")
        until(lambda: not self.has_key("hub"), 20)
        self.fails(self.on("hub", "invite", "other"), 6, "only second has the CA")
        self.await_settled()
        self.appoint("second", "hub")

    def test_without_a_standby_doctor_says_when_the_first_worker_stops(self):
        self.enter(self.invite("gpu-*", "--ephemeral", "--lifetime", "71h"))
        self.is_whole_beside_hub()
        self.stop("hub")
        until(lambda: "first one's certificate expires in 2 d" in self.at("second", "doctor").stdout, 30, every=0.2)
