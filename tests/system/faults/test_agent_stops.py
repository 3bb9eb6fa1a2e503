"""Agents stop behind NAT, on lines of 5 Mbit/s and 80 ms. The tests cover all pairs of an end, a shape of the command,
and a load. tests/unit/cli/agent_stop_test.cpp has all combinations."""

import contextlib
import os
import re
import signal
import socket
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.system.e2e.agents.test_agent import has_ended
from tests.fixtures.harness import BINARY, ROOT, TestCase, cut, in_namespace, time_limit, until
from tests.fixtures.meshes.sites import SiteMesh, why_no_sites

ENDS = ("sigterm", "sigterm_to_all", "ctrl_c", "dismissal", "success", "crash", "two_signals", "stall")
SHAPES = ('exec "$@"', '"$@"; exit $?', 'trap : TERM INT; "$@"; exit $?',
          'set -o pipefail; (setsid sleep 600 &); "$@" | (trap "" $DEAF; exec cat)')
LOADS = ("answer", "upload", "message", "hairpin")
SIZE, TIMEOUT = 3_000_000, 90


class Rented:
    """One agent with a running job."""

    def __init__(self, mesh, world, token, end, load):
        self.load, self.network, self.folder = load, mesh.network, world.folder / load
        self.shape = SHAPES[(ENDS.index(end) + LOADS.index(load)) % len(SHAPES)]
        self.network.site(f"{load}-nat", "drop", 0.04)
        self.network.behind(load, f"{load}-nat")
        self.network.run(f"{load}-nat", "sh", "-c", "tc qdisc add dev wan root tbf rate 5mbit burst 16k latency 100ms")
        self.folder.mkdir()
        os.mkfifo(self.folder / "gate")
        world.stack.callback(self.signal_all, signal.SIGKILL)
        self.agent = world.process(
            load, *self.network.inside(load), "env", "--default-signal", "--chdir", self.folder, "setsid", BINARY,
            "agent", "--forward", "6000=sink", *["--drain-timeout=15s"] * (load == "hairpin"), "--", "bash", "-c",
            self.shape, "-", sys.executable, "-B", ROOT / "tests/fixtures/jobs/stopping_worker.py", load, end,
            env={"JETWAY_JOIN_TOKEN": token, "STATE_DIRECTORY": str(self.folder),
                 "PYTHONPATH": str(ROOT / "clients/python"), "DEAF": "INT TERM" if end == "sigterm_to_all" else "INT"})
        self.agent.expected = range(256)

    def worker(self):
        return until(lambda: int((self.folder / "begun").read_text() or 0), TIMEOUT, "the job's start", every=0.05)

    def processes(self):
        pids = self.network.run("core", "ip", "netns", "pids", self.network.namespace(self.load))
        return [pid for pid in map(int, pids.split()) if not has_ended(pid)]

    def signal_all(self, number):
        for pid in self.processes():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def stop(self, end):
        self.agent.wanted = True
        if end == "sigterm_to_all":
            self.signal_all(signal.SIGTERM)
        elif end == "ctrl_c":
            os.killpg(self.agent.pid, signal.SIGINT)
        elif end != "dismissal":
            os.kill(self.worker() if end in ("success", "crash") else self.agent.pid, signal.SIGTERM)
        until((self.folder / "stopping").exists, TIMEOUT, "the worker's stop", every=0.05)
        if end in ("stall", "two_signals"):
            self.network.unplug(self.load)
        (self.folder / "gate").write_text("\n")
        if end == "two_signals":
            until(lambda: re.search("drops it|gives them up|Error", self.agent.text()) or self.load == "upload",
                  TIMEOUT, "the agent's wait", every=0.05)
            self.agent.signal(signal.SIGTERM)
        return self.agent.wait(TIMEOUT)


@unittest.skipIf(WHY_NOT := why_no_sites(), str(WHY_NOT))
@time_limit(2 * TIMEOUT)  # a step's own deadline ends first, and names the step
class Stops(TestCase):
    in_joined_mode = False  # the mesh is a joined one already

    def start_hub(self):
        self.mesh = SiteMesh(self.world)
        self.hub = self.mesh.routers["hub"]
        pools = ", ".join(f"{{name: {name}, policy: pool, wait: 5m}}" for name in (*LOADS, "measure"))
        self.mesh.output("hub", "apply", self.world.write("mesh.yml", f"services: [{pools}]"),
                         "--file", self.mesh.file("hub"))
        self.server = self.enterContext(in_namespace(self.mesh.network.namespace("hub"),
                                                     lambda: socket.create_server(("127.0.0.1", 5000))))
        self.server.settimeout(TIMEOUT)
        self.mesh.output("hub", "register", "sink", "tcp://127.0.0.1:5000", "--check", "off")
        self.world.serve(self.hub, "measure", handler=lambda job: len(job.data))

    def receive_upload(self):
        with self.server.accept()[0] as connection, connection.makefile("rb") as stream:
            return len(stream.read())

    def check(self, end):
        self.start_hub()
        token = self.mesh.invite("w-*", "--ephemeral", "--uses", len(LOADS))
        machines = [Rented(self.mesh, self.world, token, end, load) for load in LOADS]
        # The threads must end before their sockets are closed, or they can wait on the next test's descriptors.
        threads = self.enterContext(ThreadPoolExecutor(16))
        inbox, results, *callers = (self.hub.client(*names, timeout=3 * TIMEOUT)
                                    for names in (["inbox"], ["results"], [], [], [], []))
        for client in (inbox, results, *callers):
            self.addCleanup(cut, client)
        self.addCleanup(self.server.shutdown, socket.SHUT_RDWR)
        answers = [threads.submit(caller.request, load, 0) for caller, load in zip(callers, LOADS, strict=True)]
        sizes = [threads.submit(size) for size in (lambda: len(answers[0].result().data), self.receive_upload,
                                                   lambda: len(inbox.receive().data), lambda: results.receive().data)]
        for machine in machines:
            machine.worker()
        if end == "dismissal":
            self.mesh.output("hub", "dismiss", "--token", token, "--file", self.mesh.file("hub"))
        codes = list(threads.map(lambda machine: machine.stop(end), machines))
        for machine, code, answer, size in zip(machines, codes, answers, sizes, strict=True):
            with self.subTest(load=machine.load, shape=machine.shape):
                if end in ("stall", "two_signals"):
                    self.assertNotEqual(code, 0)
                    self.assertIn("the agent has dropped", machine.agent.text())
                else:
                    answer.result(TIMEOUT)
                    self.assertEqual(size.result(TIMEOUT), SIZE)
                    self.assertNotIn("dropped", machine.agent.text())
                    self.assertIn(code, {"crash": [137], "success": [0]}.get(end, [0, 143]))
                keeps_daemon = end == "success" and "setsid" in machine.shape
                self.assertEqual(len(machine.processes()), int(keeps_daemon))


for way in ENDS:
    setattr(Stops, f"test_{way}", lambda self, end=way: self.check(end))
