"""Messages whose senders wait for no answer: from /svc and the shell, and to handlers or web servers that fail."""

import queue
import signal
import socket
import threading

from tests.fixtures.harness import BINARY, TestCase, until
from tests.fixtures.mesh import Mesh
from tests.fixtures.ninep import raw9p

from jetway.blocking import Client, JetwayError

LIMITS = "limits: {backlog: 64KiB, queue: 1MiB}\n"


class Discards(TestCase):
    def setUp(self):
        super().setUp()
        self.mesh = Mesh(self.world)
        self.mesh.init()
        self.mesh.add_settings("hub", LIMITS)
        self.hub = self.mesh.start("hub")
        self.desk = self.mesh.join("desk", settings=LIMITS)
        self.mesh.await_settled()
        self.errors = queue.SimpleQueue()
        self.sender = self.client("hub", on_error=self.errors.put)
        self.gate, self.handled = threading.Event(), []
        self.addCleanup(self.gate.set)

    def client(self, machine, **options):
        client = Client(str(self.mesh.socket(machine)), **options)
        self.addCleanup(client.close, 0)
        return client

    def serve(self, handler=None):
        client = self.client("desk")
        client.serve("video", handler or (lambda envelope: self.gate.wait() and self.handled.append(envelope.data[0])))
        self.mesh.await_settled()
        return client

    def counts(self):
        (row,) = [row for row in self.desk.ask("ledger")["services"] if row["name"] == "video"]
        return {key: row[key] for key in ("pending", "handled", "failed", "discarded") if row[key]}

    def files(self):
        files = raw9p.Client.at(self.mesh.socket("hub").with_suffix("") / "svc", deadline=30)
        self.addCleanup(files.close)
        return files

    def test_a_write_under_svc_waits_for_a_slow_service(self):
        self.serve()
        files = self.files()
        for number in range(200):
            fid = files.open("/video/request", raw9p.OWRITE)
            is_held = self.hub.ask("statistics")["holds"]["waiting"] > 0
            write = files.start("Twrite", fid=fid, offset=0, data=bytes([number]) * 50_000)
            if is_held and not self.gate.is_set():
                self.assertTrue(files.wire.quiet())
                self.gate.set()
            self.assertEqual(files.wait(write).count, 50_000)
            files.clunk(fid)
        until(lambda: self.counts() == {"handled": 200}, what="all messages")
        self.assertEqual(self.handled, list(range(200)))

    def test_the_router_logs_the_error_for_a_file_that_is_closed(self):
        service = self.serve()
        files = self.files()
        for _ in range(3):
            files.write("/video/request", b"frame")
        until(lambda: self.counts() == {"pending": 3}, what="the backlog")
        service.close(0)
        until(lambda: sum(row["count"] for row in self.hub.ask("refusals")["refusals"]
                          if row["destination"] == "video") == 3, 30, "the errors")
        until(lambda: self.counts() == {"discarded": 3}, what="the counts")
        self.assertIn("discarded 3", self.mesh.output("hub", "ledger"))

    def test_each_error_of_a_handler_is_logged_and_counted_and_reaches_the_sender(self):
        def fail(_):
            raise JetwayError("no-route", "of a call of its own")

        service = self.serve(fail)
        with self.assertLogs("jetway", "ERROR") as logs:
            for _ in range(20):
                self.sender.send("video")
            until(lambda: self.counts() == {"handled": 20, "failed": 20}, what="the counts")
            service.close()
        self.assertEqual(sum(1 + int(line.partition(" (")[2].partition(" ")[0] or 0) for line in logs.output), 20)
        errors = [self.errors.get(timeout=30) for _ in range(20)]
        self.assertEqual({(error.code, error.may_have_run) for error in errors}, {("no-route", True)})
        self.assertTrue(self.errors.empty())

    def test_the_sender_hears_of_a_web_server_that_fails(self):
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        server.settimeout(30)
        self.desk.ask("register", service="web", address=f"http://127.0.0.1:{server.getsockname()[1]}")
        self.mesh.await_settled()
        self.sender.send("web", "hello")
        while not (connection := self.enterContext(server.accept()[0])).recv(4096).startswith(b"POST"):
            pass  # a health check
        connection.sendall(b"HTTP/1.1 500 Broken\r\nContent-Length: 0\r\n\r\n")
        self.assertEqual(self.errors.get(timeout=30).destination, "web")
        self.assertEqual(self.hub.ask("statistics")["discarded"], 1)

    def test_the_sender_hears_of_what_a_frozen_program_has_when_its_router_ends(self):
        listener = self.world.process("listener", BINARY, "listen", "video", "--socket", self.mesh.socket("desk"))
        until(lambda: self.hub.ask("lookup", service="video")["instances"], what="the listener")
        listener.signal(signal.SIGSTOP)
        self.addCleanup(listener.kill)
        self.sender.send("video", "fits into the socket")
        until(lambda: self.counts() == {"pending": 1}, what="the first message")
        self.sender.send("video", bytes(12_000_000))
        until(lambda: self.counts() == {"pending": 2}, what="the messages")
        self.mesh.routers.pop("desk").end()
        listener.kill()
        self.mesh.start("desk")  # without it, the messages would wait for two minutes
        errors = [self.errors.get(timeout=60) for _ in range(2)]
        self.assertEqual([(error.code, error.envelopes[0].data[:4]) for error in errors],
                         [("link-lost", "fits"), ("link-lost", bytes(4))])
