"""A caller by HTTP or by 9P that hangs up cancels its job, whether that runs or waits."""

import http.client
import json
import shutil
import signal
import subprocess
import time
import unittest

from tests.fixtures.harness import BINARY, SLOW, until
from tests.fixtures.jobs.job_caller import ANSWERED, Caller
from tests.fixtures.meshes.relayed_mesh import (
    PATIENCE, Gate, RelayedMesh, RelayedTestCase, free_address, wait_until_time,
)

PATIENT_SECONDS = 0.3  # how long a caller by HTTP waits before it hangs up
ROUTING = """services: [render]
default: web
placements: {web: {endpoints: ["mesh:web"]}}
"""


class HangUp:
    """The tests for both kinds of caller. call() begins a job, and returns a function that hangs up.

    Their timeouts are longer than the test waits, so that only the hang-up can end a job.
    """

    def start(self, policy):
        self.mesh = RelayedMesh(self.world, services=f"{{name: render, policy: {policy}}}")
        self.caller, self.gate = Caller(self.mesh), Gate(self.world)
        self.mesh.serve("worker", "render")
        self.mesh.await_instances("render")

    def await_free_worker(self):
        self.caller.request("render", "next")
        until(lambda: self.caller.outcomes["next"] == [ANSWERED], PATIENCE / 2, "the answer to the next job")

    def check_running_job(self, policy):
        self.start(policy)
        hang_up = self.call("running")
        self.mesh.await_begun("running")
        hang_up()
        self.await_free_worker()

    def test_a_running_job_ends(self):
        self.check_running_job("nearest")

    def test_a_running_pool_job_ends(self):
        self.check_running_job("pool")

    def test_a_waiting_pool_job_never_begins(self):
        self.start("pool")
        self.caller.request("render", "blocker", self.gate)
        self.mesh.await_begun("blocker")
        hang_up = self.call("waiting")
        until(lambda: self.mesh.pool("caller", "render")["waiting"] == 1, PATIENCE, "a job in the pool")
        hang_up()
        until(lambda: self.mesh.pool("caller", "render")["waiting"] == 0, PATIENCE / 2, "an empty pool")
        self.gate.open()
        self.await_free_worker()
        self.assertEqual(self.mesh.begun(), ["blocker", "next"])


@unittest.skipUnless(shutil.which("haproxy"), "missing: haproxy")
class Http(HangUp, RelayedTestCase):
    def call(self, job):
        address, folder = free_address(), self.world.folder / "ingress"
        self.world.ingress_folders.append(folder)
        ingress = self.world.process("ingress", BINARY, "ingress", self.world.write("routing.yml", ROUTING),
                                     "--folder", folder, "--listen", f"http://{address}",
                                     "--socket", self.mesh.socket("caller"))
        until(lambda: "HAProxy started" in ingress.text(), PATIENCE, "HAProxy")
        connection = http.client.HTTPConnection(address, timeout=PATIENCE * SLOW)
        self.addCleanup(connection.close)
        connection.request("POST", "/svc/render?timeout=1m", json.dumps(f"{job} {self.gate}"))

        def hang_up():
            """HAProxy notices a hang-up right after the request in another way than a later one."""
            wait_until_time(time.monotonic() + PATIENT_SECONDS)
            connection.close()
        return hang_up


class Ninep(HangUp, RelayedTestCase):
    def call(self, job):
        command = [BINARY, "9p", "rdwr", "/svc/render/request", "--at", self.world.folder / "caller" / "svc",
                   "--timeout", "1m"]
        with open(self.world.write("job", f"{job} {self.gate}\n")) as text:
            tool = self.world.stack.enter_context(subprocess.Popen(command, stdin=text))
        self.world.stack.callback(tool.kill)
        return lambda: tool.send_signal(signal.SIGKILL)


if __name__ == "__main__":
    unittest.main()
