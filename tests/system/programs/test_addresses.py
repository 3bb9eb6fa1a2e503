"""IPv6, several ports, and finding services by what they can do: docs/streams.md."""

import json
import sys
import unittest

from tests.fixtures.harness import until
from tests.fixtures.meshes.square import CURL_RESET
from tests.fixtures.meshes.web_mesh import GOOD, OTHER, WebMesh

MAIL = f'{{name: mail, address: "tcp://127.0.0.1:{GOOD}", ports: [{GOOD}, {OTHER}, 9], capabilities: [tls, imap]}}'
RELAY = f'{{name: relay, address: "tcp://127.0.0.1:{GOOD}", capabilities: [tls]}}'


class Addresses(WebMesh):
    def setUp(self):
        super().setUp()
        self.write(b=RELAY, c=MAIL)
        self.start(0)
        self.has(1, "mail")
        self.has(1, "relay")

    def test_a_virtual_ip_never_leads_to_a_local_server(self):
        hosts = [self.at("a", "dig", "+short", kind, "mail.mesh.internal").stdout.strip() for kind in ("A", "AAAA")]
        local = self.world.process("local", *self.net.inside("a"), sys.executable, "-m", "http.server",
                                   "-b", "::", GOOD)
        local.expected = (-15,)

        def reaches(host):
            return self.at("a", "curl", "-s", "-m", 5, f"http://{f'[{host}]' if ':' in host else host}:{GOOD}/")
        until(lambda: reaches("127.0.0.1").returncode == 0)
        self.assertEqual([f"c:{GOOD}" in reaches(host).stdout for host in hosts], [True, True])
        self.a.kill()
        self.assertEqual([reaches(host).returncode for host in (*hosts, "127.0.0.1", "::1")], [7, 7, 0, 0])

    def test_a_virtual_ip_of_each_family_has_all_ports(self):
        self.assertRegex(self.at("a", "dig", "+short", "AAAA", "mail.mesh.internal").stdout, "^fd6a:6574:7761::7f")
        self.assertIn("has no port 8500", self.jetway("connect", "mail:8500", code=1))
        self.assertIn("connection refused", self.jetway("connect", "mail@c:9", code=1))
        for family in ("--ipv4", "--ipv6"):
            for port in (GOOD, OTHER):
                self.assertEqual(self.curl(f"http://mail:{port}/", family), {f"c:{port}": 1})
            for closed in ("http://mail:8500/", f"http://relay:{OTHER}/"):
                self.assertIn(self.at("a", "curl", "-s", family, closed).returncode, CURL_RESET)

    def test_other_machines_cant_use_the_ipv6_addresses(self):
        address = self.at("a", "dig", "+short", "AAAA", "mail.mesh.internal").stdout.strip()
        for machine, wire, own in (("a", "jw01", "fd00::1"), ("b", "jw10", "fd00::2")):
            self.at(machine, "ip", "addr", "add", f"{own}/64", "dev", wire, "nodad").check_returncode()
        self.at("b", "ip", "route", "add", address, "via", "fd00::1").check_returncode()
        self.assertIn("refused", self.at("b", "curl", "-v", f"http://[{address}]:{GOOD}/").stderr)
        self.assertEqual(self.curl(f"http://[{address}]:{GOOD}/"), {"c:8001": 1})

    def test_lookup_by_capabilities(self):
        def found(*words):
            rows = json.loads(self.jetway("lookup", *words, "--json"))["instances"]
            return [row.get("service", row["machineId"]) for row in rows]
        self.assertEqual(found("?tls"), ["mail", "relay"])
        self.assertEqual(found("?imap,tls"), ["mail"])
        self.assertEqual(found("?imap,gpu"), [])
        self.assertEqual(found("mail", "--capabilities", "tls,imap"), ["c"])
        self.assertEqual(found("relay", "--capabilities", "tls,imap"), [])

    def test_ping_and_trace_reach_tcp_services_and_machines(self):
        for destination, path in (("mail", "abc"), ("relay@b", "ab"), ("c", "abc"), ("a", "a")):
            leg, _ = json.loads(self.jetway("trace", destination, "--json"))["legs"]
            self.assertEqual(("".join(hop["machineId"] for hop in leg["hops"]), leg["outcome"]), (path, "delivered"))
            self.assertIn(path[-1], self.jetway("ping", destination, "--count", "1"))
        self.assertIn("does not list this service", self.jetway("ping", "mail@b", "--count", "1", code=1))


if __name__ == "__main__":
    unittest.main()
