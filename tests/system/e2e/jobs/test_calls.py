"""Streamed calls, cancellation and worker pools with the command line: docs/calls.md.

    a ── b ── c      the callers are on a, the services on c
     `── d ──'
"""

import contextlib
import hashlib
import json
import os
import pathlib
import pty
import random
import signal
import subprocess
import sys
import unittest

from tests.fixtures.harness import BINARY, ROOT, SANITIZED, SLOW, needs_topology, run_jetway, time_limit, until
from tests.fixtures.meshes.access_mesh import AccessMesh
from tests.fixtures.peers import plain

MIB = 1 << 20
MIRROR = """
from jetway.blocking import Client
with Client() as client:
    client.serve("mirror", lambda envelope: (part for part in envelope.parts))
    client.run()
"""


def peak_memory(pid):
    return 1024 * int(pathlib.Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0])


def is_running(pid):
    with contextlib.suppress(OSError):
        return pathlib.Path(f"/proc/{pid}/stat").read_text().split()[2] != "Z"
    return False


class Calls(AccessMesh):
    top = "streams: {patience: 3s}"
    services = ""

    def setUp(self):
        super().setUp()
        self.deployment(self.top, relays=("b", "d"), c=self.services)
        self.a, self.c, self.x = self.start("bdacx")
        self.folder = self.world.folder

    def serve(self, name, command, *options, at=None, count=1):
        router = at or self.c
        arguments = ("serve", name, "--exec", command, *options, "--socket", router.socket)
        process = self.world.process(name, BINARY, *arguments)
        self.sees(self.a, name, count)
        return process

    def request(self, *arguments, **pipes):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **pipes}
        process = subprocess.Popen([BINARY, "request", *arguments, "--socket", self.a.socket], bufsize=0, **pipes)
        self.world.stack.enter_context(process)
        self.world.stack.callback(process.kill)
        return process

    def ask(self, *arguments, stdin=b""):
        return run_jetway("request", *arguments, socket=self.a.socket, stdin=stdin)

    def serve_sleeper(self, *options, name="slow", **where):
        """Returns a function that waits for the process id of the command's child."""
        file = self.folder / "pid"
        process = self.serve(name, f"tail -f /dev/null & echo $! >{file}; wait", *options, **where)
        return process, lambda: until(lambda: int(file.read_text()), what="the command's start")

    def assert_ends(self, pid):
        until(lambda: not is_running(pid), what="the command's end")


class Streams(Calls):
    def test_it_pipes_through_a_command_while_the_input_is_open(self):
        self.serve("mirror", "cat")
        call = self.request("--stream", "mirror")
        for line in (b"one\n", b"two\n"):
            call.stdin.write(line)
            self.assertEqual(call.stdout.readline(), line)
        self.assertEqual([row["service"] for row in self.a.streams()], ["mirror"])
        self.assertEqual((*call.communicate(timeout=10 * SLOW), call.returncode), (b"", b"", 0))
        self.assertEqual(self.ask("--stream", "mirror", "data").stdout, "data")
        self.assertEqual(self.ask("--stream", "mirror", "--file", self.file).stdout, self.file.read_text())
        for router in (self.a, self.c):
            until(lambda router=router: not router.streams(), what="no stream is left")
            self.assertNotIn("stream broken", router.text())

    @needs_topology
    @time_limit(600)
    def test_a_large_call_survives_the_death_of_a_relay_in_bounded_memory(self):
        size = (64 if SANITIZED else 2048 if os.environ.get("JETWAY_LONG") else 256) * MIB
        server = self.serve("mirror", "cat")
        self.pass_through(server, size, kills_relay=True)

    @time_limit(180)
    def test_a_python_handler_needs_bounded_memory_too(self):
        server = self.world.process("mirror", sys.executable, "-c", MIRROR, env={
            "JETWAY_SOCKET": str(self.c.socket), "PYTHONPATH": str(ROOT / "clients/python")})
        self.sees(self.a, "mirror")
        self.pass_through(server, 256 * MIB, kills_relay=False)

    def pass_through(self, server, size, kills_relay):
        call = self.request("--stream", "mirror")
        call.stdin.write(b"!")
        call.stdout.read(1)
        pids = [call.pid, server.pid, *(router.pid for router in self.routers.values())]
        before = {pid: peak_memory(pid) for pid in pids}
        block, sent, received, written = random.Random(1).randbytes(MIB), hashlib.sha256(), hashlib.sha256(), [0]

        def write():
            with open(call.stdin.fileno(), "wb", closefd=False) as pipe:
                for number in range(size // MIB):
                    piece = number.to_bytes(4, "big") + block[4:]
                    sent.update(piece)
                    pipe.write(piece)
                    written.append(number)
        writer = self.world.in_background(write)
        seen = []
        until(lambda: seen.append(len(written)) or seen[-5:] == [len(written)] * 5, every=0.1,
              what="a writer that the slow reader has stopped")
        count = 0
        while count < size and (piece := call.stdout.read(MIB)):
            received.update(piece)
            count += len(piece)
            if kills_relay and count > size // 3:
                relay = self.routers[self.a.ask("explain", destination="mirror")["terminal"][-1]]
                del before[relay.pid]
                relay.kill()
                kills_relay = False
        writer.join()
        grown = {pid: (peak_memory(pid) - peak) // MIB for pid, peak in before.items()}
        self.assertEqual((*call.communicate(timeout=10 * SLOW), call.returncode), (b"", b"", 0))
        self.assertEqual((count, received.hexdigest()), (size, sent.hexdigest()))
        if not SANITIZED:
            self.assertLessEqual(max(grown.values()), 64, grown)

    def test_a_command_that_fails_gives_its_output_and_an_error(self):
        self.serve("half", "echo half; exit 3")
        done = self.ask("--stream", "half", stdin=bytes(8 * MIB))
        self.assertEqual((done.stdout, done.returncode), ("half\n", 1))
        self.assertIn("failed: the command ended with exit code 3", done.stderr)

    def test_a_command_may_end_before_its_input_does(self):
        self.serve("first", "head -c 3")
        with open("/dev/zero", "rb") as endless:
            call = self.request("--stream", "first", stdin=endless)
        self.assertEqual((*call.communicate(timeout=10 * SLOW), call.returncode), (bytes(3), b"", 0))

    def test_the_caller_never_takes_a_broken_stream_for_complete(self):
        for name, victim in (("one", None), ("two", self.c)):
            server = self.serve(name, "cat")
            call = self.request("--stream", name)
            call.stdin.write(b"x")
            call.stdout.read(1)
            (victim or server).kill()
            self.assertNotEqual(call.wait(30 * SLOW), 0)
            self.assertIn(b"link-lost", call.stderr.read())
            server.kill()

    def test_the_command_never_takes_a_broken_input_for_complete(self):
        server = self.serve("store", f"cat; touch {self.folder}/complete")
        for number, harm in enumerate((signal.SIGKILL, signal.SIGINT, None), 1):
            call = self.request("--stream", "store")
            call.stdin.write(b"x")
            call.stdout.read(1)
            if harm:
                call.send_signal(harm)
                self.assertEqual(call.wait(10 * SLOW), -harm)
            else:
                call.stdout.close()
                call.stdin.write(b"y")
            until(lambda number=number: server.text().count("streamed call") == number, what="the cancellation")
        unreadable = os.open(self.folder, os.O_RDONLY)
        self.addCleanup(os.close, unreadable)
        self.assertIn(b"can't read the input", self.request("--stream", "store", stdin=unreadable).stderr.read())
        self.assertFalse((self.folder / "complete").exists())

    def test_progress_is_shown_on_a_terminal(self):
        self.serve("mirror", "cat")
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        self.request("--stream", "mirror", stderr=theirs).communicate(bytes(2048), timeout=10 * SLOW)
        self.assertRegex(os.read(ours, 1000), rb"sent 2.* KiB .*received 2.* KiB")

    def test_the_error_of_a_second_handler_does_not_end_the_call(self):
        class Handler(plain.Client):
            def _write(self, kind, body, *deadline):
                super()._write(kind, {**body, "calls": True} if kind == plain.HELLO else body, *deadline)
        handler = self.enterContext(contextlib.closing(Handler(self.a.socket, ["twice"], timeout=10 * SLOW)))
        call = self.request("--stream", "twice", "x", "--timeout", "4s")
        handler.reply(handler.receive(), error={"code": "cancelled", "message": "the caller no longer waits"})
        self.assertEqual(call.wait(10 * SLOW), 5)  # the first handler never joins, so the timeout ends it

    def test_services_that_take_no_streams_say_so(self):
        self.world.serve(self.c, "old")
        self.world.process("echo", BINARY, "serve", "mirror", "--echo", "--socket", self.c.socket)
        self.sees(self.a, "old")
        self.sees(self.a, "mirror")
        for to in ("old", "mirror", "mirror@*", "echo@c"):
            done = self.ask("--stream", to, "x")
            self.assertEqual(done.returncode, 1)
            self.assertIn("unsupported", done.stderr)


class Protected(Calls):
    top = "access: {db: {call: [a], offer: [c]}}"

    def test_a_streamed_call_takes_the_tunnel_and_follows_the_rules(self):
        self.serve("db", "cat")
        self.assertEqual(run_jetway("request", "--stream", "db", "x", socket=self.x.socket).returncode, 6)
        call = self.request("--stream", "db")
        call.stdin.write(b"x")
        self.assertEqual(call.stdout.read(1), b"x")
        self.deployment("access: {db: {call: [x], offer: [c]}}", relays=("b", "d"))
        self.reload(self.c)
        self.assertNotEqual(call.wait(10 * SLOW), 0)
        self.assertIn(b"forbidden", call.stderr.read())

    def test_cancellation_takes_the_tunnel(self):
        _, started = self.serve_sleeper(name="db")
        call = self.request("db", "x", "--timeout", "1h")
        pid = started()
        call.send_signal(signal.SIGINT)
        self.assert_ends(pid)


class Cancellation(Calls):
    def test_an_interrupted_request_ends_the_command_and_its_children(self):
        _, started = self.serve_sleeper("--limit", "1h")
        call = self.request("slow", "x", "--timeout", "1h")
        pid = started()
        call.send_signal(signal.SIGINT)
        self.assertEqual(call.wait(10 * SLOW), -signal.SIGINT)
        self.assert_ends(pid)

    def test_the_deadline_ends_the_command(self):
        _, started = self.serve_sleeper("--limit", "1h")
        self.assertEqual(self.ask("slow", "x", "--timeout", f"{int(SLOW)}s").returncode, 5)
        self.assert_ends(started())

    def test_with_always_finish_the_command_outlives_the_deadline(self):
        gate, done = self.folder / "gate", self.folder / "done"
        os.mkfifo(gate)
        command = f'[ "$(cat)" = quick ] || cat {gate} >{done}'
        self.serve("job", command, "--always-finish", "--limit", "1h", "--jobs", "2")
        call = self.request("job", "slow", "--timeout", f"{int(SLOW)}s")
        with open(until(lambda: os.open(gate, os.O_WRONLY | os.O_NONBLOCK), what="the command's start"), "w") as pipe:
            self.assertEqual(call.wait(10 * SLOW), 5)
            self.assertEqual(self.ask("job", "quick").returncode, 0)  # so the cancellation has arrived
            pipe.write("finished")
        until(lambda: done.read_text() == "finished", what="the command's result")


class Options(Calls):
    def test_headers_version_and_capabilities(self):
        self.serve("gpu", 'printf %s "$JETWAY_HEADER_X_FRAME"', "--version", "v2", "--capabilities", "h264,gpu=yes",
                   "--keep-header", "x-frame", "--header", "by=cpu")
        (instance,) = self.a.ask("lookup", service="gpu")["instances"]
        self.assertEqual((instance["version"], instance["capabilities"]), ("v2", ["h264", "gpu=yes"]))
        answer = json.loads(self.ask("?h264", "x", "--json", "--header", "x-frame=7 $(id)", "--header", "n=1").stdout)
        self.assertEqual((answer["data"], answer["headers"]), ("7 $(id)", {"by": "cpu", "x-frame": "7 $(id)"}))

    def test_an_error_keeps_the_headers(self):
        self.serve("gpu", "exit 1", "--keep-header", "frame")
        sink = self.world.process("sink", BINARY, "listen", "sink", "--json", "--socket", self.a.socket)
        self.sees(self.c, "sink", 1)
        send = [BINARY, "send", "gpu", "x", "--header", "frame=7", "--reply-to", "sink", "--socket", self.a.socket]
        self.assertEqual(subprocess.run(send, check=False, capture_output=True).returncode, 1)
        until(lambda: '"failed"' in sink.text(), 10, "the error")
        self.assertEqual(json.loads(sink.text().splitlines()[-1])["headers"], {"frame": "7"})

    def test_every_instance_answers(self):
        for count, router in enumerate((self.c, self.c, self.a), 1):
            self.serve("ev", f"printf {count}", at=router, count=count)
        self.assertEqual(sorted(self.ask("ev@**", "x").stdout.splitlines()), ["ev@a: 3", "ev@c: 1", "ev@c: 2"])
        self.assertEqual(len(self.ask("ev@*", "x").stdout.splitlines()), 2)


class Pools(Calls):
    services = "services: [{name: slow, policy: pool}]"

    def test_a_killed_worker_is_reported_at_once_and_the_next_one_takes_what_waits(self):
        worker, started = self.serve_sleeper("--limit", "1h")
        first = self.request("slow", "x", "--timeout", "1h")
        pid = started()
        self.addCleanup(os.kill, pid, signal.SIGKILL)
        waiting = self.request("--stream", "slow", "waited", "--timeout", "1h")
        self.serve("slow", "cat", at=self.x, count=2)
        self.assertEqual(waiting.communicate(timeout=10 * SLOW)[0], b"waited")
        worker.kill()
        self.assertIn(b"link-lost: its worker has ended", first.communicate(timeout=10 * SLOW)[1])


if __name__ == "__main__":
    unittest.main()
