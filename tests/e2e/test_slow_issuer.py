"""Many machines join at once, while the issuer's disk is slow."""

import concurrent.futures
import json
import os
import subprocess
import unittest

from harness import run_jetway, time_limit
from joined_mesh import JoinedMesh
from test_durability import STRACE, needs_strace


@needs_strace
class SlowIssuer(JoinedMesh):
    def join_at_once(self, count: int) -> list[subprocess.CompletedProcess[str]]:
        """Each join takes the issuer 2 s, for four syncs."""
        self.init()
        token = self.invite("edge-*", "--uses", 100)
        self.stop("hub")
        slow_disk = [*STRACE, "--daemonize", "--follow-forks", "--seccomp-bpf", "--output=/dev/null", "--trace=fsync",
                     "--inject=fsync:delay_exit=500ms"]
        self.world.router(self.file("hub"), "hub", wrapper=slow_disk).ready()
        with concurrent.futures.ThreadPoolExecutor(count) as threads:
            return list(threads.map(lambda name: self.join(name, token, "--machine", name, timeout=90),
                                    (f"edge-{number}" for number in range(count))))

    @time_limit(120)
    def test_a_join_keeps_its_place_for_longer_than_a_silent_connection(self) -> None:
        for done in self.join_at_once(9):
            self.succeeds(done)

    @unittest.skipUnless(os.environ.get("JETWAY_LONG"), "only with JETWAY_LONG=1")
    def test_a_join_that_waits_too_long_is_refused_and_takes_no_use(self) -> None:
        refused = [done for done in self.join_at_once(30) if done.returncode != 0]
        self.assertIn(len(refused), range(1, 20))
        for done in refused:
            self.assertIn("too many machines are joining at once", done.stderr)
        token, = json.loads(self.succeeds(run_jetway("tokens", "--json", "--file", self.file("hub"))))["tokens"]
        self.assertEqual(token["usesLeft"], 70 + len(refused))


if __name__ == "__main__":
    unittest.main()
