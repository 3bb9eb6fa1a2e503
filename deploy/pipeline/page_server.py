"""Serves display.html and the JavaScript library on loopback. The page gets its pictures from a router."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HERE = Path(__file__).resolve().parent
LIBRARY = HERE.parents[1] / "clients/js/dist"


class PageServer(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, router: str) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/"
        self.has_viewer = threading.Event()
        self.files = {
            "/": ("text/html", (HERE / "display.html").read_bytes()),
            "/router": ("text/plain", router.encode()),
            **{f"/client/{path.name}": ("text/javascript", path.read_bytes()) for path in LIBRARY.glob("*.js")},
        }


class Handler(BaseHTTPRequestHandler):
    server: PageServer

    def do_GET(self) -> None:
        if self.path not in self.server.files:
            self.send_error(404)
            return
        content_type, content = self.server.files[self.path]
        self.send_response(200)
        self.send_header("Content-Type", content_type)
        self.end_headers()
        self.wfile.write(content)
        if self.path == "/router":
            self.server.has_viewer.set()

    def log_message(self, *_: object) -> None:
        pass
