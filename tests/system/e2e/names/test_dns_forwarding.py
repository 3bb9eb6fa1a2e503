"""DNS as its RFCs want it: upstream servers, TCP, and the header of an answer. dnspython is the other side."""

import queue
import signal
import socket
import time

import dns.flags
import dns.message
import dns.opcode
import dns.query
import dns.rcode
import dns.rrset
from tests.fixtures.harness import SLOW, TestCase, free_addresses, run_jetway, until

TIMEOUT = 10 * SLOW


def query(name="www.example.org", kind="A", **how):
    return dns.message.make_query(name, kind, **how)


def response(asked, addresses=1, code=dns.rcode.NOERROR, flags=0):
    answer = dns.message.make_response(asked)
    answer.set_rcode(code)
    answer.flags |= flags
    if addresses:
        texts = [f"192.0.2.{number}" for number in range(addresses)]
        answer.answer.append(dns.rrset.from_text_list(asked.question[0].name, 5, "IN", "A", texts))
    return answer


class Forwarding(TestCase):
    def start(self, more=""):
        ((self.host, (self.port, self.proxy, *self.upstreams)),) = free_addresses(1, ports=4)
        servers = [f"{self.host}:{port}" for port in self.upstreams]
        names = f"{{listen: ['{self.host}:{self.port}'], upstream: {servers}, answer: endpoints, "
        names += f"proxy: '{self.host}:{self.proxy}'}}"
        self.file = self.world.write("d.yml", f"machines: {{a: {{names: {names}, {more}}}}}")
        self.router = self.world.router(self.file, "a").ready()

    def upstream(self, index, answer):
        """A server over UDP. It stays silent if answer(query) is None."""
        udp = self.world.stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        udp.bind((self.host, self.upstreams[index]))

        def serve():
            while True:
                wire, client = udp.recvfrom(4096)
                if reply := answer(dns.message.from_wire(wire)):
                    udp.sendto(reply.to_wire(), client)

        self.world.in_background(serve)

    def ask(self, message):
        return dns.query.udp(message, self.host, TIMEOUT, self.port)

    def pipeline(self, *messages):
        """Sends all messages and ends its direction. Returns a function that reads one answer."""
        tcp = self.world.stack.enter_context(socket.create_connection((self.host, self.port), TIMEOUT))
        tcp.sendall(b"".join(len(one.to_wire()).to_bytes(2, "big") + one.to_wire() for one in messages))
        tcp.shutdown(socket.SHUT_WR)
        return lambda: dns.query.receive_tcp(tcp, time.time() + TIMEOUT)[0]

    def test_the_next_server_answers_if_one_is_closed_failing_or_silent(self):
        self.start()
        self.upstream(1, response)
        self.assertTrue(self.ask(query()).answer)
        codes = {b"servfail": dns.rcode.SERVFAIL, b"refused": dns.rcode.REFUSED, b"silent": None}
        self.upstream(0, lambda asked: (code := codes[asked.question[0].name[0]]) and response(asked, 0, code))
        for label in codes:
            self.assertTrue(self.ask(query(label.decode())).answer, label)

    def claim(self, domain):
        """Gives a service the domain by command, as any member can."""
        self.router.ask("register", service="files", address=f"tcp://{self.host}:{self.port}", check="off")
        self.router.ask("policy", service="files", policy=f"domain={domain}")
        until(lambda: domain in str(self.router.ask("policy")), what="the domain")

    def leads_to_service(self, name):
        """In DNS, and at the proxy."""
        with socket.create_connection((self.host, self.proxy), TIMEOUT) as client:
            client.sendall(f"CONNECT {name}:{self.port} HTTP/1.1\r\nHost: {name}\r\n\r\n".encode())
            status = client.makefile().readline().split()[1]
        return "machine=a" in str(self.ask(query(name, "TXT"))), status == "200"

    def test_a_members_domain_hides_no_name_of_the_lan(self):
        self.start()
        codes = {"nas.local.": dns.rcode.NOERROR, "failing.local.": dns.rcode.SERVFAIL}
        self.upstream(0, lambda asked: response(asked, 0, codes.get(str(asked.question[0].name), dns.rcode.NXDOMAIN)))
        for name, is_free in ("web.local", True), ("failing.local", True), ("nas.local", False), ("off.lan", False):
            self.claim(name)
            self.assertEqual(self.leads_to_service(name), (is_free, is_free), name)
        self.assertIn("off.lan doesn't lead to service files", run_jetway("doctor", socket=self.router.socket).stdout)
        codes["nas.local."] = dns.rcode.SERVFAIL
        self.claim("nas.local")
        self.assertEqual(self.leads_to_service("nas.local"), (False, False))

    def test_a_members_domain_works_while_the_lan_is_silent(self):
        self.start()
        self.upstream(0, lambda asked: None)
        self.claim("web.local")
        self.assertTrue(self.ask(query("web.local", "TXT")).answer)

    def test_a_domain_of_the_file_comes_before_the_lan(self):
        self.start("services: [{name: files, domain: nas.lan}]")
        self.upstream(0, response)
        self.claim("nas.lan")
        self.assertEqual(self.leads_to_service("nas.lan"), (True, True))

    def test_nxdomain_is_final(self):
        self.start()
        self.upstream(0, lambda asked: response(asked, 0, dns.rcode.NXDOMAIN))
        self.upstream(1, lambda asked: response(asked, 0, dns.rcode.REFUSED))
        self.assertEqual(self.ask(query()).rcode(), dns.rcode.NXDOMAIN)

    def test_a_long_answer_needs_no_tcp_with_edns(self):
        self.start()
        self.upstream(0, lambda asked: response(asked, 60))
        self.assertEqual(len(self.ask(query(use_edns=0, payload=1232)).answer[0]), 60)
        self.assertTrue(self.ask(query()).flags & dns.flags.TC)

    def test_a_truncated_answer_is_fetched_over_tcp(self):
        self.start()
        self.upstream(0, lambda asked: response(asked, 0, flags=dns.flags.TC))
        with socket.create_server((self.host, self.upstreams[0])) as server:
            server.settimeout(TIMEOUT)
            receive = self.pipeline(query())
            with server.accept()[0] as tcp:
                dns.query.send_tcp(tcp, response(dns.query.receive_tcp(tcp)[0], 200))
        self.assertEqual(len(receive().answer[0]), 200)

    def test_a_tcp_client_reaches_a_server_whose_udp_is_closed_or_silent(self):
        self.start()
        with socket.create_server((self.host, self.upstreams[0])) as server:
            server.settimeout(TIMEOUT)
            for udp in "closed", "silent":
                receive = self.pipeline(query())
                with server.accept()[0] as tcp:
                    dns.query.send_tcp(tcp, response(dns.query.receive_tcp(tcp)[0]))
                self.assertTrue(receive().answer)
                if udp == "closed":
                    self.upstream(0, lambda asked: None)

    def test_an_answer_may_come_after_the_first_timeout_of_the_c_library(self):
        self.start()
        each_second = iter(range(20))
        self.upstream(0, lambda asked: next(each_second) >= 5 and response(asked))
        self.assertTrue(self.ask(query()).answer)

    def test_all_pipelined_questions_are_answered(self):
        self.start()
        self.upstream(0, response)
        receive = self.pipeline(*(query(id=n) if n < 50 else query("x.mesh.internal", id=n) for n in range(500)))
        self.assertEqual(sorted(receive().id for _ in range(500)), list(range(500)))
        self.assertRaises(EOFError, receive)

    def test_a_slow_question_delays_no_other_and_outlives_a_reload(self):
        self.start()
        gate = queue.Queue()
        self.upstream(0, lambda asked: gate.get() and response(asked))
        receive = self.pipeline(query(id=1), query("ns.mesh.internal", id=2))
        self.assertEqual(receive().id, 2)
        self.file.write_text(self.file.read_text().replace(f":{self.upstreams[0]}'", ":1'"))
        self.router.signal(signal.SIGHUP)
        until(lambda: "reloaded" in self.router.text(), what="the reload")
        gate.put(True)
        self.assertEqual(receive().id, 1)

    def test_nothing_of_the_mesh_is_unknown_before_the_seeds_are_met(self):
        ((host, (own, seed)),) = free_addresses(1, ports=2)
        self.start(f"listen: '{host}:{own}', seeds: ['{host}:{seed}']")
        self.upstream(0, lambda asked: response(asked, 0, dns.rcode.NXDOMAIN))
        codes = [self.ask(query(name)).rcode() for name in ("db.mesh.internal", "db.example", "db.example.org")]
        self.assertEqual(codes, [dns.rcode.SERVFAIL, dns.rcode.SERVFAIL, dns.rcode.NXDOMAIN])

    def test_the_header_of_an_answer(self):
        self.start()
        answer = self.ask(query("mesh.internal", use_edns=1, want_dnssec=True))
        self.assertEqual((answer.rcode(), answer.edns, answer.flags & dns.flags.AA), (dns.rcode.BADVERS, 0, 0))
        answer = self.ask(query("mesh.internal", want_dnssec=True, flags=dns.flags.CD))
        self.assertEqual((dns.flags.to_text(answer.flags), answer.ednsflags), ("QR AA RA CD", dns.flags.DO))
        self.assertEqual(self.ask(query("mesh.internal", "AXFR")).rcode(), dns.rcode.REFUSED)
        notify = query("mesh.internal", "SOA", use_edns=0)
        notify.set_opcode(dns.opcode.NOTIFY)
        answer = self.pipeline(notify)()
        self.assertEqual((answer.rcode(), answer.opcode(), answer.edns), (dns.rcode.NOTIMP, dns.opcode.NOTIFY, 0))
