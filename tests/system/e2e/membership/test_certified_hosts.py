"""The host names and IP addresses in the certificates of `init` and `join`: docs/joining.md, "Host names"."""

import re
import shutil
import unittest

from tests.fixtures.certificates import openssl
from tests.fixtures.harness import run_jetway, until
from tests.fixtures.meshes.access_mesh import logged
from tests.fixtures.meshes.joined_mesh import JoinedMesh


class CertifiedHosts(JoinedMesh):
    def names_of(self, machine: str) -> list[str]:
        shown = openssl("x509", "-noout", "-ext", "subjectAltName", "-in", self.certs(machine) / f"{machine}.pem")
        return re.findall(r"(?:DNS|IP Address):([^,\s]+)", shown.text)

    def test_the_addresses_of_init_and_the_hosts_of_invite_outlast_a_renewal(self) -> None:
        port = self.free_address().split(":")[1]
        self.init("--address", f"LocalHost:{port}", "--address", f"[::1]:{port}", "--lifetime", "6s")
        self.succeeds(self.join("one", self.invite("one", "--host", "one.example", "--host", "192.0.2.1")))
        self.start("one")
        until(lambda: all(logged(router, "certificate renewed") for router in self.routers.values()))
        self.assertEqual(self.names_of("hub"), ["hub", "localhost", self.hub_address.split(":")[0], "0:0:0:0:0:0:0:1"])
        self.assertEqual(self.names_of("one"), ["one", "one.example", "192.0.2.1"])

    def test_a_machine_gets_the_address_that_it_listens_at_only_if_it_comes_from_there_and_is_the_first(self) -> None:
        self.init()
        port = self.free_address().split(":")[1]
        for machine, host, more in (("a", "0.0.0.0", []), ("b", "127.0.0.2", []), ("c", "127.0.0.1", ["127.0.0.1"]),
                                    ("d", "127.0.0.1", [])):
            self.succeeds(run_jetway("join", self.invite(machine), "--file", self.file(machine),
                                     "--listen", f"{host}:{port}"))
            self.assertEqual(self.names_of(machine), [machine, *more])

    def test_a_host_name_is_never_the_name_of_a_machine(self) -> None:
        self.init()
        early = self.invite("db")
        self.succeeds(self.join("one", self.invite("one", "--host", "DB")))
        self.assertIn("host name of the machine one", self.join("db", early).stderr)
        for words, why in ((["invite", "Db"], "host name of the machine one"),
                           (["revoke", "db", "--force"], "host name of the machine one"),
                           (["invite", "two", "--host", "HUB."], "name of another machine"),
                           (["invite", "two", "--host", "10.0.0.300"], "expected a DNS name"),
                           (["invite", "two", "--host", "*.example"], "expected a DNS name")):
            done = run_jetway(*words, "--file", self.file("hub"), socket=self.routers["hub"].socket)
            self.assertIn(why, done.stderr)
        for kind in "pem", "key":
            shutil.copy(self.certs("one") / f"one.{kind}", self.certs("one") / f"db.{kind}")
        done = run_jetway("run", self.file("one"), "--machine", "db", "--socket", self.world.folder / "db.sock")
        self.assertRegex(done.stderr, "db.pem.* one")

    def test_the_help_shows_the_port(self) -> None:
        self.assertIn("--address HOST:PORT", run_jetway("init", "--help").stdout)


if __name__ == "__main__":
    unittest.main()
