"""Where joined machines listen, and at which addresses the others find them: docs/networks.md."""

import socket
import unittest

from tests.fixtures.harness import TestCase, in_namespace, until
from tests.fixtures.meshes.sites import SiteMesh, why_no_sites


@unittest.skipIf(why_no_sites(), why_no_sites())
class Addresses(TestCase):
    def setUp(self):
        super().setUp()
        self.mesh = SiteMesh(self.world)
        self.network = self.mesh.network

    def restart(self, machine):
        self.assertIsNone(self.mesh.routers[machine].end())
        self.mesh.start(machine)

    def accepts(self, machine, *hosts):
        for host in hosts:
            in_namespace(self.network.namespace(machine), lambda at=host: socket.create_connection((at, 9001))).close()

    def test_new_files_listen_on_ipv4_and_ipv6(self):
        self.accepts("hub", "127.0.0.1", "::1")
        until(lambda: '"peer":"127.0.0.1:' in self.mesh.routers["hub"].text(), what="a peer's IPv4 address in the log")
        self.network.public("app")
        self.network.run("app", "sysctl", "net.ipv6.bindv6only=1")
        self.mesh.join("app")
        self.accepts("app", "127.0.0.1", "::1")
        self.network.run("app", "sysctl", "net.ipv6.bindv6only=0")
        self.restart("app")
        self.accepts("app", "127.0.0.1", "::1")

    def test_a_seed_that_refuses_at_once_is_no_warning_if_another_answers(self):
        self.network.public("app")
        self.mesh.join("app")
        self.mesh.await_settled()
        file = self.mesh.file("app")
        file.write_text(file.read_text().replace("seeds: [", 'seeds: ["203.0.113.1:9001", '))
        self.restart("app")
        self.mesh.await_settled()
        self.assertNotIn("a seed doesn't answer", self.mesh.output("app", "doctor"))

    def is_second_anchor(self, port, settings=""):
        for site in "cloud", "home":
            self.network.site(site, "drop")
        for machine, site in ("app", "home"), ("beside", "cloud"), ("second", "cloud"):
            self.network.behind(machine, site)
        self.network.forward("cloud", port, "second")
        self.mesh.join("beside")
        second = self.mesh.join("second", settings=settings.format(**self.network.addresses))
        self.mesh.join("app")
        until(lambda: {("app", "up"), ("beside", "up")} <= {
            (row["machineId"], row["state"]) for row in second.ask("neighbours")["neighbours"]}, what="a second anchor")
        self.mesh.routers.pop("hub").kill()
        for machine in "second", "app":
            self.restart(machine)
            self.mesh.await_settled()

    def test_a_machine_behind_a_forwarded_port_replaces_the_hub(self):
        self.is_second_anchor(9001)

    def test_advertise_names_another_port(self):
        self.is_second_anchor(443, 'advertise: "{cloud}:443"\n')


if __name__ == "__main__":
    unittest.main()
