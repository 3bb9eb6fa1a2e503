"""Machines join and renew while the issuer's disk is slow."""

import collections
import concurrent.futures
import json
import os
import shutil
import unittest

from tests.system.e2e.configuration.test_durability import STRACE, needs_strace
from tests.fixtures.harness import run_jetway, time_limit, until
from tests.fixtures.meshes.access_mesh import logged
from tests.fixtures.meshes.applied_mesh import AppliedMesh

# A join then takes the issuer 2 s, for four syncs.
SLOW_DISK = [*STRACE, "--daemonize", "--follow-forks", "--seccomp-bpf", "--output=/dev/null", "--trace=fsync",
             "--inject=fsync:delay_exit=500ms"]


@needs_strace
class SlowIssuer(AppliedMesh):
    def setUp(self):
        super().setUp()
        self.addresses = collections.defaultdict(self.free_address)
        self.init()
        self.laptop, = self.add("laptop")
        self.token = self.invite("edge-*", "--uses", 100)
        self.stop("hub")
        self.hub = self.routers["hub"] = self.world.router(self.file("hub"), "hub", wrapper=SLOW_DISK).ready(30)

    def begin_joins(self, count):
        threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(count))
        names = (f"edge-{number}" for number in range(count))
        return [threads.submit(run_jetway, "join", self.token, "--machine", name, "--file", self.file(name),
                               "--listen", self.addresses[name], timeout=90) for name in names]

    def await_joined(self, count):
        until(lambda: len(logged(self.hub, "machine joined")) >= count, 60, f"{count} joins", every=0.1)

    def uses_left(self):
        tokens = json.loads(self.succeeds(run_jetway("tokens", "--json", "--file", self.file("hub"))))["tokens"]
        return sum(token["usesLeft"] for token in tokens)

    @time_limit(120)
    def test_joins_keep_their_places_while_a_command_and_a_renewal_pass(self):
        joins = self.begin_joins(10)
        self.await_joined(4)
        self.succeeds(self.at("hub", "roles", "laptop", "--add", "dev", "--file", self.file("hub")))
        for join in joins:
            self.succeeds(join.result())
        self.assertIn("still waiting for the issuer hub", "".join(join.result().stderr for join in joins))
        renewal, *_ = until(lambda: logged(self.laptop, "certificate renewed"))
        self.assertLess(renewal["time"], logged(self.hub, "machine joined")[-1]["time"])

    def test_joins_can_be_repeated_after_a_crash_of_the_issuer(self):
        joins = self.begin_joins(4)
        self.await_joined(1)
        self.hub.kill()
        self.assertRegex("".join(join.result().stderr for join in joins), "hub has not answered .* safe to try again")
        self.start("hub")
        for join in self.begin_joins(4):
            self.succeeds(join.result())
        self.assertEqual(self.uses_left(), 96)

    def test_a_reload_during_a_renewal_starts_the_next_one(self):
        new, certs = self.world.folder / "new-ca", self.certs("hub")
        self.succeeds(run_jetway("certs", self.file("hub"), "--out", new))
        before = (certs / "hub.pem").read_text()
        (certs / "ca.pem").write_text((certs / "ca.pem").read_text() + (new / "ca.pem").read_text())
        self.reload("hub")
        until(lambda: (certs / "hub.pem").read_text() != before, what="a renewal with the former CA's key")
        shutil.copy(new / "ca.key", certs)
        self.reload("hub")
        until(lambda: not all(row["formerCa"] for row in self.hub.ask("certificates")["issued"]), 30, "a renewal")

    @unittest.skipUnless(os.environ.get("JETWAY_LONG"), "only with JETWAY_LONG=1")
    def test_a_join_that_waits_too_long_is_refused_and_takes_no_use(self):
        refused = [join.result() for join in self.begin_joins(30) if join.result().returncode != 0]
        self.assertIn(len(refused), range(1, 20))
        for done in refused:
            self.assertIn("too many machines are joining at once", done.stderr)
        self.assertEqual(self.uses_left(), 70 + len(refused))


if __name__ == "__main__":
    unittest.main()
