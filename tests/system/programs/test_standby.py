"""A name follows the primary of a real PostgreSQL or Redis."""

import shutil
import signal
import time
import unittest

from tests.fixtures.harness import run_jetway
from tests.fixtures.meshes.square import POSTGRES, SLOW, Square, until

INTERVAL = SLOW  # seconds between two checks
AS_POSTGRES = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "env", "--chdir=/"]


class Servers(Square):
    by_name = True

    def register(self, machine, service, port, check):
        self.routers[machine].ask("register", service=service, address=f"tcp://127.0.0.1:{port}",
                                  check=f"{check} interval={INTERVAL}s")

    def await_health(self, service, **by_machine):
        def health():
            rows = self.routers["a"].ask("services")["services"]
            return {row["machineId"]: row["health"] for row in rows if row["name"] == service}
        until(lambda: health() == by_machine, 20, f"{service} with {by_machine}")

    def sql(self, machine, host, query):
        return self.run_at(machine, POSTGRES / "psql", "-h", host, "-U", "postgres", "-Atc", query).strip()

    def start_replica(self):
        """Starts it on machine b, which is nearer to the caller than the primary is. Returns its folder."""
        data = self.world.folder / "replica"
        data.mkdir(mode=0o700)
        shutil.chown(data, "postgres")
        self.run_at("c", *AS_POSTGRES, POSTGRES / "pg_basebackup", "-h", "127.0.0.1", "-D", data, "--no-sync",
                    "--write-recovery-conf", "--checkpoint=fast")
        # Machine b forwards the port 5201 to the service `speed`.
        self.register("c", "speed", 5432, "tcp")
        until(lambda: self.routers["b"].ask("lookup", service="speed")["instances"])
        self.world.process("replica", *self.net.inside("b"), *AS_POSTGRES, POSTGRES / "postgres", "-D", data,
                           "-k", data, "-h", "127.0.0.1", "-c", "fsync=off", "-c", "cluster_name=replica",
                           "-c", "primary_conninfo=host=127.0.0.1 port=5201")
        return data


class Standby(Servers):
    def test_new_connections_follow_a_replica_that_is_promoted_under_load(self):
        primary = self.serve_postgres()
        self.start()
        until(lambda: "ready" in (self.world.folder / "postgres/postmaster.pid").read_text())
        self.sql("c", "127.0.0.1", "create user jetway; create table writes (server text)")
        self.register("c", "db", 5432, "postgres")
        self.register("b", "db", 5432, f"postgres={self.start_replica()}")
        self.await_health("db", b="standby", c="up")

        script = self.world.write("write.sql", "insert into writes values (current_setting('cluster_name'))")
        pgbench = f"{POSTGRES}/pgbench -h db -U postgres -n --connect -c 2 --rate=50 --time=1 -f {script} postgres"
        load = self.world.process("load", *self.net.inside("a"), "sh", "-c",
                                  f"trap 'exit 0' TERM; while :; do {pgbench}; done")
        until(lambda: int(self.sql("b", "127.0.0.1", "select count(*) from writes")) > 20, 20, "replication",
              every=0.1)
        self.assertNotIn("error", load.text())

        primary.signal(signal.SIGINT)
        primary.wait()
        self.assertEqual(self.sql("b", "127.0.0.1", "select pg_promote()"), "t")
        promoted_at = time.monotonic()
        until(lambda: self.sql("b", "127.0.0.1", "select 1 from writes where server = 'replica' limit 1"), 20,
              "a write by name at the new primary", every=0.05)
        self.assertLess(time.monotonic() - promoted_at, 2 * INTERVAL)
        self.assertNotIn("read-only", load.text())
        load.signal(signal.SIGTERM)
        load.wait()

    def test_a_primary_behind_pgbouncer_and_two_primaries(self):
        if not shutil.which("pgbouncer"):
            self.skipTest("missing: pgbouncer")
        self.serve_postgres()
        self.start()
        until(lambda: "ready" in (self.world.folder / "postgres/postmaster.pid").read_text())
        self.sql("c", "127.0.0.1", "create user jetway")
        users = self.world.write("users", '"jetway" ""\n')
        settings = self.world.write("pgbouncer.ini", "[databases]\n*=host=127.0.0.1\n[pgbouncer]\nunix_socket_dir=\n"
                                    f"listen_addr=127.0.0.1\nauth_type=trust\nauth_file={users}\n")
        self.world.process("pgbouncer", *self.net.inside("c"), *AS_POSTGRES, "pgbouncer", settings).expected = (0, 1)
        self.register("c", "pooled", 6432, "postgres")
        self.await_health("pooled", c="up")

        self.register("c", "db", 5432, "postgres")
        self.register("b", "db", 5432, f"postgres={self.start_replica()}")
        self.await_health("db", b="standby", c="up")
        self.assertNotIn("primaries", run_jetway("doctor", socket=self.routers["a"].socket).stdout)
        self.sql("b", "127.0.0.1", "select pg_promote()")
        self.await_health("db", b="up", c="unhealthy")
        found = run_jetway("doctor", socket=self.routers["a"].socket).stdout
        self.assertEqual(found.count("db has several primaries"), 1, found)

    def test_a_primary_that_has_no_connection_for_the_check_stays_up(self):
        server = self.serve_postgres()
        self.start()
        until(lambda: "ready" in (self.world.folder / "postgres/postmaster.pid").read_text())
        self.sql("c", "127.0.0.1", "create user jetway")
        self.register("c", "db", 5432, "postgres unhealthy=1")
        until(lambda: "instance is primary" in self.routers["c"].text())
        self.sql("c", "127.0.0.1", "alter user jetway connection limit 0")
        until(lambda: server.text().count("too many connections") >= 2, 20, "two refused checks")
        self.assertEqual(self.sql("a", "db", "select 1"), "1")

    def test_a_demoted_redis_loses_its_connections(self):
        self.serve_redis()
        self.start()
        self.register("c", "cache", 6379, "redis on_demotion=close")
        until(lambda: "cmdstat_role" in self.run_at("c", "redis-cli", "info", "commandstats"))
        # Machine a may still have the `up` of the earlier check. Once it knows a later change, that is no longer so.
        self.register("c", "speed", 6379, "tcp")
        self.await_health("speed", c="up")
        self.await_health("cache", c="up")
        subscriber = self.world.process("subscriber", *self.net.inside("a"), "redis-cli", "-h", "cache",
                                        "subscribe", "news")
        subscriber.wanted, subscriber.expected = True, (1,)
        until(lambda: "news" in self.run_at("c", "redis-cli", "pubsub", "channels"))
        self.run_at("c", "redis-cli", "replicaof", "127.0.0.1", "9")
        self.await_health("cache", c="standby")
        subscriber.wait()
        self.run_at("c", "redis-cli", "replicaof", "no", "one")
        self.await_health("cache", c="up")
        self.assertEqual(self.run_at("a", "redis-cli", "-h", "cache", "set", "key", "value"), "OK\n")


if __name__ == "__main__":
    unittest.main()
