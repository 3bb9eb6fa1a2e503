"""The `state` folder and the certificates that earlier releases wrote open whole."""

import http.client
import pathlib
import shutil

import dns.message
import dns.query

from tests.fixtures.harness import BINARY, SLOW, TestCase, free_addresses, run_jetway, until

HERE = pathlib.Path(__file__).resolve().parent


class State(TestCase):
    def setUp(self):
        super().setUp()
        ((self.host, (self.dns, self.http)),) = free_addresses(1, ports=2)
        shutil.copytree(HERE / "178577a/state", self.world.folder / "state")
        self.file = self.world.write("deployment.yml", f"""\
state: state
machines:
  a:
    names: {{listen: ["{self.host}:{self.dns}"], doors: 127.78.0.0/24, upstream: ["{self.host}:1"]}}
    ingress: {{routes: routing.yml, listen: ["http://{self.host}:{self.http}"]}}
    services:
      - {{name: db, address: "tcp://{self.host}:{self.dns}"}}
      - {{name: worker-69, address: "tcp://{self.host}:{self.dns}"}}
""")

    def address_of(self, service):
        question = dns.message.make_query(f"{service}.mesh.internal", "A")
        return until(lambda: dns.query.udp(question, self.host, 5 * SLOW, self.dns).answer)[0][0].address

    def test_services_keep_their_virtual_ips(self):
        self.needs_doors(self.world.router(self.file, "a").ready())
        # Both names hash to .195. Without the file, the first one asked would get it.
        self.assertEqual([self.address_of("db"), self.address_of("worker-69")], ["127.78.0.196", "127.78.0.195"])

    def test_the_ingress_starts_with_its_last_good_rules(self):
        self.world.write("routing.yml", "keys: [")
        folder = self.world.folder / "ingress"
        ingress = self.world.process("ingress", BINARY, "ingress", self.file, "--machine", "a", "--folder", folder)
        self.world.ingress_folders.append(folder)
        until(lambda: "HAProxy started" in ingress.text(), what="HAProxy")
        client = http.client.HTTPConnection(self.host, self.http, timeout=10 * SLOW)
        self.addCleanup(client.close)
        client.request("GET", "/", headers={"X-Routing-Key": "shop"})
        headers = client.getresponse().headers
        self.assertEqual((headers["X-Table-Version"], headers["X-Routed-To"]), ("7", "shop-servers"))


class Certificates(TestCase):
    def test_old_certificates_link_with_one_that_their_ca_signs_today(self):
        """The keys in df4afa6/certs protect nothing. They were made for this test, for 100 years."""
        ((host, (port,)),) = free_addresses(1)
        certs = shutil.copytree(HERE / "df4afa6/certs", self.world.folder / "certs")
        for key in certs.glob("*.key"):
            key.chmod(0o600)  # git doesn't keep the mode
        file = self.world.write("deployment.yml", f"""\
security: {{certificates: certs, network: tls}}
machines:
  old: {{terminals: [{{name: to-new, type: network, address: "{host}:{port}"}}]}}
  new: {{}}
""")
        self.assertEqual(run_jetway("certs", file, "--out", certs).returncode, 0)
        for original in (HERE / "df4afa6/certs").iterdir():
            self.assertEqual((certs / original.name).read_bytes(), original.read_bytes())
        _, old = self.world.routers(file, ["new", "old"])
        client = old.client()
        until(lambda: client.request("echo@new", "hello").data == "hello", what="an answer over TLS")
