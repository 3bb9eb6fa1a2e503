"""Today's routers in one mesh with those of earlier releases.

A release is built from git, which takes minutes. So these tests run only in the parts `mixed-mesh` and
`older-releases`, or if the environment names its program: see tests/fixtures/releases.py.
"""

import json
import os
import signal
import socket
import subprocess
import sys
import unittest
import unittest.mock

from tests.system.e2e.services.test_checks import Web
from tests.fixtures import harness
from tests.fixtures import releases
from tests.fixtures.harness import SLOW, TestCase, free_addresses, until
from tests.fixtures.meshes.joined_mesh import JoinedMesh
from tests.fixtures.programs.tcp_service import Service, echo, read_all, reset

MACHINES = ["old-1", "new-1", "old-2", "new-2"]
DIRECTIONS = [("old", "new"), ("new", "old")]
POOL_WITH_OPTIONS = "services: [{name: work, policy: pool, wait: 10m, lost_after: 2m, reruns: 2}]"
RULES = """\
access:
  for-old: {call: [old], offer: [new]}
  for-new: {call: [new], offer: [old]}
"""


class WithRelease:
    release = None

    @classmethod
    def setUpClass(cls):
        releases.skip_unless_wanted(cls.release)
        cls.released = releases.program(cls.release)


class Line(WithRelease):
    """The tests for every release, with a file that is written by hand."""

    def setUp(self):
        super().setUp()
        ((self.host, ports),) = free_addresses(1, ports=8)
        self.addresses = [f"{self.host}:{port}" for port in ports[:4]]
        self.forwards = ports[4:]

    def start(self, machine, upgraded=False):
        program = harness.BINARY if upgraded or machine.startswith("new") else self.released
        with unittest.mock.patch.object(harness, "BINARY", program):
            router = self.world.router(self.file, machine).ready()
        self.world.serve(router, f"work-{machine}")
        return router

    def assert_whole(self, routers):
        for router in routers:
            client = router.client()
            for machine in MACHINES:
                until(lambda client=client, to=machine: client.request(f"work-{to}", to).data == to, 20,
                      f"an answer from {machine} at {router.machine}")

    def line(self):
        """Four machines in a line, over TLS. Each has a port that leads to the machine opposite."""
        self.service = Service(echo)
        self.addCleanup(self.service.close)
        text = "security: {certificates: certs, network: tls}\nmachines:\n"
        for i, machine in enumerate(MACHINES):
            link = f'{{name: to-{MACHINES[i - 1]}, type: network, address: "{self.addresses[i - 1]}"}}' if i else ""
            text += f"""\
  {machine}:
    terminals: [{link}]
    services: [{{name: db-{i}, address: "tcp://127.0.0.1:{self.service.port}"}}]
    forwards: [{{listen: "{self.host}:{self.forwards[i]}", to: db-{3 - i}}}]
"""
        self.file = self.world.write("deployment.yml", text)
        subprocess.check_output([self.released, "certs", self.file, "--out", self.world.folder / "certs"])
        routers = list(map(self.start, MACHINES))
        self.assert_whole(routers)
        return routers

    def dial(self, port):
        return self.enterContext(socket.create_connection((self.host, port), 20 * SLOW))

    def test_a_hairpin_crosses_both_releases(self):
        routers = self.line()
        for router, far in ((routers[0], "new-2"), (routers[3], "old-1")):
            encoder = router.client("encoder")
            router.client().send(f"work-{far}", "frame", reply_to=f"encoder@{router.machine}")
            self.assertEqual(encoder.receive().data, "frame")

    def test_large_messages_cross_both_releases(self):
        routers = self.line()
        data = os.urandom(3_000_000)
        for router, far in ((routers[0], "new-2"), (routers[3], "old-1"), (routers[1], "old-2")):
            self.assertEqual(router.client().request(f"work-{far}", data).data, data)

    def test_streams_end_and_reset_between_the_releases(self):
        self.line()
        data = os.urandom(100_000)
        for port in self.forwards:
            client = self.dial(port)
            client.sendall(data)
            client.shutdown(socket.SHUT_WR)
            self.assertEqual(read_all(client), data)
        self.service.handle = lambda connection: (connection.recv(1), reset(connection))
        for port in self.forwards:
            client = self.dial(port)
            client.sendall(b"x")
            self.assertRaises(ConnectionResetError, read_all, client)

    def test_a_stream_survives_the_upgrade_of_a_relay(self):
        routers = self.line()
        client = self.dial(self.forwards[0])
        client.sendall(b"1")
        self.assertEqual(client.recv(1), b"1")
        routers[2].signal(signal.SIGTERM)
        routers[2].wait()
        client.sendall(b"2")
        routers[2] = self.start("old-2", upgraded=True)
        self.assertEqual(client.recv(1), b"2")
        self.assert_whole(routers)

    def test_policies_cross_both_releases(self):
        routers = self.line()
        for setter, policy in zip(routers, ("random", "weighted", "least-conn", "fastest"), strict=True):
            setter.ask("policy", service="work-old-1", policy=policy)
            until(lambda policy=policy: {router.ask("policy", service="work-old-1")["services"][0]["policy"]
                                         for router in routers} == {policy})

    def test_both_releases_join_through_a_seed_of_either(self):
        machines = "".join(f'  {name}: {{listen: "{at}"}}\n' for name, at in zip(MACHINES, self.addresses, strict=True))
        self.file = self.world.write("deployment.yml", f'seeds: ["{self.addresses[0]}"]\nmachines:\n{machines}')
        routers = list(map(self.start, MACHINES))
        self.assert_whole(routers)
        routers[0].kill()
        routers[2].kill()
        routers[0], routers[2] = self.start("old-1", upgraded=True), self.start("old-2")
        self.assert_whole(routers)


class With178577a(Line, TestCase):
    release = "178577a"

    def test_new_calls_cross_an_old_relay_and_old_ends_refuse_them_clearly(self):
        old, new, _, far = self.line()
        for name, program, router in (("fresh", harness.BINARY, far), ("stale", self.released, far),
                                      ("behind", harness.BINARY, old)):
            self.world.process(name, program, "serve", name, "--exec", "cat", "--socket", router.socket)
            until(lambda name=name: new.ask("lookup", service=name)["instances"])
        for name in ("fresh", "behind"):
            self.assertEqual(harness.run_jetway("policy", name, "pool", socket=new.socket).returncode, 0)
        for router, arguments, expected in (
            (new, ["--stream", "fresh"], "streamed"),
            (new, ["--stream", "stale"], "unsupported: the client library of this service is too old"),
            (new, ["--stream", "behind@old-1"], "unsupported: the router of old-1 is too old"),
            (new, ["behind@**"], "unsupported: the router of old-1 is too old"),
            (new, ["behind"], "unsupported: the routers of its workers are too old"),
            (old, ["--stream", "fresh"], "unsupported: this machine's router is too old"),
            (old, ["fresh@**"], "bad-envelope"),
            (old, ["fresh"], "streamed"),
        ):
            done = harness.run_jetway("request", *arguments, "streamed", socket=router.socket)
            self.assertIn(expected, done.stderr or done.stdout, arguments)
            self.assertEqual(done.returncode == 0, expected == "streamed")

    def test_a_tunnel_crosses_an_old_relay_and_an_old_end_gets_nothing(self):
        routers = self.line()
        self.file.write_text(self.file.read_text() + "access: {'work-*': {}}\n")
        for router in routers[1::2]:
            router.signal(signal.SIGHUP)
            until(lambda router=router: router.ask("status")["access"])
        client = routers[1].client()
        self.assertEqual(client.request("work-new-2", "secret").data, "secret")
        with self.refuses("forbidden") as caught:
            client.request("work-old-2", "secret")
        self.assertIn("too old", caught.exception.message)

    def test_doctor_names_who_lacks_a_revocation(self):
        routers = self.line()
        harness.run_jetway(
            "revoke", "gone", "--force", "--certs", self.world.folder / "certs", socket=routers[1].socket
        )
        self.assertIn("new-2, old-1, old-2: it lacks 1 revocation",
                      harness.run_jetway("doctor", socket=routers[1].socket).stdout)


class With4a35586(Line, TestCase):
    release = "4a35586"


class WithEf14ef45(Line, TestCase):
    release = "ef14ef45"


class WithFaf240de(Line, TestCase):
    release = "faf240de"


class WithCf4f0be4(Line, TestCase):
    release = "cf4f0be4"


class With9d716e69(Line, TestCase):
    release = "9d716e69"


class Joined(WithRelease):
    """A mesh as users have it: made by `init` and `join`, with access rules and end-to-end encryption."""

    is_hub_old = None

    def setUp(self):
        super().setUp()
        self.old = {"old", "hub"} if self.is_hub_old else {"old"}
        self.service = Service(echo)
        self.addCleanup(self.service.close)
        with self.program_of("hub"):
            self.init()
        self.add_machine("old")
        self.add_machine("new")

    def program_of(self, machine):
        return unittest.mock.patch.object(harness, "BINARY", self.released if machine in self.old else harness.BINARY)

    def jetway(self, machine, *arguments, **how):
        with self.program_of(machine):
            return harness.run_jetway(*arguments, socket=self.routers[machine].socket, **how)

    def add_machine(self, machine):
        with self.program_of("hub"):
            token = self.invite(machine)
        with self.program_of(machine):
            self.succeeds(self.join(machine, token))
        self.start(machine)
        self.await_settled(30)

    def start(self, machine):
        text = self.file(machine).read_text()
        if "access:" not in text:
            text = text.replace("security:\n", "security:\n  end_to_end: true\n")
            self.assertIn("end_to_end", text)
            self.file(machine).write_text(text + RULES)
        with self.program_of(machine):
            return super().start(machine)

    def upgrade(self, machine):
        self.stop(machine)
        self.old.discard(machine)
        self.start(machine)

    def await_service(self, machine, service):
        until(lambda: self.routers[machine].ask("lookup", service=service)["instances"], 30, f"{service} at {machine}")

    def policies(self):
        return {router.ask("policy", service="work")["services"][0]["policy"] for router in self.routers.values()}

    def revoked(self, machine):
        return [row["machineId"] for row in self.routers[machine].ask("certificates")["revocations"]]

    def test_access_rules_hold_in_both_directions(self):
        for caller, server in DIRECTIONS:
            service = f"for-{caller}"
            self.world.serve(self.routers[server], service)
            self.await_service(caller, service)
            self.await_service("hub", service)
            data = os.urandom(1_000_000)
            self.assertEqual(self.routers[caller].client(timeout=20).request(service, data).data, data)
            self.assertTrue(self.routers[caller].ask("explain", destination=service)["endToEnd"])
            with self.refuses("forbidden"):
                self.routers["hub"].client(timeout=20).request(service, "secret")

    def test_a_machine_without_the_right_to_offer_gets_no_request(self):
        self.stop("hub")
        self.file("hub").write_text(self.file("hub").read_text().replace("  for-", "  ignored-"))
        self.start("hub")
        stolen = []
        for caller, server in DIRECTIONS:
            service = f"for-{caller}"
            self.world.serve(self.routers["hub"], service, f"beside-{service}", handler=stolen.append)
            self.await_service(caller, f"beside-{service}")
            with self.refuses("no-route"):
                self.routers[caller].client(timeout=20).request(service, "secret")
            self.world.serve(self.routers[server], service, handler=lambda _, name=server: name)
            client = self.routers[caller].client(timeout=20)
            self.assertEqual(until(lambda client=client, name=service: client.request(name).data, 30), server)
        self.assertEqual(stolen, [])

    def test_streamed_calls_and_connections_cross_in_both_directions(self):
        text = "".join(f"{number}\n" for number in range(50_000))
        for caller, server in DIRECTIONS:
            service = f"for-{caller}"
            with self.program_of(server):
                socket_option = ["--socket", self.routers[server].socket]
                self.world.process(service, harness.BINARY, "serve", service, "--exec", "cat", *socket_option)
            self.await_service(caller, service)
            self.assertEqual(self.succeeds(self.jetway(caller, "request", "--stream", service, stdin=text)), text)
            self.routers[server].ask("register", service=f"db-{server}", address=f"tcp://127.0.0.1:{self.service.port}")
            self.await_service(caller, f"db-{server}")
            self.assertEqual(self.succeeds(self.jetway(caller, "connect", f"db-{server}", stdin=text)), text)

    def test_a_pool_has_workers_of_both_releases(self):
        for machine in ("old", "new"):
            self.world.serve(self.routers[machine], "work", handler=lambda _, name=machine: name)
        self.await_service("hub", "work")
        self.succeeds(self.jetway("hub", "policy", "work", "pool"))
        until(lambda: self.policies() == {"pool"}, 30, "the policy")
        for caller, worker in DIRECTIONS:
            client = self.routers[caller].client(timeout=20)
            self.assertEqual(until(lambda client=client, at=worker: client.request(f"work@{at}").data, 30), worker)

    def test_policies_cross_and_outlive_the_upgrade(self):
        self.routers["old"].ask("register", service="work", address=f"tcp://127.0.0.1:{self.service.port}")
        for setter, policy in (("new", "random"), ("hub", "weighted"), ("old", "least-conn")):
            self.await_service(setter, "work")
            self.succeeds(self.jetway(setter, "policy", "work", policy))
            until(lambda policy=policy: self.policies() == {policy}, 30, policy)
        self.stop("hub", "new")  # so that only its own files can tell it
        self.upgrade("old")
        self.await_service("old", "work")
        self.assertEqual(self.policies(), {"least-conn"})

    def test_clearing_only_a_policy_never_removes_a_registration(self):
        old = self.routers["old"]
        old.ask("register", service="work", address=f"tcp://127.0.0.1:{self.service.port}")
        old.ask("policy", service="work", policy="random")
        cleared = harness.run_jetway("decisions", "work", "--clear", "--only-policy", socket=old.socket)
        kinds = [row["kind"] for row in old.ask("decisions")["decisions"]]
        if self.release == "4a35586":
            self.assertEqual((cleared.returncode, kinds), (1, ["policy", "registration"]))
            self.assertIn("nothing was cleared", cleared.stderr)
        else:
            self.assertEqual((cleared.returncode, kinds), (0, ["registration"]))

    def test_clearing_a_revoked_machines_policy_never_removes_a_registration(self):
        old = self.routers["old"]
        old.ask("register", service="work", address=f"tcp://127.0.0.1:{self.service.port}")
        self.await_service("new", "work")
        self.routers["new"].ask("policy", service="work", policy="random")
        until(lambda: len(old.ask("decisions")["decisions"]) == 2, 30, "the policy")
        arguments = "revoke", "new", "--clear-decisions", "--file", self.file("hub")
        revoked = harness.run_jetway(*arguments, socket=old.socket)
        self.assertIn("It had set the policy of work", revoked.stdout, revoked.stderr)
        self.assertIn("registration", [row["kind"] for row in old.ask("decisions")["decisions"]])

    def test_a_revocation_crosses_and_outlives_the_upgrade(self):
        self.old.add("lost-old")
        for machine in ("lost-old", "lost-new"):
            self.add_machine(machine)
        for machine in ("lost-old", "lost-new"):
            self.succeeds(self.jetway("hub", "revoke", machine, "--file", self.file("hub")))
        self.await_settled(30, without=["lost-old", "lost-new"])
        for machine in ("old", "new"):
            until(lambda at=machine: sorted(self.revoked(at)) == ["lost-new", "lost-old"], 30, "the revocations")
        self.stop("hub", "new")
        self.upgrade("old")
        self.assertEqual(sorted(self.revoked("old")), ["lost-new", "lost-old"])

    def test_a_token_works_after_the_issuer_has_changed_its_release(self):
        with self.program_of("hub"):
            token = self.invite("late")
        self.stop("hub")
        self.old ^= {"hub"}
        self._mesh.remove_wait()  # as docs/upgrading.md says for a downgrade
        self.start("hub")
        self.succeeds(self.join("late", token))
        self.start("late")
        self.await_settled(30)


class Joined4a35586(Joined):
    release = "4a35586"

    def test_the_mesh_is_upgraded_machine_by_machine_and_takes_an_apply(self):
        rule = self.world.write("mesh.yml", "access: {db: {call: [new]}}\n")
        if self.is_hub_old:
            self.upgrade("hub")
            self.await_settled(30)
        done = self.jetway("hub", "apply", rule, "--file", self.file("hub"))
        self.assertEqual(done.returncode, 7, done.stderr)
        self.assertIn("too old to obey", done.stderr)
        self.assertIn("Too old, and will get it after an upgrade: old\n", done.stdout)
        self.assertIn("old: it doesn't have mesh.yml with serial 1", self.jetway("hub", "doctor").stdout)
        self.upgrade("old")
        self.await_settled(30)
        self.assertIn("Serial 1 is in force at 3 of 3",
                      self.succeeds(self.jetway("hub", "apply", rule, "--file", self.file("hub"))))
        self.world.serve(self.routers["old"], "db")
        for caller in ("new", "hub"):
            self.await_service(caller, "db")
        self.assertEqual(self.routers["new"].client(timeout=20).request("db", "hello").data, "hello")
        with self.refuses("forbidden"):
            self.routers["hub"].client(timeout=20).request("db", "hello")


class JoinedWithApply(Joined):
    """The tests for 0.2.0 and later releases."""

    def apply(self, *arguments):
        return self.jetway("hub", "apply", *arguments, "--file", self.file("hub"))

    def test_both_releases_obey_an_apply_and_an_upgraded_issuer_rolls_it_back(self):
        for serial, (caller, server) in enumerate(DIRECTIONS, 1):
            rule = self.world.write("mesh.yml", f"access: {{'db-*': {{call: [{caller}]}}}}\n")
            self.assertIn(f"Serial {serial} is in force at 3 of 3", self.succeeds(self.apply(rule)))
            self.world.serve(self.routers[server], f"db-{server}")
            for machine in (caller, "hub"):
                self.await_service(machine, f"db-{server}")
            self.assertEqual(self.routers[caller].client(timeout=20).request(f"db-{server}", "hello").data, "hello")
            with self.refuses("forbidden"):
                self.routers["hub"].client(timeout=20).request(f"db-{server}", "hello")
        self.upgrade("hub")
        self.await_settled(30)
        self.assertIn("Serial 3 is in force at 3 of 3", self.succeeds(self.apply("--rollback")))
        self.assertIn("call: [old]", self.jetway("old", "config", "--yaml").stdout)

    def test_a_request_is_handed_over_to_the_upgraded_router(self):
        worker = self.routers["new"].client("slow")
        self.await_service("old", "slow")
        program = "from jetway import blocking; print(blocking.Client(timeout=50).request('slow').data)"
        library = releases.source(self.release) / "clients/python"
        environment = {"JETWAY_SOCKET": str(self.routers["old"].socket), "PYTHONPATH": str(library)}
        caller = self.world.process("caller", sys.executable, "-Bc", program, env=environment)
        caller.wanted = True
        job = worker.receive(timeout=30)
        self.upgrade("old")
        self.await_settled(30)
        worker.reply(job, "done")
        self.assertEqual((caller.wait(30), caller.text().splitlines()[-1]), (0, "done"))

    def test_the_shared_file_and_the_members_outlive_the_upgrade(self):
        def members():
            return {row["machineId"] for row in json.loads(self.jetway("old", "members", "--json").stdout)["members"]}

        text = "access: {db: {call: [new]}}\n"
        self.succeeds(self.apply(self.world.write("mesh.yml", text)))
        stored = self.file("old").parent / "state/old.members.json"
        until(lambda: stored.exists() and members() == {"hub", "old", "new"}, 30, "the list of members")
        self.stop("hub", "new")  # so that only its own files can tell it
        before = members()
        self.assertIn("hub", before)
        self.upgrade("old")
        self.assertEqual(self.succeeds(self.jetway("old", "config", "--yaml")), text)
        self.assertEqual(members(), before)
        self.assertNotIn("damaged", self.routers["old"].text())


class JoinedEf14ef45(JoinedWithApply):
    release = "ef14ef45"

    def test_an_old_router_obeys_the_rest_of_a_policy_with_outage_timeout_and_keeps_it_for_its_upgrade(self):
        self.world.serve(self.routers["new"], "work")
        for machine in self.routers:
            self.await_service(machine, "work")
        self.routers["new"].ask("policy", service="work", policy="random split=v1:1 outage_timeout=15m")
        until(lambda: self.policies() == {"random split=v1:1", "random split=v1:1 outage_timeout=15m"})
        self.upgrade("old")
        self.assertIn("random split=v1:1 outage_timeout=15m", self.jetway("old", "decisions").stdout)

    def test_an_old_router_obeys_the_rest_of_a_shared_policy_with_outage_timeout(self):
        self.upgrade("hub")
        self.await_settled(30)
        self.world.serve(self.routers["new"], "work")
        for machine in self.routers:
            self.await_service(machine, "work")
        file = self.world.write("mesh.yml", "services: [{name: work, policy: random, outage_timeout: 15m}]")
        applied = self.apply(file)
        self.assertIn("outage_timeout", applied.stdout + applied.stderr)
        self.assertEqual(applied.returncode, 7)
        until(lambda: self.policies() == {"random", "random outage_timeout=15m"})

    def assert_pool_with_options(self):
        worker = self.routers["new"].client("work")
        for machine in self.routers:
            self.await_service(machine, "work")
        until(lambda: self.policies() == {"pool", "pool wait=10m lost_after=2m reruns=2"})
        old = ", ".join(sorted(self.old))
        self.assertRegex(self.succeeds(self.jetway("new", "policy", "work")), f"too old for `wait`.*: {old}\n")
        self.routers["old"].client().send("work", "job", id=7)
        worker.receive()
        listed = self.jetway("new", "pools", "--jobs", "--json")
        self.assertEqual([(job["id"], job["state"]) for job in json.loads(listed.stdout)["jobs"]], [(7, "running")])
        self.assertIn(f"too old to list their jobs: {old}\n", listed.stderr)
        self.assertIn("work", self.succeeds(self.jetway("old", "pools")))

    def test_an_old_router_keeps_a_pool_with_options_from_a_command(self):
        done = self.jetway("new", "policy", "work", "pool", "wait=10m", "lost_after=2m", "reruns=2")
        self.assertIn("too old", self.succeeds(done))
        self.assert_pool_with_options()

    def test_an_old_router_keeps_a_pool_with_options_from_a_catalog(self):
        self.stop("new")
        text = self.file("new").read_text()
        self.file("new").write_text(text.replace('"*":', f'"*":\n    {POOL_WITH_OPTIONS}'))
        self.start("new")
        self.assert_pool_with_options()

    def test_an_old_router_keeps_a_pool_with_options_from_the_shared_file(self):
        self.upgrade("hub")
        self.await_settled(30)
        applied = self.apply(self.world.write("mesh.yml", POOL_WITH_OPTIONS))
        self.assertRegex(applied.stdout, r"\bold\b.*wait")
        self.assertEqual(applied.returncode, 7)
        self.assert_pool_with_options()

    def test_an_old_router_uses_a_standby_only_after_its_promotion(self):
        web = self.enterContext(Web())
        web.statuses["/primary"] = 503
        self.routers["new"].ask("register", service="for-old", address=f"tcp://127.0.0.1:{web.server_port}",
                                check="http=/primary standby=503 interval=100ms")
        until(lambda: "it is a standby" in self.jetway("old", "services").stdout)
        self.assertIn("no-instance", self.jetway("old", "connect", "for-old").stderr)
        web.statuses["/primary"] = 200
        self.await_service("old", "for-old")

    def test_a_large_file_needs_force_and_reaches_the_old_router_after_its_upgrade(self):
        self.upgrade("hub")
        self.await_settled(30)
        rules = self.world.write("mesh.yml", "access: {db: {call: [new]}}\n" + "# padding\n" * 10_000)
        refused = self.apply(rules)
        self.assertEqual(refused.returncode, 3, refused.stderr)
        self.assertIn("These are too old: old", refused.stderr)
        self.assertIn("Too old, and will get it after an upgrade: old\n", self.apply(rules, "--force").stdout)
        self.upgrade("old")
        until(lambda: self.jetway("old", "config", "--yaml").stdout == rules.read_text(), 30, "the file")

    def test_a_rule_with_a_role_needs_force_while_a_member_is_old(self):
        self.upgrade("hub")
        self.await_settled(30)
        rules = self.world.write("mesh.yml", "access: {db: {call: ['role:ci']}}\n")
        refused = self.apply(rules)
        self.assertEqual(refused.returncode, 3, refused.stderr)
        self.assertIn("These are too old: old", refused.stderr)
        self.assertIn("Not applied at old: it refuses all calls", self.apply(rules, "--force").stdout)


class Joined4a35586AtAnOldIssuer(Joined4a35586, JoinedMesh):
    is_hub_old = True


class Joined4a35586AtANewIssuer(Joined4a35586, JoinedMesh):
    is_hub_old = False


class JoinedEf14ef45AtAnOldIssuer(JoinedEf14ef45, JoinedMesh):
    is_hub_old = True


class JoinedEf14ef45AtANewIssuer(JoinedEf14ef45, JoinedMesh):
    is_hub_old = False


class JoinedFaf240deAtAnOldIssuer(JoinedWithApply, JoinedMesh):
    release, is_hub_old = "faf240de", True


class JoinedFaf240deAtANewIssuer(JoinedWithApply, JoinedMesh):
    release, is_hub_old = "faf240de", False


class JoinedCf4f0be4AtAnOldIssuer(JoinedWithApply, JoinedMesh):
    release, is_hub_old = "cf4f0be4", True


class JoinedCf4f0be4AtANewIssuer(JoinedWithApply, JoinedMesh):
    release, is_hub_old = "cf4f0be4", False


class Joined9d716e69AtAnOldIssuer(JoinedWithApply, JoinedMesh):
    release, is_hub_old = "9d716e69", True


class Joined9d716e69AtANewIssuer(JoinedWithApply, JoinedMesh):
    release, is_hub_old = "9d716e69", False
