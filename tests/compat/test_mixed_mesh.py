"""Today's routers in one mesh with those of the last release.

The release is built from git, which takes minutes. So these tests run only with `scripts/test mixed-mesh`, or if
JETWAY_RELEASED names its program.
"""

import os
import pathlib
import signal
import socket
import subprocess
import sys
import unittest
import unittest.mock

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

import harness
from harness import ROOT, SLOW, TestCase, free_addresses, until
from test_streams import Service, echo, read_all, reset

RELEASE = "178577a"
MACHINES = ["old-1", "new-1", "old-2", "new-2"]


def build_release():
    folder = ROOT / "build" / RELEASE
    folder.mkdir(parents=True, exist_ok=True)
    sources = subprocess.check_output(["git", "archive", RELEASE], cwd=ROOT)
    subprocess.run(["tar", "-x"], input=sources, cwd=folder, check=True)
    subprocess.run(["cmake", "--preset", "release", "-DJETWAY_TESTS=OFF", "-DJETWAY_BENCH=OFF"], cwd=folder, check=True)
    subprocess.run(["cmake", "--build", "--preset", "release", "--target", "jetway"], cwd=folder, check=True)
    return folder / "build/release/cli/jetway"


@unittest.skipUnless(
    {"JETWAY_BUILD_RELEASED", "JETWAY_RELEASED"} & set(os.environ), "builds a release: scripts/test mixed-mesh"
)
class MixedMesh(TestCase):
    @classmethod
    def setUpClass(cls):
        cls.released = os.environ.get("JETWAY_RELEASED") or build_release()

    def setUp(self):
        super().setUp()
        ((self.host, ports),) = free_addresses(1, ports=8)
        self.addresses = [f"{self.host}:{port}" for port in ports[:4]]
        self.forwards = ports[4:]

    def start(self, machine, upgraded=False):
        program = harness.BINARY if upgraded or machine.startswith("new") else self.released
        with unittest.mock.patch.object(harness, "BINARY", program):
            router = self.world.router(self.file, machine).ready()
        self.world.serve(router, f"work-{machine}")
        return router

    def assert_whole(self, routers):
        for router in routers:
            client = router.client()
            for machine in MACHINES:
                until(lambda client=client, to=machine: client.request(f"work-{to}", to).data == to, 20,
                      f"an answer from {machine} at {router.machine}")

    def line(self):
        """Four machines in a line, over TLS. Each has a port that leads to the machine opposite."""
        self.service = Service(echo)
        self.addCleanup(self.service.close)
        text = "security: {certificates: certs, network: tls}\nmachines:\n"
        for i, machine in enumerate(MACHINES):
            link = f'{{name: to-{MACHINES[i - 1]}, type: network, address: "{self.addresses[i - 1]}"}}' if i else ""
            text += f"""\
  {machine}:
    terminals: [{link}]
    services: [{{name: db-{i}, address: "tcp://127.0.0.1:{self.service.port}"}}]
    forwards: [{{listen: "{self.host}:{self.forwards[i]}", to: db-{3 - i}}}]
"""
        self.file = self.world.write("deployment.yml", text)
        subprocess.check_output([self.released, "certs", self.file, "--out", self.world.folder / "certs"])
        routers = list(map(self.start, MACHINES))
        self.assert_whole(routers)
        return routers

    def dial(self, port):
        return self.enterContext(socket.create_connection((self.host, port), 20 * SLOW))

    def test_a_hairpin_crosses_both_releases(self):
        routers = self.line()
        for router, far in ((routers[0], "new-2"), (routers[3], "old-1")):
            encoder = router.client("encoder")
            router.client().send(f"work-{far}", "frame", reply_to=f"encoder@{router.machine}")
            self.assertEqual(encoder.receive().data, "frame")

    def test_new_calls_cross_an_old_relay_and_old_ends_refuse_them_clearly(self):
        old, new, _, far = self.line()
        for name, program, router in (("fresh", harness.BINARY, far), ("stale", self.released, far),
                                      ("behind", harness.BINARY, old)):
            self.world.process(name, program, "serve", name, "--exec", "cat", "--socket", router.socket)
            until(lambda name=name: new.ask("lookup", service=name)["instances"])
        for name in ("fresh", "behind"):
            self.assertEqual(harness.run_jetway("policy", name, "pool", socket=new.socket).returncode, 0)
        for router, arguments, expected in (
            (new, ["--stream", "fresh"], "streamed"),
            (new, ["--stream", "stale"], "unsupported: the client library of this service is too old"),
            (new, ["--stream", "behind@old-1"], "unsupported: the router of old-1 is too old"),
            (new, ["behind@**"], "unsupported: the router of old-1 is too old"),
            (new, ["behind"], "unsupported: the routers of its workers are too old"),
            (old, ["--stream", "fresh"], "unsupported: this machine's router is too old"),
            (old, ["fresh@**"], "bad-envelope"),
            (old, ["fresh"], "streamed"),
        ):
            done = harness.run_jetway("request", *arguments, "streamed", socket=router.socket)
            self.assertIn(expected, done.stderr or done.stdout, arguments)
            self.assertEqual(done.returncode == 0, expected == "streamed")

    def test_large_messages_cross_both_releases(self):
        routers = self.line()
        data = os.urandom(3_000_000)
        for router, far in ((routers[0], "new-2"), (routers[3], "old-1"), (routers[1], "old-2")):
            self.assertEqual(router.client().request(f"work-{far}", data).data, data)

    def test_streams_end_and_reset_between_the_releases(self):
        self.line()
        data = os.urandom(100_000)
        for port in self.forwards:
            client = self.dial(port)
            client.sendall(data)
            client.shutdown(socket.SHUT_WR)
            self.assertEqual(read_all(client), data)
        self.service.handle = lambda connection: (connection.recv(1), reset(connection))
        for port in self.forwards:
            client = self.dial(port)
            client.sendall(b"x")
            self.assertRaises(ConnectionResetError, read_all, client)

    def test_a_stream_survives_the_upgrade_of_a_relay(self):
        routers = self.line()
        client = self.dial(self.forwards[0])
        client.sendall(b"1")
        self.assertEqual(client.recv(1), b"1")
        routers[2].signal(signal.SIGTERM)
        routers[2].wait()
        client.sendall(b"2")
        routers[2] = self.start("old-2", upgraded=True)
        self.assertEqual(client.recv(1), b"2")
        self.assert_whole(routers)

    def test_a_tunnel_crosses_an_old_relay_and_an_old_end_gets_nothing(self):
        routers = self.line()
        self.file.write_text(self.file.read_text() + "access: {'work-*': {}}\n")
        for router in routers[1::2]:
            router.signal(signal.SIGHUP)
            until(lambda router=router: router.ask("status")["access"])
        client = routers[1].client()
        self.assertEqual(client.request("work-new-2", "secret").data, "secret")
        with self.refuses("forbidden") as caught:
            client.request("work-old-2", "secret")
        self.assertIn("too old", caught.exception.message)

    def test_policies_cross_both_releases_and_doctor_names_who_lacks_a_revocation(self):
        routers = self.line()
        for setter, policy in zip(routers, ("random", "weighted", "least-conn", "fastest"), strict=True):
            setter.ask("policy", service="work-old-1", policy=policy)
            until(lambda policy=policy: {router.ask("policy", service="work-old-1")["services"][0]["policy"]
                                         for router in routers} == {policy})
        harness.run_jetway(
            "revoke", "gone", "--force", "--certs", self.world.folder / "certs", socket=routers[1].socket
        )
        self.assertIn("new-2: it lacks 1 revocation", harness.run_jetway("doctor", socket=routers[1].socket).stdout)

    def test_both_releases_join_through_a_seed_of_either(self):
        machines = "".join(f'  {name}: {{listen: "{at}"}}\n' for name, at in zip(MACHINES, self.addresses, strict=True))
        self.file = self.world.write("deployment.yml", f'seeds: ["{self.addresses[0]}"]\nmachines:\n{machines}')
        routers = list(map(self.start, MACHINES))
        self.assert_whole(routers)
        routers[0].kill()
        routers[2].kill()
        routers[0], routers[2] = self.start("old-1", upgraded=True), self.start("old-2")
        self.assert_whole(routers)
