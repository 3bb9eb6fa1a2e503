"""Debian's programs use servers that run on a machine which they can't see, at ports of their own machine and by name."""

import hashlib
import json
import os
import re
import subprocess
import unittest

from tests.fixtures.meshes.square import BINARY, LONG, Square, time_limit, until

MIB = 1 << 20
SIZE = (1024 if LONG else 64) * MIB


def random_file(path, size):
    """Writes random bytes. Returns their SHA-256."""
    found = hashlib.sha256()
    with open(path, "wb") as file:
        for _ in range(size // MIB):
            piece = os.urandom(MIB)
            found.update(piece)
            file.write(piece)
    return found.hexdigest()


def checksum(path):
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@time_limit(120)
class Programs(Square):
    def test_psql_and_pgbench(self):
        self.serve_postgres()
        self.start()
        pg = ["-h", self.host("db"), "-U", "postgres"]
        self.assertEqual(self.run_at("a", "psql", *pg, "-Atc", "SELECT length(repeat('x', 5000000)), 6 * 7"), "5000000|42\n")
        self.run_at("a", "pgbench", *pg, "--initialize", "--quiet", "postgres")
        said = self.run_at("a", "pgbench", *pg, "--client=10", "--transactions=100", "postgres")
        self.assertIn("transactions actually processed: 1000/1000", said)
        self.assertIn("failed transactions: 0", said)

    def test_psql_through_jetway_forward(self):
        self.serve_postgres()
        self.start()
        forward = self.world.process("forward", *self.net.inside("a"), BINARY, "forward", "15432", "db",
                                     "--socket", self.routers["a"].socket)
        until(lambda: "127.0.0.1:15432" in forward.text(), what="the place where it listens")
        self.assertEqual(self.run_at("a", "psql", "-h", "127.0.0.1", "-p", "15432", "-U", "postgres", "-Atc", "SELECT 6 * 7"),
                         "42\n")

    def test_redis_benchmark(self):
        self.serve_redis()
        self.start()
        said = self.run_at("a", "redis-benchmark", "-h", self.host("cache"), "-t", "ping_mbulk,set,get,lrange_600", "-n", "5000", "--csv")
        rates = re.findall(r'^"([A-Z_]+).*?","([\d.]+)"', said, re.MULTILINE)
        self.assertEqual([name for name, _ in rates], ["PING_MBULK", "SET", "GET", "LPUSH", "LRANGE_"], said)

    def test_curl_and_nginx(self):
        folder = self.world.folder / "web"
        folder.mkdir()
        expected = random_file(folder / "large", 64 * MIB)
        for number in range(50):
            (folder / f"small-{number}").write_text(f"file {number}\n")
        self.serve_nginx(folder)
        self.start()
        fetched = self.world.folder / "fetched"
        self.run_at("a", "curl", "--silent", "--fail", "--output", fetched, f"http://{self.host('web')}/large")
        self.assertEqual(checksum(fetched), expected)
        self.run_at("a", "curl", "--silent", "--fail", "--parallel", "--output", f"{fetched}-#1",
                    f"http://{self.host('web')}/small-[0-49]")
        self.assertEqual([(self.world.folder / f"fetched-{number}").read_text() for number in range(50)],
                         [f"file {number}\n" for number in range(50)])

    def test_ssh_and_scp(self):
        self.serve_ssh()
        self.start()
        self.assertEqual(self.run_at("a", "ssh", *self.ssh, "ssh", "echo hello"), "hello\n")
        original, copied, back = (self.world.folder / name for name in ("original", "copied", "back"))
        expected = random_file(original, SIZE)
        self.run_at("a", "scp", *self.ssh, original, f"ssh:{copied}", deadline=300)
        self.assertEqual(checksum(copied), expected)
        self.run_at("a", "scp", *self.ssh, f"ssh:{copied}", back, deadline=300)
        self.assertEqual(checksum(back), expected)

    def test_git_clone(self):
        made, cloned = self.world.folder / "made", self.world.folder / "cloned"
        git = ["git", "-C", made, "-c", "user.name=a", "-c", "user.email=a@example.org"]
        subprocess.run(["git", "init", "--quiet", made], check=True)
        expected = random_file(made / "large", 16 * MIB)
        subprocess.run([*git, "add", "large"], check=True)
        subprocess.run([*git, "commit", "--quiet", "--message", "A large file"], check=True)
        self.serve_git(self.world.folder)
        self.start()
        self.run_at("a", "git", "clone", "--quiet", f"git://{self.host('git')}/made", cloned)
        self.assertEqual(checksum(cloned / "large"), expected)

    def test_iperf3(self):
        server = self.serve_iperf()
        self.start()
        for options in ([], ["--reverse"], ["--parallel=8"]):
            # The server refuses clients until it has finished a test and listens again.
            until(lambda: "Server listening" in server.text().rpartition("Accepted connection")[2], what="iperf3")
            said = json.loads(self.run_at("a", "iperf3", "--client", self.host("speed"), "--time=1", "--json", *options))
            self.assertIsNone(said.get("error"), options)
            self.assertGreater(said["end"]["sum_received"]["bytes"], MIB, options)


class ByName(Programs):
    by_name = True
    test_psql_through_jetway_forward = None  # it opens a port of its own


if __name__ == "__main__":
    unittest.main()
