"""DNS: what a router answers about services, and about all other names."""

import contextlib
import os
import shutil
import signal
import socket
import struct
import threading
import unittest

from tests.fixtures.harness import SLOW, TestCase, free_addresses, run_jetway, until

A, TXT, SRV = 1, 16, 33
OK, FAILED, UNKNOWN = 0, 2, 3


def question(name, kind, number=0x1234):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack(">6H", number, 0x0100, 1, 0, 0, 0) + labels + b"\0" + struct.pack(">2H", kind, 1)


def read(answer, number=0x1234):
    """The code of an answer, and how many records it has."""
    got, flags, _, records = struct.unpack_from(">4H", answer)
    assert (got, flags >> 15) == (number, 1), answer
    return flags & 0xf, records


class Names(TestCase):
    def setUp(self):
        super().setUp()
        (self.host, (self.port, self.upstream)), = free_addresses(1, ports=2)
        self.file = self.world.write("names.yml", self.deployment())
        self.router = self.world.router(self.file, "a").ready()
        self.client("gpu")

    def deployment(self, more=""):
        # This host has no address in 10.99.0.0/24. So these doors don't disturb other tests.
        return f"""\
insecure: true
machines:
  a:
    names: {{listen: ["{self.host}:{self.port}"], doors: 10.99.0.0/24, upstream: ["{self.host}:{self.upstream}"]{more}}}
    services: [{{name: db, address: "tcp://{self.host}:{self.port}"}}]
"""

    def client(self, name):
        client = self.router.client(name)
        until(lambda: self.ask(f"{name}.mesh.internal", A)[0] == OK, what=name)
        return client

    def ask(self, name, kind):
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.settimeout(10 * SLOW)
            udp.sendto(question(name, kind), (self.host, self.port))
            return read(udp.recv(4096))

    def dial(self):
        connection = socket.create_connection((self.host, self.port), timeout=10 * SLOW)
        self.world.stack.callback(connection.close)
        return connection

    @staticmethod
    def ask_over(connection, *questions):
        """Sends all questions at once."""
        connection.sendall(b"".join(struct.pack(">H", len(one)) + one for one in questions))
        with connection.makefile("rb") as answers:
            return [read(answers.read(*struct.unpack(">H", answers.read(2)))) for _ in questions]

    def test_an_empty_pool_has_an_address_at_which_requests_wait(self):
        self.needs_doors(self.router)
        self.router.ask("policy", service="llm", policy="pool wait=1m")
        until(lambda: self.ask("llm.mesh.internal", A) == (OK, 1))

    def test_services_are_found_by_name(self):
        until(lambda: self.ask("db.mesh.internal", SRV) == (OK, 1), what="that `db` is healthy")
        self.assertEqual(self.ask("_db._tcp.mesh.internal", SRV), (OK, 1))
        self.assertEqual(self.ask("a.db.mesh.internal", TXT), (OK, 1))
        self.assertEqual(self.ask("gpu.mesh.internal", A), (OK, 0))
        if self.in_joined_mode:  # with seeds, a router says "try again" for its first 10 s
            until(lambda: self.ask("nobody.mesh.internal", A) != (FAILED, 0), 20, "a final answer", every=0.2)
        self.assertEqual(self.ask("nobody.mesh.internal", A), (UNKNOWN, 0))
        self.assertEqual(self.ask_over(self.dial(), question("db.mesh.internal", SRV), question("x.mesh.internal", A)),
                         [(OK, 1), (UNKNOWN, 0)])

    def test_a_service_has_an_address(self):
        self.needs_doors(self.router)
        until(lambda: self.ask("db.mesh.internal", A) == (OK, 1), what="an address")

    def test_other_servers_answer_for_other_names(self):
        with socket.socket(type=socket.SOCK_DGRAM) as server:
            server.bind((self.host, self.upstream))
            def answer():
                with contextlib.suppress(OSError):
                    while True:
                        query, client = server.recvfrom(4096)
                        server.sendto(query[:2] + b"\x81\x83" + query[4:], client)  # NXDOMAIN
            threading.Thread(target=answer, daemon=True).start()
            self.assertEqual(self.ask("example.org", A), (UNKNOWN, 0))
            self.assertEqual(self.ask_over(self.dial(), question("example.org", A)), [(UNKNOWN, 0)])
        self.assertEqual(self.ask("example.org", A), (FAILED, 0))  # nobody answers any more

    def test_a_message_that_is_no_question_ends_the_connection(self):
        connection = self.dial()
        connection.sendall(struct.pack(">7H", 12, 1, 0x8000, 0, 0, 0, 0))  # an answer
        self.assertEqual(connection.recv(1), b"")

    def test_a_reload_changes_the_domain(self):
        self.file.write_text(self.deployment(", domain: other.internal"))
        self.router.signal(signal.SIGHUP)
        until(lambda: self.ask("gpu.other.internal", A) == (OK, 0), what="the new domain")

    def test_idle_connections_give_way(self):
        first = self.dial()
        self.assertEqual(self.ask_over(first, question("gpu.mesh.internal", A)), [(OK, 0)])
        others = [self.dial() for _ in range(64)]
        self.assertEqual(first.recv(1), b"")
        self.assertEqual(self.ask_over(others[-1], question("gpu.mesh.internal", A)), [(OK, 0)])

    @unittest.skipIf(os.geteuid() != 0, "needs root, to take rights away")
    def test_without_rights_there_are_no_doors_and_doctor_says_why(self):
        class Weak:
            def inside(self, _machine):
                return ["setpriv", "--bounding-set=-bpf,-net_admin,-sys_admin"]
        self.router.signal(signal.SIGTERM)
        self.router.wait()
        self.router = self.world.router(self.file, "a", net=Weak()).ready()
        until(lambda: self.ask("db.mesh.internal", SRV) == (OK, 1), what="that `db` is healthy")
        self.assertEqual(self.ask("db.mesh.internal", A), (OK, 0))
        self.assertIn("it has no virtual IPs", run_jetway("doctor", socket=self.router.socket).stdout)


class Setup(TestCase):
    """`jetway names` writes the file of the DNS server that a machine has."""

    def names(self, *arguments, code=0):
        done = run_jetway("names", self.file, "--machine", "a", "--root", self.root, *arguments)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def system(self, listen, *folders):
        self.root = self.world.folder / f"root-{len(folders)}-{listen[-4:]}"
        for folder in ("etc", *folders):
            (self.root / folder).mkdir(parents=True)
        self.file = self.world.write("setup.yml", f"machines: {{a: {{names: {{listen: [{listen}]}}}}}}\n")

    def test_each_server_gets_its_file(self):
        for folder, path, line in (
                ("run/systemd/resolve", "etc/systemd/resolved.conf.d/jetway.conf", "DNS=127.0.0.1:8600"),
                ("etc/dnsmasq.d", "etc/dnsmasq.d/jetway.conf", "server=/mesh.internal/127.0.0.1#8600"),
                ("etc/unbound/unbound.conf.d", "etc/unbound/unbound.conf.d/jetway.conf",
                 "    forward-addr: 127.0.0.1@8600")):
            self.system("127.0.0.1:8600", folder)
            self.assertIn(line, self.names())
            self.assertFalse((self.root / path).exists())
            self.assertIn("Now run: systemctl restart", self.names("--apply"))
            self.assertIn(line, (self.root / path).read_text().splitlines())
            self.names("--undo")
            self.assertFalse((self.root / path).exists())
            shutil.rmtree(self.root)

    def test_the_router_takes_the_place_of_the_global_servers_of_resolved(self):
        self.system("127.0.0.1:8600", "run/systemd/resolve", "etc/systemd")
        conf, folder = self.root / "etc/systemd/resolved.conf", self.root / "etc/systemd/resolved.conf.d"
        self.names("--apply")
        conf.write_text("[Resolve]\nDNS=192.0.2.1\n")
        self.names("--apply")
        written, = folder.iterdir()
        self.assertEqual(written.read_text().splitlines()[-3:], ["DNS=", "DNS=127.0.0.1:8600", "Domains=mesh.internal"])
        written.write_bytes(b"\xef\xbb\xbf" + written.read_bytes().replace(b"\n", b"\r\n"))
        self.names("--undo")
        self.assertEqual(list(folder.iterdir()), [])
        (folder / "private.conf").write_text("[Resolve]\nDNSOverTLS=yes\n")
        self.assertIn("without TLS", self.names("--apply", code=3))
        folder.chmod(0o700)
        self.assertIn("chmod a+rx", self.names("--apply", code=3))

    def test_a_server_that_programs_do_not_ask_gets_no_file(self):
        self.system("127.0.0.1:8600", "run/systemd/resolve", "etc/dnsmasq.d")
        for server, code, words in (("127.0.0.53", 0, "resolved.conf.d"), ("127.0.0.1", 0, "dnsmasq.d"),
                                    ("192.0.2.1", 3, "must listen at port 53")):
            (self.root / "etc/resolv.conf").write_text(f"nameserver {server}\n")
            self.assertIn(words, self.names(code=code))

    def test_the_search_list_and_the_options_stay(self):
        self.system("127.0.0.1:53")
        self.file.write_text(self.file.read_text().replace("]}", "], upstream: [192.0.2.1:53]}"))
        resolv = self.root / "etc/resolv.conf"
        resolv.write_text("search corp.example\noptions edns0\n")
        for _ in range(2):
            self.names("--apply")
            self.assertEqual(resolv.read_text().splitlines()[-2:],
                             ["search corp.example mesh.internal", "options edns0"])

    def test_without_a_server_the_router_is_one(self):
        self.system("127.0.0.1:8600")
        self.assertIn("must listen at port 53", self.names(code=3))
        self.system("127.0.0.1:53")
        self.assertIn("upstream", self.names(code=3))
        self.file.write_text(self.file.read_text().replace("]}", "], upstream: [192.0.2.1:53]}"))
        resolv = self.root / "etc/resolv.conf"
        ours = "nameserver 127.0.0.1\nnameserver 192.0.2.1\nsearch mesh.internal\n"
        for before in ("nameserver 192.0.2.1\n", "changed by another program\n"):
            resolv.write_text(before)
            for _ in range(2):
                self.names("--apply")
                self.assertTrue(resolv.read_text().endswith(ours))
        self.names("--undo")
        self.assertEqual(resolv.read_text(), "changed by another program\n")
        self.assertIn("nothing", self.names("--undo"))
        self.assertEqual(resolv.read_text(), "changed by another program\n")
        resolv.unlink()
        resolv.symlink_to("../run/resolv.conf")  # a link comes back as a link
        self.names("--apply")
        self.assertTrue(resolv.read_text().endswith(ours))
        self.names("--undo")
        self.assertEqual(str(resolv.readlink()), "../run/resolv.conf")


if __name__ == "__main__":
    unittest.main()
