"""Links through a CONNECT proxy, and through nginx with a web site's certificate. Machine a dials b."""

import contextlib
import json
import os
import select
import shutil
import signal
import socket
import unittest

from tests.fixtures.certificates import jetway_certs, self_signed
from tests.fixtures.harness import TestCase, await_settled, free_addresses, until

HIDDEN = "b.onion"  # only the proxy knows it, and no DNS server is asked (RFC 7686)
NGINX = shutil.which("nginx", path=os.environ["PATH"] + ":/usr/sbin")


class TwoMachines(TestCase):
    def setUp(self):
        super().setUp()
        (self.host, (self.port,)), (self.gate, (self.gate_port,)) = free_addresses(2)
        self.certs = self.make_certs("certs")

    def make_certs(self, folder):
        jetway_certs(self.world.write("names.yml", "machines: {a: {}, b: {}}"), self.world.folder / folder)
        return self.world.folder / folder

    def write(self, address, listen, **settings):
        terminals = [{"name": "to-b", "type": "network", "address": address}] if address else []
        machines = {"a": {"listen": [], "terminals": terminals}, "b": {"listen": listen}}
        text = json.dumps({"security": {"certificates": "certs"}, "machines": machines, **settings})
        self.file = self.world.write("mesh.yml", text)

    def start(self, **variables):
        environment = {name: "" for name in os.environ if name.lower().endswith("_proxy")}
        self.b, self.a = self.world.routers(self.file, "ba", settles=False, env={**environment, **variables})

    def assert_linked(self):
        self.world.serve(self.b, "mirror")
        await_settled([self.a, self.b])
        data = os.urandom(1 << 20)
        self.assertTrue(self.a.client().request("mirror", data).data == data)
        until(lambda: self.a.ask("neighbours")["neighbours"][0]["streams"] == "up", 20, "the second connection")

    def assert_fails(self, text):
        until(lambda: text in json.dumps(self.a.ask("neighbours")), 20, text)
        self.assertNotIn("link up", self.a.text() + self.b.text())


class ForwardProxy(TwoMachines):
    def setUp(self):
        super().setUp()
        self.requests = []
        self.url = f"http://me:s%40cret@{self.gate}:{self.gate_port}"
        self.world.in_background(self.accept, self.enterContext(socket.create_server((self.gate, self.gate_port))))

    def accept(self, listener):
        while True:
            self.world.in_background(self.tunnel, listener.accept()[0])

    def tunnel(self, client):
        with client:
            request = client.recv(4096).decode()
            self.requests.append(request.partition("\r\n")[0])
            if "Proxy-Authorization: Basic bWU6c0BjcmV0\r\n" not in request:
                client.sendall(b"HTTP/1.1 407 Who?\r\nContent-Length: 2\r\n\r\nno")
                return
            with socket.create_connection((self.host, self.port)) as server:
                client.sendall(b"HTTP/1.0 200 Connection established\r\n\r\n")
                while data := (ready := select.select([client, server], [], [])[0][0]).recv(65536):
                    (server if ready is client else client).sendall(data)

    def write_link(self, scheme, **settings):
        self.write(f"{scheme}://{HIDDEN}:443", f"{scheme}://{self.host}:{self.port}", **settings)

    def test_a_wrong_password_is_named_and_a_reload_mends_it(self):
        self.write_link("tcp", proxy=f"http://me:cretin@{self.gate}:{self.gate_port}")
        self.start()
        self.assert_fails("407: check the user name and password")
        self.write_link("tcp", proxy=self.url)
        self.a.signal(signal.SIGHUP)
        self.assert_linked()
        self.assertEqual(set(self.requests), {f"CONNECT {HIDDEN}:443 HTTP/1.1"})
        self.assertNotIn("cret", self.a.text())

    def test_wss_uses_the_environment(self):
        self.write_link("wss")
        self.start(https_proxy=self.url)
        self.assert_linked()

    def test_tls_falls_back_to_the_environment(self):
        self.write_link("tls")
        self.start(HTTPS_PROXY=self.url)
        self.assert_linked()

    def test_a_seed_whose_name_only_the_proxy_knows(self):
        self.write(None, f"tls://{self.host}:{self.port}", seeds=[f"tls://{HIDDEN}:443"], proxy=self.url)
        self.start()
        self.assert_linked()

    def test_the_proxy_can_be_bypassed(self):
        for settings, variables in (
            ({"proxy": "none"}, {}),
            ({"proxy": self.url, "no_proxy": ["onion"]}, {}),
            ({}, {"no_proxy": "lan, .onion"}),
        ):
            self.write_link("wss", **settings)
            self.start(https_proxy=self.url, **variables)
            self.assert_fails("can't look up")
            self.assertEqual(self.requests, [], settings)
            for router in self.a, self.b:
                router.signal(signal.SIGTERM)
                router.wait()


@unittest.skipUnless(NGINX, "missing: nginx")
class ReverseProxy(TwoMachines):
    def setUp(self):
        super().setUp()
        self.site, self.behind = f"wss://{self.gate}:{self.gate_port}/mesh", f"ws://{self.host}:{self.port}/mesh"
        self.write(self.site, self.behind)

    def start_nginx(self, *shown):
        certificate, key = shown or self_signed(self.world.folder, "site")
        folders = " ".join(f"{kind}_temp_path tmp;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        text = f"""
            daemon off; master_process off; pid nginx.pid; events {{}}
            http {{
                access_log off; {folders}
                server {{
                    listen {self.gate}:{self.gate_port} ssl;
                    ssl_certificate {certificate};
                    ssl_certificate_key {key};
                    location /mesh {{
                        proxy_pass http://{self.host}:{self.port};
                        proxy_http_version 1.1;
                        proxy_set_header Upgrade $http_upgrade;
                        proxy_set_header Connection upgrade;
                    }}
                }}
            }}"""
        file = self.world.write("nginx.conf", text)
        self.world.process("nginx", NGINX, "-e", "stderr", "-p", self.world.folder, "-c", file)

    def take_from_another_ca(self, machine):
        for file in self.make_certs("other").glob(f"{machine}.*"):
            shutil.copy(file, self.certs)

    def status_without_inner_tls(self):
        with contextlib.closing(socket.create_connection((self.host, self.port), 10)) as stranger:
            stranger.sendall(
                b"GET /mesh HTTP/1.1\r\nHost: b\r\nUpgrade: websocket\r\nConnection: upgrade\r\n"
                b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n"
                b"Sec-WebSocket-Protocol: jetway.1\r\n\r\n"
            )
            return int(stranger.recv(4096).split()[1])

    def test_a_link_comes_up_and_a_stranger_stays_out(self):
        self.start_nginx()
        self.start()
        self.assert_linked()
        self.assertEqual(self.status_without_inner_tls(), 400)

    def test_nginx_may_have_the_certificate_of_the_machine(self):
        self.start_nginx(self.certs / "b.pem", self.certs / "b.key")
        self.start()
        self.assert_linked()

    def test_the_site_can_be_a_seed(self):
        self.write(None, self.behind, seeds=[self.site])
        self.start_nginx()
        self.start()
        self.assert_linked()

    def test_insecure_also_lets_older_routers_in(self):
        self.write(self.site, self.behind, insecure=True)
        self.start_nginx()
        self.start()
        self.assert_linked()
        self.assertEqual(self.status_without_inner_tls(), 101)

    def test_the_dialler_is_authenticated(self):
        self.take_from_another_ca("a")
        self.start_nginx()
        self.start()
        until(lambda: "was not made by our CA" in self.b.text(), 20, "the refusal")
        self.assert_fails('"down"')

    def test_the_machine_behind_nginx_is_authenticated(self):
        self.take_from_another_ca("b")
        self.start_nginx()
        self.start()
        until(lambda: "handshake refused" in self.b.text(), 20, "the refusal")
        self.assert_fails("as a web site")
