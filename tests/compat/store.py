"""Lets a release store each kind of file, for `record`. test_stored_files.py opens them with today's program.

The release's clock is in 2010, so the keys protect nothing, and have expired.
"""

import contextlib
import datetime
import shlex
import shutil
import time
from pathlib import Path

from tests.compat.stored_mesh import clock_at
from tests.fixtures.harness import BINARY, Process, World, free_address, run_jetway, until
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
LIMITS = ("--offer", "upper", "--call", "log-*")
AGENT_ARGS = "--restart --label zone=a -- jetway serve upper --exec 'tr a-z A-Z'"
MAP_FILES = ("single.txt", "tree/no-extension", "tree/inner/two.dots.txt")
MAP_LINES = "one\ntwo words\none\n"


def start_unit(world: World) -> Process:
    """Starts an agent from `agent.env`, as the systemd unit does."""
    variables = dict(line.split("=", 1) for line in (world.folder / "agent.env").read_text().splitlines())
    arguments = [BINARY if word == "jetway" else word for word in shlex.split(variables["JETWAY_AGENT_ARGS"])]
    agent = world.process("unit", BINARY, "agent", "--state", world.folder / "unit", *arguments, env=variables)
    until(lambda: "connected as" in agent.text(), 30, "the unit's agent")
    return agent


def run_maps(world: World, socket: Path) -> list[str]:
    """Runs a map for each way to name the outputs. Returns a line of JSON for each input that has run."""
    folder, printed = world.folder / "map", []
    inputs = [folder / "in/single.txt", folder / "in/tree"]
    for out, arguments, lines in (("same", inputs, ""), ("suffix", [*inputs, "--suffix", ".up"], ""),
                                  ("lines", [], MAP_LINES), ("lines-suffix", ["--suffix", ".up"], MAP_LINES)):
        done = run_jetway("map", "upper", *arguments, "--out", folder / out, "--json", socket=socket, stdin=lines)
        assert done.returncode == 0, done.stderr
        printed += done.stdout.splitlines()
    return printed


def add_standby(mesh: Mesh) -> None:
    address = free_address()
    mesh.output("second", "join", mesh.invite("second"), "--listen", address, "--file", mesh.file("second"))
    mesh.start("second")
    mesh.await_settled()
    mesh.output("second", "standby", "--accept", "--address", address, "--file", mesh.file("second"))
    mesh.output("hub", "standby", "second", "--file", mesh.file("hub"))


def use_confined_members(mesh: Mesh) -> None:
    world = mesh.world
    mesh.output("kiosk", "join", mesh.invite("kiosk", *LIMITS), "--listen", free_address(),
                "--file", mesh.file("kiosk"))
    token = world.write("confined.token", mesh.invite("box-*", *LIMITS, "--ephemeral", "--uses", 9, "--lifetime", "7d"))
    world.write("agent.env", f"JETWAY_JOIN_TOKEN={token.read_text()}\nJETWAY_AGENT_ARGS={AGENT_ARGS}\n")
    mesh.output("hub", "policy", "upper", "pool")
    agent = start_unit(world)
    (world.folder / "map/in/tree/inner").mkdir(parents=True)
    for name in MAP_FILES:
        world.write(f"map/in/{name}", f"{name}\n")
    run_maps(world, mesh.socket("hub"))
    assert agent.end() is None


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

    add_standby(mesh)  # after `revoke`, because a revocation doesn't expire in a mesh with a standby
    use_confined_members(mesh)
    mesh.output("hub", "standby", "second", *at_issuer)  # waits until the copy is complete

    mesh.await_settled()
    hub.client().send("render", "kept job", reply_to="results@hub", id=7)
    until(lambda: [row for row in hub.ask("pools")["pools"] if row["waiting"]], what="the waiting job")
    assert (laptop.end(), mesh.routers["second"].end(), hub.end()) == (None, None, None)


def store(source: Path, folder: Path) -> None:
    began = time.time()
    with clock_at(START), contextlib.closing(World(joined=False)) as world:
        use(Mesh(world))
        world.write("stopped-at", f"{START + time.time() - began + 1:.0f}\n")
        made_at_each_start = shutil.ignore_patterns("*.log", "*.sock", "*.lock", "python.zip")
        shutil.copytree(world.folder, folder / "joined", ignore=made_at_each_start)
    shutil.copy(source / "deploy/helm/jetway/values.yaml", folder / "values.yaml")
