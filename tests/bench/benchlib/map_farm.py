"""The mesh of tests/bench/maps: a public hub, and the caller `app` and confined agents, each behind its own NAT."""

import contextlib
import re
import shutil
import sys
from pathlib import Path

from tests.fixtures import harness
from tests.fixtures.meshes.agent_sites import AgentSites

from . import ROOT

MOVE = 'exec mv "$JETWAY_IN" "$JETWAY_OUT"'
PYTHON_WORKER = """
import time, zlib
from jetway.blocking import Client
with Client() as client:
    client.serve("{pool}", lambda job: {result})
    client.run()
"""


class Farm:
    def __init__(self, world: harness.World, megabits: int | None, pools: tuple[str, ...] = ("work",)) -> None:
        """With `megabits`, the caller's line has that rate in each direction, and a round trip of 80 ms."""
        services = ", ".join(f"{{name: {pool}, policy: pool, wait: 1h}}" for pool in pools)
        self.world, self.mesh = world, AgentSites(world, f"services: [{services}]")
        self.inputs, self.out = world.folder / "in", world.folder / "out"
        self.inputs.mkdir()
        shutil.copytree(ROOT / "clients/python/jetway", world.folder / "python/jetway")  # the checkout may be private
        self.mesh.behind_nat("app", 0.04 if megabits else 0)
        if megabits:
            self.mesh.limit("app", f"{megabits}mbit")
        self.mesh.join("app", "--no-relay")
        self.agents: list[harness.Process] = []

    def start(self, commands: list[list[object]], pool: str = "work") -> None:
        for command in commands:
            self.mesh.behind_nat(host := f"w{len(self.agents)}")
            self.agents.append(self.world.process(host, *self.mesh.agent(host, pool, "--offer", pool), "--", *command))
            self.world.stack.callback(self.agents[-1].kill)
        harness.until(lambda: self.mesh.output("app", "services").count(f"{pool} ") == len(commands), 60, every=0.5)

    def serve(self, *scripts: str) -> None:
        self.start([[self.world.folder / "jetway", "serve", "work", "--files", "--exec", one] for one in scripts])

    def serve_python(self, count: int, result: str, pool: str = "work") -> None:
        """`result` is an expression of `job`."""
        program = PYTHON_WORKER.format(pool=pool, result=result)
        self.start([["env", f"PYTHONPATH={self.world.folder}/python", sys.executable, "-Bc", program]] * count, pool)

    def call(self, *command: object) -> harness.Process:
        """Starts a program of the caller, in the world's folder."""
        environment = {"JETWAY_SOCKET": str(self.mesh.socket("app")), "PATH": f"{self.world.folder}:/usr/bin:/bin"}
        caller = self.world.process("map", "env", "--chdir", self.world.folder, *command, env=environment)
        caller.wanted, caller.expected = True, (0, 1)
        return caller

    def map(self, *options: object) -> harness.Process:
        return self.call("jetway", "map", "work", self.inputs, "--out", self.out, *options)


def family(pid: int) -> list[int]:
    """A process and its descendants."""
    with contextlib.suppress(OSError):
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        return [pid, *(one for child in children for one in family(int(child)))]
    return []


def mebibytes(pid: int, row: str) -> float:
    """A row of the process's status, such as VmRSS. It is 0 if the process has ended."""
    with contextlib.suppress(OSError, TypeError):
        return int(re.search(rf"{row}:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) / 1024
    return 0
