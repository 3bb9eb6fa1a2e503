"""Only the present files decide who is served, whatever was applied, reloaded or restarted before."""

import contextlib
import fnmatch
import functools
import http.client
import itertools
import os
import random
import signal
import socket
import unittest

from tests.fixtures.certificates import jetway_certs
from tests.fixtures.harness import BINARY, SLOW, Client, Router, TestCase, free_addresses, plain, time_limit, until
from tests.fixtures.meshes.applied_mesh import RULE, AppliedMesh
from tests.fixtures.programs.tcp_service import Service, echo

MACHINES = ("hub", "app", "store")
WORKERS = ("db-prod", "web")
SERVER = "db-server"

Rules = dict[str, dict[str, list[str]]]


def random_rules(chance: random.Random) -> Rules:
    patterns = chance.sample(("db-*", "*-prod", "*", "web", SERVER), chance.randint(0, 3))
    return {pattern: {key: chance.sample(MACHINES, chance.randint(1, 3)) for key in ("call", "offer")
                      if chance.random() < 0.7}
            for pattern in sorted(patterns, key=lambda pattern: pattern == "*")}  # a hidden rule is refused


class Histories(AppliedMesh):
    """JETWAY_SEED chooses another history."""

    def setUp(self) -> None:
        super().setUp()
        self.shared: Rules = {}
        self.own: dict[str, Rules] = {machine: {} for machine in MACHINES}
        self.history: list[str] = []
        self.init()
        self.add("app", "store")
        self.texts = {machine: self.file(machine).read_text() for machine in MACHINES}
        for name in WORKERS:
            self.world.process(name, BINARY, "serve", name, "--echo", "--socket", self.routers["store"].socket)
        server = self.world.stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=512))
        self.succeeds(self.at("store", "register", SERVER, f"tcp://127.0.0.1:{server.getsockname()[1]}"))
        self.check("the start")

    @staticmethod
    def rule(rules: Rules, service: str) -> dict[str, list[str]] | None:
        patterns = (rule for pattern, rule in rules.items() if fnmatch.fnmatchcase(service, pattern))
        return rules.get(service, next(patterns, None))

    def lists(self, key: str, machine: str, caller: str, service: str) -> bool:
        return all(machine in (self.rule(file, service) or {}).get(key, MACHINES)
                   for file in (self.shared, self.own[caller], self.own["store"]))

    def is_offered(self, caller: str, service: str) -> bool:
        return self.lists("offer", "store", caller, service)

    def is_allowed(self, caller: str, service: str) -> bool:
        """What docs/security.md says of routers that start with the present files."""
        rules = [self.rule(file, service) for file in (self.shared, self.own[caller], self.own["store"])]
        lacks_tunnel = rules[:2] == [None, None] and rules[2] is not None
        return not lacks_tunnel and self.is_offered(caller, service) and self.lists("call", caller, caller, service)

    def is_served(self, caller: str, service: str) -> bool:
        with contextlib.closing(Client(self.routers[caller].socket)) as client:
            try:
                # An excluded service is awaited for some seconds after a restart.
                client.request(service, 1, timeout=(2 if self.is_offered(caller, service) else 0.05) * SLOW)
            except plain.JetwayError:
                return False
        return True

    def check(self, step: str) -> None:
        self.history.append(step)
        what = "\n".join(self.history)
        for caller, service in itertools.product(MACHINES, WORKERS):
            if self.is_allowed(caller, service):
                until(functools.partial(self.is_served, caller, service), 20, f"{what}\n{service} for {caller}")
            else:
                self.assertFalse(self.is_served(caller, service), f"{what}\n{service} for {caller}")
        is_offered = self.is_offered("hub", SERVER)
        until(lambda: is_offered == any(row["name"] == SERVER
                                        for row in self.routers["hub"].ask("services")["services"]), 20, what)

    def share(self, rules: Rules) -> None:
        self.shared = rules
        self.succeeds(self.apply(f"access: {rules}"))
        self.check(f"apply {rules}")

    def edit(self, machine: str, rules: Rules) -> None:
        self.own[machine] = rules
        self.file(machine).write_text(f"{self.texts[machine]}access: {rules}\n")
        self.reload(machine)
        self.check(f"reload {machine} with {rules}")

    def restart(self, *machines: str) -> None:
        self.stop(*machines)
        for machine in machines:
            self.start(machine)
        self.await_settled(20)
        self.check(f"restart {machines}")

    @time_limit(120)
    def test_any_history_serves_the_callers_that_a_fresh_start_serves(self) -> None:
        chance = random.Random(int(os.environ.get("JETWAY_SEED", "37")))
        for step in chance.sample(["apply", "reload", "restart"], counts=[6, 6, 2], k=14):
            if step == "apply":
                self.share(random_rules(chance))
            elif step == "reload":
                self.edit(chance.choice(MACHINES), random_rules(chance))
            else:
                self.restart(chance.choice(MACHINES))
        self.restart(*MACHINES)

    def test_excluded_instances_return_after_a_restart_and_new_ones_are_refused(self) -> None:
        self.share({"*": {"offer": ["hub"]}})
        self.restart("store")
        until(lambda: self.at("store", "doctor").stdout.count("gets no calls") == 3, what="the workers")
        with self.refuses("forbidden"):
            self.routers["store"].client("new")
        self.share({})


class Previews(AppliedMesh):
    def test_it_counts_the_own_rules_and_names_what_a_policy_loses(self) -> None:
        self.mesh_with_db()
        self.file("store").write_text(self.file("store").read_text() + "access: {db: {call: [app, store]}}\n")
        self.reload("store")
        self.succeeds(self.apply(RULE))
        self.succeeds(self.at("hub", "policy", "db", "domain=books.internal"))
        done = self.apply("services: [{name: db, policy: random}]\naccess:\n  web:\n", "--dry-run")
        self.assertIn("db stays protected", done.stdout)
        self.assertIn("  store may now call db", done.stdout)
        self.assertIn("lacks `domain=books.internal`", done.stderr)
        self.assertIn("line 3: access: the rule for `web` is empty", done.stderr)


class StricterReloads(TestCase):
    def setUp(self) -> None:
        super().setUp()
        (self.host, (self.port, self.other_port)), = free_addresses(1, ports=2)
        self.address = f"{self.host}:{self.port}"

    def start(self, machine: str, text: str) -> Router:
        file = self.world.write(f"{machine}.yml", text if "admin" in text else text + "\nadmin: {listen: []}")
        if "certificates" in text:
            jetway_certs(file, self.world.folder / "certs")
        return self.world.router(file, machine).ready()

    @staticmethod
    def reload(router: Router, old: str, new: str) -> None:
        before = router.ask("statistics")["configuration"]["loaded"]
        router.file.write_text(router.file.read_text().replace(old, new))
        router.signal(signal.SIGHUP)
        until(lambda: router.ask("statistics")["configuration"]["loaded"] > before, what="the reload")

    def test_a_plain_link_ends_when_its_own_listener_requires_tls(self) -> None:
        listeners = {"web": f"ws://{self.address}/", "lan": f"tcp://{self.host}:{self.other_port}"}
        hub = self.start("hub", "security: {certificates: certs, network: tcp}\n"
                                f"machines: {{hub: {{listen: {list(listeners.values())}}}}}")
        for machine, address in listeners.items():
            link = {"name": "to-hub", "type": "network", "address": address}
            self.start(machine, f"insecure: true\nmachines: {{hub: {{}}, {machine}: {{terminals: [{link}]}}}}")

        def linked() -> set[str]:
            return {row["machineId"] for row in hub.ask("neighbours")["neighbours"] if row["state"] == "up"}
        until(lambda: linked() == {"web", "lan"})
        self.reload(hub, "network: tcp", "network: tls")
        self.assertEqual(linked(), {"lan"})

    def test_a_program_follows_a_renamed_terminal_and_ends_with_a_removed_one(self) -> None:
        terminal = f"{{name: apps, type: local, address: 'tcp://{self.address}', allow: {{send: []}}}}"
        router = self.start("a", f"machines: {{a: {{terminals: [{terminal}]}}}}")
        client = Client((self.host, self.port))
        self.addCleanup(client.close)
        renamed = terminal.replace("apps", "programs").replace("[]", "[echo]")
        self.reload(router, terminal, renamed)
        self.assertEqual(client.request("echo", 1).data, 1)
        self.reload(router, renamed, "")
        with self.refuses("forbidden"):
            client.receive()

    def test_a_stricter_allow_send_ends_only_the_streams_that_it_forbids(self) -> None:
        service = Service(echo)
        self.addCleanup(service.close)
        ports = {"db": self.port, "web": self.other_port}
        machine = {"terminals": [{"name": "apps", "type": "local", "allow": {"send": ["router", "db", "web"]}}],
                   "services": [{"name": name, "address": f"tcp://127.0.0.1:{service.port}"} for name in ports],
                   "forwards": [{"listen": f"{self.host}:{port}", "to": name} for name, port in ports.items()]}
        router = self.start("a", f"machines: {{a: {machine}}}")
        db, web = (self.enterContext(socket.create_connection((self.host, port), 20)) for port in ports.values())
        for connection in (db, web):
            connection.sendall(b"1")
            self.assertEqual(connection.recv(1), b"1")
        self.reload(router, "'router', 'db',", "'router',")
        self.assertRaises(ConnectionResetError, db.recv, 1)
        web.sendall(b"2")
        self.assertEqual(web.recv(1), b"2")

    def test_an_open_http_connection_follows_its_listener(self) -> None:
        token = self.world.write("token", "the-first-secret")
        token.chmod(0o600)
        router = self.start("a", "machines: {a: {}}\n"
                                 f"admin: {{listen: [{{address: '{self.address}', write: true, token_file: token}}]}}")
        connection = http.client.HTTPConnection(self.host, self.port, timeout=5 * SLOW)
        self.addCleanup(connection.close)

        def status() -> int:
            connection.request("POST", f"/api/v1/register?service=web&address=tcp://{self.host}:{self.other_port}",
                               headers={"Authorization": "Bearer the-first-secret"})
            response = connection.getresponse()
            response.read()
            return response.status
        self.assertEqual(status(), 200)
        token.write_text("the-second-secret")
        self.reload(router, "", "")
        self.assertEqual(status(), 401)
        self.reload(router, ", write: true, token_file: token", "")
        self.assertEqual(status(), 403)


if __name__ == "__main__":
    unittest.main()
