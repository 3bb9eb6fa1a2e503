"""A mesh at its limits: the largest mesh.yml, few file descriptors, and a state file with a bad record."""

import json
import socket
import unittest

from tests.fixtures.harness import until
from tests.fixtures.meshes.applied_mesh import RULE, AppliedMesh


def padded(text: str, size: int) -> str:
    return (text + ("#" * 99 + "\n") * (size // 100 + 1))[:size]


class FewFiles:
    """In place of a namespace: starts a router that may have 256 file descriptors."""

    @staticmethod
    def inside(_machine: str) -> list[str]:
        return ["prlimit", "--nofile=256:256", "--"]


class Limits(AppliedMesh):
    def test_the_largest_file_reaches_members_and_new_machines(self) -> None:
        self.init()
        self.add("app")
        self.assertIn("2 of 2 machines", self.succeeds(self.apply(padded(RULE, 1 << 20), "--timeout", "60s")))
        self.succeeds(self.join("late", self.invite("late")))
        self.stop("hub", "app")
        self.start("late")
        self.assertEqual((self.state("late")["serial"], self.state("late")["problem"]), (1, ""))

    def test_a_large_file_reaches_a_member_that_was_offline(self) -> None:
        self.init()
        self.succeeds(self.join("laptop", self.invite("laptop")))
        self.succeeds(self.apply("#" * 32_770))
        self.start("laptop")
        self.has_serial(1)

    def test_options_that_older_routers_ignore_need_no_answer_from_an_offline_member(self) -> None:
        self.init()
        self.succeeds(self.join("laptop", self.invite("laptop")))
        self.succeeds(self.apply("services: [{name: llm, policy: pool, queries: direct, spread: all}]"))
        self.start("laptop")
        self.has_serial(1)

    def test_a_running_member_that_can_not_be_asked_is_not_offline(self) -> None:
        self.init()
        self.succeeds(self.join("app", self.invite("app")))
        text = self.file("app").read_text()
        self.file("app").write_text(text.replace("security:\n", "security:\n  end_to_end: true\n"))
        self.start("app")
        self.await_settled()
        said = self.succeeds(self.apply(RULE, "--timeout", "2s"))
        self.assertIn("Not confirmed at app, which is reachable", said)
        self.assertNotIn("Offline", said)

    def test_a_user_gets_a_quarter_of_few_descriptors_and_advice_that_helps(self) -> None:
        hub = self.init()
        server = self.world.stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=128))
        self.succeeds(self.at("hub", "register", "db", f"tcp://127.0.0.1:{server.getsockname()[1]}"))
        self.succeeds(self.join("app", self.invite("app")))
        host, port = self.free_address().split(":")
        self.file("app").write_text(self.file("app").read_text() +
                                    f"    forwards: [{{listen: '{host}:{port}', to: db}}]\nadmin: {{listen: []}}\n")
        app = self.routers["app"] = self.world.router(self.file("app"), "app", net=FewFiles()).ready()
        until(lambda: app.ask("lookup", service="db")["instances"])
        for _ in range(56):
            self.world.stack.enter_context(socket.create_connection((host, int(port))))
        until(lambda: len(hub.streams()) == 56, what="all streams")
        self.assertIn("higher `ulimit -n`", self.at("app", "connect", "db").stderr)
        self.assertNotIn("raise limits.streams", self.at("app", "doctor").stdout)

    def test_a_registration_outlasts_a_bad_record_beside_it(self) -> None:
        self.init()
        self.succeeds(self.at("hub", "register", "db", f"tcp://{self.free_address()}"))
        self.stop("hub")
        file = self.copy("hub").with_name("hub.decisions.json")
        file.write_text(json.dumps({**json.loads(file.read_text()), "policies": [{"service": 7}]}))
        for _ in range(2):
            self.assertEqual([row["service"] for row in self.start("hub").ask("decisions")["decisions"]], ["db"])
            self.stop("hub")
        self.assertEqual(len(list(file.parent.glob("*.damaged-*"))), 1)


if __name__ == "__main__":
    unittest.main()
