"""The barrier notices each way in which a mesh has not settled, and the mode with delays is in force."""

import copy
import os
import socket
import sys

from tests.system.e2e.configuration.test_durability import needs_strace
from tests.fixtures import barrier
from tests.fixtures.harness import BINARY, ROOT, TestCase, await_settled, run_program
from tests.fixtures.mesh import Mesh


class Barrier(TestCase):
    def setUp(self):
        super().setUp()
        self.mesh = Mesh(self.world)
        self.mesh.init()
        self.routers = [self.mesh.start("hub"), self.mesh.join("a"), self.mesh.join("b")]
        self.world.serve(self.routers[2], "db")
        self.mesh.await_settled(fully_linked=True)

    def test_each_difference_is_named(self):
        hub, a, b = (
            barrier.View(one.machine, lambda what, at=one, **args: at.ask(what, **args)) for one in self.routers
        )
        row = {"name": "web", "machineId": "b", "instance": 9}
        for change, words in (
            (lambda view: view.reached.remove("b"), "hub doesn't reach b"),
            (lambda view: view.routes.update({("c", "a"): "alternative"}), "hub still has a route to c"),
            (lambda view: view.routes.pop(("b", "b")), "hub lacks the route to b through b"),
            (lambda view: view.links.pop("a"), "hub has no link to a"),
            (lambda view: view.links["a"].update(streams="down"), "with streams down"),
            (lambda view: view.instances.clear(), "hub doesn't know that db at b is healthy"),
            (lambda view: view.instances.append({**row, "health": "up"}), "hub still takes web at b for healthy"),
        ):
            with self.subTest(words):
                change(changed := copy.deepcopy(hub))
                self.assertIn(words, "\n".join(barrier.differences([changed, a, b])))

    def test_it_waits_for_a_first_check(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.routers[0].ask(
            "register",
            service="web",
            address=f"http://127.0.0.1:{silent.getsockname()[1]}",
            check="http=/ interval=2m timeout=1m",
        )
        with self.assertRaisesRegex(AssertionError, "hub lacks the first check of web"):
            await_settled(self.routers, deadline=0)

    def test_after_a_kill_no_router_has_a_route_to_the_machine(self):
        self.mesh.routers.pop("b").kill()
        with self.assertRaisesRegex(AssertionError, "b gives no answer"):
            await_settled(self.routers, deadline=0)
        self.mesh.await_settled()
        self.assertEqual([router.table() for router in self.routers[:2]], [set(), set()])


class Delays(TestCase):
    @needs_strace
    def test_a_command_pauses_only_in_that_mode(self):
        (router,) = self.world.routers(self.world.write("one.yml", "machines: {a: {}}\n"), "a")
        script = "import subprocess, sys, tests.fixtures.harness; subprocess.run(sys.argv[1:], check=True)"
        command = [
            sys.executable,
            "-Bc",
            script,
            "strace",
            "-e",
            "clock_nanosleep",
            BINARY,
            "ping",
            "echo@a",
            "-c",
            "50",
            "-i",
            "1ms",
            "--socket",
            router.socket,
        ]
        for milliseconds in (0, 5):
            environment = {**os.environ, "JETWAY_DELAY_MS": str(milliseconds), "ASAN_OPTIONS": "detect_leaks=0"}
            done = run_program(command, cwd=ROOT, env=environment, capture_output=True, timeout=50, check=True)
            self.assertEqual(b"clock_nanosleep" in done.stderr, milliseconds > 0)
