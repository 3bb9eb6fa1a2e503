"""Access rules that name roles, with real certificates."""

import socket

from tests.fixtures.harness import BINARY, SLOW, until
from tests.fixtures.meshes.applied_mesh import AppliedMesh
from tests.fixtures.programs.tcp_service import Service, echo

RULES = "access:\n  db: {call: [role:ci], offer: ['role:data']}\n"


class RoleRules(AppliedMesh):
    def setUp(self):
        super().setUp()
        self.init()
        for machine, roles in {"store": ["data"], "app": ["ci", "other"]}.items():
            token = self.invite(machine, *(word for role in roles for word in ("--role", role)))
            self.succeeds(self.join(machine, token))
            self.start(machine)
        self.await_settled()

    def change_roles(self, machine, *options):
        self.succeeds(self.at("hub", "roles", machine, *options, "--file", self.file("hub")))

    def test_the_preview_knows_the_roles_of_machines(self):
        self.serve("store", "db")
        done = self.apply(RULES + "  web: {call: [role:dta]}\n", "--dry-run")
        self.assertIn("hub, store may no longer call db", done.stdout)
        self.assertIn("app, hub may no longer offer db", done.stdout)
        self.assertIn("`role:dta` matches no running machine: did you mean `role:data`?", done.stderr)
        self.assertNotIn("no more calls", done.stderr)

    def test_a_malformed_role_is_refused(self):
        for role in ("role:", "role:*", "role:CI", "roles:ci"):
            done = self.apply(f"access:\n  db: {{call: ['{role}']}}\n")
            self.assertEqual(done.returncode, 3, role)
            self.assertIn("a role such as `role:gpu`", done.stderr)

    def test_an_instance_follows_the_role_of_its_machine(self):
        self.succeeds(self.apply(RULES))
        self.serve("store", "db")
        self.only_app_calls_db()
        self.assertIn("write it into mesh.yml", self.at("store", "policy", "db", "round-robin").stderr)
        self.change_roles("store", "--remove", "data")
        until(lambda: not self.routers["app"].ask("lookup", service="db")["instances"], what="no instance")
        self.change_roles("store", "--add", "data")
        until(lambda: self.routers["app"].ask("lookup", service="db")["instances"], what="the instance")
        self.only_app_calls_db()

    def test_a_stream_ends_only_with_the_role_that_it_needs(self):
        self.succeeds(self.apply(RULES))
        server = Service(echo)
        self.addCleanup(server.close)
        self.succeeds(self.at("store", "register", "db", f"tcp://127.0.0.1:{server.port}"))
        self.stop("store")  # the registration needs the role at the next start, too
        self.start("store")
        until(lambda: self.routers["app"].ask("lookup", service="db")["instances"], what="the instance")
        host, port = self.free_address().split(":")
        self.world.process("forward", BINARY, "forward", f"{host}:{port}", "db", "--socket", self.routers["app"].socket)
        connection = self.enterContext(until(lambda: socket.create_connection((host, port), 10 * SLOW)))
        for role in ("other", "ci"):
            connection.sendall(b"1")
            self.assertEqual(connection.recv(1), b"1")
            self.change_roles("app", "--remove", role)
        self.assertRaises(ConnectionResetError, connection.recv, 1)
