"""How HAProxy ends: with its router, and by `jetway ingress --stop`."""

import os
import pathlib
import shutil
import signal
import socket
import subprocess
import unittest

from tests.fixtures.harness import run_jetway
from tests.fixtures.meshes.proxied import Proxied
from tests.fixtures.meshes.square import BINARY, SLOW, until


class Stopping(Proxied):
    def haproxies(self):
        found = subprocess.run(["pgrep", "-f", f"haproxy .*{self.world.folder}/"], capture_output=True, check=False)
        return [int(pid) for pid in found.stdout.split()]

    def hold_a_request(self, way):
        connection = self.connect(way)
        connection.sendall(self.head("/held"))
        self.held.get(timeout=20 * SLOW)
        return connection

    def stop(self):
        return run_jetway("ingress", "--stop", "--folder", self.folder)


class OfARouter(Stopping):
    def setUp(self):
        super().setUp()
        self.start_router({"name": "web", "address": self.server("web"), "timeout": "30s"}, shutdown_grace="30s")

    def test_a_stopping_router_waits_for_requests_in_flight(self):
        connection = self.hold_a_request("web")
        # Ctrl-C reaches the router's process group.
        self.assertNotIn(os.getpgid(self.router.pid), map(os.getpgid, self.haproxies()))
        self.router.signal(signal.SIGINT)
        self.assertRaises(subprocess.TimeoutExpired, self.router.popen.wait, 0.7)
        self.release.set()
        self.assertEqual((self.response(connection)[0], self.router.wait()), (200, 0))
        until(lambda: not self.haproxies(), what="the end of HAProxy")

    def test_haproxy_ends_with_a_killed_router_even_if_its_master_takes_no_signal(self):
        self.assertEqual(self.get("web")[0], 200)
        master = pathlib.Path(f"/proc/{self.router.pid}/task/{self.router.pid}/children").read_text()
        os.kill(int(master), signal.SIGSTOP)
        self.router.kill()
        until(lambda: not self.haproxies(), what="the end of HAProxy")


class OfAnIngress(Stopping):
    def test_requests_in_flight_outlast_ctrl_c_and_a_stop(self):
        self.start_ingress(before=["setsid"], routes=[{"to": self.server("web")}])
        connection = self.hold_a_request("ingress")
        self.ingress.wanted = True
        os.killpg(self.ingress.pid, signal.SIGINT)
        self.assertEqual((self.ingress.wait(), self.get("ingress")[0]), (0, 200))
        with subprocess.Popen([BINARY, "ingress", "--stop", "--folder", self.folder]) as stop:
            until(lambda: "Exiting Master" in self.ingress.text(), what="the signal")
            self.release.set()
            self.assertEqual((self.response(connection)[0], stop.wait()), (200, 0))
        self.assertEqual((self.haproxies(), self.stop().returncode), ([], 1))

    def test_a_stop_finds_a_haproxy_that_reloads(self):
        """The master executes `haproxy` anew. Here that is a script, which waits until the test lets it go on."""
        gate = self.world.folder / "gate"
        self.world.write("haproxy", f"""#!/bin/bash
            if [ -p {gate} ]; then read -r <{gate}; rm {gate}; fi
            exec -a {self.world.folder}/haproxy {shutil.which("haproxy")} "$@"
            """).chmod(0o755)
        self.start_ingress(before=("env", f"PATH={self.world.folder}:/usr/bin"), routes=[{"to": self.server("web")}])
        self.assertIsNone(self.ingress.end())
        os.mkfifo(gate)
        with socket.socket(socket.AF_UNIX) as master:
            master.connect(str(self.folder / "master.sock"))
            master.sendall(b"reload\n")
            writer = until(lambda: os.open(gate, os.O_WRONLY | os.O_NONBLOCK), what="the reload")
        with subprocess.Popen([BINARY, "ingress", "--stop", "--folder", self.folder]) as stop:
            with os.fdopen(writer, "w") as opened:
                self.assertRaises(subprocess.TimeoutExpired, stop.wait, 0.3)
                opened.write("\n")
            self.assertEqual(stop.wait(), 0)
        self.assertEqual(self.haproxies(), [])

    def test_a_haproxy_that_cannot_start_is_reported(self):
        with socket.create_server((self.host, self.free_ports[0])):
            done = run_jetway("ingress", self.world.write("routing.yml", f"routes: [{{to: '{self.server('web')}'}}]"),
                              "--folder", self.folder, "--listen", f"http://{self.host}:{self.free_ports[0]}")
        self.assertEqual(done.returncode, 1)
        self.assertIn("HAProxy has ended at its start", done.stderr)


if __name__ == "__main__":
    unittest.main()
