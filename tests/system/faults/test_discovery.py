"""Machines that know only one name, or only an etcd, find each other. They stay one mesh when those are gone.

Each router has a network namespace and an address of its own. All namespaces are on one bridge.
"""

import base64
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import unittest

from tests.fixtures.etc import with_etc
from tests.fixtures.harness import Netns, TestCase, time_limit, until
from tests.fixtures.programs.packages import unpack

COUNT = 50
DEPLOYMENT = """\
insecure: true
seeds: ["mesh.example:9001"]
machines:
  "*": {listen: "0.0.0.0:9001"}
"""


class Bridge:
    """`count` namespaces with the addresses 10.77.0.1, 10.77.0.2 and so on. The first ones are `mesh.example`."""

    def __init__(self, count, seeds):
        mark = f"jwd{os.getpid() % 0xffff:x}"
        self.hub, self.names = f"{mark}-hub", [f"{mark}-{number}" for number in range(1, count + 1)]
        self._ip("netns", "add", self.hub)
        commands = ["link add br0 type bridge", "link set br0 up"]
        for number, name in enumerate(self.names, 1):
            self._ip("netns", "add", name)
            commands += [f"link add v{number} type veth peer name eth0 netns {name}",
                         f"link set v{number} master br0 up"]
        self.etc = pathlib.Path(tempfile.mkdtemp(prefix="jetway-etc-"))
        (self.etc / "hosts").write_text("".join(f"10.77.0.{seed} mesh.example\n" for seed in range(1, seeds + 1)))
        self._batch(self.hub, commands)
        for number, name in enumerate(self.names, 1):
            self._batch(name, ["link set lo up", f"addr add 10.77.0.{number}/16 dev eth0", "link set eth0 up"])

    def inside(self, machine):
        return ["ip", "netns", "exec", self.names[int(machine[1:]) - 1], *with_etc(self.etc)]

    def close(self):
        for name in [self.hub, *self.names]:
            subprocess.run(["ip", "netns", "del", name], capture_output=True, check=False)
        shutil.rmtree(self.etc, ignore_errors=True)

    @staticmethod
    def _ip(*command):
        subprocess.run(["ip", *command], capture_output=True, check=True)

    @staticmethod
    def _batch(name, commands):
        subprocess.run(["ip", "-n", name, "-batch", "-"], input="\n".join(commands).encode(), capture_output=True, check=True)


@unittest.skipIf(Netns.why_not(), Netns.why_not())
class Discovery(TestCase):
    @time_limit(240)
    def test_fifty_machines_that_know_one_name_are_one_mesh_and_stay_one(self):
        net = Bridge(COUNT, seeds=2)
        self.addCleanup(net.close)
        file = self.world.write("deployment.yml", DEPLOYMENT)
        machines = [f"m{number}" for number in range(1, COUNT + 1)]
        routers = [self.world.router(file, machine, net=net) for machine in machines]
        for router in routers:
            router.ready()
        began = time.monotonic()

        def reached(router):
            return sum(row["reachable"] for row in router.ask("graph")["machines"])
        until(lambda: all(reached(router) == COUNT for router in routers), 30, "one mesh", every=0.05)
        print(f"\n  {COUNT} machines: one mesh {time.monotonic() - began:.1f} s after the last one was started", flush=True)

        def links():
            return [len(router.ask("neighbours")["neighbours"]) for router in routers]
        # At first, the seeds have most links, and the chosen ones are not up yet.
        until(lambda: sum(each := links()) <= 5 * COUNT and max(each) < COUNT / 2, 30, "about four links each",
              every=0.2)
        print(f"  links: {sum(links()) / COUNT:.1f} each, {max(links())} at most", flush=True)

        for seed in routers[:2]:
            seed.kill()
        left = routers[2:]
        until(lambda: all(reached(router) == COUNT - 2 for router in left), 30, "a mesh without its seeds", every=0.2)

        left.append(self.world.router(file, "m1", net=net).ready())
        until(lambda: all(reached(router) == COUNT - 1 for router in left), 30, "the return of a seed", every=0.2)


ETCD_DEPLOYMENT = """\
insecure: true
discovery: {etcd: ["http://10.77.0.1:2379", "http://10.77.0.2:2379", "http://10.77.0.3:2379"]}
machines:
  "*": {listen: "0.0.0.0:9001"}
"""


@unittest.skipIf(Netns.why_not(), Netns.why_not())
class Etcd(TestCase):
    def etcd(self, number):
        members = ",".join(f"e{each}=http://10.77.0.{each}:2380" for each in (1, 2, 3))
        here = f"http://10.77.0.{number}"
        program = self.world.process(
            f"etcd{number}", *self.net.inside(f"m{number}"), self.program, "--name", f"e{number}",
            "--data-dir", self.world.folder / f"etcd{number}", "--initial-cluster", members,
            "--listen-client-urls", f"{here}:2379", "--advertise-client-urls", f"{here}:2379",
            "--listen-peer-urls", f"{here}:2380", "--initial-advertise-peer-urls", f"{here}:2380", "--log-level", "error")
        program.expected = (0, -signal.SIGTERM)
        return program

    def call(self, path, **request):
        """Asks the etcd member at m2, or another one that answers."""
        for number in (2, 3, 1):
            done = subprocess.run([*self.net.inside(f"m{number}"), "curl", "--silent", "--max-time", "2", "--data",
                                   json.dumps(request), f"http://10.77.0.{number}:2379{path}"], capture_output=True, check=False)
            with contextlib.suppress(ValueError):
                return json.loads(done.stdout)
        return {}

    def listed(self):
        first, end = (base64.b64encode(key).decode() for key in (b"/jetway/machines/", b"/jetway/machines0"))
        return int(self.call("/v3/kv/range", key=first, range_end=end, count_only=True).get("count", 0))

    @time_limit(240)
    def test_fifty_machines_that_know_an_etcd_are_one_mesh_whatever_happens_to_it(self):
        folder, why_not = unpack("etcd", "etcd-server")
        if why_not:
            self.skipTest(why_not)
        self.program = folder / "usr/bin/etcd"
        self.net = Bridge(COUNT, seeds=1)
        self.addCleanup(self.net.close)
        members = {number: self.etcd(number) for number in (1, 2, 3)}
        until(lambda: "header" in self.call("/v3/kv/range", key="YQ=="), 30, "an etcd with a leader", every=0.1)
        file = self.world.write("deployment.yml", ETCD_DEPLOYMENT)
        routers = [self.world.router(file, f"m{number}", net=self.net) for number in range(1, COUNT + 1)]
        for router in routers:
            router.ready()
        began = time.monotonic()

        def reached(router):
            return sum(row["reachable"] for row in router.ask("graph")["machines"])
        until(lambda: all(reached(router) == COUNT for router in routers), 30, "one mesh", every=0.05)
        print(f"\n  {COUNT} machines with etcd: one mesh {time.monotonic() - began:.1f} s after the last one was started",
              flush=True)

        self.world.serve(routers[10], "work")
        asker = routers[30].client(timeout=20)
        until(lambda: routers[30].ways("work"), 10, "a way to the service")
        failures, answered, ended = [], [], threading.Event()

        def load():
            while not ended.wait(0.01):
                try:
                    answered.append(asker.request("work", len(answered)))
                except Exception as error:  # every kind of failure counts
                    failures.append(repr(error))
        thread = threading.Thread(target=load, daemon=True)
        thread.start()
        self.addCleanup(ended.set)

        until(lambda: self.listed() == COUNT, 30, "all machines listed", every=0.2)
        leader = int(self.call("/v3/maintenance/status").get("leader", "0"))
        names = {int(one["ID"]): int(one["name"][1:]) for one in self.call("/v3/cluster/member/list")["members"]}
        members[names[leader]].kill()
        until(lambda: self.listed() == COUNT, 30, "etcd with another leader", every=0.2)

        rest = [member for number, member in members.items() if number != names[leader]]
        for member in rest:
            member.signal(signal.SIGSTOP)
        threading.Event().wait(60 if os.environ.get("JETWAY_LONG") else 5)
        for member in rest:
            member.signal(signal.SIGCONT)
        until(lambda: self.listed() == COUNT, 30, "all listed after the pause", every=0.2)

        lease = self.call("/v3/lease/leases")["leases"][0]["ID"]
        self.call("/v3/lease/revoke", ID=lease)
        until(lambda: self.listed() == COUNT, 30, "the machine that lost its lease is listed again", every=0.2)
        ended.set()
        thread.join(30)
        for member in members.values():  # without the others, an etcd takes long to end
            member.kill()
        self.assertEqual(failures, [])
        print(f"  {len(answered)} requests meanwhile, none failed", flush=True)


if __name__ == "__main__":
    unittest.main()
