"""A withdrawn version gets no calls, a version is only a name, and /svc is a caller like any other."""

import socket

from tests.fixtures.harness import TestCase, run_jetway, until
from tests.fixtures.mesh import Mesh

from jetway.blocking import Client, JetwayError


class Pair(TestCase):
    in_joined_mode = False  # the mesh is a joined one already

    def setUp(self):
        super().setUp()
        self.mesh = Mesh(self.world)
        self.mesh.init()
        self.hub = self.mesh.start("hub")
        self.app = self.mesh.join("app")

    def client(self, machine):
        client = Client(str(self.mesh.socket(machine)), timeout=30)
        self.addCleanup(client.close, 0)
        return client

    def serve(self, name, version, machine="hub"):
        client = self.client(machine)
        client.serve(name, lambda _: version, version=version)
        self.mesh.await_settled()
        return client

    def jetway(self, *words, code=0):
        done = run_jetway(*words, socket=self.hub.socket)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr if code else done.stdout


class Versions(Pair):
    def check_that_only_a_rule_reaches_v2(self, policy):
        good = self.serve("price", "v1")
        self.serve("price", "v2")
        self.serve("price", "v2", "app")
        self.jetway("policy", "price", policy, "rules=x-beta=yes:version=v2")
        until(lambda: "split" in self.app.ask("policy", service="price")["services"][0]["policy"])
        good.close()
        self.mesh.await_settled()
        caller = self.client("app")
        self.assertEqual(caller.request("price", headers={"x-beta": "yes"}).data, "v2")
        for destination in "price", "price@hub", "price@app":
            with self.subTest(destination), self.assertRaises(JetwayError):
                caller.request(destination, timeout=0.5)
        answers = []
        self.world.in_background(lambda: answers.append(caller.request("price").data))
        self.serve("price", "v1")
        self.assertEqual(until(lambda: answers, 30), ["v1"])

    def test_a_version_with_the_share_0(self):
        self.check_that_only_a_rule_reaches_v2("nearest split=v1:100,v2:0")

    def test_a_version_that_the_split_lacks(self):
        self.check_that_only_a_rule_reaches_v2("least-conn split=v1:100")

    def test_in_a_pool(self):
        self.check_that_only_a_rule_reaches_v2("pool wait=1m split=v1:100")

    def test_a_request_to_many_leaves_them_out_and_an_event_does_not(self):
        heard = []
        good = self.serve("price", "v1")
        for machine in "hub", "app":
            self.client(machine).serve("price", lambda call: heard.append(call.data) or "v2", version="v2")
        self.jetway("split", "price", "v1=1", "v2=0")
        self.mesh.await_settled()
        for destination in "price@*", "price@**":
            self.assertEqual(self.jetway("request", destination, "x").count("v"), 1)
        self.jetway("send", "price@**", "event")
        self.assertEqual(heard, ["event"] * 2)
        good.close()
        self.mesh.await_settled()
        self.assertNotIn("v2", run_jetway("request", "price@**", "x", "--timeout", "1s", socket=self.hub.socket).stdout)

    def test_versions_with_a_share_stand_in_for_each_other(self):
        self.serve("price", "v2")
        self.jetway("split", "price", "v1=9999", "v2=1")
        self.assertEqual(self.jetway("request", "price", "x"), "v2\n")

    def test_a_connection_reaches_no_withdrawn_server(self):
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.jetway("register", "db", f"tcp://127.0.0.1:{server.getsockname()[1]}", "--version", "v2", "--check", "off")
        self.jetway("policy", "db", "nearest", "split=v1:100", "wait=1s")
        self.assertIn("the split gives no share", self.jetway("connect", "db", code=1))

    def test_a_rollout_that_fails_withdraws_its_version(self):
        commit = "f" * 40
        for version in "v1", commit:
            self.serve("price", version)
        self.jetway("rollout", "price", commit, "--steps", "50,100", "--every", "1s", code=1)
        self.assertIn(f"split=v1:1,{commit}:0", self.jetway("policy", "price"))


class Text(Pair):
    def test_a_version_sets_no_policy(self):
        for version in "v1:50 timeout=10ms split=v1", "v2":
            self.serve("web", version)
        self.assertIn("a split can't name the version", self.jetway("rollout", "web", "v2", code=2))
        self.assertNotIn("timeout", self.jetway("policy", "web"))
        self.jetway("split", "web", "v2=1 timeout=1s", code=2)

    def test_a_version_adds_no_line_under_svc(self):
        version = 'a "b"\ndrain --all'
        self.jetway("register", "db", "tcp://127.0.0.1:9", "--version", version, "--check", "off")
        commands = self.jetway("9p", "read", "/svc/route/ctl")
        self.assertEqual([commands.count("\n"), self.jetway("9p", "read", "/svc/db/instances").count("\n")], [1, 1])
        self.jetway("deregister", "db", "tcp://127.0.0.1:9")
        self.jetway("9p", "write", "/svc/route/ctl", commands)
        self.assertEqual([row["version"] for row in self.hub.ask("services")["services"]], [version])

    def test_ctl_restores_a_check_and_capabilities(self):
        address = "tcp://127.0.0.1:9"
        self.jetway("register", "db", address, "--check", "redis interval=2s", "--capabilities", "ssd,eu")
        commands = self.jetway("9p", "read", "/svc/route/ctl")
        self.assertRegex(commands, 'capabilities=ssd,eu check="redis .*interval=2s')
        self.jetway("deregister", "db", address)
        self.jetway("9p", "write", "/svc/route/ctl", commands)
        self.assertEqual(self.jetway("9p", "read", "/svc/route/ctl"), commands)

    def test_text_that_is_no_utf8_makes_no_answer_unreadable(self):
        self.assertIn("UTF-8", self.jetway("register", "db", "tcp://127.0.0.1:9", "--version", "b\udceata", code=1))
        done = run_jetway("serve", "db", "--echo", "--capabilities", "b\udceata", socket=self.hub.socket)
        self.assertIn("UTF-8", done.stderr)


class Svc(Pair):
    def test_json_and_errors(self):
        def add(request):
            if not request.data:
                raise JetwayError("no-numbers", "the list\nis empty")
            return str(sum(request.data)) if len(request.data) == 1 else sum(request.data)
        self.client("app").serve("svc", add)
        self.mesh.await_settled()
        self.assertEqual(self.jetway("9p", "rdwr", "/svc/svc/json", "[40, 2]"), "42")
        self.assertEqual(self.jetway("9p", "rdwr", "/svc/svc/json", "[40]"), '"40"')
        self.assertIn("no-numbers: the list is empty", self.jetway("9p", "rdwr", "/svc/svc/json", "[]", code=1))
        for verb in "rdwr", "write":
            self.assertIn("is not JSON", self.jetway("9p", verb, "/svc/svc/json", "[40,", code=1))
        status = run_jetway("9p", "read", "/svc/route/status", "--socket", self.app.socket, socket=self.hub.socket)
        self.assertIn("machineId app", status.stdout)
