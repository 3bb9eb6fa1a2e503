"""A server with slots behind a slow line, which curl calls by its name: docs/jobs.md."""

import json
import re
import shutil
import signal
import sys
import unittest

from tests.fixtures.harness import ROOT, TestCase, until
from tests.fixtures.meshes.agent_sites import AgentSites
from tests.fixtures.meshes.sites import why_no_sites


@unittest.skipIf(WHY_NOT := why_no_sites(), str(WHY_NOT))
class ByName(TestCase):
    def test_a_request_of_10_mb_waits_at_the_empty_pool_and_crosses_the_line(self):
        mesh = AgentSites(self.world, "services: [{name: llm, policy: pool, wait: 10m}]")
        mesh.behind_nat("rented", 0.04)
        mesh.limit("rented", "5mbit")
        with mesh.file("hub").open("a") as file:
            file.write("names: {listen: ['127.0.0.1:53']}\n")
        mesh.routers["hub"].signal(signal.SIGHUP)
        until(lambda: "127.0.0.1:53 " in mesh.network.run("hub", "ss", "-lun"))
        resolver = self.world.write("resolv.conf", "nameserver 127.0.0.1\nsearch mesh.internal\n")
        body = self.world.write("body", json.dumps({"image": "x" * 10_000_000}))
        script = 'mount --bind "$0" /etc/resolv.conf && exec curl -sSN --noproxy llm -d "@$1" http://llm/'
        curl = self.world.process("curl", *mesh.network.inside("hub"), "sh", "-c", script, resolver, body)
        until(lambda: re.search(r"llm +1 ", mesh.output("hub", "pools")), 20, "the waiting request")
        model = shutil.copy(ROOT / "tests/fixtures/programs/model_server.py", self.world.folder)
        agent = self.world.process("agent", *mesh.agent("rented", "gpu", "--offer", "llm"), "--slots", 1, "--register",
                                   "llm=http://127.0.0.1:8080", "--", sys.executable, model, "127.0.0.1:8080", 1)
        curl.wanted = True
        agent.expected = (128 + signal.SIGTERM,)
        self.assertEqual(curl.wait(50), 0, curl.text())
        self.assertIn("[DONE]", curl.text())
        agent.signal(signal.SIGTERM)
        self.assertEqual(agent.wait(20), 128 + signal.SIGTERM)
