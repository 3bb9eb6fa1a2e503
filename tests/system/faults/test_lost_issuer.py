"""The issuer loses its power and its disk under load: docs/production.md."""

import shutil
import signal
import threading
import time

from tests.fixtures.harness import BINARY, time_limit, until
from tests.fixtures.meshes.standby_mesh import StandbyMesh

LIFETIME = 15
POOL = "services: [{name: work, policy: pool, wait: 5m, reruns: 3}]\n"


class LostIssuer(StandbyMesh):
    def worker(self, token):
        agent = self.world.process("agent", "env", f"JETWAY_JOIN_TOKEN={token}", f"TMPDIR={self.world.folder}", BINARY,
                                   "agent", "--", BINARY, "serve", "work", "--exec", "cat")
        until(lambda: "connected as" in agent.text(), 60, "a new worker", every=0.1)
        return agent

    def submit(self):
        client = self.routers["app"].client(timeout=120)
        while not self.is_over.wait(0.05):
            self.sent += 1
            self.answered += client.request("work", "job").data == "job"

    @time_limit(280)
    def test_the_farm_works_on_and_the_standby_takes_over(self):
        self.init("--lifetime", f"{LIFETIME}s")
        self.add("second", "app", "laptop")
        self.is_whole_beside_hub()
        self.appoint()
        self.succeeds(self.apply(POOL + "access: {work: {offer: [role:gpu]}}\n"))
        token, cancelled = (self.invite("gpu-*", "--ephemeral", "--uses", 100, "--role", "gpu", "--offer", "work")
                            for _ in range(2))
        self.succeeds(self.on("hub", "tokens", "--cancel", cancelled, "--timeout", "30s"))
        steady, passing = self.worker(token), self.worker(token)
        self.is_over, self.sent, self.answered = threading.Event(), 0, 0
        self.addCleanup(self.is_over.set)
        caller = threading.Thread(target=self.submit, daemon=True)
        caller.start()
        until(lambda: self.answered > 10, 30)

        hub = self.routers.pop("hub")
        hub.signal(signal.SIGSTOP)  # its connections fall silent
        self.addCleanup(hub.kill)
        shutil.rmtree(self.file("hub").parent)
        end = time.monotonic() + 5 * LIFETIME
        while time.monotonic() < end:
            leaving, passing = passing, self.worker(token)
            self.leave(leaving)
            self.await_renewal("app")
        self.leave(passing)
        until(lambda before=self.answered: self.answered > before + 10, 30, "jobs of the first worker")
        self.fails(self.join("late", cancelled), 6, "cancelled")

        self.succeeds(self.on("second", "standby", "--promote"))
        self.fails(self.join("late", cancelled), 6, "cancelled")
        self.succeeds(self.join("new", self.succeeds(self.on("second", "invite", "new")).split()[-1]))
        self.start("new")
        for machine in "hub", "laptop":
            self.succeeds(self.on("second", "revoke", machine))
        until(lambda: self.reached_by(self.routers["app"]) & {"new", "laptop"} == {"new"}, 60)
        self.succeeds(self.on("second", "apply", self.world.write("next.yml", POOL), "--yes"))
        self.succeeds(self.on("second", "apply", "--rollback"))
        self.assertIn(("access", "work: {offer: [role:gpu]}", "mesh.yml"), self.settings("new"))
        self.await_renewal("app")
        self.is_over.set()
        caller.join(120)
        self.assertEqual(self.answered, self.sent)
        self.leave(steady)

    def leave(self, agent):
        agent.wanted = True
        agent.signal(signal.SIGTERM)
        self.assertEqual(agent.wait(60), 0)
