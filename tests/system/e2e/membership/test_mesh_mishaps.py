"""A joined mesh after a restore, or a mistake in a deployment file."""

import os
import re
import shutil
import subprocess
import unittest

from tests.fixtures.harness import TestCase, run_jetway, until
from tests.fixtures.meshes.access_mesh import logged
from tests.fixtures.meshes.issuer_mesh import IssuerMesh
from tests.fixtures.meshes.sites import SiteMesh, why_no_sites


class RestoredIssuer(IssuerMesh):
    def setUp(self) -> None:
        super().setUp()
        if subprocess.check_output(["stat", "--format=%W", self.world.folder]).strip() == b"0":
            self.skipTest("the file system keeps no birth times")
        self.init()

    def tar(self, action: str) -> None:
        subprocess.run(["tar", action, "--file=backup.tar", "state/certs"], cwd=self.file("hub").parent, check=True)

    def restore(self) -> None:
        self.stop("hub")
        shutil.rmtree(self.certs("hub").parent)
        self.tar("--extract")

    def test_it_refuses_the_single_use_tokens_of_its_backup(self) -> None:
        used, cancelled, spare = (self.invite(f"{name}-*", "--ephemeral") for name in ("used", "cancelled", "spare"))
        fleet = self.invite("fleet-*", "--ephemeral", "--uses", 9)
        self.tar("--create")
        for command in ("chown", str(os.getuid())), ("chmod", "go-rwx"):  # these are no restore
            subprocess.run([*command, "-R", self.certs("hub")], check=True)
        self.succeeds(self.join("first", used))
        self.succeeds(self.at_issuer("tokens", "--cancel", cancelled))
        self.restore()
        self.start("hub")
        for token in used, cancelled, spare:
            self.fails(self.join("second", token), 6, "restored from a backup")
        self.assertEqual(self.tokens()["used-*"]["state"], "restored")
        self.succeeds(self.join("worker", fleet))
        (self.certs("hub") / "invitations" / self.tokens()["spare-*"]["id"]).touch()
        self.succeeds(self.join("second", spare))

    def test_the_members_tell_it_of_cancelled_tokens(self) -> None:
        fleet, edge = self.invite("fleet-*", "--ephemeral", "--uses", 9), self.invite("edge-*", "--uses", 9)
        self.succeeds(self.join("member", edge, "--machine", "edge-1"))
        self.file("member").parent.rename(self.file("edge-1").parent)
        member = self.start("edge-1")
        self.tar("--create")
        self.succeeds(self.at_issuer("tokens", "--cancel", fleet))
        socket = self.routers["hub"].socket
        self.stop("hub")
        self.fails(run_jetway("tokens", "--cancel", edge, "--file", self.file("hub"), socket=socket), 0, "NOT heard")
        self.start("hub")
        until(lambda: member.ask("status")["revocations"] == 2, 30, "both cancellations")
        self.restore()
        self.start("hub")
        self.fails(self.join("worker", fleet), 6, "was cancelled")
        self.fails(self.join("second", edge, "--machine", "edge-2"), 6, "was cancelled")
        until(lambda: {row["state"] for row in self.tokens().values()} == {"cancelled"}, what="the list")
        self.succeeds(self.at("edge-1", "request", "echo@hub", "hello"))

    def test_a_join_by_name_waits_for_the_members(self) -> None:
        self.tar("--create")
        self.add("late")
        self.restore()
        token = self.invite("late")
        self.start("hub")
        self.fails(self.join("second", token), 6, "the mesh has a machine late")


class Mishaps(IssuerMesh):
    def test_a_reload_without_seeds_keeps_the_mesh(self) -> None:
        self.init()
        self.add("one", "two")
        for machine, router in self.routers.items():
            self.file(machine).write_text(re.sub(r"seeds: .*\n", "", self.file(machine).read_text()))
            self.reload(machine)
            until(lambda router=router: logged(router, "no seeds"))
        self.await_settled()
        self.succeeds(self.at("one", "request", "echo@two", "1"))

    def test_the_log_names_its_router_and_why_a_link_was_dropped(self) -> None:
        hub = self.init()
        self.succeeds(self.join("one", self.invite("one"), "--no-relay"))
        self.start("one")
        self.await_settled()
        self.assertEqual([(line["router"], line["machine"]) for line in logged(hub, "machine joined")],
                         [("hub", "one")])
        self.file("one").write_text(re.sub(r"seeds: .*", "unknown_neighbours: refuse", self.file("one").read_text()))
        self.reload("one")
        until(lambda: ("info", "discovery or a reload has dropped the link")
              in [(line["level"], line["why"]) for line in logged(hub, "link down")])


class Files(TestCase):
    def test_check_warns_of_an_open_listener_behind_a_reverse_proxy(self) -> None:
        machines = "machines: {hub: {listen: 'ws://127.0.0.1:9001/mesh'}}\n"
        for top, remedy in (
            ("seeds: ['ws://127.0.0.1:9001/mesh']\n", "lets routers without a certificate in"),
            ("seeds: ['wss://127.0.0.1:443/mesh', 'ws://127.0.0.1:9001/mesh']\n", "refuses links without TLS"),
        ):
            done = run_jetway("check", self.world.write("d.yml", top + machines + "security: {certificates: certs}"))
            self.assertIn(remedy, done.stdout + done.stderr)

    @unittest.skipIf(why_no_sites(), why_no_sites())
    def test_a_second_router_on_a_host_needs_no_edit(self) -> None:
        mesh = SiteMesh(self.world)
        token = mesh.output("hub", "invite", "second", "--file", mesh.file("hub")).split()[-1]
        mesh.output("hub", "join", token, "--listen", "0.0.0.0:9002", "--file", mesh.file("second"))
        second = self.world.router(mesh.file("second"), "second", wrapper=mesh.network.inside("hub")).ready(30)
        mesh.routers["second"] = second
        mesh.await_settled()
        self.assertNotIn("metrics", mesh.output("hub", "doctor"))
        self.assertEqual([line["level"] for line in logged(second, "no metrics")], ["info"])
