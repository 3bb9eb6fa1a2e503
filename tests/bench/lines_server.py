"""The server of tests/bench/lines. It answers each whole item, over TCP and in streamed calls."""

import concurrent.futures
import socket
import socketserver
import struct
import threading

from jetway.blocking import Client

PORT = 7000
HEAD = struct.Struct("II")  # the sizes of the item and of its answer


def make_item(size: int, answer_size: int) -> bytes:
    return HEAD.pack(size, answer_size).ljust(size, b"\0")


class Items(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with concurrent.futures.ThreadPoolExecutor(1) as writer:
            while head := self.rfile.read(HEAD.size):
                size, answer_size = HEAD.unpack(head)
                self.rfile.read(size - HEAD.size)
                writer.submit(self.wfile.write, bytes(answer_size))


def answer_parts(call):
    for part in call.parts:
        yield bytes(HEAD.unpack_from(part)[1])


if __name__ == "__main__":
    server = socketserver.ThreadingTCPServer(("", PORT), Items)
    server.daemon_threads = True
    server.socket.listen(socket.SOMAXCONN)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with Client() as bulk, Client() as small:
        bulk.serve("parts", answer_parts, concurrency=4)
        small.serve("small", lambda request: request.data)
        threading.Thread(target=small.run, daemon=True).start()
        bulk.run()
