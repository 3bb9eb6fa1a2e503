"""Revocations expire: docs/joining.md."""

import json
import re
import unittest

from tests.system.e2e.membership.test_setup import FAKETIME
from tests.fixtures.harness import SANITIZED, ask_json, run_jetway, time_limit, until
from tests.fixtures.meshes.joined_mesh import JoinedMesh

DAY_MS = 86_400_000


class RevokingMesh(JoinedMesh):
    def revoke(self, name, *options):
        self.succeeds(
            run_jetway("revoke", name, "--file", self.file("hub"), *options, socket=self.routers["hub"].socket))

    def days_revoked(self, name, *options):
        """Revokes the name. Returns for how many days that lasts, or None if it never expires."""
        self.revoke(name, *options)
        row = next(row for row in self.routers["hub"].ask("certificates")["revocations"] if row["machineId"] == name)
        return (row["expiresUnixMs"] - row["issuedUntilUnixMs"]) / DAY_MS if row["expiresUnixMs"] else None

    def set_lifetime(self, lifetime):
        self.file("hub").write_text(re.sub(r"lifetime: .*", f"lifetime: {lifetime}", self.file("hub").read_text()))
        self.reload("hub")

    def join_and_revoke(self, name):
        self.succeeds(self.join(name, self.invite(name)))
        self.revoke(name)

    def count(self, machine):
        return self.routers[machine].ask("status")["revocations"]

    def assert_nobody_lacks_any(self):
        for verb in ("doctor", "members"):
            self.assertNotIn("lacks", run_jetway(verb, socket=self.routers["hub"].socket).stdout)


class Expiry(RevokingMesh):
    def stored(self, path):
        return {row["machine"] for row in json.loads((self.world.folder / path).read_text())["revocations"]}

    @time_limit(120)
    def test_it_leaves_every_router_and_file(self):
        self.init("--lifetime", "100d")
        self.add("one", "asleep")
        self.set_lifetime("5s")
        self.assertIsNone(self.days_revoked("unknown", "--force"))
        self.join_and_revoke("job")
        self.stop("asleep", "hub")
        self.start("hub")
        until(lambda: self.count("hub") == 1, 60, "the expiry")
        self.start("asleep")
        paths = ["hub/state/certs/revocations.json", *(f"{one}/state/{one}.revocations.json" for one in self.routers)]
        until(lambda: all(self.stored(path) == {"unknown", "ca"} for path in paths), 30, "pruned files")
        self.assert_nobody_lacks_any()
        members = ask_json("members", socket=self.routers["hub"].socket)["members"]
        self.assertEqual({row["machineId"] for row in members}, {"hub", "one", "asleep", "unknown"})

    def test_it_outlasts_a_certificate_that_a_shorter_one_has_replaced(self):
        hub = self.init("--lifetime", "100d")
        self.add("laptop", "other")
        self.set_lifetime("1h")
        self.succeeds(run_jetway("roles", "laptop", "--add", "ci", "--file", self.file("hub"), socket=hub.socket))
        until(lambda: self.routers["laptop"].ask("status")["certificate"]["expiresInMs"] < DAY_MS, 30, "a renewal")
        self.assertGreater(self.days_revoked("laptop"), 100)
        self.assertIsNone(self.days_revoked("other", "--forever"))

    def test_an_ephemeral_member_is_revoked_for_as_long_as_it_could_return(self):
        hub = self.init()
        self.succeeds(self.join("worker", self.invite("w-*", "--ephemeral")))
        name = next(self.certs("worker").glob("w-*.pem")).stem
        self.file("worker").parent.rename(self.file(name).parent)
        self.start(name)
        self.await_settled()
        self.assertTrue(8 < self.days_revoked(name) < 10)
        until(lambda: self.reached_by(hub) == {"hub"})

    @unittest.skipIf(SANITIZED, "the sanitizers allow no preloaded library")
    @unittest.skipUnless(FAKETIME.exists(), "missing: libfaketime")
    def test_an_issuer_whose_clock_is_ahead_keeps_it(self):
        self.init("--lifetime", "100d")
        self.join_and_revoke("stolen")
        self.set_lifetime("5s")
        self.join_and_revoke("job")
        self.stop("hub")
        ahead = {"LD_PRELOAD": str(FAKETIME), "FAKETIME": "+3y", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
        hub = self.world.router(self.file("hub"), "hub", env=ahead).ready()
        until(lambda: hub.ask("status")["revocationHorizonUnixMs"], 40, "a horizon")
        self.assertEqual([row["machineId"] for row in hub.ask("certificates")["revocations"]], ["stolen"])


if __name__ == "__main__":
    unittest.main()
