"""A router finds every host name that the C library finds, with the same hosts and resolv.conf."""

import collections
import json
import os
import signal
import socket
import subprocess
import threading
import unittest

import dns.flags
import dns.message
import dns.query
import dns.rcode
import dns.rdatatype
import dns.rrset
from tests.fixtures.harness import SLOW, TestCase, free_addresses, until

SLOW_ANSWER = 3.5  # seconds; longer than a link's dial


class Files:
    """The hosts, resolv.conf and nsswitch.conf of one router."""

    def __init__(self, world, name, hosts, resolv_conf, sources):
        self.hosts = world.write(f"{name}.hosts", hosts)
        self.resolv_conf = world.write(f"{name}.resolv", resolv_conf)
        self.nsswitch = world.write(f"{name}.nsswitch", f"hosts: {sources}\n")

    def inside(self, _machine):
        script = ('mount --bind "$1" /etc/hosts && mount --bind "$2" /etc/resolv.conf && '
                  'mount --bind "$3" /etc/nsswitch.conf && shift 3 && exec "$@"')
        return ["unshare", "--mount", "sh", "-c", script, "sh", self.hosts, self.resolv_conf, self.nsswitch]


Case = collections.namedtuple("Case", "host servers options hosts sources", defaults=("", "", "files dns"))


@unittest.skipIf(os.geteuid() != 0, "a resolver of one's own needs root")
class Lookups(TestCase):
    def setUp(self):
        super().setUp()
        ((self.host, (self.port,)),) = free_addresses(1)

    def reply(self, asked, code=dns.rcode.NOERROR):
        """Only hub.corp.test exists. The names below broken.test fail."""
        answer, question = dns.message.make_response(asked), asked.question[0]
        answer.flags |= dns.flags.RA
        name = question.name.to_text().lower()
        if name != "hub.corp.test.":
            code = dns.rcode.SERVFAIL if name.endswith(".broken.test.") else dns.rcode.NXDOMAIN
        answer.set_rcode(code)
        if code == dns.rcode.NOERROR and question.rdtype == dns.rdatatype.A:
            answer.answer.append(dns.rrset.from_text(question.name, 30, "IN", "A", self.host))
        return answer

    def name_server(self, udp, delay=0):
        """Returns its address. `udp` makes its answers over UDP, or None. Over TCP it answers well."""
        ((address, _),) = free_addresses(1)
        datagrams = self.world.stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        datagrams.bind((address, 53))
        listener = self.world.stack.enter_context(socket.create_server((address, 53)))

        def serve_udp():
            while True:
                wire, client = datagrams.recvfrom(4096)
                if answer := udp(dns.message.from_wire(wire)):
                    send = (datagrams.sendto, answer.to_wire(), client)
                    later = threading.Timer(delay, self.world.in_background, send)
                    later.daemon = True
                    later.start()

        def serve_tcp(client):
            with client:
                while client.recv(1, socket.MSG_PEEK):
                    dns.query.send_tcp(client, self.reply(dns.query.receive_tcp(client)[0]))

        def accept():
            while True:
                self.world.in_background(serve_tcp, listener.accept()[0])

        self.world.in_background(serve_udp)
        self.world.in_background(accept)
        return address

    def files(self, name, case):
        servers = "".join(f"nameserver {server}\n" for server in case.servers)
        return Files(self.world, name, case.hosts, f"{servers}{case.options}\n", case.sources)

    def assert_all_link(self, **cases):
        """Each case is a router that dials the hub. getent shows that the C library finds the name."""
        machines = {"hub": {"listen": f"{self.host}:{self.port}"}}
        for name, case in cases.items():
            link = {"name": "to-hub", "type": "network", "address": f"{case.host}:{self.port}"}
            machines[name] = {"listen": [], "terminals": [link]}
        file = self.world.write("d.yml", json.dumps({"insecure": True, "admin": {"listen": []}, "machines": machines}))
        self.world.router(file, "hub").ready()
        started = []
        for name, case in cases.items():
            files = self.files(name, case)
            getent = subprocess.Popen([*files.inside(name), "getent", "ahosts", case.host], stdout=subprocess.PIPE)
            started.append((self.world.router(file, name, net=files), self.enterContext(getent)))
        for router, getent in started:
            with self.subTest(router.machine):
                self.assertIn(self.host, getent.communicate(timeout=30 * SLOW)[0].decode())
                router.ready()
                until(lambda router=router: router.ask("status")["machines"] > 1, 20, "the link")

    def test_servers_that_are_slow_or_broken(self):
        def truncated(asked):
            answer = dns.message.make_response(asked)
            answer.flags |= dns.flags.TC | dns.flags.RA
            return answer

        good, silent = self.name_server(self.reply), self.name_server(lambda _: None)
        failing = self.name_server(lambda asked: self.reply(asked, dns.rcode.SERVFAIL))
        refusing = self.name_server(lambda asked: self.reply(asked, dns.rcode.REFUSED))
        only_ipv4 = self.name_server(lambda asked: asked.question[0].rdtype == dns.rdatatype.A and self.reply(asked))
        hub = "hub.corp.test"
        self.assert_all_link(
            slow=Case(hub, [self.name_server(self.reply, SLOW_ANSWER)]),
            dead=Case(hub, [silent, good], "options timeout:1"),
            rotating=Case(hub, [failing, refusing, good], "options rotate attempts:1"),
            truncated=Case(hub, [self.name_server(truncated)]),
            tcp=Case(hub, [silent], "options use-vc"),
            ipv4=Case(hub, [only_ipv4], "options timeout:1"),
        )

    def test_search_lists_and_hosts(self):
        good = [self.name_server(self.reply)]
        self.assert_all_link(
            search=Case("hub", good, "search other.test broken.test corp.test"),
            last=Case("hub", good, "search other.test\nsearch corp.test"),
            ndots=Case("hub.corp", good, "search broken.test test\noptions ndots:5"),
            absolute=Case("HUB.corp.test.", good, "search other.test"),
            alias=Case("gate", good, hosts=f"::1 other\n{self.host}\tfirst.lan second GATE # the hub\r\n"),
            order=Case("hub.corp.test", good, hosts=f"{free_addresses(1)[0][0]} hub.corp.test\n", sources="dns files"),
            lines=Case("gate", good, hosts=f"{self.host} gate\n{free_addresses(1)[0][0]} gate\n"),
        )

    def test_no_server_is_asked_for_a_seed_that_is_an_ip_address(self):
        questions = []
        files = self.files("far", Case("", [self.name_server(lambda one: questions.append(one) or self.reply(one))]))
        machines = {"hub": {"listen": f"{self.host}:{self.port}"}, "far": {"listen": []}}
        file = self.world.write("d.yml", json.dumps({"insecure": True, "admin": {"listen": []}, "machines": machines,
                                                     "seeds": [f"{self.host}:{self.port}"]}))
        hub, _ = (self.world.router(file, name, net=files).ready() for name in machines)
        until(lambda: hub.ask("status")["machines"] > 1, 20, "the link")
        self.assertEqual(questions, [])

    def test_a_seed_and_a_check_work_with_slow_answers(self):
        files = self.files("far", Case("", [self.name_server(self.reply, SLOW_ANSWER)]))
        server = self.world.stack.enter_context(socket.create_server((self.host, 0)))
        service = {"name": "db", "address": f"tcp://hub.corp.test:{server.getsockname()[1]}",
                   "check": {"timeout": "1s", "interval": "200ms"}}
        machines = {"hub": {"listen": f"{self.host}:{self.port}"}, "far": {"listen": [], "services": [service]}}
        file = self.world.write("d.yml", json.dumps({"insecure": True, "admin": {"listen": []}, "machines": machines,
                                                     "seeds": [f"hub.corp.test:{self.port}"]}))
        hub, _ = (self.world.router(file, name, net=files).ready() for name in machines)
        until(lambda: hub.ask("lookup", service="db")["instances"], 30, "a healthy instance")

    def test_a_reload_waits_for_the_name_of_a_new_listener(self):
        files = self.files("a", Case("", [self.name_server(self.reply, 1)]))
        file = self.world.write("d.yml", "{insecure: true, admin: {listen: []}, machines: {a: {listen: []}}}")
        router = self.world.router(file, "a", net=files).ready()
        file.write_text(file.read_text().replace("a: {listen: []}", f"a: {{listen: 'hub.corp.test:{self.port}'}}"))
        router.signal(signal.SIGHUP)
        until(lambda: socket.create_connection((self.host, self.port)).close() or True, 15, "the new listener")


if __name__ == "__main__":
    unittest.main()
