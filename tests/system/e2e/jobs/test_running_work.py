"""What becomes of running work when a rule, a policy or a drain changes, and what the routers learn of it."""

import contextlib
import pathlib
import signal
import sys
import threading
import unittest

from tests.fixtures.harness import BINARY, run_jetway, until
from tests.fixtures.jobs.job_caller import Caller
from tests.fixtures.meshes.access_mesh import AccessMesh
from tests.fixtures.meshes.applied_mesh import AppliedMesh
from tests.fixtures.meshes.relayed_mesh import Gate, RelayedMesh, RelayedTestCase

CLEANS_UP = """
import os, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
shell = os.getppid()
print("begun", os.getpid(), file=sys.stderr, flush=True)
signal.sigwait([signal.SIGTERM])
while os.path.exists(f"/proc/{shell}"):
    os.sched_yield()
os.system("true")
print("its output is still open", flush=True)
print("cleaned up", file=sys.stderr, flush=True)
signal.pause()
"""


class Rules(AccessMesh):
    def test_a_removed_offer_fails_running_requests(self) -> None:
        self.deployment()
        a, c, _ = self.start()
        db, caller = c.client("db"), a.client()
        for informed in ([a, c], [a], [c]):
            for source in ("db@c", None) if a in informed else ("db@c",):
                with self.subTest(informed=[router.machine for router in informed], source=source):
                    self.deployment()
                    self.reload(a, c)
                    self.sees(a, "db")
                    caller.send("db", "question", id=7)
                    while (request := db.receive()).error:
                        pass
                    self.deployment("access: {db: {call: [a], offer: [x]}}")
                    self.reload(*informed)
                    db.reply(request, "untrusted", source=source)
                    outcome = caller.receive()
                    self.assertEqual((outcome.in_reply_to, outcome.data, outcome.error["code"]), (7, None, "link-lost"))
                    self.assertIn("c may no longer offer", outcome.error["message"])

    def test_a_removed_offer_fails_a_running_hairpin(self) -> None:
        self.deployment()
        a, c, x = self.start()
        db, caller, sink = c.client("db"), a.client(), x.client()
        self.sees(a, "db")
        for number in (1, 2):
            caller.send("db", "question", id=number, reply_to=sink.address)
        db.reply(db.receive(), "answer", source="db@c")
        self.assertEqual(sink.receive().data, "answer")
        running = db.receive()
        self.deployment("access: {db: {call: [a], offer: [x]}}")
        self.reload(a, c, x)
        db.reply(running, "untrusted", source="db@c")
        self.assertEqual(sink.receive().error["code"], "link-lost")

    def test_a_removed_offer_fails_a_request_from_its_own_machine(self) -> None:
        self.deployment("access: {db: {}}")
        c, = self.start("c")
        db, caller = c.client("db"), c.client()
        caller.send("db", "question", id=1)
        running = db.receive()
        self.deployment("access: {db: {offer: [x]}}")
        self.reload(c)
        db.reply(running, "untrusted", source="db@c")
        self.assertEqual(caller.receive().error["code"], "link-lost")

    def test_with_end_to_end_a_first_rule_spares_allowed_connections(self) -> None:
        db, security = self.echo_server(), "security: {certificates: certs, network: tls, end_to_end: true}\n"
        self.deployment(security, c=db)
        a, c, x = self.start()
        self.sees(a, "db")
        self.sees(x, "db")
        kept, ended = self.connect("a"), self.connect("x")
        self.assert_echoes(kept)
        self.assert_echoes(ended)
        self.deployment(security + "access: {db: {call: [a]}}", c=db)
        self.reload(c, a, x)
        self.assert_breaks(ended)
        self.assert_echoes(kept)


class Rollouts(AppliedMesh):
    def test_an_applied_policy_stops_a_rollout_and_stays(self) -> None:
        self.init()
        hub = self.routers["hub"]
        for version in ("v1", "v2"):
            self.world.serve(hub, {"name": "web", "version": version})
        steps = ",".join(map(str, range(1, 101)))
        rollout = self.world.process("rollout", BINARY, "rollout", "web", "v2", "--steps", steps, "--every", "20s",
                                     "--socket", hub.socket)
        rollout.wanted, rollout.expected = True, (1,)
        until(lambda: "1 % of the callers" in rollout.text())
        self.succeeds(self.apply("services: [{name: web, policy: random}]"))
        self.assertEqual(rollout.wait(30), 1)
        self.assertIn("has changed the split", rollout.text())
        self.assertEqual(hub.ask("policy", service="web")["services"][0]["policy"], "random")


class Relays(AccessMesh):
    def test_the_only_relay_is_drained_under_load_and_still_relays(self) -> None:
        self.deployment(f"state: {self.world.folder}", c=self.echo_server())
        a, _, _ = self.start()
        self.sees(a, "db")
        connection, client, is_over = self.connect("a"), a.client(), threading.Event()
        self.assert_echoes(connection)
        finished = []

        def call() -> None:
            while not is_over.is_set():
                client.request("echo@c", "hello")
            finished.append(True)
        load = self.world.in_background(call)
        done = run_jetway("drain", "--all", "--keep-relaying", socket=self.routers["b"].socket)
        is_over.set()
        load.join()
        self.assertEqual((done.returncode, finished), (0, [True]), done.stderr)
        self.assertIn("b is the only relay", done.stderr)
        self.assert_echoes(connection)
        self.assert_echoes(self.connect("a"))
        self.assertIsNone(self.routers["b"].end())
        self.start("b")
        self.reload(self.routers["b"])
        self.assertTrue(self.routers["b"].ask("drain")["all"])
        self.assert_echoes(connection)


class Streams(AccessMesh):
    def test_a_stream_keeps_its_service_as_long_as_it_is_listed(self) -> None:
        self.deployment("", c=self.echo_server())
        a, c, _ = self.start()
        self.sees(a, "db")
        for _ in range(30):
            with contextlib.closing(self.connect("a")) as connection:
                self.assert_echoes(connection)
            while rows := a.streams() + c.streams():
                self.assertEqual({(row["service"], bool(row["from"])) for row in rows}, {("db", True)})


class Commands(RelayedTestCase):
    def test_a_cancelled_command_outlives_its_shell_until_it_is_killed(self) -> None:
        mesh = RelayedMesh(self.world)
        script = self.world.write("job.py", CLEANS_UP)
        for options in ((), ("--stream",)):
            name = f"job{len(options)}"
            worker = self.world.process(name, BINARY, "serve", name, "--exec", f"{sys.executable} {script}; true",
                                        "--socket", mesh.socket("worker"))
            mesh.await_instances(name, 1)
            caller = mesh.spawn("caller", "request", name, "go", "--timeout", "1m", *options, exit_code=-signal.SIGTERM)
            until(lambda worker=worker: "begun" in worker.text())
            caller.signal(signal.SIGTERM)
            until(lambda worker=worker: "cleaned up" in worker.text())
            process = pathlib.Path("/proc", worker.text().split("begun")[1].split()[0], "cwd")
            until(lambda process=process: not process.exists(), what="SIGKILL")

    def test_a_signal_ends_a_streamed_request_whose_failure_arrives_with_it(self) -> None:
        mesh = RelayedMesh(self.world)
        gate = Gate(self.world)
        worker = mesh.spawn("worker", "serve", "job", "--exec", f"echo begun; flock {gate} true",
                            exit_code=-signal.SIGKILL)
        mesh.await_instances("job", 1)
        caller = mesh.spawn("caller", "request", "job", "go", "--stream", exit_code=-signal.SIGTERM)
        status = pathlib.Path(f"/proc/{caller.pid}/status")
        until(lambda: "begun" in caller.text() and "(sleeping)" in status.read_text())
        caller.signal(signal.SIGSTOP)
        until(lambda: "(stopped)" in status.read_text())
        worker.signal(signal.SIGKILL)
        until(lambda: not mesh.routers["caller"].streams())
        gate.open()
        caller.signal(signal.SIGTERM)
        caller.signal(signal.SIGCONT)
        self.assertEqual(caller.wait(30), -signal.SIGTERM)

    def test_metrics_count_the_error_of_a_streamed_call(self) -> None:
        mesh = RelayedMesh(self.world)
        caller = Caller(mesh)
        mesh.serve("worker", "render", then="echo half; exit 1")
        mesh.await_instances("render", 1)
        caller.stream("render", "job")
        self.assertEqual(caller.await_outcomes("job"), ["failed"])
        until(lambda: mesh.metric("worker", "jetway_service_errors_total")['service="render",cause="failed"'] == 1)


if __name__ == "__main__":
    unittest.main()
