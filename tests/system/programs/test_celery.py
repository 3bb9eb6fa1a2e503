"""The example in deploy/celery, with a real Celery and Redis."""

import signal
import sys

from tests.system.e2e.agents.test_agent import AgentMesh
from tests.fixtures.harness import ROOT, until

PYTHON = ["env", f"PYTHONPATH={ROOT}/deploy/celery", sys.executable, "-Bu"]
CALLER = 'import tasks; task = tasks.count_words.delay("one two three"); print("queued"); print("words:", task.get())'


class Celery(AgentMesh):
    def test_a_task_waits_in_redis_for_a_confined_worker(self):
        self.init()
        address, forward = self.free_address(), self.free_address()
        redis = self.world.process("redis", "bash", "-c", "exec -a redis-server redis-check-rdb --bind $0 --port $1 "
                                   "--save ''", *address.split(":"))
        until(lambda: "Ready to accept" in redis.text())
        self.succeeds(self.at("hub", "register", "redis", f"tcp://{address}"))
        caller = self.world.process("caller", *PYTHON, "-c", CALLER, env={"REDIS_URL": f"redis://{address}"})
        until(lambda: "queued" in caller.text(), 30)
        agent = self.agent(self.ephemeral("--call", "redis"), "--forward", f"{forward}=redis", "--", "env",
                           f"REDIS_URL=redis://{forward}", *PYTHON, "-m", "celery", "-A", "tasks", "worker", "-c", 1)
        self.ends_with(caller, 0, "words: 3")
        agent.signal(signal.SIGTERM)
        self.ends_with(agent, 0, "Warm shutdown")
