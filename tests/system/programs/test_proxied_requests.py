"""What a request may contain when HAProxy is on its way, and what the server gets."""

import shutil
import socket
import ssl
import subprocess
import unittest

from tests.fixtures.meshes.proxied import Proxied
from tests.fixtures.meshes.square import until

TRACE, SPAN = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"


class Syntax(Proxied):
    def setUp(self):
        super().setUp()
        address = self.server("web")
        self.start_router({"name": "web", "address": address, "timeout": "20s"})
        self.start_ingress(routes=[{"to": address}])

    def test_a_query_arrives_with_its_bytes(self):
        for way in ("web", "ingress"):
            for path in ("/search?q=café", "/search?q=café&share=100%&x=%2f|{}"):
                self.assertEqual(self.get(way, path)[1]["path"].encode("latin-1").decode(), path, way)
            self.assertEqual(self.get(way, "http://WEB:80/?q=é")[0], 200, way)
            self.assertEqual(self.send(way, b"GET / HTTP/1.0\r\n\r\n")[0], 200, way)

    def test_the_ingress_refuses_what_could_avoid_a_route(self):
        for request in (self.head("/café"), self.head("http://other/"), self.head("http://web:80@other/"),
                        self.head("/", "X-Size[0]: 1")):
            self.assertEqual((self.send("web", request)[0], self.send("ingress", request)[0]), (200, 400), request)
        self.assertEqual(self.get("web", "/odd-header")[0], 200)

    def test_a_request_that_a_server_could_read_differently_ends_the_connection(self):
        heads = [self.head("/", field, method="POST") for field in (
            "Transfer-Encoding : chunked", "Content-Length\t: 5", "Transfer-Encoding\v: chunked",
            "X\rContent-Length: 5", "X\0: 1", "X: a\0b")]
        heads += [self.head("/a#b"), self.head("/a\x01")]
        heads += [self.head("/").replace(b"HTTP/1.1", version) for version in (b"HTTP/1.10", b"HTTTP/1.1")]
        for way in ("web", "ingress"):
            for head in heads:
                connection = self.connect(way)
                connection.sendall(head + self.head("/second"))
                self.assertEqual((self.response(connection)[0], connection.recv(99)), (400, b""), (way, head))
        self.assertEqual(self.tries, {})

    def test_a_server_reads_nothing_after_a_request_that_can_have_trailers(self):
        request = self.head("/", "Transfer-Encoding: chunked", method="POST") + b"0\r\n\r\n"
        self.assertEqual(self.send("ingress", request)[1]["headers"]["connection"], "close")

    def test_an_upgrade_to_http2_does_not_leave_the_rules_behind(self):
        for way in ("web", "ingress"):
            self.assertNotIn("upgrade", self.get(way, "/", "Connection: Upgrade", "Upgrade: h2c")[1]["headers"])


class IngressHeaders(Proxied):
    def headers(self, *fields):
        return self.get("ingress", "/", *fields)[1]["headers"]

    def test_a_new_context_is_random_and_not_sampled(self):
        self.start_ingress(routes=[{"to": self.server("web")}])
        contexts = [self.headers()["traceparent"] for _ in range(40)]
        self.assertEqual({context[-3:] for context in contexts}, {"-00"})
        # Samplers compare the second half of the trace ID with their ratio.
        self.assertGreater(len({context[19] for context in contexts}), 4)
        for valid in (f"00-{TRACE}-{SPAN}-01", f"01-{TRACE}-{SPAN}-01-more"):
            sent = self.headers(f"traceparent: {valid}", "tracestate: a=b")
            self.assertEqual((sent["traceparent"], sent["tracestate"]), (valid, "a=b"))
        for invalid in (f"00-{'0' * 32}-{SPAN}-01", f"00-{TRACE}-{'0' * 16}-01", f"ff-{TRACE}-{SPAN}-01",
                        f"00-{TRACE}-{SPAN}-01-more", f"00-{TRACE}-{SPAN}-01\r\ntraceparent: 00-{TRACE}-{SPAN}-01"):
            sent = self.headers(f"traceparent: {invalid}", "tracestate: a=b")
            self.assertRegex(sent["traceparent"], "^00-[0-9a-f]{32}-[0-9a-f]{16}-00$", invalid)
            self.assertNotIn("tracestate", sent)

    def test_the_client_is_named_by_its_own_ipv4_address(self):
        try:
            socket.create_server((f"::ffff:{self.host}", 0), family=socket.AF_INET6, dualstack_ipv6=True).close()
        except (OSError, ValueError):
            self.skipTest("this machine has no IPv6")
        self.start_ingress(listen=f"[::ffff:{self.host}]", routes=[{"to": self.server("web")}])
        sent = self.headers("X_Forwarded_For: 6.6.6.6", "X-Forwarded_Host: 6.6.6.6", "X_Real_IP: 6.6.6.6")
        self.assertEqual(sent["x-forwarded-for"], "127.0.0.1")
        self.assertNotIn("6.6.6.6", str(sent))


class ServerNames(Proxied):
    def test_an_https_server_gets_its_name_but_never_an_address(self):
        if not shutil.which("openssl"):
            self.skipTest("missing: openssl")
        certificate, key = self.world.folder / "web.pem", self.world.folder / "web.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=localhost", "-out", certificate, "-keyout", key], capture_output=True, check=True)
        names = []
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        tls.sni_callback = lambda _socket, name, _context: names.append(name)
        address = self.server("web", tls=tls, place=("127.0.0.1", 0)).replace("http:", "https:")
        self.start_router({"name": "named", "address": address.replace("127.0.0.1", "localhost")},
                          {"name": "numbered", "address": address})
        self.start_ingress("--socket", self.router.socket,
                           routes=[{"path": f"/{name}", "to": f"mesh:{name}"} for name in ("named", "numbered")])
        for path, name in (("/named", "localhost"), ("/numbered", None)):
            until(lambda path=path: self.get("ingress", path)[0] == 200, what=path, every=0.1)
            self.assertEqual(names[-1], name)


if __name__ == "__main__":
    unittest.main()
