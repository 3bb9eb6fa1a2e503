"""Does what the messages and the procedures of docs/joining.md say, and checks when `doctor` raises an alarm."""

import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import socket
import ssl
import struct
import unittest

from tests.fixtures.certificates import openssl
from tests.fixtures.harness import BINARY, Netns, TestCase, run_jetway, until
from tests.fixtures.mesh import Mesh
from tests.fixtures.meshes.standby_mesh import StandbyMesh


class Advice(StandbyMesh):
    def setUp(self):
        super().setUp()
        self.init()

    def alarms(self, *options):
        findings = json.loads(self.at("hub", "doctor", "--json", *options).stdout)["findings"]
        return "\n".join(one["what"] for one in findings if one["severity"] != "note")

    def fleet_token(self):
        return self.invite("w-*", "--ephemeral", "--uses", 9, "--offer", "job*")

    def agent(self, token, service):
        agent = self.world.process(service, "env", f"JETWAY_JOIN_TOKEN={token}", BINARY, "agent", "--state",
                                   self.world.folder / service, "--", BINARY, "serve", service, "--echo")
        self.await_answer(service)
        return agent

    def await_answer(self, service):
        until(lambda: self.at("hub", "request", service, "x").returncode == 0, 60, service, every=0.2)

    def test_a_clone_joins_under_its_own_name(self):
        self.succeeds(self.join("web1", self.invite("web1")))
        shutil.copytree(self.file("web1").parent, self.file("web2").parent)
        token = self.invite("web2", "--offer", "site")
        command = ["join", token, "--file", self.file("web2")]
        self.fails(run_jetway(*command), 0, "NOT confined. If it is a copy")
        # A member whose host has been renamed looks the same, and its boot script must go on.
        self.fails(run_jetway(*command, inside=["env", "JETWAY_MACHINE=web2"]), 0, "the token was not used")
        self.fails(run_jetway(*command, "--machine", "web2"), 2, "certs away")
        self.file("web2").unlink()
        shutil.rmtree(self.certs("web2"))
        self.assertIn("has joined as web2", self.succeeds(self.join("web2", token)))

    def test_a_replacement_gets_the_same_rights(self):
        options = "--role shop --offer 'till-*' --call db --host kiosk.example"
        self.succeeds(self.join("kiosk", self.invite("kiosk", *shlex.split(options))))
        self.assertIn(f"invite it with {options}\n", self.succeeds(self.at_issuer("revoke", "kiosk")))
        self.fails(self.at_issuer("invite", "kiosk"), 0, "invite with --role shop --offer 'till-*' --call db")

    def test_silent_seeds_hardly_delay_an_invitation(self):
        listeners = [self.world.stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(7)]
        seeds = json.dumps([f"127.0.0.1:{one.getsockname()[1]}" for one in listeners])
        file = self.file("hub")
        file.write_text(re.sub(r"(?m)^seeds: .*", f"seeds: {seeds}", file.read_text()))
        self.fails(self.at("hub", "invite", "laptop", "--file", file, timeout=30), 0, "If it has moved")

    def test_the_issuer_moves(self):
        self.succeeds(self.join("off", self.invite("off")))
        self.fleet_token()
        new, file = self.free_address(), self.file("hub")
        self.stop("hub")
        file.write_text(new.join(file.read_text().rsplit(self.hub_address, 1)))
        self.start("hub")
        self.fails(self.at_issuer("invite", "early"), 0, "If it has moved")
        self.succeeds(self.apply(f'seeds: ["{new}"]'))
        self.succeeds(self.join("late", self.invite("late")))
        file.write_text(file.read_text().replace(self.hub_address, new))
        self.reload("hub")
        self.assertIn("none of the issuer's present addresses", self.alarms())
        self.assertIn(new, self.succeeds(run_jetway("join", self.fleet_token(), "--file", self.file("off"))))
        self.assertNotIn("token", self.alarms())
        self.start("off")
        self.await_settled()

    def test_a_token_without_the_standby_is_an_alarm_while_it_is_in_use(self):
        agent = self.agent(self.fleet_token(), "job")
        self._mesh.join("second")
        self.await_answer("echo@second")
        self.appoint()
        self.assertIn("lacks the standby's address", self.alarms())
        self.fleet_token()
        until(lambda: "restart its agents" in self.alarms(), 30, every=0.2)
        self.assertIsNone(agent.end())
        until(lambda: "token" not in self.alarms(), 30, every=0.2)
        self.succeeds(self.on("second", "standby", "--remove"))
        self.assertIn("has withdrawn", self.alarms())

    def test_an_alarm_lasts_as_long_as_its_cause(self):
        file, key = self.file("hub"), self.certs("hub") / "ca.key"
        text = file.read_text()
        file.write_text("[")
        self.routers["hub"].signal(signal.SIGHUP)
        until(lambda: "the last reload of hub was refused" in self.alarms(), 30, every=0.2)
        file.write_text(text)
        away = key.rename(key.with_name("away"))
        self.reload("hub")
        self.assertIn("ca.key", self.alarms())
        away.rename(key)
        self.assertEqual(self.alarms(), "")
        file.write_text(self.free_address().join(text.rsplit(self.hub_address, 1)))
        self.reload("hub")
        self.assertIn("doesn't listen at that port", self.alarms())
        file.write_text(text)
        self.reload("hub")
        self.assertNotIn("doesn't listen at that port", self.alarms())

    def test_a_former_issuer_joins_again(self):
        self.add("second")
        self.appoint()
        token = self.invite("laptop")
        self.stop("hub")
        self.assertRegex(self.join("laptop", token).stderr, "connection refused.*The issuer hub has not answered")
        self.succeeds(self.on("second", "standby", "--promote"))
        self.succeeds(self.on("second", "revoke", "hub"))
        (self.certs("hub") / "ca.key").unlink()
        token = self.succeeds(self.on("second", "invite", "hub")).split()[-1]
        self.succeeds(run_jetway("join", token, "--file", self.file("hub")))
        self.start("hub")
        until(lambda: self.certificate("hub")["issuer"] == "second", 60)
        self.assertNotRegex(self.alarms(), "can't issue|ca.key|this is the standby")

    def test_strangers_raise_no_alarm(self):
        host, port = self.hub_address.rsplit(":", 1)
        for sent in (b"", b"GET / HTTP/1.0\r\n\r\n") * 5:
            with socket.create_connection((host, port)) as peer:
                peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", not sent, 0))
                peer.sendall(sent)
        with socket.create_connection((host, port)) as peer, contextlib.suppress(ssl.SSLError):
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_socket(peer, server_hostname=host)
        token = self.invite("stranger")
        shutil.rmtree(self.certs("hub") / "invitations")
        self.fails(self.join("stranger", token), 6, "doesn't know this token")
        self.assertEqual(self.alarms(), "")

    def test_a_confined_member_raises_no_alarm_by_looking_around(self):
        self.enter(self.invite("kiosk", "--offer", "till"))
        self.at("kiosk", "pools")
        self.at("kiosk", "doctor")
        self.assertEqual(self.alarms(), "")
        self.at("kiosk", "request", "db", "x")
        self.assertIn("its token", self.alarms())
        self.assertIn("its token", self.alarms("--ignore-denied"))

    @unittest.skipUnless(os.environ.get("JETWAY_LONG"), "renewals take a minute")
    def test_the_ca_is_replaced_under_agents_and_a_standby(self):
        self.add("second")
        self.appoint()
        forgotten = self.agent(self.fleet_token(), "job0")
        forgotten.wanted, forgotten.expected = True, (6,)
        new = self.world.folder / "new-ca"
        self.succeeds(run_jetway("certs", self.file("hub"), "--out", new))

        def trust(text):
            for name in self.routers:
                (self.certs(name) / "ca.pem").write_text(text)
                self.reload(name)

        def have_renewed():
            files = [*self.world.folder.glob("job1/**/w-*.pem"), self.certs("second") / "second.pem"]
            said = openssl("verify", "-ignore_critical", "-CAfile", new / "ca.pem", *files, check=False)
            return said.text.count(": OK") == 2
        trust((self.certs("hub") / "ca.pem").read_text() + (new / "ca.pem").read_text())
        self.assertIn("is for an earlier ca.pem", self.alarms())
        self.agent(self.fleet_token(), "job1")
        shutil.copy(new / "ca.key", self.certs("hub"))
        self.reload("hub")
        until(have_renewed, 150, every=1)
        trust((new / "ca.pem").read_text())
        self.assertEqual(forgotten.wait(90), 6)
        self.assertIn("Start it with a new token", forgotten.text())
        self.await_answer("job1")
        self.agent(self.fleet_token(), "job2")
        self.await_copy()


@unittest.skipIf(WHY_NOT := Netns.why_not(), str(WHY_NOT))
class ForwardedPort(TestCase):
    def test_an_issuer_whose_own_machine_may_forward_the_port_raises_no_alarm(self):
        network = Netns({"hub": "203.0.113.10"}, [])
        self.world.stack.callback(network.close)
        mesh = Mesh(self.world, network)
        mesh.output("hub", "init", "--machine", "hub", "--address", "203.0.113.10:443", "--listen", "0.0.0.0:9001",
                    "--file", mesh.file("hub"))
        self.assertNotIn("tokens lead", str(mesh.start("hub").ask("status")))
