"""Lets a release store each kind of file, for `record`. test_stored_files.py opens them with today's program.

The release's clock is in 2010, so the keys protect nothing, and have expired.
"""

import contextlib
import datetime
import shutil
import time
from pathlib import Path

from tests.compat.stored_mesh import clock_at
from tests.fixtures.harness import BINARY, World, free_address, until
from tests.fixtures.mesh import Mesh

START = datetime.datetime(2010, 1, 1, 12, tzinfo=datetime.timezone.utc).timestamp()
FIRST_RULES = "access: {db: {call: [hub], offer: [laptop]}}\n"
RULES = """\
access:
  db: {call: ["role:ci"], offer: [laptop]}
  render: {call: [hub], offer: ["role:gpu"]}
services:
  - {name: render, policy: pool, wait: 10m, reruns: 2}
"""


def use(mesh: Mesh) -> None:
    world, at_issuer = mesh.world, ("--file", mesh.file("hub"))
    mesh.init("--lifetime", "100d")
    mesh.add_settings("hub", f"names: {{proxy: ['{free_address()}']}}\n")  # so that it reserves domains
    hub = mesh.start("hub")
    laptop = mesh.join("laptop")
    mesh.enroll("lost")
    mesh.await_settled()
    mesh.output("hub", "roles", "laptop", "--add", "ci", *at_issuer)
    mesh.output("hub", "revoke", "lost", *at_issuer)
    for text in (FIRST_RULES, RULES):
        mesh.output("hub", "apply", world.write("mesh.yml", text), "--yes", *at_issuer)
    mesh.output("laptop", "register", "db", "tcp://127.0.0.1:1")
    mesh.output("laptop", "policy", "db", "random", "domain=db.internal", "outage_timeout=15m")
    until(lambda: list(mesh.file("hub").parent.rglob("*domains*")), what="the reserved domain")

    token = world.write("fleet.token", mesh.invite("gpu-*", "--role", "gpu", "--ephemeral", "--uses", 3))
    agent = world.process("agent", BINARY, "agent", "--token-file", token, "--state", world.folder / "rented")
    until(lambda: "connected as" in agent.text(), 30, "the agent")
    assert agent.end() is None

    mesh.await_settled()
    hub.client().send("render", "kept job", reply_to="results@hub", id=7)
    until(lambda: [row for row in hub.ask("pools")["pools"] if row["waiting"]], what="the waiting job")
    assert (laptop.end(), hub.end()) == (None, None)


def store(source: Path, folder: Path) -> None:
    began = time.time()
    with clock_at(START), contextlib.closing(World(joined=False)) as world:
        use(Mesh(world))
        world.write("stopped-at", f"{START + time.time() - began + 1:.0f}\n")
        shutil.copytree(world.folder, folder / "joined", ignore=shutil.ignore_patterns("*.log", "*.sock", "*.lock"))
    shutil.copy(source / "deploy/helm/jetway/values.yaml", folder / "values.yaml")
