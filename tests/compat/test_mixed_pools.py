"""Pools of programs and of servers, with routers of cf4f0be4 in each role. Their grants have no numbers."""

import concurrent.futures
import json
import signal
import sys
import urllib.request

from tests.fixtures import releases
from tests.fixtures.harness import BINARY, ROOT, free_address, until
from tests.fixtures.meshes.relayed_mesh import PATIENCE, Gate, RelayedMesh, RelayedTestCase

RELEASE = "cf4f0be4"
WORKERS = ("worker", "other")
SLOTS, JOBS = 2, 12


class MixedPools(RelayedTestCase):
    @classmethod
    def setUpClass(cls):
        releases.skip_unless_wanted(RELEASE)

    def start(self, *old):
        self.mesh = mesh = RelayedMesh(self.world, WORKERS, programs=dict.fromkeys(old, releases.program(RELEASE)))
        for pool in "work", "llm":
            mesh.output("relay", "policy", pool, "pool", "wait=10m")
        for machine in WORKERS:
            mesh.serve(machine, "work", "--jobs", SLOTS)
            address = free_address()
            server = self.world.process("model", sys.executable, "-B", ROOT / "tests/fixtures/programs/model_server.py",
                                        address, SLOTS)
            server.expected = (-signal.SIGTERM,)
            mesh.output(machine, "register", "llm", f"http://{address}", "--slots", SLOTS)
        for pool in "work", "llm":
            mesh.await_instances(pool, len(WORKERS))
            until(lambda pool=pool: all("name" in mesh.pool(machine, pool) for machine in mesh.machines), PATIENCE)
        self.address = free_address()
        forward = self.world.process("forward", BINARY, "forward", self.address, "llm",
                                     "--socket", mesh.socket("caller"))
        until(lambda: "listening" in forward.text())

    def ask_program(self, hold=0):
        self.assertEqual(self.mesh.output("caller", "request", "work", f"job {hold}", "--timeout", "1m").strip(), "job")

    def ask_server(self, hold="/"):
        body = json.dumps({"gate": str(hold)}).encode()
        with urllib.request.urlopen(f"http://{self.address}/", body, timeout=PATIENCE) as answer:
            self.assertIn(b"[DONE]", answer.read())

    def fills_each_slot(self, pool, ask, hold, release):
        def load():
            return [self.mesh.pool(one, pool)["busy"] for one in WORKERS], self.mesh.pool("caller", pool)["waiting"]
        for _ in range(2 * SLOTS):  # both machines grant a slot to a lone job, and one must get it back
            ask()
        with concurrent.futures.ThreadPoolExecutor(JOBS) as threads:
            jobs = [threads.submit(ask, hold) for _ in range(JOBS)]
            try:
                until(lambda: load() == ([SLOTS, SLOTS], JOBS - 2 * SLOTS), PATIENCE, f"full slots of {pool}", 0.05)
            finally:
                release()
        for job in jobs:
            job.result()
        until(lambda: load() == ([0, 0], 0), PATIENCE, f"free slots of {pool}", 0.05)

    def pools_work_with_old(self, *machines):
        self.start(*machines)
        gate, file = Gate(self.world), self.world.folder / "enough"
        self.fills_each_slot("work", self.ask_program, gate, gate.open)
        self.assertEqual(len(self.mesh.runs()), 2 * SLOTS + JOBS)
        self.fills_each_slot("llm", self.ask_server, file, file.touch)

    def test_an_old_router_calls(self):
        self.pools_work_with_old("caller")

    def test_an_old_router_relays(self):
        self.pools_work_with_old("relay")

    def test_an_old_router_works_beside_a_new_one(self):
        self.pools_work_with_old("worker")

    def test_only_old_routers_work(self):
        self.pools_work_with_old(*WORKERS)
