"""Operations while a large job or its answer crosses the slow line of a worker: docs/jobs.md."""

import concurrent.futures
import signal
import unittest

from tests.fixtures.harness import BINARY, TestCase, until
from tests.fixtures.meshes.agent_sites import AgentSites
from tests.fixtures.meshes.sites import why_no_sites

from jetway.blocking import Client

POOL = "services: [{name: render, policy: pool, wait: 1m}]\n"
SIZE = 5_000_000  # 8 s on the line
LARGE_ANSWER = f"head -c {SIZE} /dev/zero"


@unittest.skipIf(WHY_NOT := why_no_sites(), str(WHY_NOT))
class SlowLine(TestCase):
    def setUp(self):
        super().setUp()
        self.mesh = AgentSites(self.world, POOL)
        self.mesh.behind_nat("worker", 0.04)
        for device in ("wan", "lan"):
            self.mesh.network.run("worker-nat", "tc", "qdisc", "replace", "dev", device, "root", "tbf",
                                  "rate", "5mbit", "burst", "32k", "latency", "100ms")

    def serve(self, machine, command):
        self.world.process("serve", BINARY, "serve", "render", "--exec", command, "--socket", self.mesh.socket(machine))

    def begin_transfer(self, job):
        threads = self.world.stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        caller = self.world.stack.enter_context(Client(str(self.mesh.socket("hub")), timeout=60))
        answer = threads.submit(lambda: caller.request("render", job).data)
        until(lambda: self.mesh.network.bytes_of("worker-nat") > SIZE / 10, 30, "the transfer", every=0.1)
        return answer

    def protect(self):
        rules = self.world.write("mesh.yml", POOL + "access: {render: {call: [hub]}}\n")
        self.mesh.output("hub", "apply", rules, "--file", self.mesh.file("hub"))

    def test_a_drain_waits_for_a_job_on_its_way(self):
        router = self.mesh.join("worker", "--no-relay")
        self.serve("worker", "wc -c")
        answer = self.begin_transfer(bytes(SIZE))
        self.serve("hub", "wc -c")
        self.mesh.output("worker", "drain", "--all")
        router.kill()
        self.assertEqual(int(answer.result()), SIZE)

    def test_an_agent_delivers_its_answer_after_sigterm(self):
        command = self.mesh.agent("worker", "gpu")
        agent = self.world.process("agent", *command, "--", command[-2], "serve", "render", "--exec", LARGE_ANSWER)
        answer = self.begin_transfer(b"")
        agent.signal(signal.SIGTERM)
        self.assertEqual(len(answer.result()), SIZE)
        self.assertEqual(agent.wait(30), 0)

    def test_a_job_survives_the_first_access_rule(self):
        self.mesh.join("worker", "--no-relay")
        self.serve("worker", "wc -c")
        answer = self.begin_transfer(bytes(SIZE))
        self.protect()
        self.assertEqual(int(answer.result()), SIZE)

    def test_an_answer_survives_the_first_access_rule(self):
        self.mesh.join("worker", "--no-relay")
        self.serve("worker", LARGE_ANSWER)
        answer = self.begin_transfer(b"")
        self.protect()
        self.assertEqual(len(answer.result()), SIZE)


if __name__ == "__main__":
    unittest.main()
