"""Policies, registrations and drains that were set by command last: docs/services.md, "Runtime overrides"."""

import json
import unittest

from tests.fixtures.harness import run_jetway, until
from tests.fixtures.meshes.access_mesh import AccessMesh, logged

WEB = "services: [{name: web, policy: %s}]"


class Decisions(AccessMesh):
    def command(self, machine, *words):
        done = run_jetway(*words, socket=self.routers[machine].socket)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def has_policy(self, policy, machines):
        for machine in machines:
            until(lambda at=self.routers[machine]: at.ask("policy", service="web")["services"][0]["policy"] == policy,
                  what=f"{policy} at {machine}")

    def stop(self, machines):
        for machine in machines:
            self.assertIsNone(self.routers.pop(machine).end())

    def stored(self, machine):
        return self.world.folder / "state" / f"{machine}.decisions.json"

    def test_a_split_outlives_its_machine_and_a_clear_outlives_an_old_copy(self):
        self.deployment("", c=WEB % "random", x="state: state")
        self.start()
        self.command("x", "split", "web", "v1=100")
        self.has_policy("random split=v1:100", "abc")
        self.assertNotIn("x: service web", run_jetway("doctor", socket=self.routers["x"].socket).stdout)
        self.stop("x")
        self.stop("c")
        self.start("c")
        self.has_policy("random split=v1:100", "abc")
        self.assertRegex(self.command("a", "decisions"), r"web +policy +random split=v1:100 +x")
        self.command("a", "decisions", "web", "--clear")
        self.has_policy("random", "abc")
        self.start("x")
        self.has_policy("random", "abcx")

    def test_the_later_change_wins_between_file_and_command(self):
        self.deployment("state: state", c=WEB % "random")
        self.start()
        self.command("a", "policy", "web", "least-conn")
        self.has_policy("least-conn", "abcx")
        self.reload(self.routers["c"])
        self.stop("abcx")
        self.start()
        self.has_policy("least-conn", "abcx")
        self.deployment("state: state", c=WEB % "weighted")
        self.reload(self.routers["c"])
        self.has_policy("weighted", "abcx")
        self.command("a", "policy", "web", "fastest")
        self.has_policy("fastest", "abcx")
        self.stop("c")
        self.deployment("state: state", c=WEB % "round-robin")
        self.start("c")
        self.has_policy("round-robin", "abcx")

    def test_registrations_and_drains_outlive_a_kill_and_leases_do_not(self):
        self.deployment("state: state", c=self.echo_server())
        _, c, _ = self.start()
        address = f"tcp://{self.address('server')}"
        self.command("c", "register", "cache", address, "--weight", 3, "--version", "v2", "--capabilities", "a,b")
        self.command("c", "register", "leased", address, "--lease", "1h")
        self.command("c", "drain", "db", "--quiet", "10ms")
        until(lambda: len(json.loads(self.stored("c").read_text())["instances"]) == 2)
        self.routers.pop("c").kill()
        _, c, _ = self.start("c")
        self.sees(c, "cache")
        self.assertEqual([(row["name"], row["health"], row["weight"], row["version"], row["capabilities"])
                          for row in c.ask("services")["services"]],
                         [("cache", "up", 3, "v2", ["a", "b"]), ("db", "draining", 1, "", [])])
        self.stop("c")  # this drains everything, which is no decision
        _, c, _ = self.start("c")
        self.sees(c, "cache")
        self.assertIn("no decisions", self.command("c", "decisions", "--clear", "--all"))
        self.stop("c")
        _, c, _ = self.start("c")
        self.sees(c, "db")
        self.sees(c, "cache", 0)

    def test_a_drained_router_stays_drained(self):
        self.deployment("state: state")
        self.start()
        self.command("a", "drain", "--all", "--quiet", "10ms")
        self.stop("a")
        self.start("a")
        self.assertTrue(self.routers["a"].ask("drain")["all"])

    def test_a_damaged_file_is_set_aside_and_reported(self):
        self.deployment("state: state")
        self.stored("a").parent.mkdir()
        for content in ('{"format": 1, "policies": [', '{"format": 2}', '{"format": 1, "policies": 7}', ""):
            with self.subTest(content):
                self.stored("a").write_text(content)
                a, = self.start("a")
                report, = until(lambda a=a: logged(a, "state file damaged"))
                with open(report["moved_to"], encoding="utf-8") as aside:
                    self.assertEqual(aside.read(), content)
                self.assertIn("state file damaged", run_jetway("doctor", socket=a.socket).stdout)
                self.stop("a")


if __name__ == "__main__":
    unittest.main()
