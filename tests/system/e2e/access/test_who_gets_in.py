"""Tries each row of the table "Who gets in" of docs/security.md as a stranger, as another account and as the owner."""

import contextlib
import os
import shutil
import signal
import ssl
import unittest

from tests.fixtures.harness import BINARY, ROOT, Netns, Router, TestCase, in_namespace, time_limit, until
from tests.fixtures.mesh import Mesh
from tests.fixtures.peers import visitors

HUB, HERE = "10.77.0.1", "127.0.0.1"
OWNER, OTHER = 60001, 60002
SETTINGS = """\
    terminals:
      - {name: apps, type: local, address: "127.0.0.1:7000"}
      - {name: people, type: debug, address: "127.0.0.1:7001"}
      - {name: far-apps, type: local, address: "tls://0.0.0.0:7100"}
      - {name: far-people, type: debug, address: "tls://0.0.0.0:7101"}
    services: [{name: web, address: "tcp://127.0.0.1:7931"}]
    forwards: [{listen: "0.0.0.0:7200", to: web}]
ninep: {listen: ["127.0.0.1:7002", "tls://0.0.0.0:7102"]}
admin: {listen: ["127.0.0.1:7930", "tls://0.0.0.0:7130"]}
names: {listen: ["0.0.0.0:7053"], proxy: ["0.0.0.0:7201"]}
trusted_networks: [192.0.2.0/24]
check: {interval: 50ms, healthy: 1}
"""
TLS_PORTS = (7100, 7101, 7102, 7130, 9001)
READS = [visitors.http(path) for path in ("/metrics", "/ui", "/api/v1/status")]
HEALTH = [visitors.http(path) for path in ("/healthz", "/readyz")]
ROWS = {
    "the port for neighbours": [(9001, visitors.neighbour)],
    "the socket for programs": [("hub.sock", visitors.program), ("hub.sock", visitors.service)],
    "the sockets `debug` and `svc`": [("hub/debug", visitors.debug), ("hub/svc", visitors.ninep)],
    "programs, debug or 9P on loopback": [
        (7000, visitors.program), (7000, visitors.service), (7001, visitors.debug), (7002, visitors.ninep)],
    "programs, debug or 9P over TLS": [
        (7100, visitors.program), (7100, visitors.service), (7101, visitors.debug), (7102, visitors.ninep)],
    "the admin API and the web page, on loopback": [(7930, visit) for visit in READS],
    "the admin API and the web page, over TLS": [(7130, visit) for visit in READS],
    "`forwards`, the proxy and virtual IPs": [(7200, HEALTH[0]), (7201, visitors.proxy)],
    "`jetway forward` on loopback": [(7202, HEALTH[0])],
    "`/healthz` and `/readyz`": [(7130, visit) for visit in HEALTH],
    "an agent's `--monitor`": [(7931, READS[0])],
    "DNS": [(7053, visitors.name_server)],
    "the [ingress](ingress.md)": [(8080, HEALTH[1])],
}


def table():
    section = (ROOT / "docs/security.md").read_text().split("## Who gets in")[1].split("\n## ")[0]
    rows = [line.strip("| ").split(" | ") for line in section.splitlines() if line.startswith("| ")]
    return {name: cells for name, *cells in rows[1:]}


@unittest.skipIf(why := Netns.why_not() or (not shutil.which("haproxy") and "missing: haproxy"), why)
@time_limit(120)
class WhoGetsIn(TestCase):
    in_joined_mode = False

    def start(self, uid):
        folder = self.world.folder
        self.net = Netns({"hub": HUB, "guest": "10.77.0.2"}, [("hub", "guest")])
        self.addCleanup(self.net.close)
        inside = self.net.inside("hub")
        mesh = Mesh(self.world, self.net)
        mesh.init()
        mesh.add_settings("hub", SETTINGS)
        token = mesh.invite("box-*", "--ephemeral")
        program = shutil.copy(BINARY, folder / "jetway")  # the build's folder may be closed to that user
        for path in (folder / "hub", *(folder / "hub").rglob("*")):
            os.chown(path, uid, uid)
        folder.chmod(0o1777)
        as_owner = ["setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups", str(program)]
        wrapper = ["sh", "-c", f'shift; exec {" ".join(as_owner)} "$@"', "-"]
        hub = Router(self.world, mesh.file("hub"), "hub", self.net, wrapper=wrapper).ready()
        self.world.process("forward", *inside, *as_owner, "forward", 7202, "web", "--socket", hub.socket)
        agent = self.world.process("agent", *inside, BINARY, "agent", "--monitor", "0.0.0.0:7931",
                                   "--state", folder / "box", env={"JETWAY_JOIN_TOKEN": token})
        agent.expected += (-signal.SIGTERM,)  # /proc doesn't show that it waits for this signal
        routes = self.world.write("routes.yml", "default: a\nplacements: {a: {endpoints: ['http://127.0.0.1:1']}}")
        self.world.process("ingress", *inside, BINARY, "ingress", routes, "--folder", folder / "ingress",
                           "--listen", "http://0.0.0.0:8080")
        self.world.ingress_folders.append(folder / "ingress")
        for row in "`jetway forward` on loopback", "the [ingress](ingress.md)":
            until(lambda probe=ROWS[row][0]: self.gets_in("hub", uid, *probe), 30, row)

    def gets_in(self, host, uid, place, visit):
        if isinstance(place, str) and host == "guest":
            return False  # a Unix socket
        where = self.world.folder / place if isinstance(place, str) else (HUB if host == "guest" else HERE, place)

        def dial():
            with visitors.as_account(uid):
                return visitors.dial(where, visitors.any_server() if place in TLS_PORTS else None)
        with contextlib.suppress(ConnectionError, ssl.SSLError), in_namespace(self.net.names[host], dial) as connection:
            return visit(connection)
        return False

    def check_table(self, owner, column_of_other):
        self.start(owner)
        self.assertEqual(list(table()), list(ROWS))
        for row, cells in table().items():
            for host, uid, column in ("guest", 0, 0), ("hub", OTHER, column_of_other), ("hub", owner, 3):
                cell = cells[column]
                is_admitted = cell in ("may call", "may read", "everything", "open")
                for place, visit in ROWS[row]:
                    with self.subTest(row=row, host=host, uid=uid, place=place, visit=visit.__name__):
                        expected = cell == "everything" if visit is visitors.service else is_admitted
                        self.assertEqual(self.gets_in(host, uid, place, visit), expected)

    def test_a_personal_router(self):
        self.check_table(OWNER, 1)

    def test_the_systems_router(self):
        self.check_table(0, 2)
