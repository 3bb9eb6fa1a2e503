"""The harness's second mode, JETWAY_MESH=joined: a test's routers run as those of users do.

Each machine gets its certificate, its `state` and its file from `jetway init` or `join`. The harness adds `end_to_end`
and that machine's part of the test's file, as a user would. The routers then choose their links themselves. Only a
test that is marked with @needs_topology keeps the links of its file, with TLS.
"""

import collections
import contextlib
import re

import yaml
from harness import SLOW, Client, Router, free_addresses, run_jetway, until

FULL_MESH_MAX = 3  # each machine dials two others


class Reader(yaml.SafeLoader):
    """Leaves it to Jetway to interpret values. YAML 1.1 would turn the key `on` into True."""

    yaml_implicit_resolvers = {
        first: [(tag, pattern) for tag, pattern in resolvers if tag.endswith((":null", ":merge"))]
        for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
    }


class Writer(yaml.SafeDumper):
    yaml_implicit_resolvers = Reader.yaml_implicit_resolvers


def read(file):
    return yaml.load(file.read_text(), Reader)


def is_link(terminal):
    return terminal.get("type") == "network"


def most_dialled(machines):
    """The hub must be a machine that the others can reach, also if the test has namespaces."""
    dialled = collections.Counter(dict.fromkeys(machines, 0))
    for machine in machines.values():
        for terminal in (machine or {}).get("terminals") or []:
            if is_link(terminal) and "address" in terminal:
                dialled[terminal.get("peer", terminal["name"].removeprefix("to-"))] += 1
    return dialled.most_common(1)[0][0]


def combine(written, wanted, machine, keeps_links):
    """`written` is the file of `init` or `join`, and `wanted` the test's."""
    security = {**wanted.get("security", {}), **written["security"], "end_to_end": "true"}
    combined = {**written, **wanted, "security": security}
    if keeps_links:
        del combined["seeds"]
        return combined
    own = dict(wanted["machines"][machine] or {})
    own["terminals"] = [terminal for terminal in own.get("terminals") or [] if not is_link(terminal)]
    combined["machines"] = {"*": {**own, **written["machines"]["*"]}}
    return combined


class JoinedMode:
    def __init__(self, world):
        self.world, self.hub = world, None

    def written_file(self, machine):
        """The file that `init` or `join` has written. It stays unchanged."""
        return self.world.folder / "joined" / machine / "deployment.yml"

    def write_file(self, file, machine, net):
        """Writes the file with which this machine runs, and returns it. Relative paths start at the test's folder."""
        own_file = self.world.folder / f"{machine}.{file.name}"
        try:
            wanted = read(file)
        except yaml.YAMLError:  # the test wants to see the router refuse it
            own_file.write_bytes(file.read_bytes())
            return own_file
        if self.hub is None:
            self._enroll(wanted["machines"], None if self.world.keeps_links else net)
        written, folder = read(self.written_file(machine)), self.written_file(machine).parent
        written["state"] = str(folder / written["state"])
        written["security"]["certificates"] = str(folder / written["security"]["certificates"])
        own_file.write_text(yaml.dump(combine(written, wanted, machine, self.world.keeps_links), Dumper=Writer))
        return own_file

    def _enroll(self, machines, net):
        """All machines join at once, so that the test can start its routers in any order."""
        self.hub = most_dialled(machines)
        places = zip(machines, free_addresses(len(machines)), strict=True)
        addresses = {name: f"{host}:{port}" for name, (host, (port,)) in places}
        inside = {name: net.inside(name) if net else [] for name in machines}
        if hasattr(net, "addresses"):
            addresses = {name: f"{net.addresses[name]}:9001" for name in machines}

        def jetway(machine, *words):
            done = run_jetway(*words, "--file", self.written_file(machine), inside=inside[machine])
            if done.returncode != 0:
                raise AssertionError(f"jetway {words[0]} at {machine} ended with {done.returncode}: {done.stderr}")
            return done.stdout

        address = addresses.pop(self.hub)
        jetway(self.hub, "init", "--machine", self.hub, "--address", address, "--listen", address)
        if not addresses:
            return
        token = jetway(self.hub, "invite", "*", "--uses", len(addresses)).split()[-1]
        issuer = Router(self.world, self.written_file(self.hub), self.hub, net).ready()
        for machine, address in addresses.items():
            jetway(machine, "join", token, "--machine", machine, "--listen", address)
        if fault := issuer.end():
            raise AssertionError(fault)

    def await_links(self, routers):
        """At first a router has one link, to whichever machine it meets. Distances are final when all are linked."""
        machines = {router.machine for router in routers}
        if self.hub not in machines or len(machines) > FULL_MESH_MAX:
            return

        def is_linked(router):
            with contextlib.closing(Client(router.socket, timeout=5 * SLOW)) as client:
                rows = client.request(f"router@{router.machine}", {"request": "neighbours"}).data["neighbours"]
            return machines - {router.machine} <= {row["machineId"] for row in rows if row["state"] == "up"}
        until(lambda: all(map(is_linked, routers)), 20, "links between all machines", every=0.05)

    @staticmethod
    def plain_listeners(router):
        """Every link ends at a listener for neighbours. So all links have TLS if no router has a plain one."""
        found = re.findall(r'"for":"neighbours","at":"(?!tls://|wss://)([^"]*)"', router.text())
        return [f"{router.name} accepts links without TLS at {address}" for address in found]
