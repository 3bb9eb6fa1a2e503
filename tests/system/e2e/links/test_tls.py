"""Routers that use TLS: meshes made with `jetway certs`, and what both sides log when a connection is refused."""

import contextlib
import json
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import ssl
import time
import sys
import unittest

import msgpack

from tests.fixtures.certificates import day, issue, jetway_certs, openssl
from tests.fixtures.harness import BINARY, SANITIZED, SLOW, TestCase, free_addresses, plain, run_jetway, until
from tests.fixtures.peers import hostile
from tests.fixtures.peers.peers import TlsPeer


def client_context(folder, machine=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_verify_locations(folder / "ca.pem")
    if machine:
        context.load_cert_chain(folder / f"{machine}.pem", folder / f"{machine}.key")
    return context


def free_everywhere():
    """A port that is free on every address. It is outside the range that the system uses for outgoing connections."""
    while True:
        port = random.randrange(10_000, 32_000)
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("0.0.0.0", port))
            return port


def events(process, event):
    """The lines of a router's log that have this event."""
    lines = [json.loads(line) for line in process.text().splitlines() if line.startswith("{")]
    return [line for line in lines if line["event"] == event]


class Tls(TestCase):
    def setUp(self):
        super().setUp()
        self.certs = self.world.folder / "certs"
        self.places = {name: (host, port) for name, (host, (port,)) in
                       zip(("machine-a", "machine-b", "machine-c", "services"), free_addresses(4))}

    def at(self, name):
        return "{}:{}".format(*self.places[name])

    def deployment(self, name="mesh.yml", links=(("machine-a", "machine-b"), ("machine-b", "machine-c")), top="",
                   folder="certs", listen=True):
        """Writes a deployment file with these TLS links, as (dialler, listener). machine-a
        also has a terminal for services."""
        lines = ["security:", f"  certificates: {folder}", "  network: tls", top, "machines:"]
        for machine in ("machine-a", "machine-b", "machine-c"):
            lines += [f"  {machine}:", f"    listen: '{self.at(machine)}'" if listen else "", "    terminals:"]
            lines += [f"      - {{name: to-{there}, type: network, address: '{self.at(there)}'}}"
                      for here, there in links if here == machine]
            lines += [f"      - {{name: to-{here}, type: network}}" for here, there in links if there == machine]
            if machine == "machine-a":
                lines += [f"      - {{name: pub, type: local, address: 'tls://{self.at('services')}'}}"]
            lines += ["      - {name: here, type: local}"]
        return self.world.write(name, "\n".join(line for line in lines if line) + "\n")

    def mesh(self, machines=("machine-a", "machine-b", "machine-c"), **how):
        file = self.deployment(**how)
        if not self.certs.exists():
            jetway_certs(file, self.certs)
        return self.world.routers(file, machines)

    def says(self, process, event, *words):
        """Waits for a log line with this event and all these words, and returns it."""
        def said():
            for line in events(process, event):
                if all(word in json.dumps(line) for word in words):
                    return line
            return None
        return until(said, 10, f"{process.name} to say {event!r} with {words}")

    def tool(self, *arguments, ca=True, **how):
        return run_jetway(*arguments, *(("--ca", self.certs / "ca.pem") if ca else ()), **how)


class Mesh(Tls):
    def test_three_machines_and_the_hairpin(self):
        a, _, c = self.mesh()
        sink, gpu, asker = a.client("mp4-encoder"), c.client("gpu-server"), a.client("pty-server")
        until(lambda: a.ways("gpu-server"), 10, "the way to gpu-server")
        until(lambda: c.ways("mp4-encoder"), 10, "the way back")
        asker.send("gpu-server", b"frame" * 100_000, reply_to="mp4-encoder@machine-a", id=7)
        envelope = gpu.receive()
        self.assertEqual(envelope.data, b"frame" * 100_000)
        gpu.reply(envelope, b"done")
        answer = sink.receive()
        self.assertEqual((answer.in_reply_to, answer.data), (7, b"done"))

    def test_tools_come_through_tls(self):
        self.mesh(["machine-a"])
        at = f"tls://{self.at('services')}"
        done = self.tool("status", "--socket", at)
        self.assertEqual((done.returncode, "machine-a" in done.stdout), (0, True), done.stderr)
        # The certificate must match the router's machine, whatever its address is.
        for name, expected in (("machine-a", 0), ("machine-b", 6)):
            self.assertEqual(self.tool("status", "--socket", at, "--tls-name", name).returncode, expected)
        # Without the CA's certificate, the client can't verify the router.
        done = self.tool("status", "--socket", at, ca=False)
        self.assertEqual(done.returncode, 6)
        self.assertIn("--ca", done.stderr)
        # The same with settings from the environment, and with more data than fits into a pipe.
        data = os.urandom(3_000_000).hex()
        server = self.world.process("echo", BINARY, "serve", "mirror", "--echo", "--socket", at,
                                    env={"JETWAY_CA": str(self.certs / "ca.pem")})
        until(lambda: "serving" in server.text(), 10, "the service")
        done = self.tool("request", "mirror", "--socket", at, stdin=data)
        self.assertEqual(done.stdout.strip() == data, True, done.stderr)
        # The Python client obeys the same variables.
        for name, expected in (("machine-a", "answered"), ("machine-b", "name as tls_name")):
            program = "from jetway.blocking import Client; print(Client(timeout=99).request('mirror', 'answered').data)"
            caller = self.world.process(f"python-{name}", sys.executable, "-uc", program, env={
                "JETWAY_SOCKET": at, "JETWAY_CA": str(self.certs / "ca.pem"), "JETWAY_TLS_NAME": name,
                "PYTHONPATH": str(pathlib.Path(__file__).resolve().parents[4] / "clients/python")})
            until(lambda: expected in caller.text(), 20, expected)
            caller.kill()

    def test_the_python_client_comes_through_tls(self):
        a, = self.mesh(["machine-a"])
        context = ssl.create_default_context(cafile=self.certs / "ca.pem")
        where = self.places["services"]
        local = a.client("ear")
        with plain.Client(where, ["mouth"], tls=context, timeout=5 * SLOW) as client:
            client.send("ear", bytes(1_000_000), id=1)
            envelope = local.receive()
            local.reply(envelope, "heard")
            self.assertEqual(client.receive().data, "heard")
            client.send("ear", b"last")
        self.assertEqual(local.receive().data, b"last")
        with plain.Client(where, tls=context, tls_name="machine-a", timeout=5 * SLOW):
            pass
        with self.assertRaises(ssl.SSLCertVerificationError):
            plain.Client(where, tls=context, tls_name="machine-b", timeout=5 * SLOW)
        self.assertFalse(events(a, "TLS failed"))

    def test_a_certificate_is_good_for_its_own_machine_only(self):
        """A peer shows machine-b's certificate, but claims in HELLO to be machine-c."""
        a, = self.mesh(["machine-a"])
        context = client_context(self.certs, "machine-b")
        for machine, welcome in (("machine-c", False), ("machine-b", True)):
            with TlsPeer(self.places["machine-a"], context) as peer:
                peer.write(hostile.frame(plain.HELLO, hostile.pack(hostile.router_hello(machine))))
                kind, body = next(peer.frames())
                if welcome:
                    self.assertEqual(kind, plain.HELLO)
                else:
                    goodbye = msgpack.unpackb(body)
                    self.assertEqual((kind, goodbye["code"]), (plain.GOODBYE, "forbidden"))
                    self.assertIn("machine-b", goodbye["message"])
                    self.assertIn("machine-c", goodbye["message"])
        self.says(a, "neighbour refused", "machine-b", "machine-c", "forbidden")


class Handshakes(Tls):
    """Connections from OpenSSL's own client, and bytes that are not TLS."""

    def s_client(self, place, *arguments, check=True):
        return openssl("s_client", "-connect", self.at(place), "-CAfile", self.certs / "ca.pem",
                       "-verify_return_error", *arguments, check=check)

    def test_versions(self):
        self.mesh(["machine-a"])
        for version, expected in (("-tls1_3", "TLSv1.3"), ("-tls1_2", "TLSv1.2")):
            self.assertIn(f"New, {expected}", self.s_client("services", version).text)
        old = self.s_client("services", "-tls1_1", "-cipher", "DEFAULT@SECLEVEL=0", check=False)
        self.assertNotEqual(old.returncode, 0)
        self.assertNotIn("New, TLSv1.1", old.text)
        # The router refuses ciphers without forward secrecy.
        weak = self.s_client("services", "-tls1_2", "-cipher", "AES128-GCM-SHA256", check=False)
        self.assertNotEqual(weak.returncode, 0)

    def test_aes_128_is_preferred_and_other_suites_work(self):
        self.mesh(["machine-a"])
        self.assertIn("Cipher is TLS_AES_128_GCM_SHA256", self.s_client("services").text)
        for suite in ("TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"):
            self.assertIn(f"Cipher is {suite}", self.s_client("services", "-ciphersuites", suite).text)

    def test_a_suite_that_the_host_forbids_stays_forbidden(self):
        if b"libssl.so" not in BINARY.read_bytes():
            self.skipTest("the static program reads no configuration of OpenSSL")
        policy = self.world.write("openssl.cnf", "openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n"
                                                 "[c]\nCiphersuites = TLS_AES_256_GCM_SHA384\n")
        file = self.deployment()
        jetway_certs(file, self.certs)
        self.world.routers(file, ["machine-a"], env={"OPENSSL_CONF": str(policy)})
        self.assertIn("Cipher is TLS_AES_256_GCM_SHA384", self.s_client("services").text)
        refused = self.s_client("services", "-ciphersuites", "TLS_AES_128_GCM_SHA256", check=False)
        self.assertNotEqual(refused.returncode, 0)

    def test_no_renegotiation_no_compression_no_tickets(self):
        self.mesh(["machine-a"])
        text = self.s_client("services", "-tls1_2").text
        self.assertIn("Compression: NONE", text)
        self.assertNotIn("TLS session ticket:", text)
        again = openssl("s_client", "-connect", self.at("services"), "-tls1_2", "-CAfile", self.certs / "ca.pem",
                        stdin=b"R\n", check=False)
        self.assertIn("no renegotiation", again.text)

    def test_a_neighbour_without_a_certificate(self):
        a, = self.mesh(["machine-a"])
        text = self.s_client("machine-a", "-tls1_3", check=False).text
        self.assertIn("Acceptable client certificate CA names", text)
        self.says(a, "handshake refused", "it showed no certificate")
        done = self.tool("status", "--socket", f"tls://{self.at('machine-a')}")
        self.assertEqual(done.returncode, 6, done.stderr)
        self.assertIn("we showed none", done.stderr)

    def test_what_is_no_tls(self):
        """SSLv2, HTTP, plain frames and noise: the router closes the connection, logs
        it, and serves the next client."""
        a, = self.mesh(["machine-a"])
        sslv2 = bytes.fromhex("802e0100020015000000100100800200800300800400800500800600400700c0") + bytes(16)
        for stream in (sslv2, b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", hostile.good_stream(), os.urandom(5000),
                       bytes.fromhex("1603010004") + bytes(4), bytes.fromhex("16030140ff") + bytes(0x40ff)):
            for where in ("services", "machine-a"):
                with socket.create_connection(self.places[where], timeout=8 * SLOW) as peer:
                    with contextlib.suppress(ConnectionError):
                        peer.sendall(stream)
                        peer.shutdown(socket.SHUT_WR)
                        while peer.recv(65536):
                            pass
                self.assertEqual(self.tool("status", "--socket", f"tls://{self.at('services')}").returncode, 0)
        self.says(a, "handshake refused", "not TLS")

    def test_cut_at_every_byte_of_its_handshake(self):
        self.mesh(["machine-a"], top="limits: {handshakes_per_address: 1000}")
        context, sent = client_context(self.certs), b""
        incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        with contextlib.suppress(ssl.SSLWantReadError):
            context.wrap_bio(incoming, outgoing).do_handshake()
        sent = outgoing.read()
        for size in range(0, len(sent), 7):
            with socket.create_connection(self.places["services"], timeout=5 * SLOW) as peer:
                peer.sendall(sent[:size])
        # The same, sent byte by byte.
        with socket.create_connection(self.places["services"], timeout=5 * SLOW) as peer:
            for byte in sent:
                peer.sendall(bytes([byte]))
            self.assertEqual(peer.recv(1), b"\x16")
        self.assertEqual(self.tool("status", "--socket", f"tls://{self.at('services')}").returncode, 0)


class Faults(Tls):
    """Wrong certificates: the handshake fails, and both routers log why."""

    def pair(self, dialler, listener, spoil):
        """Starts two routers. `spoil` replaces machine-b's certificate. Returns both processes, machine-a's first."""
        file = self.deployment(links=[(dialler, listener)])
        jetway_certs(file, self.certs)
        spoil()
        a, b = self.world.routers(file, ["machine-a", "machine-b"], settles=False)
        self.assertFalse(events(a, "link up"))
        return a, b

    def both_say(self, spoil, theirs, ours):
        """Checks both logs: `theirs` is machine-a's message about machine-b's
        certificate, `ours` is machine-b's own."""
        for dialler, listener in (("machine-b", "machine-a"), ("machine-a", "machine-b")):
            with self.subTest(dialler=dialler):
                a, b = self.pair(dialler, listener, spoil)
                here, there = "TLS failed", "handshake refused"
                a_event, b_event = (here, there) if dialler == "machine-a" else (there, here)
                self.says(a, a_event, *theirs)
                self.says(b, b_event, *ours)
                self.assertFalse(events(a, "link up"))
                for router in (a, b):
                    # The router dials again and again, but logs the error only now and then.
                    self.assertLess(len(events(router, here)) + len(events(router, there)), 4)
                    router.signal(signal.SIGTERM)
                    router.wait()
                shutil.rmtree(self.certs)

    def test_expired(self):
        ended = day(-3)[1]
        self.both_say(lambda: issue(self.certs, "machine-b", ["machine-b"], -30, -3),
                      [f"certificate of machine-b expired {ended}; make a new one with `jetway certs`"],
                      ["refused as expired", f"of machine-b, expired {ended}; make a new one with `jetway certs`"])

    def test_not_yet_valid(self):
        begins = day(3)[1]
        self.both_say(lambda: issue(self.certs, "machine-b", ["machine-b"], 3, 30),
                      [f"certificate of machine-b is not valid before {begins}"],
                      ["our certificate was refused", f"is not valid before {begins}"])

    def test_another_ca(self):
        def spoil():
            other = self.world.folder / "other"
            jetway_certs(self.world.folder / "mesh.yml", other)
            for file in ("machine-b.pem", "machine-b.key"):
                shutil.copy(other / file, self.certs / file)
            shutil.rmtree(other)
        self.both_say(spoil, ["certificate of machine-b was not made by our CA"],
                      ["refused as not made by their CA", "ours is for machine-b"])

    def test_another_machine(self):
        """machine-c listens at the address where machine-a expects machine-b."""
        file = self.deployment(links=[("machine-a", "machine-b")])
        self.places["machine-c"], self.places["machine-b"] = self.places["machine-b"], self.places["machine-c"]
        other = self.deployment("other.yml", links=[("machine-b", "machine-c")])
        jetway_certs(file, self.certs)
        a, = self.world.routers(file, ["machine-a"])
        c, = self.world.routers(other, ["machine-c"])
        line = self.says(a, "TLS failed", "certificate is for machine-c", "but machine-b was expected there")
        self.assertEqual((line["machine"], line["causeCode"], line["causeMachine"]),
                         ("machine-a", "wrong-certificate", "machine-c"))
        line = self.says(c, "handshake refused", "of another machine than expected", "ours is for machine-c")
        self.assertEqual(line["causeCode"], "own-certificate-refused")
        self.assertFalse(events(a, "link up"))

    def test_soon_over_is_a_warning(self):
        file = self.deployment()
        jetway_certs(file, self.certs, "--days", "10")
        a, = self.world.routers(file, ["machine-a"])
        line = self.says(a, "certificate", "it expires in ", day(10)[1], "jetway certs")
        self.assertEqual(line["level"], "warning")
        self.assertIn("its certificate expires in 9 days", run_jetway("doctor", "--socket", a.socket).stdout)
        expires = a.ask("statistics")["certificate"]["expiresUnixMs"] / 1000
        self.assertAlmostEqual(expires, time.time() + 10 * 86400, delta=600)

    def test_doctor_reports_an_expired_certificate(self):
        file = self.deployment()
        jetway_certs(file, self.certs)
        issue(self.certs, "machine-a", ["machine-a"], -10, -1)
        a, = self.world.routers(file, ["machine-a"])
        self.assertRegex(run_jetway("doctor", "--socket", a.socket).stdout, "error +machine-a: its certificate has expired")


class Reload(Tls):
    def linked_pair(self):
        a, b = self.mesh(["machine-a", "machine-b"])
        a.client("near")
        until(lambda: b.ways("near"), 10, "the link")
        return a, b

    def assert_expels(self, router, why):
        router.signal(signal.SIGHUP)
        self.says(router, "link down", "forbidden", why)
        until(lambda: not router.ways("near"), 10, "its service gone")

    def test_a_new_ca_ends_the_links_of_the_old_one(self):
        for end in (0, 1):  # the dialling end, and the listening one
            with self.subTest(end):
                routers = self.linked_pair()
                shutil.rmtree(self.certs)
                jetway_certs(self.world.folder / "mesh.yml", self.certs)
                routers[end].signal(signal.SIGHUP)
                self.says(routers[end], "link down", "forbidden", "no longer trusted")
                reached = [row["machineId"] for row in routers[end].ask("graph")["machines"] if row["reachable"]]
                self.assertEqual(reached, [routers[end].name])
                for router in routers:
                    router.signal(signal.SIGTERM)
                    router.wait()

    def test_a_second_ca_keeps_the_links(self):
        a, b = self.linked_pair()
        old = (self.certs / "ca.pem").read_text()
        shutil.rmtree(self.certs)
        jetway_certs(self.world.folder / "mesh.yml", self.certs)
        (self.certs / "ca.pem").write_text((self.certs / "ca.pem").read_text() + old)
        for router in (a, b):
            router.signal(signal.SIGHUP)
            self.says(router, "reloaded")
        self.assertEqual([row["state"] for row in a.ask("neighbours")["neighbours"]], ["up"])
        self.assertFalse(events(a, "link down") + events(b, "link down"))

    def test_a_machine_that_leaves_the_file_loses_its_link(self):
        _, b = self.linked_pair()
        self.deployment(links=(("machine-b", "machine-c"),), top="unknown_neighbours: refuse")
        self.assert_expels(b, "unknown_neighbours")

    def test_a_listener_that_turns_to_tls_ends_its_plain_links(self):
        file = self.deployment()
        jetway_certs(file, self.certs)
        file.write_text(file.read_text().replace("network: tls", "network: tcp"))
        a, b = self.world.routers(file, ["machine-a", "machine-b"])
        a.client("near")
        until(lambda: b.ways("near"), 10, "the link")
        self.deployment()
        self.assert_expels(b, "without TLS")

    def serial(self):
        """The serial number of the certificate that machine-a uses now."""
        pem = openssl("s_client", "-connect", self.at("services"), "-CAfile", self.certs / "ca.pem").stdout
        return openssl("x509", "-noout", "-serial", stdin=pem).stdout

    def test_new_certificates_without_losing_a_connection(self):
        a, b = self.mesh(["machine-a", "machine-b"])
        b.client("far")
        until(lambda: a.ways("far"), 10, "the link")
        with TlsPeer(self.places["services"], client_context(self.certs)) as peer:
            peer.write(hostile.frame(plain.HELLO, hostile.pack(hostile.hello(services=[]))))
            self.assertEqual(next(peer.frames())[0], plain.HELLO)
            old = self.serial()
            jetway_certs(self.world.folder / "mesh.yml", self.certs, "--force")
            self.assertEqual(self.serial(), old)
            for router in (a, b):
                router.signal(signal.SIGHUP)
                self.says(router, "reloaded")
            until(lambda: self.serial() != old, 10, "the new certificate")
            peer.write(hostile.frame(plain.PING, b"\x01"))
            self.assertEqual(next(peer.frames()), (plain.PONG, b"\x01"))
        self.assertFalse(events(a, "link down") + events(b, "link down"))

    def test_bad_files_change_nothing(self):
        a, = self.mesh(["machine-a"])
        old = self.serial()
        jetway_certs(self.world.folder / "mesh.yml", self.certs, "--force")
        good = (self.certs / "machine-a.pem").read_text()
        spoilt = {"no PEM": "hello", "half": good[:300], "machine-b.pem": (self.certs / "machine-b.pem").read_text()}
        for count, (name, text) in enumerate(spoilt.items(), 1):
            with self.subTest(name):
                (self.certs / "machine-a.pem").write_text(text)
                a.signal(signal.SIGHUP)
                until(lambda: len(events(a, "reload refused, nothing changed")) == count, 10, "the refusal")
                line = events(a, "reload refused, nothing changed")[-1]
                self.assertEqual((line["level"], "machine-a.pem" in line["why"]), ("error", True), line)
                self.assertEqual(self.serial(), old)
        (self.certs / "machine-a.pem").write_text(good)
        a.signal(signal.SIGHUP)
        until(lambda: self.serial() != old, 10, "the new certificate")

    def test_a_mesh_moves_to_tls_and_back(self):
        """The port stays the same, and only the scheme changes. Only the link is closed and opened again."""
        a, b = self.mesh(["machine-a", "machine-b"])
        b.client("far")
        until(lambda: a.ways("far"), 10, "the link")
        file = self.world.folder / "mesh.yml"
        for there in ("tcp", "tls"):
            before = len(events(a, "link up"))
            file.write_text(re.sub("network: t..", f"network: {there}", file.read_text()))
            for router in (a, b):
                router.signal(signal.SIGHUP)
            until(lambda: len(events(a, "link up")) > before and a.ways("far"), 10, f"the link by {there}")
            probe = openssl("s_client", "-connect", self.at("machine-a"), check=False)
            self.assertEqual("CONNECTED" in probe.text and "BEGIN CERTIFICATE" in probe.text, there == "tls")


class Start(Tls):
    def refused(self, file, machine, *words):
        done = run_jetway("run", file, "--machine", machine, "--socket", self.world.folder / "x.sock")
        self.assertEqual(done.returncode, 3, done.stderr)
        for word in words:
            self.assertIn(word, done.stderr)

    def test_files_that_are_missing_or_do_not_fit(self):
        file = self.deployment()
        self.refused(file, "machine-a", "certs/ca.pem", "jetway certs")
        jetway_certs(file, self.certs)
        for name, words in (("machine-a.key", ["machine-a.key", "ENOENT|No such file|no such file"]),
                            ("machine-a.pem", ["machine-a.pem"]), ("ca.pem", ["ca.pem"])):
            kept = (self.certs / name).read_bytes()
            (self.certs / name).unlink()
            self.refused(file, "machine-a", words[0], "jetway certs")
            (self.certs / name).write_bytes(b"hello")
            self.refused(file, "machine-a", words[0], "jetway certs")
            (self.certs / name).write_bytes(kept)
        shutil.copy(self.certs / "machine-b.key", self.certs / "machine-a.key")
        self.refused(file, "machine-a", "machine-a.key is not the key of the certificate in")
        shutil.copy(self.certs / "machine-b.pem", self.certs / "machine-a.pem")
        self.refused(file, "machine-a", "is the certificate of machine-b, not of machine-a")

    def test_no_certificates_is_a_problem_of_the_file(self):
        text = f"insecure: true\nmachines:\n  a:\n    listen: tls://{self.at('machine-a')}\n"
        done = run_jetway("check", self.world.write("bare.yml", text))
        self.assertEqual(done.returncode, 3)
        self.assertIn("needs certificates: expected `security: {certificates: DIR}`", done.stderr)

    def test_insecure_is_for_what_is_not_encrypted(self):
        port = free_everywhere()
        text = "security: {certificates: certs}\nmachines: {machine-a: {listen: '%s0.0.0.0:%d'}}\n"
        file = self.world.write("open.yml", text % ("tls://", port))
        jetway_certs(file, self.certs)
        self.refused(self.world.write("tcp.yml", text % ("tcp://", port)), "machine-a", "insecure: true")
        router, = self.world.routers(file, ["machine-a"])
        self.assertFalse(router.ask("status")["insecure"])

    def test_certs_keeps_what_is_good(self):
        file = self.deployment()
        said = jetway_certs(file, self.certs)
        self.assertEqual(said.count("made "), 4)
        self.assertNotIn("certificates: certs", said)  # the file already has this line
        for machine in ("machine-a", "machine-b", "machine-c"):
            openssl("verify", "-CAfile", self.certs / "ca.pem", "-purpose", "sslserver", self.certs / f"{machine}.pem")
            openssl("verify", "-CAfile", self.certs / "ca.pem", "-purpose", "sslclient", self.certs / f"{machine}.pem")
        for key in self.certs.glob("*.key"):
            self.assertEqual(key.stat().st_mode & 0o777, 0o600)
        names = openssl("x509", "-noout", "-ext", "subjectAltName", "-in", self.certs / "machine-a.pem").text
        self.assertIn("DNS:machine-a", names)
        self.assertIn(f"IP Address:{self.places['machine-a'][0]}", names)
        self.assertIn(f"IP Address:{self.places['services'][0]}", names)

        before = {path.name: path.read_bytes() for path in self.certs.iterdir()}
        self.assertEqual(jetway_certs(file, self.certs).count("kept "), 4)
        self.assertEqual({path.name: path.read_bytes() for path in self.certs.iterdir()}, before)
        self.assertEqual(jetway_certs(file, self.certs, "--force").count("made "), 3)
        self.assertEqual((self.certs / "ca.pem").read_bytes(), before["ca.pem"])
        # `jetway certs` renews certificates that expire soon, and those that lack a name.
        issue(self.certs, "machine-b", ["machine-b"], -1, 20)
        issue(self.certs, "machine-c", ["machine-c"], -1, 200)
        said = jetway_certs(file, self.certs)
        self.assertRegex(said, r"kept \S*machine-a.pem")
        self.assertRegex(said, r"made \S*machine-b.pem, .*the old one expires")
        self.assertRegex(said, r"made \S*machine-c.pem, .*its names or addresses have changed")

    def test_certs_for_the_machines_of_a_star(self):
        file = self.world.write("star.yml", "security: {certificates: certs, network: tls}\nseeds: ['localhost:1']\n"
                                            "machines: {'*': {listen: 'localhost:9001'}}\n")
        self.assertIn("--machine", run_jetway("certs", file, "--out", self.certs).stderr)
        jetway_certs(file, self.certs, "--machine", "one", "--machine", "two")
        for name in ("one", "two"):
            self.assertIn(f"DNS:{name}", openssl("x509", "-noout", "-text", "-in", self.certs / f"{name}.pem").text)
        self.assertEqual(run_jetway("certs", file, "--out", self.certs, "--machine", "../three").returncode, 2)

    def test_certs_says_what_to_write(self):
        (host, (port,)), = free_addresses(1)
        file = self.world.write("plain.yml", "machines:\n  a: {terminals: [{name: to-b, type: network, "
                                             f"address: '{host}:{port}'}}]}}\n  b:\n")
        said = jetway_certs(file, self.certs)
        lines = said[said.index("security:"):]
        self.assertEqual(lines, "security:\n  certificates: certs\n  network: tls\n")
        file.write_text(lines + file.read_text())
        a, _ = self.world.routers(file, ["a", "b"])
        until(lambda: events(a, "link up"), 10, "the link")


class Flood(Tls):
    """Connections that never send anything."""

    SILENT = 2000

    def silent(self, stack, count, source=None):
        peers = []
        for _ in range(count):
            plain = stack.enter_context(socket.socket())
            peers.append(plain)
            if source:
                plain.bind((source, 0))
            plain.settimeout(5 * SLOW)
            plain.connect(self.places["services"])
        return peers

    def served(self):
        done = self.tool("status", "--json", "--socket", f"tls://{self.at('services')}")
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_two_thousand_are_dropped_by_their_timeouts(self):
        a, = self.mesh(["machine-a"], top="limits: {handshake_timeout: 2s, handshakes: 5000, "
                                          "handshakes_per_address: 5000}")
        before = a.resident()
        with contextlib.ExitStack() as stack:
            peers = self.silent(stack, self.SILENT)
            self.served()
            if not SANITIZED:
                self.assertLess(a.resident() - before, 200 << 20)
            for peer in peers:
                self.assertEqual(peer.recv(1), b"")
            self.served()
        self.says(a, "handshake refused", "timeout")
        self.assertLess(len(events(a, "handshake refused")), 10)

    def test_each_is_closed_in_time(self):
        self.mesh(["machine-a"], top="limits: {handshake_timeout: 1s}")
        with contextlib.ExitStack() as stack:
            for peer in self.silent(stack, 40):
                self.assertEqual(peer.recv(1), b"")

    def test_one_address_does_not_take_the_others_place(self):
        a, = self.mesh(["machine-a"])
        with contextlib.ExitStack() as stack:
            self.silent(stack, self.SILENT, source="127.0.0.9")
            self.says(a, "handshake refused", "handshakes-per-address")
            self.served()
        self.assertLess(len(events(a, "handshake refused")), 10)


if __name__ == "__main__":
    unittest.main()
