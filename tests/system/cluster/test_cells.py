"""Runs the cells of deploy/compose/cells with the commands of deploy/README.md."""

import json
import os
import shutil
import unittest

from tests.system.cluster.cluster import COMPOSE, Cluster, TestCase
from tests.fixtures.systems.engine import run, until


class Cells(TestCase):
    def setUp(self):
        if not (os.path.exists("/usr/sbin/nginx") and os.path.exists("/usr/sbin/haproxy")):
            self.skipTest("missing: nginx or haproxy")
        self.engine.image_of("nginx", "/usr/sbin/nginx", "nginx", "-g", "daemon off;")
        self.engine.image_of("haproxy:2.6", "/usr/sbin/haproxy", "haproxy")
        self.folder = self.engine.temporary_folder() / "cells"
        shutil.copytree(COMPOSE / "cells", self.folder)
        self.folder.parent.chmod(0o755)
        self.cluster = Cluster(self.engine, self.folder / "docker-compose.yml")
        self.addCleanup(self.cluster.close)
        until(lambda: self.inside("./test-routing.sh").returncode == 0, 30, "the cells", every=0.2)

    def inside(self, *command):
        return run([*self.engine.inside, "sh", "-c", f"cd {self.folder} && {' '.join(command)}"], check=False, timeout=30)

    def get(self, key, path="/"):
        """The headers of the answer, in lower case, and its body."""
        head, _, body = self.inside(f"curl -si -H 'X-Routing-Key: {key}' http://localhost:8080{path}").stdout.replace(
            "\r", "").partition("\n\n")
        return dict(line.lower().split(": ", 1) for line in head.splitlines()[1:]), body

    def test_the_documents_commands(self):
        for key, cell, why in (("visa", "visa", "dedicated"), ("acme", "tier1", "tier"), ("unknown", "tier3", "default")):
            headers, body = self.get(key)
            self.assertEqual((headers["x-routed-to"], headers["x-route-reason"], body), (cell, why, f"cell-{cell}\n"))
        before = json.loads(self.get("any", "/debug/config")[1])
        self.assertEqual(before["version"], "1")

        rules = self.folder / "config" / "routing.json"
        rules.write_text(rules.read_text().replace('"acme": "tier1"', '"acme": "visa"').replace('"1"', '"2"'))
        until(lambda: json.loads(self.get("any", "/debug/config")[1])["version"] == "2", 10, "the new rules", every=0.1)
        self.assertEqual(self.get("acme")[0]["x-routed-to"], "visa")
        rules.write_text("{")
        until(lambda: "routing.json:1" in self.cluster.logs("ingress"), 10, "the mistake in the log", every=0.1)
        self.assertEqual(self.get("acme")[0]["x-routed-to"], "visa")

        self.cluster.compose("stop", "ingress")
        self.assertEqual(self.get("acme")[0]["x-routed-to"], "visa")
        asked = [json.loads(line) for line in self.cluster.logs("router").splitlines() if line.startswith("{")][-1]
        self.assertEqual((asked["key"], asked["routedTo"], asked["status"]), ("acme", "visa", 200))
        seen = [json.loads(line) for line in self.cluster.logs("cell-visa").splitlines() if line.startswith("{")][-1]
        self.assertEqual((seen["key"], seen["requestId"]), ("acme", asked["requestId"]))


if __name__ == "__main__":
    unittest.main()
