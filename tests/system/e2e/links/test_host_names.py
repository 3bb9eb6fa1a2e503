"""A host's name reaches everything that needs it, also after it was resolved: proxies, SNI, Host and Origin."""

import json
import os
import queue
import shutil
import signal
import socket
import ssl
import unittest

from tests.fixtures.certificates import jetway_certs, self_signed
from tests.fixtures.harness import SLOW, Netns, TestCase, free_addresses, in_namespace, until

NAME = "hub.corp.test"


@unittest.skipIf(os.geteuid() != 0, "a hosts file of one's own needs root")
class HostNames(TestCase):
    def setUp(self):
        super().setUp()
        (self.host, (self.port,)), (self.gate, (self.gate_port,)) = free_addresses(2)
        self.hosts = self.world.write("hosts", f"{self.gate} {NAME}\n")
        jetway_certs(self.world.write("names.yml", "machines: {a: {}, b: {}}"), self.world.folder / "certs")

    def inside(self, _machine):
        return ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', self.hosts]

    def start(self, machines, link=None, **settings):
        terminals = [{"name": "to-b", "type": "network", "address": link}] if link else []
        listed = {"a": {"listen": [], "terminals": terminals}, "b": {"listen": f"tls://{self.host}:{self.port}"}}
        text = json.dumps({"security": {"certificates": "certs"}, "admin": {"listen": []}, "machines": listed,
                           **settings})
        environment = {name: "" for name in os.environ if name.lower().endswith("_proxy")}
        return self.world.routers(self.world.write("mesh.yml", text), machines, net=self, env=environment)

    def start_gate(self, server_name):
        """A HAProxy that passes TLS on to b, but only with this name in SNI."""
        if not shutil.which("haproxy"):
            self.skipTest("missing: haproxy")
        configuration = self.world.write("haproxy.cfg", f"""\
listen gate
    bind {self.gate}:{self.gate_port}
    tcp-request inspect-delay 10s
    tcp-request content reject unless {{ req.ssl_sni {server_name} }}
    server b {self.host}:{self.port}
""")
        self.world.process("haproxy", "haproxy", "-db", "-f", configuration).expected = (0, 143, -signal.SIGTERM)

    def assert_links(self, **how):
        self.start("ba", **how)  # fails unless they link

    def test_a_seed_has_its_name_in_sni(self):
        self.start_gate(NAME)
        self.assert_links(seeds=[f"tls://{NAME}:{self.gate_port}"])

    def test_a_link_has_its_name_in_sni_without_the_final_dot(self):
        self.hosts.write_text(f"{self.gate} {NAME} {NAME}.\n")
        self.start_gate(NAME)
        self.assert_links(link=f"tls://{NAME}.:{self.gate_port}")

    def test_a_proxy_may_route_by_the_name_of_the_machine(self):
        self.start_gate("b")
        self.assert_links(link=f"tls://{NAME}:{self.gate_port}")

    def test_each_address_of_a_web_site_gets_its_name_and_path(self):
        self.hosts.write_text(f"{self.gate} {NAME}\n{self.host} {NAME}\n")
        tls, requests = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), queue.Queue()
        tls.load_cert_chain(*self_signed(self.world.folder, "site"))
        tls.sni_callback = lambda connection, name, _: setattr(connection, "sni", name)

        def record(client):
            with tls.wrap_socket(client, server_side=True) as connection:
                lines = connection.recv(4096).decode().split("\r\n")
                requests.put((connection.getsockname()[0], connection.sni, *lines))

        def accept(listener):
            while True:
                self.world.in_background(record, listener.accept()[0])

        for host in self.gate, self.host:
            self.world.in_background(accept, self.enterContext(socket.create_server((host, self.gate_port))))
        self.start("a", seeds=[f"wss://{NAME}:{self.gate_port}/mesh"])
        reached = set()
        while len(reached) < 2:
            host, server_name, line, *fields = requests.get(timeout=10 * SLOW)
            self.assertEqual((server_name, line), (NAME, "GET /mesh HTTP/1.1"))
            self.assertIn(f"Host: {NAME}:{self.gate_port}", fields)
            reached.add(host)

    def test_a_page_on_the_name_of_a_listener_may_connect(self):
        terminal = {"name": "pages", "type": "local", "address": f"ws://{NAME}:{self.gate_port}/"}
        file = self.world.write("d.yml", json.dumps({"insecure": True, "machines": {"a": {"terminals": [terminal]}}}))
        self.world.router(file, "a", net=self).ready()
        for origin, status in (NAME, b"101"), ("other.corp.test", b"403"):
            with socket.create_connection((self.gate, self.gate_port), 10 * SLOW) as page:
                page.sendall(f"GET / HTTP/1.1\r\nHost: {NAME}\r\nOrigin: http://{origin}\r\nUpgrade: websocket\r\n"
                             "Connection: upgrade\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
                             "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: jetway.1\r\n\r\n".encode())
                self.assertEqual(page.recv(4096).split()[1], status)


class SeedsAndProxies(TestCase):
    """Loopback never uses a proxy, so the hub has another address, in a network of its own."""

    def setUp(self):
        if why := Netns.why_not():
            self.skipTest(why)
        self.net = Netns({"site": "10.0.0.1"}, [])
        self.addCleanup(self.net.close)
        super().setUp()
        self.hosts = self.world.write("hosts", f"10.0.0.1 {NAME}\n")
        self.proxy = in_namespace(self.net.names["site"], lambda: socket.create_server(("127.0.0.1", 3128)))
        self.addCleanup(self.proxy.close)

    def inside(self, _machine):
        script = 'mount --bind "$0" /etc/hosts && exec "$@"'
        return [*self.net.inside("site"), "unshare", "--mount", "sh", "-c", script, self.hosts]

    def start(self, machines, environment=None, **settings):
        listed = {"a": {"listen": []}, "hub": {"listen": "tls://10.0.0.1:9001"}}
        jetway_certs(self.world.write("names.yml", "machines: {a: {}, hub: {}}"), self.world.folder / "certs")
        text = json.dumps({"security": {"certificates": "certs"}, "admin": {"listen": []}, "machines": listed,
                           "seeds": [f"tls://{NAME}:9001"], **settings})
        return self.world.routers(self.world.write("mesh.yml", text), machines, net=self, env=environment)

    def test_no_proxy_matches_the_name_of_a_seed(self):
        hub, a = self.start(["hub", "a"], proxy="http://127.0.0.1:3128", no_proxy=["corp.test"])
        until(lambda: a.ask("status")["machines"] == hub.ask("status")["machines"] == 2, 20, "the link")
        self.proxy.setblocking(False)
        self.assertRaises(BlockingIOError, self.proxy.accept)

    def test_the_proxy_of_the_environment_is_asked_for_the_name(self):
        self.start(["a"], {"https_proxy": "http://127.0.0.1:3128", "no_proxy": "", "NO_PROXY": ""})
        self.proxy.settimeout(10 * SLOW)
        with self.proxy.accept()[0] as client:
            self.assertEqual(client.recv(4096).split()[:2], [b"CONNECT", f"{NAME}:9001".encode()])


if __name__ == "__main__":
    unittest.main()
