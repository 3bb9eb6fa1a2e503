"""How a mesh shows and treats a fleet of ephemeral members."""

import json
import os
import re
import signal
import socket
import unittest

from tests.fixtures.harness import BINARY, ask_json, time_limit, until
from tests.fixtures.meshes.fleet_mesh import PATIENCE, FleetMesh
from tests.fixtures.programs import browser


class Fleet(FleetMesh):
    def test_members_and_doctor_show_groups_and_roles(self):
        agents = [self.add_agent() for _ in range(3)]
        names = {agent.name for agent in agents}
        self.assertRegex(self.succeeds(self.at("app", "members")), r"(?m)^gpu-\* \(3\) +up .* ephemeral +gpu$")
        self.assertLess(names, set(self.succeeds(self.at("app", "members", "--each")).split()))
        rows = ask_json("members", socket=self.app.socket)["members"]
        self.assertEqual({row["machineId"]: row["roles"] for row in rows if row.get("ephemeral")},
                         {name: ["gpu"] for name in names})
        self.assertIn("role gpu: gpu-* (3)\n", self.succeeds(self.at("app", "doctor")))
        targets = [target["labels"] for target in json.loads(self.get("/sd/prometheus"))]
        self.assertEqual({labels["machine"] for labels in targets if "ephemeral" in labels}, names)
        self.assertIn("\njetway_ephemeral 1\n", self.get(f"/metrics?at={min(names)}"))
        self.assertNotIn("gpu-", self.get("/metrics"))

        agents[0].end(signal.SIGKILL)
        agents[1].popen.terminate()
        self.succeeds(self.at("app", "doctor"))
        self.succeeds(self.at("app", "members"))

    def test_a_server_that_has_left_is_a_finding_only_for_its_callers(self):
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        agent = self.world.process("agent", BINARY, "agent", "--state", self.world.folder / "agent", "--register",
                                   f"web=tcp://127.0.0.1:{server.getsockname()[1]}",
                                   env={"JETWAY_JOIN_TOKEN": self.token})
        until(lambda: self.app.ask("lookup", service="web")["instances"], PATIENCE, "the server")
        caller = self.world.process("caller", BINARY, "connect", "web", "--socket", self.app.socket)
        until(lambda: self.app.ask("statistics")["streamEnds"]["events"].get("opened"), what="the stream")
        self.assertIsNone(agent.end())
        caller.wanted, caller.expected = True, (caller.wait(PATIENCE),)
        self.assertNotIn("no way for streams", caller.text())
        self.has_forgotten_all()
        forward = self.world.process("forward", BINARY, "forward", 0, "web", "--socket", self.app.socket)
        port = until(lambda: re.search(r"127\.0\.0\.1:(\d+)", forward.text()), what="the port")[1]
        self.enterContext(socket.create_connection(("127.0.0.1", port)))
        refused = self.at("app", "connect", "web")
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("no-route", refused.stderr)
        until(lambda: "no-route" in forward.text(), PATIENCE, "the cause of the forwarded connection's end")
        until(lambda: "warning  app: 2 connections for web refused" in self.at("hub", "doctor").stdout, PATIENCE,
              "the finding", every=0.2)

    def findings_after_an_abandoned_dial(self, seconds_late):
        self.add_agent()
        address = re.search(r'"for":"neighbours","at":"tls://(.+?):(\d+)"', self.hub.text()).groups()
        self.hub.signal(signal.SIGSTOP)
        self.addCleanup(self.hub.signal, signal.SIGCONT)
        os.waitid(os.P_PID, self.hub.pid, os.WSTOPPED)
        with socket.create_connection(address, timeout=seconds_late) as dial:
            dial.shutdown(socket.SHUT_WR)
            self.assertRaises(TimeoutError, dial.recv, 1)
        self.hub.signal(signal.SIGCONT)
        until(lambda: "the peer gave up" in self.hub.text(), what="the refusal")
        return self.at("hub", "doctor").stdout

    def test_a_member_that_leaves_while_it_dials_a_busy_hub_is_no_finding(self):
        self.assertNotIn("the peer gave up", self.findings_after_an_abandoned_dial(0.3))

    def test_a_hub_that_is_later_than_the_handshake_timeout_is_a_finding(self):
        self.assertIn("the peer gave up", self.findings_after_an_abandoned_dial(5.3))

    def test_a_revoked_machine_leaves_the_metrics(self):
        self.add("laptop")
        self.assertIn("laptop", self.get("/metrics"))
        self.succeeds(self.at("hub", "revoke", "laptop", "--file", self.file("hub")))
        until(lambda: "laptop" not in self.get("/metrics"), 40, "metrics without laptop", every=0.2)

    def test_doctor_notes_the_only_relay(self):
        for _ in range(2):
            self.add_agent()
        self.stop("app", "store")
        until(lambda: "(gpu-* (2)). Add a second member that all of them can dial, because no other machine relays"
              in self.at("hub", "doctor").stdout, PATIENCE, "the note", every=0.3)

    @unittest.skipIf(browser.WHY_NOT, browser.WHY_NOT)
    @time_limit(180)
    def test_the_web_page_shows_a_group_as_one_machine(self):
        agents = [self.add_agent() for _ in range(2)]
        page = browser.Browser()
        self.addCleanup(page.close)

        def shows(view, *texts):
            page.open(f"http://{self.admin}/ui#/{view}")
            until(lambda: all(text in page.text() for text in texts), PATIENCE, texts, every=0.2)

        def draws(*names):
            until(lambda: set(page.all("[data-machine]", "data-machine")) == {*self.routers, *names}, PATIENCE, names)

        shows("", "2 ephemeral", "role:gpu")
        draws("gpu-*")
        shows("machine/gpu-*", *(agent.name for agent in agents))
        shows("service/render", "gpu-* (2)")
        for agent in agents:
            self.assertEqual(agent.end(), 0)
        draws()
        shows("", "Needs attentionNothing.")
        self.assertEqual(page.errors, [])
