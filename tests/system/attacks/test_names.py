"""Host names that nobody resolves, and names with several addresses."""

import os
import random
import signal
import socket
import struct
import threading
import unittest

from tests.fixtures.harness import TestCase, free_addresses, run_jetway, until

SILENT = [f"nobody-{number}.example" for number in range(12)]


class NameServer:
    """A DNS server. It is silent, or says that every name has this address. It never answers for IPv6, as some
    servers do."""

    def __init__(self, test, address=None):
        self.address, self.asked = address, threading.Event()
        self.host = free_addresses(1)[0][0]
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((self.host, 53))
        test.addCleanup(self.socket.close)
        threading.Thread(target=self.run, daemon=True).start()

    def run(self):
        while True:
            try:
                query, asker = self.socket.recvfrom(512)
            except OSError:  # the test is over
                return
            self.asked.set()
            query = query[:query.index(0, 12) + 5]  # without EDNS, which newer versions of c-ares send
            if self.address is not None and query[-4:-2] == b"\0\1":  # A
                self.socket.sendto(query[:2] + struct.pack("!HHHHH", 0x8180, 1, 1, 0, 0) + query[12:] + b"\xc0\x0c"
                                   + struct.pack("!HHIH", 1, 1, 1, 4) + socket.inet_aton(self.address), asker)


class Names:
    """Gives routers their own /etc/hosts and /etc/resolv.conf."""

    def __init__(self, world, server, **hosts):
        self.hosts = world.write("hosts", "127.0.0.1 localhost\n" + "".join(
            f"{address} {name}.test\n" for name, addresses in hosts.items() for address in addresses))
        self.resolver = world.folder / "resolv.conf"
        self.ask(server)

    def ask(self, server):
        # With these times, a look-up by the C library takes minutes.
        self.resolver.write_text(f"nameserver {server.host}\noptions timeout:30 attempts:5\n")

    def inside(self, _machine):
        return ["unshare", "--mount", "sh", "-c", 'mount --bind "$1" /etc/hosts && mount --bind "$2" /etc/resolv.conf '
                '&& shift 2 && exec "$@"', "sh", self.hosts, self.resolver]


@unittest.skipIf(os.geteuid() != 0, "a resolver of one's own needs root")
class HostNames(TestCase):
    def start(self, names, two, listen=None, silent=(), servers=()):
        """Starts `one`, which dials `two` at that address, and the silent names before it. It has a service with
        these addresses."""
        others = "".join(f"      - {{name: to-x{number}, type: network, address: '{name}:9001'}}\n"
                         for number, name in enumerate(silent))
        file = self.world.write("deployment.yml", f"""
insecure: true
machines:
  one:
    listen: []
    services: [{{name: files, address: {list(servers)}}}]
    terminals:
{others}      - {{name: to-two, type: network, address: '{two}'}}
  two: {{listen: '{listen or two}'}}
""" + "".join(f"  x{number}: {{listen: '127.0.0.1:{9001 + number}'}}\n" for number in range(len(silent))))
        self.one = self.world.router(file, "one", net=names).ready()
        self.file = file

    def link(self):
        return next(row for row in self.one.ask("neighbours")["neighbours"] if row["machineId"] == "two")

    def linked(self):
        return self.link()["state"] == "up"

    def test_names_that_nobody_resolves_delay_no_other_link(self):
        silent = NameServer(self)
        (host, (port,)), = free_addresses(1)
        names = Names(self.world, silent, two=[host])
        self.start(names, f"two.test:{port}", silent=SILENT)
        self.assertTrue(silent.asked.wait(10))
        self.world.router(self.file, "two", net=names).ready()
        until(self.linked, 15, "the link to two")
        until(lambda: "nobody-0.example:9001: no DNS server answers" in
              run_jetway("doctor", socket=self.one.socket).stdout, 15, "what doctor says")

    def test_servers_that_nobody_finds_are_dialled_a_few_at_a_time(self):
        (host, (port,)), = free_addresses(1)
        names = Names(self.world, NameServer(self), two=[host])
        servers = [f"{scheme}://nobody-{number}.example:564" for number in range(150) for scheme in ("tcp", "9p")]
        self.start(names, f"two.test:{port}", servers=servers)

        def healths():
            self.assertLess(len(os.listdir(f"/proc/{self.one.pid}/fd")), 200)
            return {row["health"] for row in self.one.ask("services")["services"]}
        until(lambda: healths() == {"unhealthy"}, 60, "the end of all")
        self.world.router(self.file, "two", net=names).ready()
        until(self.linked, 15, "the link to two")

    def test_a_silent_address_of_a_name_does_not_hide_the_next_one(self):
        (host, (port,)), = free_addresses(1)
        silent = f"127.0.0.{random.randrange(2, 255)}"  # nearest to our own address, so it is tried first
        self.fill(silent, port)
        names = Names(self.world, NameServer(self), two=[silent, host])
        self.start(names, f"two.test:{port}", f"{host}:{port}")
        self.world.router(self.file, "two").ready()
        until(self.linked, 15, "the link to two")

    def fill(self, host, port):
        """Makes an address that answers no further connection: nobody accepts, and its queue is full."""
        full = socket.socket()
        self.addCleanup(full.close)
        full.bind((host, port))
        full.listen(0)
        for _ in range(4):
            filler = socket.socket()
            self.addCleanup(filler.close)
            filler.setblocking(False)
            filler.connect_ex((host, port))

    def test_a_router_listens_at_all_addresses_of_its_name(self):
        (one, (port,)), (other, _) = free_addresses(2)
        names = Names(self.world, NameServer(self), two=[one, other, one])
        self.start(names, f"two.test:{port}")
        two = self.world.router(self.file, "two", net=names).ready()
        listening = {row["at"] for row in two.ask("status")["listening"] if row["for"] == "neighbours"}
        self.assertEqual(listening, {f"{one}:{port}", f"{other}:{port}"})
        for host in (one, other):
            socket.create_connection((host, port), 10).close()

    def test_a_reload_with_a_name_that_nobody_resolves_is_refused_and_breaks_no_link(self):
        (host, (port,)), = free_addresses(1)
        names = Names(self.world, NameServer(self), two=[host])
        self.start(names, f"two.test:{port}")
        two = self.world.router(self.file, "two", net=names).ready()
        until(self.linked, 15, "the link to two")
        text = self.file.read_text().replace(f"listen: 'two.test:{port}'", "listen: 'nobody.example:9001'")
        self.file.write_text(text)
        two.signal(signal.SIGHUP)
        until(lambda: "can't look up nobody.example:9001" in two.text(), 15, "the refusal")
        self.assertTrue(self.linked())
        self.assertNotIn("link suspended", two.text() + self.one.text())

    def test_a_changed_name_server_is_asked_at_once(self):
        (host, (port,)), = free_addresses(1)
        silent = NameServer(self)
        names = Names(self.world, silent)
        self.start(names, f"two.example:{port}", f"{host}:{port}")
        self.world.router(self.file, "two").ready()
        self.assertTrue(silent.asked.wait(10))
        self.assertFalse(self.linked())
        names.ask(NameServer(self, host))
        until(self.linked, 15, "the link to two")


if __name__ == "__main__":
    unittest.main()
