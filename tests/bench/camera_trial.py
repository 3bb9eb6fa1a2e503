"""One trial of tests/bench/camera: one system in a network of its own, with a router on each machine.

    camera ── hub ──┬── healthy
                    └── troubled
"""

import json
import re
import sys
import time
from pathlib import Path

from benchlib import ROOT
from camera_programs import CLIENT_PORT, INTERVALS, ZENOH_LONG_QUEUE, Record, zenoh_configuration

from tests.fixtures import harness
from tests.fixtures.mesh import Mesh
from tests.fixtures.meshes.sites import Sites

LINK_PORT = 9001
ROUND_TRIP = 0.08
THIN_LINE = 250_000  # bytes a second


def records(program: harness.Process, since: float = 0) -> list[Record]:
    found = (Record(*json.loads(text)) for text in re.findall(r"^record (.*\])$", program.text(), re.M))
    return [record for record in found if record.at >= since]


class Trial:
    """A subclass starts the routers of its system."""

    system = ""

    def __init__(self, world: harness.World, peers: Path) -> None:
        self.world, self.peers, self.network = world, peers, Sites(world)
        self.hub = self.network.public("hub")
        self.gateways = {"hub": "core"}  # of each machine

    def prepare(self, viewers=("healthy", "troubled"), has_nat: bool = False, is_protected: bool = False) -> None:
        """Returns when every viewer gets the camera's frames."""
        self.has_nat, self.is_protected = has_nat, is_protected
        for machine in "camera", *viewers:
            self.add_machine(machine)
        for machine in self.gateways:
            self.use_cubic(machine)
        self.start_routers()
        self.viewers = {machine: self.start_program(machine, "view", "video") for machine in viewers}
        self.camera = self.start_program("camera", "publish", "video")
        # Pulling takes a round trip for each frame, so not every system reaches the full rate over a distance.
        rate = (0.2 if has_nat else 0.9) / INTERVALS["video"]
        harness.until(lambda: all(len(records(viewer, time.monotonic() - 3)) >= 3 * rate
                                  for viewer in self.viewers.values()), 30, f"{rate:g} frames a second", every=0.5)

    def add_machine(self, machine: str) -> None:
        gateway = self.gateways[machine] = f"site-{machine}" if self.has_nat else "core"
        if self.has_nat:
            self.network.site(gateway, "random", 0 if machine == "camera" else ROUND_TRIP / 2)
            self.network.behind(machine, gateway)
        else:
            self.network.public(machine)

    def use_cubic(self, machine: str) -> None:
        routes = [*self.network.run(machine, "ip", "route").splitlines(), "local 127.0.0.1 dev lo table local"]
        self.network.run(machine, "ip", "-batch", "-", input="".join(
            f"route replace {route.replace('linkdown', '')} congctl cubic\n" for route in routes))

    def make_line_thin(self) -> None:
        self.network.limit("troubled", self.gateways["troubled"], THIN_LINE)

    def start(self, machine: str, *command: object) -> harness.Process:
        return self.world.process(machine, *self.network.inside(machine), *command, env={
            "JETWAY_SOCKET": str(self.world.folder / f"{machine}.sock"), "PYTHONPATH": str(ROOT / "clients/python"),
            "ZENOH_LIBRARY": str(self.peers / "lib/libzenohc.so")})

    def start_program(self, machine: str, *arguments: str) -> harness.Process:
        return self.start(machine, sys.executable, "-B", ROOT / "tests/bench/camera_programs.py", self.system,
                          *arguments)

    def await_listener(self, machine: str) -> None:
        harness.until(lambda: f":{CLIENT_PORT} " in self.network.run(machine, "ss", "-ltn"), 30,
                      f"the router of {machine}", every=0.1)

    def start_routers(self) -> None:
        raise NotImplementedError


class Jetway(Trial):
    """It has no settings for topics. Behind NAT it is a joined mesh, with TLS."""

    system = "jetway"

    def start_routers(self) -> None:
        _, *spokes = self.gateways
        if not self.has_nat:
            spoke = {"terminals": [{"name": "to-hub", "type": "network", "address": f"{self.hub}:{LINK_PORT}"}]}
            machines = {"hub": {"listen": f"{self.hub}:{LINK_PORT}"}, **dict.fromkeys(spokes, spoke)}
            file = self.world.write("star.json", json.dumps({"insecure": True, "machines": machines}))
            self.world.routers(file, machines, net=self.network)
            return
        mesh, settings = Mesh(self.world, self.network), "access: {video: {}, alarm: {}}\n" * self.is_protected
        mesh.init()
        mesh.add_settings("hub", settings)
        mesh.start("hub")
        for machine in spokes:
            mesh.join(machine, "--no-relay", settings=settings)
        mesh.await_settled()


class JetStream(Trial):
    """Leaf nodes. Each topic has an account, and so a connection of its own."""

    system = "jetstream"

    def start_routers(self) -> None:
        for machine in self.gateways:
            accounts = {topic: {"users": [{"user": topic, "password": topic}]} for topic in INTERVALS}
            settings = {"listen": f"127.0.0.1:{CLIENT_PORT}", "no_fast_producer_stall": True, "accounts": accounts}
            if machine == "hub":
                accounts["video"]["jetstream"] = "enabled"
                settings["jetstream"] = {"domain": "hub", "store_dir": str(self.world.folder)}
                settings["leafnodes"] = {"listen": f"{self.hub}:{LINK_PORT}"}
            else:
                settings["leafnodes"] = {"remotes": [
                    {"account": topic, "url": f"nats-leaf://{topic}:{topic}@{self.hub}:{LINK_PORT}",
                     "compression": "off"} for topic in accounts]}
            file = self.world.write(f"{machine}.conf", json.dumps(settings, indent=1))
            self.start(machine, self.peers / "bin/nats-server", "--config", file)
            self.await_listener(machine)
        time.sleep(2)  # a request is lost until its leaf node knows the hub's subscriptions


class Zenoh(Trial):
    """The hub has small buffers, so that it drops frames early. Alarms have a connection of their own."""

    system = "zenoh"

    def start_routers(self) -> None:
        local = f"tcp/127.0.0.1:{CLIENT_PORT}"
        links = [f"tcp/{self.hub}:{LINK_PORT + n}?prio={levels}" for n, levels in enumerate(("0-3", "4-7"))]
        short_queue = {"tcp": {"so_sndbuf": 65_000}, "tx": {"queue": {"size": {"data": 1}}}}
        hub = zenoh_configuration("router", [*links, local], [], short_queue)
        spoke = zenoh_configuration("router", [local], links, ZENOH_LONG_QUEUE)
        for machine in self.gateways:
            self.start_program(machine, "route", hub if machine == "hub" else spoke)
            self.await_listener(machine)


SYSTEMS = {trial.system: trial for trial in (Jetway, JetStream, Zenoh)}
