"""Agents as the user `nobody` behind NAT, with a real PostgreSQL: docs/agent.md."""

import pathlib
import re
import shutil
import subprocess
import unittest

from tests.fixtures.harness import TestCase, until
from tests.fixtures.meshes.agent_sites import AgentSites
from tests.fixtures.meshes.sites import Requests, path, why_no_sites

POSTGRES = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), default=pathlib.Path("/missing"))
AS_POSTGRES = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "env", "--chdir=/"]


@unittest.skipIf(WHY_NOT := why_no_sites(), str(WHY_NOT))
class BehindNat(TestCase):
    def setUp(self) -> None:
        super().setUp()
        self.mesh = AgentSites(self.world, 'access:\n  db: {call: ["role:ci"], offer: ["role:store"]}\n')
        for host in "store", "runner":
            self.mesh.behind_nat(host, 0.005)

    def psql(self, role: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.mesh.agent("runner", role), "--forward", "15432=db", "--", POSTGRES / "psql",
                               "-h", "127.0.0.1", "-p", "15432", "-U", "postgres", "-XAtc", "select 6 * 7"],
                              capture_output=True, text=True, timeout=30, check=False)

    @unittest.skipUnless((POSTGRES / "initdb").exists(), "missing: postgresql")
    def test_psql_reaches_a_protected_database_only_with_the_role(self) -> None:
        data = self.world.folder / "postgres"
        data.mkdir()
        shutil.chown(data, "postgres")
        self.mesh.network.run("store", *AS_POSTGRES, POSTGRES / "initdb", "-D", data, "--auth=trust", "--no-sync")
        server = self.world.process("postgres", *self.mesh.network.inside("store"), *AS_POSTGRES,
                                    POSTGRES / "postgres", "-D", data, "-k", data, "-h", "127.0.0.1", "-F")
        until(lambda: "ready to accept" in server.text(), 30)
        self.world.process("sidecar", *self.mesh.agent("store", "store"), "--register", "db=tcp://127.0.0.1:5432")
        hub = self.mesh.routers["hub"]
        until(lambda: hub.ask("lookup", service="db")["instances"], 20)
        done = self.psql("ci")
        self.assertEqual((done.returncode, done.stdout), (0, "42\n"), done.stderr)
        done = self.psql("guest")
        self.assertEqual((done.returncode, done.stdout), (2, ""), done.stderr)
        self.assertRegex(done.stderr, "forbidden.*role:ci")

    def test_an_agent_without_an_open_port_gets_a_direct_link_through_two_nats(self) -> None:
        store = self.mesh.join("store", "--no-relay")
        agent = self.world.process("agent", *self.mesh.agent("runner", "ci"))
        name = until(lambda: re.search(r"connected as (\S+),", agent.text()), 20)[1]
        until(lambda: store.ask("status")["machines"] == 3)
        with Requests(store, f"echo@{name}") as requests:
            until(lambda: path(store, name)["state"] == "direct", 40, "a direct link", every=0.1)
        self.assertEqual(requests.failures, [])
        self.assertEqual(self.mesh.network.run("runner", "ss", "-Hltun"), "")


if __name__ == "__main__":
    unittest.main()
