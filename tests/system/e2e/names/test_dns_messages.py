"""Compares how the router reads and writes DNS messages with dnspython, on good and on damaged ones."""

import random
import socket
import struct

import dns.edns
import dns.exception
import dns.flags
import dns.message
import dns.opcode
import dns.rcode
import dns.rdatatype

from tests.fixtures.harness import SLOW, TestCase, free_addresses, time_limit, until

NAMES = ["db.mesh.internal", "DB.Mesh.Internal", "a.db.mesh.internal", "_db._tcp.mesh.internal", "mesh.internal",
         "nobody.mesh.internal", "example.org", ".", "a" * 63 + ".mesh.internal", ".".join(["abcdefg"] * 31),
         r"d\.b.mesh.internal", r"\000\255.mesh.internal"]
TYPES = ["A", "AAAA", "SRV", "TXT", "SOA", "NS", "ANY", "HTTPS"]
DAMAGED_COPIES = 100  # of each message


def messages():
    """Queries as programs send them."""
    for name in NAMES:
        for kind in TYPES:
            yield dns.message.make_query(name, kind).to_wire()
        yield dns.message.make_query(name, "A", use_edns=0, payload=4096, want_dnssec=True).to_wire()
        yield dns.message.make_query(name, "A", options=[dns.edns.GenericOption(10, b"a cookie")]).to_wire()
    yield dns.message.make_query("db.mesh.internal", "A", rdclass="CH").to_wire()
    yield dns.message.make_query("db.mesh.internal", "A", use_edns=1).to_wire()


def damaged(message, choose):
    """Changes a few bytes, or cuts the end off."""
    copy = bytearray(message)
    for _ in range(choose.randint(1, 3)):
        copy[choose.randrange(len(copy))] = choose.choice([0, 1, 0xff, 0xc0, choose.randrange(256)])
    return bytes(copy[:choose.randint(2, len(copy))] if choose.random() < 0.3 else copy)


class Messages(TestCase):
    def setUp(self):
        super().setUp()
        (host, (port,)), = free_addresses(1)
        file = self.world.write("names.yml", f"""\
machines:
  a:
    names: {{listen: ["{host}:{port}"], answer: endpoints}}
    services: [{{name: db, address: "tcp://{host}:{port}"}}]
""")
        self.world.router(file, "a").ready()
        self.udp = socket.socket(type=socket.SOCK_DGRAM)
        self.addCleanup(self.udp.close)
        self.udp.settimeout(10 * SLOW)
        self.udp.connect((host, port))
        until(lambda: self.ask(dns.message.make_query("db.mesh.internal", "SRV").to_wire()).answer, what="a healthy `db`")

    def ask(self, message):
        """The answer to a message, read by dnspython. None if there is none."""
        last = dns.message.make_query("last.mesh.internal", "A")
        last.id = struct.unpack(">H", message[:2])[0] ^ 1
        self.udp.send(message)
        self.udp.send(last.to_wire())  # the router answers in order
        wire = bytearray(self.udp.recv(4096))
        if wire[:2] == message[:2]:
            self.assertEqual(wire[2] & 0x78, message[2] & 0x78, "an answer repeats the opcode")
            wire[2] &= 0x87  # dnspython reads no message with an opcode that it doesn't know
        first = dns.message.from_wire(bytes(wire))
        if first.id == last.id:
            return None
        self.assertEqual(dns.message.from_wire(self.udp.recv(4096)).id, last.id)
        return first

    def test_records(self):
        def records(name, kind):
            answer = self.ask(dns.message.make_query(name, kind).to_wire())
            return answer.rcode(), [str(one) for rrset in answer.answer for one in rrset]
        port = self.udp.getpeername()[1]
        self.assertEqual(records("_db._tcp.mesh.internal", "SRV"), (0, [f"0 256 {port} a.db.mesh.internal."]))
        self.assertEqual(records("db.mesh.internal", "TXT"), (0, ['"machine=a" "health=up"']))
        self.assertEqual(records("mesh.internal", "NS"), (0, ["ns.mesh.internal."]))
        self.assertEqual(records("mesh.internal", "SOA"),
                         (0, ["ns.mesh.internal. hostmaster.mesh.internal. 1 3600 600 86400 1"]))

    @time_limit(180)
    def test_both_read_the_same(self):
        choose = random.Random(1)
        compared = 0
        for good in messages():
            for message in [good, *(damaged(good, choose) for _ in range(DAMAGED_COPIES))]:
                with self.subTest(message=message.hex()):
                    self.compare(message)
                    compared += 1
        self.assertGreater(compared, 10_000)

    def compare(self, message):
        answer = self.ask(message)
        if len(message) < 12 or message[2] & 0x80:
            self.assertIsNone(answer, "no question")
            return
        self.assertTrue(answer.flags & dns.flags.QR)
        try:
            query = dns.message.from_wire(message, ignore_trailing=True)
        except (dns.exception.DNSException, ValueError):
            query = None
        if answer.rcode() not in (dns.rcode.FORMERR, dns.rcode.NOTIMP):
            if not any(message[6:12]):  # the router doesn't read what is in records beside the question
                self.assertIsNotNone(query, "this message is damaged")
            if query:
                self.assertEqual([str(one) for one in answer.question], [str(one) for one in query.question])
        elif query and query.opcode() == dns.opcode.QUERY and len(query.question) == 1 and query.edns <= 0:
            # Names in questions need no references to earlier ones, and the router takes none.
            name = query.question[0].name.to_wire()
            self.assertNotEqual(message[12:12 + len(name)], name, "this message is good")
