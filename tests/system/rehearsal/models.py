"""Both ends of a request to a pool of HTTP servers. As a program, this is the server, and takes its port."""

import contextlib
import http.server
import json
import sys
import time
import urllib.request

from tests.system.rehearsal.journal import MACHINE, expect, note

LOADED_AT = time.monotonic() + 2
EVENT_SECONDS = 0.25
RUNNING: set[object] = set()


class Model(http.server.BaseHTTPRequestHandler):
    """It takes any number of requests, so only Jetway keeps it within its slots."""

    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:  # noqa: N802
        self.send_response(200 if time.monotonic() > LOADED_AT else 503)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_POST(self) -> None:  # noqa: N802
        call, count = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        RUNNING.add(self)
        note("run", call, machine=MACHINE, duplicate=False, busy=len(RUNNING), loading=time.monotonic() < LOADED_AT)
        with contextlib.suppress(ConnectionError):
            try:
                self._send_events(call, count)
            finally:
                RUNNING.remove(self)
            self._send_chunk("")

    def _send_events(self, call: str, count: int) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        for number in range(count):
            time.sleep(EVENT_SECONDS)
            self._send_chunk(f"data: {call} {number}\n\n")

    def _send_chunk(self, text: str) -> None:
        self.wfile.write(f"{len(text):x}\r\n{text}\r\n".encode())

    def log_message(self, *_: object, **__: object) -> None:
        pass


def complete(call: str, count: int, timeout: float) -> None:
    """Asks for at least two events, and notes if they have come all at once."""
    body, times = b"", []
    with urllib.request.urlopen("http://llm/completions", json.dumps([call, count]).encode(), timeout) as response:
        while part := response.read1():
            body += part
            times.append(time.monotonic())
    expect(body.decode(), "".join(f"data: {call} {number}\n\n" for number in range(count)))
    if times[-1] - times[0] < EVENT_SECONDS / 2:
        note("buffered", call)


if __name__ == "__main__":
    http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Model).serve_forever()
