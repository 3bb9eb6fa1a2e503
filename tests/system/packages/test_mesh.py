"""One configuration and a hub that fails, on eight installed machines: two public ones, and three sites behind NAT."""

import concurrent.futures
import json
import time
import unittest

from tests.fixtures.systems.internet import Internet
from tests.fixtures.systems.system import System, jetway_packages, libraries_of, router_package, until

SITES = {"hub": None, "second": None, "store": "office", "app": "office", "printer": "office", "shop": "town",
         "laptop": "home", "late": "home"}
MESH = "access:\n  db: {call: [app, late], offer: [store]}\npolicy_authors: owners\n"


class EightMachines(unittest.TestCase):
    def setUp(self):
        package = router_package(jetway_packages())
        internet = self.internet = Internet()
        self.addCleanup(internet.close)
        self.systems = {}
        for number, (name, site) in enumerate(SITES.items(), 1):
            resolver = ["systemd-resolved"] if name == "late" else []
            system = self.systems[name] = System("systemd", *resolver, *libraries_of(package), name=name)
            self.addCleanup(system.close)
            internet.connect(system.pid, number, behind_nat=site is not None, site=site)
            system.run("dpkg", "--install", *system.copy(package))
        self.hub = self.systems["hub"]

    def join(self, name, options=""):
        return self.systems[name].shell(f"jetway join {self.hub.shell(f'jetway invite {name}').split()[-1]} {options}")

    def everywhere(self, names, commands):
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            return dict(zip(names, pool.map(lambda name: self.systems[name].shell(commands), names), strict=True))

    def is_whole(self, names):
        def machines():
            return {json.loads(text)["machines"] for text in self.everywhere(names, "jetway status --json").values()}
        began = time.monotonic()
        until(lambda: machines() == {len(names)}, 60, f"a mesh of {names}", every=0.1)
        return time.monotonic() - began

    def serve_db(self):
        self.systems["store"].shell("systemd-run --property Restart=always jetway serve db --exec cat")

    def rule_holds(self, names):
        for name in names:
            def outcome(system=self.systems[name]):
                done = system.run("jetway", "request", "db", "hello", check=False)
                return "refused" if "in mesh.yml" in done.stderr else done.stdout.strip()
            wanted = "hello" if name in ("app", "late") else "refused"
            until(lambda: outcome() == wanted, 30, f"{wanted} at {name}", every=0.1)  # noqa: B023

    def doctor(self, name):
        return self.systems[name].run("jetway", "doctor", check=False).stdout

    def test_a_rule_is_applied_once_and_holds_without_the_hub(self):
        self.hub.shell("jetway init --address 198.51.100.1:9001")
        first = [name for name in SITES if name != "late"]
        for name in first[1:]:
            self.join(name)
        self.is_whole(first)
        self.serve_db()
        self.assertNotRegex(self.hub.shell("jetway doctor"), "(?m)^(error|warning)")
        self.systems["laptop"].shell("systemctl stop jetway.socket jetway")
        self.assertIn("start it with `sudo systemctl start jetway`", self.systems["laptop"].run(
            "runuser", "--user", "nobody", "--", "jetway", "status", check=False).stderr)
        self.is_whole([name for name in first if name != "laptop"])
        self.hub.write("/root/mesh.yml", MESH)
        self.assertIn("in force at 6 of 7 machines", self.hub.shell("jetway apply /root/mesh.yml"))

        self.systems["laptop"].shell("systemctl start jetway")
        self.assertIn("Names in mesh.internal resolve.", self.join("late", "--names"))
        self.rule_holds(SITES)
        self.hub.shell("jetway revoke store")
        self.systems["store"].shell("dpkg --purge jetway; rm -rf /var/lib/jetway /etc/jetway")
        self.systems["store"].shell("dpkg --install /root/*.deb")
        self.join("store", "--no-start")
        self.assertTrue(self.systems["store"].succeeds("test -s /var/lib/jetway/certs/mesh.json"))
        self.systems["store"].shell("systemctl restart jetway")
        self.serve_db()
        self.is_whole(list(SITES))
        self.rule_holds(SITES)
        self.hub.shell("jetway register web tcp://127.0.0.1:9001")
        until(lambda: self.systems["late"].succeeds("getent hosts web"), 30, "a short name", every=0.1)

        self.hub.write("/root/mesh.yml", MESH + "tracing: {sample: 5%}\n")
        began = time.monotonic()
        self.assertIn("in force at 8 of 8 machines", self.hub.shell("jetway apply /root/mesh.yml"))
        print(f"apply took {time.monotonic() - began:.2f} s")

        others = [name for name in SITES if name != "hub"]
        behind_nat = [name for name in others if SITES[name]]
        until(lambda: all('"second"' in text.split('"addresses"')[-1] for text in
                          self.everywhere(behind_nat, "cat /var/lib/jetway/*.members.json").values()),
              30, "the second machine's address everywhere", every=0.1)
        self.internet.unplug(1)
        self.hub.shell("systemctl stop jetway.socket jetway")
        self.everywhere(others, "systemctl stop jetway.socket jetway")
        self.everywhere(others, "systemctl start jetway")
        print(f"without the hub, the mesh was whole {self.is_whole(others):.2f} s after all had restarted")
        self.rule_holds(others)
        # doctor judges the links of a router once it has had a few seconds to choose them.
        single_relay = "second: these sites reach each other only through this machine"
        findings = until(lambda: single_relay in (text := self.doctor("shop")) and text, 30, single_relay, every=0.5)
        self.assertIn("hub: this member can't be reached", findings)
        self.assertIn("These services went with it: web", findings)
        self.assertNotIn("the link to", findings)


if __name__ == "__main__":
    unittest.main()
