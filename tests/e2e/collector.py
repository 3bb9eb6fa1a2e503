"""A collector for OTLP/HTTP, and a mesh that exports to it."""

import collections
import contextlib
import dataclasses
import http.server
import json
import struct
import threading

from harness import TestCase, free_addresses, until


def fields_of(message):
    """The fields of a protobuf message, as lists by their numbers."""
    fields, at = collections.defaultdict(list), 0

    def varint():
        nonlocal at
        value = shift = 0
        while message[(at := at + 1) - 1] >= 0x80:
            value, shift = value | (message[at - 1] & 0x7F) << shift, shift + 7
        return value | message[at - 1] << shift

    while at < len(message):
        number, wire_type = divmod(varint(), 8)
        if wire_type == 0:
            fields[number].append(varint())
            continue
        size = {1: lambda: 8, 2: varint}[wire_type]()
        assert at + size <= len(message)
        fields[number].append(message[at:(at := at + size)])
    return fields


def attributes_of(pairs):
    values = {pair[1][0].decode(): fields_of(pair[2][0]) for pair in map(fields_of, pairs)}
    return {key: value[1][0].decode() if value[1] else value[3][0] for key, value in values.items()}


@dataclasses.dataclass
class Span:
    service: str
    name: str
    trace: str
    id: str
    parent: str
    start: float
    end: float
    attributes: dict
    has_failed: bool


def spans_of(request):
    for of_resource in map(fields_of, fields_of(request)[1]):
        service = attributes_of(fields_of(of_resource[1][0])[1])["service.name"]
        for span in map(fields_of, fields_of(of_resource[2][0])[2]):
            start, end = (struct.unpack("<Q", span[number][0])[0] / 1e9 for number in (7, 8))
            yield Span(service, span[5][0].decode(), span[1][0].hex(), span[2][0].hex(), b"".join(span[4]).hex(),
                       start, end, attributes_of(span[9]), bool(span[15]))


class Collector(http.server.ThreadingHTTPServer):
    """It answers with `status`, and only while `is_answering` is set.

    Before that it uses up `failures`: each is a status with its fields, or None to hang up."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            self.server.is_answering.wait()
            self.server.requests.append(body)
            if self.server.failures:
                if failure := self.server.failures.pop(0):
                    self.send_response(failure[0])
                    for name, value in failure[1].items():
                        self.send_header(name, value)
                    self.end_headers()
                return
            is_otlp = (self.path, self.headers["Content-Type"]) == ("/v1/traces", "application/x-protobuf")
            status = self.server.status if is_otlp else 400
            if status == 200:
                self.server.spans += spans_of(body)
            self.send_response(status)
            self.end_headers()

        def log_message(self, *_):
            pass

    def __init__(self, world, tls=None):
        (host, (port,)), = free_addresses(1)
        super().__init__((host, port), self.Handler)
        self.socket = tls.wrap_socket(self.socket, server_side=True) if tls else self.socket
        self.url = f"https://{host}:{port}" if tls else f"http://{host}:{port}"
        self.spans, self.status, self.is_answering = [], 200, threading.Event()
        self.requests, self.failures = [], []
        self.is_answering.set()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        for step in (self.server_close, self.shutdown, self.is_answering.set):
            world.stack.callback(step)

    def tree(self, count, root=""):
        """Waits for so many spans. Returns a line for each, indented below its parent."""
        until(lambda: len(self.spans) >= count, what=f"{count} spans")

        def below(parent, depth):
            for span in sorted((one for one in self.spans if one.parent == parent), key=lambda one: one.start):
                yield f"{' ' * depth}{span.service} {span.name}{' FAILED' if span.has_failed else ''}"
                yield from below(span.id, depth + 1)
        return list(below(root, 0))


class ObservedLine(TestCase):
    """The routers a, b and c in a line."""

    def start(self, top=None, **own):
        """`top` has more keys of the file, and `own` those of each machine."""
        places = zip("abc", free_addresses(3, 3), strict=True)
        self.places = {name: [f"{host}:{port}" for port in ports] for name, (host, ports) in places}
        link = {"terminals": [{"name": "to-b", "type": "network", "address": self.places["b"][0]}]}
        self.machines = {name: {**({} if name == "b" else link), "admin": {"listen": [place[1]]}, **own.get(name, {})}
                         for name, place in self.places.items()}
        self.write(top)
        self.routers = self.world.routers(self.file, "abc")
        for router in self.routers:
            until(lambda router=router: router.ask("status")["machines"] == 3, what="a whole mesh")
        return self.routers

    def write(self, top):
        self.file = self.world.write("deployment.yml", json.dumps({**(top or {}), "machines": self.machines}))

    def sees(self, *services):
        for router in self.routers:
            until(lambda router=router: all(router.ask("lookup", service=one)["instances"] for one in services),
                  what=f"instances of {services}")

    def web_server(self):
        """Returns its URL. It answers with the status in the path, and with the `traceparent` that it gets.
        `/silent` gets no answer."""
        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                if self.path == "/silent":
                    with contextlib.suppress(OSError):
                        self.rfile.read()
                    return
                body = json.dumps(self.headers["traceparent"]).encode()
                self.send_response(int(self.path[1:] or 200))
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_PATCH = do_GET

            def log_message(self, *_):
                pass

        (host, (port,)), = free_addresses(1)
        server = http.server.ThreadingHTTPServer((host, port), Handler)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"http://{host}:{port}"
