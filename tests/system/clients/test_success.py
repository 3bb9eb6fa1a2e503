"""A sender's result agrees with what has run, for each kind of sender, kind of receiver, and way to fail.

A message's data is a name for its cell, which ends with the way. The last handler makes a file of that name if it
succeeds. Most senders run on `desk`, and receivers on `hub`.
"""

import base64
import contextlib
import http.server
import json
import os
import sys
import threading

from tests.fixtures.harness import BINARY, ROOT, SLOW, TestCase, run_program, until
from tests.fixtures.mesh import Mesh
from tests.fixtures.ninep.raw9p import ORDWR, Client, Wire

CPP_SENDER = os.environ.get("JETWAY_SENDER", BINARY.parents[1] / "tests/system/faults/jetway-sender")
BLOCKING = """
import sys
from jetway.blocking import Client
with Client() as client:
    client.send(sys.argv[1], sys.argv[2], reply_to=sys.argv[3])
    if sys.argv[1] == "pool":
        client.flush(60, handled=True)
"""
ASYNCIO = """
import asyncio, sys, jetway
async def main():
    async with jetway.Client() as client:
        await client.send(sys.argv[1], sys.argv[2], reply_to=sys.argv[3])
        if sys.argv[1] == "pool":
            await client.flush(60, handled=True)
asyncio.run(main())
"""
NODE = f"""
import {{ Client }} from "{ROOT}/clients/js/dist/index.js";
const [to, data, replyTo] = process.argv.slice(1);
const client = new Client();
await client.send(to, data, replyTo ? {{ replyTo }} : {{}});
if (to === "pool") await client.flush({{ timeout: 60000, handled: true }});
await client.close();
"""
HANDLER = """
import os, pathlib, sys
from jetway.blocking import Client
def store(message):
    if message.error:
        return None
    cell = message.data if isinstance(message.data, str) else message.data.decode()
    if cell.endswith("-fails"):
        raise OSError("the disk is full")
    if cell.endswith("-yields"):
        return (part for part in ())
    if cell.endswith("-crashes"):
        os._exit(0)
    return pathlib.Path(sys.argv[2], cell).touch()
with Client() as client:
    client.serve(sys.argv[1], store)
    client.run()
"""
COMMAND = 'cell=$(cat); case $cell in *-fails) exit 1;; *-crashes) kill -9 $$;; esac; touch "$DONE/$cell"'
STAGE = 'cell=$(cat); case $cell in *-fails_early) exit 1;; esac; printf %s "$cell"'

# The destination, the receiver of its answer, and the ways to fail.
RECEIVERS = {
    "handler": ("handler", "", ("fails", "yields", "crashes")),
    "command": ("command", "", ("fails", "crashes")),
    "http": ("web", "", ("fails", "crashes")),
    "http_with_slots": ("slots", "", ("fails", "crashes")),
    "event": ("handler@**", "", ("fails", "crashes")),
    "hairpin": ("stage", "handler", ("fails_early", "fails", "crashes")),
    "hairpin_to_http": ("stage", "web", ("fails",)),
    "pool": ("pool", "handler", ("fails_early", "fails", "crashes")),
    "pool_to_http": ("pool", "web", ("fails",)),
    "pool_to_slots": ("pool", "slots", ("fails",)),
    "nobody": ("misspelt", "", ("is_unknown",)),
    "hairpin_to_nobody": ("stage", "misspelt", ("is_unknown",)),
}


class Store(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        data = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        cell = data if isinstance(data, str) else base64.b64decode(data["base64"]).decode()
        if cell.endswith("-crashes"):
            return
        if not cell.endswith("-fails"):
            (self.server.done / cell).touch()
        self.send_response(503 if cell.endswith("-fails") else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_GET(self):  # after a failure, the router asks whether a server with slots is ready
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


class Success(TestCase):
    in_joined_mode = False  # the mesh is a joined one already

    def setUp(self):
        super().setUp()
        self.mesh, self.done = Mesh(self.world), self.world.folder / "done"
        self.done.mkdir()
        self.mesh.init()
        self.hub = self.mesh.start("hub")
        self.desk = self.mesh.join("desk", settings=f"ninep: {{listen: ['unix://{self.world.folder}/svc']}}\n")
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Store)
        server.done = self.done
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.mesh.output("hub", "register", "web", f"http://127.0.0.1:{server.server_port}", "--check", "off")
        self.mesh.output("hub", "register", "slots", f"http://127.0.0.1:{server.server_port}", "--check", "off",
                         "--slots", 1)
        for name in "pool", "slots":
            self.mesh.output("hub", "policy", name, "pool")
        for name, command in ("command", COMMAND), ("stage", STAGE), ("pool", STAGE):
            self.start(name, BINARY, "serve", name, "--exec", command)
        self.start_handler()
        until(lambda: all(map(self.is_up, ("web", "slots", "command", "stage", "pool"))), 30, "the services")

    def environment(self, machine):
        return {"JETWAY_SOCKET": str(self.mesh.socket(machine)), "PYTHONPATH": str(ROOT / "clients/python"),
                "DONE": str(self.done)}

    def start(self, name, *command):
        return self.world.process(name, *command, env=self.environment("hub"))

    def is_up(self, service):
        return all(any(row["name"] == service and row["health"] == "up" for row in router.ask("services")["services"])
                   for router in (self.hub, self.desk))

    def start_handler(self):
        until(lambda: not any(row["name"] == "handler" for row in self.desk.ask("services")["services"]), 30)
        self.handler = self.start("handler", sys.executable, "-Bc", HANDLER, "handler", self.done)
        self.handler.wanted = True
        until(lambda: self.is_up("handler"), 30, "the handler")

    def refusals(self):
        return sum(row["count"] for router in (self.desk, self.hub) for row in router.ask("refusals")["refusals"])

    def check(self, send):
        """`send` returns whether the sender has heard of a success, or None if it doesn't wait for that."""
        # The successes come first, because a failure can cause a second refusal later.
        cells = [(receiver, "succeeds") for receiver, (_, _, ways) in RECEIVERS.items() if "is_unknown" not in ways]
        cells += [(receiver, way) for receiver, (_, _, ways) in RECEIVERS.items() for way in ways]
        for receiver, way in cells:
            to, reply_to, _ = RECEIVERS[receiver]
            with self.subTest(receiver=receiver, way=way):
                cell, refusals = self.done / f"{receiver}-{way}", self.refusals()
                result = send(to, cell.name, reply_to)
                if result is None and way == "succeeds":
                    until(cell.exists, 30, "the handler's success")
                elif result is None:
                    until(lambda before=refusals: self.refusals() > before, 30, "a refusal")
                else:
                    self.assertEqual(result, way == "succeeds")
                self.assertEqual(cell.exists(), way == "succeeds")
                if way == "succeeds":
                    self.assertEqual(self.refusals(), 0)
            if way == "crashes" and "handler" in (to.partition("@")[0], reply_to):
                self.handler.wait()
                self.start_handler()

    def run_sender(self, *command, machine="desk"):
        done = run_program([*map(str, command)], env={**os.environ, **self.environment(machine)}, capture_output=True,
                           text=True, timeout=90 * SLOW, check=False)
        self.assertEqual(bool(done.stderr), done.returncode != 0, done.stderr)
        return done.returncode == 0

    def run_without_waiting_for_pools(self, to, *command, pools=("pool",)):
        has_succeeded = self.run_sender(*command)
        return None if to in pools and has_succeeded else has_succeeded

    def test_blocking_python(self):
        self.check(lambda *words: self.run_sender(sys.executable, "-Bc", BLOCKING, *words))

    def test_at_the_receivers_machine(self):
        self.check(lambda *words: self.run_sender(sys.executable, "-Bc", BLOCKING, *words, machine="hub"))

    def test_asyncio(self):
        self.check(lambda *words: self.run_sender(sys.executable, "-Bc", ASYNCIO, *words))

    def test_node(self):
        self.check(lambda *words: self.run_sender("node", "--input-type=module", "-e", NODE, *words))

    def test_cpp(self):
        self.check(lambda to, *words: self.run_without_waiting_for_pools(to, CPP_SENDER, to, *words))

    def test_the_command(self):
        self.check(lambda to, data, reply_to: self.run_without_waiting_for_pools(
            to, BINARY, "send", to, data, *["--reply-to", reply_to] * bool(reply_to), pools=("pool", "slots")))

    def test_a_write_under_svc(self):
        def write(to, data, reply_to):
            if "@" in to or to == "misspelt":  # it has no such folder, so the write fails at once
                return self.run_sender(BINARY, "send", to, data)
            with contextlib.closing(Client(Wire(str(self.world.folder / "svc")))) as files:
                if reply_to:
                    control = files.open(f"/{to}/clone", ORDWR)
                    conversation = files.pread(control).decode().strip()
                    files.pwrite(control, f"replyTo {reply_to}\n".encode())
                    files.pwrite(files.open(f"/{to}/{conversation}/data", ORDWR), data.encode())
                else:
                    files.write(f"/{to}/request", data.encode())
            return None
        self.check(write)
