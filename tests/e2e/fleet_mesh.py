"""A joined mesh with two permanent members beside its hub, and ephemeral agents that work for the pool `render`."""

import collections
import concurrent.futures
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import urllib.request

from applied_mesh import AppliedMesh
from harness import BINARY, SLOW, Client, JetwayError, ask_json, until

PATIENCE = 60  # seconds
MESH_FILE = """
access:
  render: {call: [app], offer: ["role:gpu"]}
services:
  - {name: render, policy: pool, wait: 1m, reruns: 5}
"""


class Agent:
    def __init__(self, parent, token):
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=parent))
        self.name = None
        with open(self.folder / "log", "wb") as log:
            self.popen = subprocess.Popen(
                [BINARY, "agent", "--state", self.folder / "s", "--", BINARY, "serve", "render", "--echo"],
                env={**os.environ, "JETWAY_JOIN_TOKEN": token},
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def await_name(self):
        def connected():
            text = (self.folder / "log").read_text()
            assert self.popen.poll() is None, text
            return re.search("connected as (.+?),", text)
        try:
            self.name = until(connected, PATIENCE, "the agent's start", every=0.1)[1]
        except AssertionError as error:
            error.add_note(f"The agent's log: {(self.folder / 'log').read_text()}")
            raise

    def end(self, number=signal.SIGTERM):
        """Returns the exit code."""
        if self.popen.returncode is None:
            (os.killpg if number == signal.SIGKILL else os.kill)(self.popen.pid, number)
        code = self.popen.wait(PATIENCE * SLOW)
        shutil.rmtree(self.folder, ignore_errors=True)
        return code


class FleetMesh(AppliedMesh):
    def setUp(self):
        super().setUp()
        self.admin, self.agents = self.free_address(), {}
        self._lock, self._look_up_at, self._known = threading.Lock(), 0, set()
        self.hub = self.init()
        self.app, self.store = self.add("app", "store")
        self.succeeds(self.apply(MESH_FILE))
        self.serve("store", "db")
        self.token = self.invite("gpu-*", "--role", "gpu", "--ephemeral", "--uses", 100_000)
        self.addCleanup(lambda: [agent.end(signal.SIGKILL) for agent in self.agents.values()])

    def start(self, machine):
        if machine == "hub" and "admin:" not in (text := self.file("hub").read_text()):
            self.file("hub").write_text(f"{text}admin: {{listen: ['{self.admin}']}}\n")
        return super().start(machine)

    def _workers(self):
        """All threads share one look-up."""
        with self._lock:
            if time.monotonic() >= self._look_up_at:
                self._known = {row["machineId"] for row in self.app.ask("lookup", service="render")["instances"]}
                self._look_up_at = time.monotonic() + 0.05
            return self._known

    def add_agent(self):
        """Returns a new agent when it has answered a job."""
        agent = Agent(self.world.folder, self.token)
        self.agents[agent.folder] = agent
        agent.await_name()
        until(lambda: agent.name in self._workers(), PATIENCE, f"a worker at {agent.name}", every=0.1)
        with contextlib.closing(Client(self.app.socket, timeout=PATIENCE * SLOW)) as client:
            self.assertEqual(client.request(f"render@{agent.name}", "job").data, "job")
        return agent

    def _come_and_go(self, number):
        agent = self.add_agent()
        if number % 10 == 0:
            agent.end(signal.SIGKILL)
        else:
            self.assertEqual(agent.end(), 0)
        del self.agents[agent.folder]

    def churn(self, count, at_once=50):
        """Each agent answers a job, and every tenth is killed. Returns the number of calls to `db` meanwhile."""
        outcomes, is_over = collections.Counter(), threading.Event()

        def call(client):
            while not is_over.wait(0.05):
                try:
                    outcomes[client.request("db", "answered").data] += 1
                except JetwayError as error:
                    outcomes[str(error)] += 1

        with concurrent.futures.ThreadPoolExecutor(at_once + 2) as threads:
            callers = [threads.submit(call, router.client(timeout=PATIENCE)) for router in (self.hub, self.app)]
            try:
                list(threads.map(self._come_and_go, range(count)))
            finally:
                is_over.set()
        for caller in callers:
            caller.result()
        self.assertEqual(list(outcomes), ["answered"])
        return outcomes.total()

    def get(self, path):
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://{self.admin}{path}", timeout=PATIENCE) as response:
            return response.read().decode()

    def footprint(self):
        files = [file for file in self.certs("hub").parent.rglob("*") if file.is_file()]
        return {"memory": self.hub.ask("status")["residentBytes"],
                "state files": len(files),
                "state bytes": sum(file.stat().st_size for file in files),
                "metric series": sum(not line.startswith("#") for line in self.get("/metrics").splitlines())}

    def has_forgotten_all(self):
        def members():
            return {row["machineId"] for row in ask_json("members", socket=self.hub.socket)["members"]}

        until(lambda: all(self.reached_by(router) == set(self.routers) for router in self.routers.values()),
              PATIENCE, "the end of the agents' routes", every=0.2)
        until(lambda: members() == set(self.routers), what="a list of only the permanent members", every=0.2)
        self.assertNotIn("gpu-", self.get("/metrics") + self.get("/sd/prometheus"))
        self.assertIn("nothing is wrong", self.succeeds(self.at("hub", "doctor")))
