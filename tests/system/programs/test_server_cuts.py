"""A chunked answer that breaks off: docs/jobs.md."""

import socket

from tests.fixtures.harness import run_program
from tests.fixtures.programs.tcp_service import Service, read_all, reset
from tests.system.programs.test_server_pools import ServerMesh

FETCH = "fetch(process.argv[1]).then((answer) => answer.text()).then(console.log, (e) => console.log(e.message))"
BODIES = {"/whole": b"1\r\na\r\n0\r\n\r\n", "/closed": b"1\r\na\r\n", "/reset": b"1\r\na\r\n", "/inside": b"2\r\na"}


def answer(connection):
    with connection.makefile("rb") as request:
        path = "".join(request.readline().decode().split()[1:2])
        while request.readline().strip():
            pass
    body = BODIES.get("/whole" if path == "/health" else path, b"")
    connection.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n" + body)
    if path == "/reset":
        reset(connection)


class Cuts(ServerMesh):
    def test_the_fetch_of_node_notices_it_and_no_body_gets_a_further_byte(self):
        server = Service(answer)
        self.addCleanup(server.close)
        self.succeeds(self.at("hub", "register", "llm", f"http://127.0.0.1:{server.port}", "--slots", 9))
        for path in "/closed", "/reset", "/empty":
            done = run_program(["node", "-e", FETCH, f"http://{self.address}{path}"], timeout=30, capture_output=True)
            self.assertRegex(done.stdout, b"terminated|fetch failed|^jetway: ", path)
        for method, path in ("GET", "/whole"), ("GET", "/inside"), ("HEAD", "/empty"):
            with socket.create_connection(self.address.split(":"), 30) as client:
                client.sendall(f"{method} {path} HTTP/1.1\r\nHost: llm\r\n\r\n".encode())
                self.assertEqual(read_all(client).partition(b"\r\n\r\n")[2], BODIES.get(path, b""))
