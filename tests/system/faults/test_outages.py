"""Power loss and forgetful NATs, with the real kernel and a real PostgreSQL: docs/correctness.md.

With JETWAY_LONG=1, the hub is off for ten minutes, of which three are quiet.
"""

import os
import pathlib
import re
import shutil
import time
import unittest

from tests.fixtures.harness import TestCase, run_jetway, time_limit, until
from tests.fixtures.meshes.sites import Requests, SiteMesh, path, why_no_sites

POSTGRES = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), default=None)
AS_POSTGRES = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "env", "--chdir=/"]
BUSY_SECONDS, QUIET_SECONDS = (210, 180) if os.environ.get("JETWAY_LONG") else (12, 0)


@unittest.skipIf(why_no_sites(), why_no_sites())
class Outages(TestCase):
    def setUp(self):
        super().setUp()
        self.mesh = SiteMesh(self.world)
        self.network = self.mesh.network

    def join_behind_nat(self, machine, *options, settings=""):
        self.network.site(f"{machine}-nat", "drop", delay=0.005)
        self.network.behind(machine, f"{machine}-nat")
        return self.mesh.join(machine, *options, settings=settings)

    def serve_postgres(self, machine):
        data = self.world.folder / "postgres"
        data.mkdir()
        self.world.folder.chmod(0o755)
        shutil.chown(data, "postgres")
        self.network.run(machine, *AS_POSTGRES, POSTGRES / "initdb", "-D", data, "--auth=trust", "--no-sync")
        server = self.world.process("postgres", *self.network.inside(machine), *AS_POSTGRES, POSTGRES / "postgres",
                                    "-D", data, "-k", data, "-h", "127.0.0.1", "-c", "fsync=off")
        until(lambda: "ready to accept" in server.text(), 30)
        self.mesh.output(machine, "register", "db", "tcp://127.0.0.1:5432")

    def by_name(self, program, *arguments):
        """The command for a PostgreSQL client at `app`, which asks that machine's router for the name."""
        resolver = self.world.write("resolv.conf", "nameserver 127.0.0.1\n")
        return [*self.network.inside("app"), "sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"', resolver,
                POSTGRES / program, "-h", "db.mesh.internal", "-U", "postgres", *arguments]

    def pgbench(self, name, script, *options):
        file = self.world.write(f"{name}.sql", script)
        process = self.world.process(name, *self.by_name("pgbench", "-n", "-f", file, *options, "postgres"))
        process.wanted = True
        return process

    def transactions_of(self, pgbench):
        pgbench.wait(BUSY_SECONDS + 30)
        self.assertNotRegex(pgbench.text(), "error|abort")
        return int(re.search(r"actually processed: (\d+)", pgbench.text())[1])

    @unittest.skipUnless(POSTGRES, "missing: postgresql")
    @time_limit(120 + 2 * BUSY_SECONDS + QUIET_SECONDS)
    def test_a_database_loses_no_transaction_while_the_hub_is_off(self):
        app = self.join_behind_nat("app", settings='names: {listen: "127.0.0.1:53", domain: mesh.internal}\n')
        self.needs_doors(app)
        store, laptop = self.join_behind_nat("store"), self.join_behind_nat("laptop")
        self.mesh.await_settled()
        self.serve_postgres("store")
        with Requests(app, "echo@store"), Requests(laptop, "echo@store"):
            until(lambda: path(app, "store")["state"] == path(laptop, "store")["state"] == "direct", 40, "direct links")
        self.network.run("app", *self.by_name("psql", "-c", "create table writes (n int)"))

        def begin_load(name):
            return [self.pgbench(f"{name}{len(how)}", "insert into writes values (1)", "--rate=5",
                                 f"--time={BUSY_SECONDS}", *how) for how in ([], ["--connect"])]
        load = begin_load("first")
        until(store.streams, what="a session")
        self.network.unplug("hub")
        self.mesh.routers["hub"].kill()
        written = sum(map(self.transactions_of, load))
        idle_session = self.pgbench("idle", f"\\sleep {QUIET_SECONDS} s\ninsert into writes values (1)", "-t", "1")
        written += self.transactions_of(idle_session)
        written += sum(map(self.transactions_of, begin_load("second")))
        self.assertEqual(int(self.network.run("app", *self.by_name("psql", "-Atc", "select count(*) from writes"))),
                         written)

        until(lambda: app.ask("status")["machines"] == 3, 30, "a mesh without the hub")
        self.world.serve(store, "late")
        self.assertEqual(until(lambda: app.client().request("late", "hello").data), "hello")
        self.assertIn("last path", self.mesh.output("app", "neighbours"))
        self.assertIn("2 links", self.mesh.output("app", "plan", "live"))

        self.mesh.start("hub")
        self.mesh.output("hub", "revoke", "laptop", "--file", self.mesh.file("hub"))
        self.assertEqual(laptop.client().request("late", "hello").data, "hello")
        self.network.unblock("hub")
        back_at = time.monotonic()
        until(lambda: path(store, "laptop")["state"] == "none", what="the end of the revoked machine's link")
        print(f"{written} transactions; the revoked machine was out after {time.monotonic() - back_at:.1f} s")

    def test_doctor_says_that_machines_which_relay_nothing_depend_on_the_hub(self):
        for machine in "app", "store":
            self.join_behind_nat(machine, "--no-relay")
        until(lambda: "only through this machine: (app) (store)" in self.mesh.output("hub", "doctor"), every=0.5)

    def test_a_large_message_crosses_a_link_that_drops_large_packets_and_doctor_names_it(self):
        device = self.join_behind_nat("device")
        self.mesh.await_settled()
        self.network.run("device-nat", "nft", "--file", "-", input="""table ip hole {
            chain arriving { type filter hook prerouting priority -300; iifname wan ip length > 1300 drop; }
        }""")
        self.assertEqual(device.client(timeout=30).request("echo@hub", "x" * 20_000).data, "x" * 20_000)
        until(lambda: "passes small packets only" in run_jetway("doctor", socket=device.socket).stdout, 20, every=0.5)

    def test_keepalives_find_a_connection_that_the_nat_has_forgotten(self):
        device = self.join_behind_nat("device", "--no-relay")
        self.mesh.await_settled()
        until(lambda: device.ask("neighbours")["neighbours"][0]["lastHeardMs"] > 12_000, 40,
              "a link that keepalives alone watch", every=0.2)
        self.network.forget_connections("device-nat")
        self.assertEqual(self.mesh.routers["hub"].client(timeout=20).request("echo@device", "hello").data, "hello")
        self.assertEqual(device.ask("neighbours")["neighbours"][0]["session"]["resumed"], 1)


if __name__ == "__main__":
    unittest.main()
