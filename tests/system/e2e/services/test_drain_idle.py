"""`drain --close-idle` ends the connections that would keep a drain waiting."""

import socket
import unittest

from tests.fixtures.harness import run_jetway, until
from tests.fixtures.meshes.access_mesh import AccessMesh, read_exactly


class DrainIdle(AccessMesh):
    def drain(self, *words: str) -> int:
        return int(run_jetway("drain", *words, "--quiet=10ms", socket=self.routers["c"].socket).returncode)

    def test_a_connection_is_closed_only_on_request_and_after_its_time(self) -> None:
        self.deployment(c=self.echo_server())
        a, _ = self.start("bac")
        self.sees(a, "db")
        connection = self.connect("a")
        self.assert_echoes(connection)
        for options in ([], ["--close-idle=1h"]):
            self.assertEqual(self.drain("db", "--timeout=300ms", *options), 5)
            self.assert_echoes(connection)
        self.assertEqual(self.drain("--all", "--close-idle=50ms"), 0)
        self.assert_breaks(connection)

    def test_an_http_request_gets_its_response_first(self) -> None:
        request, response = b"GET / HTTP/1.1\r\nHost: db\r\n\r\n", b"HTTP/1.1 204 No Content\r\n\r\n"
        listener = self.world.stack.enter_context(socket.create_server(self.at["server"]))
        self.deployment(c=f"services: [{{name: db, address: 'http://{self.address('server')}', check: off}}]")
        a, c = self.start("bac")
        self.sees(a, "db")
        connection = self.connect("a")
        connection.sendall(request)
        with listener.accept()[0] as server:
            read_exactly(server, len(request))
            self.assertEqual(self.drain("db", "--timeout=300ms", "--close-idle=50ms"), 5)
            server.sendall(response)
            self.assertEqual(read_exactly(connection, len(response)), response)
            until(lambda: c.ask("drain")["done"])
            self.assert_breaks(connection)


if __name__ == "__main__":
    unittest.main()
