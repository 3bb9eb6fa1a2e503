"""Events and `request_all` name an absent member, also at a router that has never reached it."""

from tests.fixtures.harness import until
from tests.fixtures.meshes.issuer_mesh import IssuerMesh

from jetway.blocking import Client, JetwayError  # isort: skip


class AbsentListeners(IssuerMesh):
    def setUp(self):
        super().setUp()
        self.init()
        self.add("edge")
        self.listen("edge")
        until(lambda: self.outcomes("hub") == {"edge": "ok"}, what="the listener at edge")

    def client(self, machine):
        return self.enterContext(Client(str(self.routers[machine].socket)))

    def listen(self, machine):
        self.world.serve(self.routers[machine], "news")

    def outcomes(self, machine):
        try:
            answers = self.client(machine).request_all("news", "hello", timeout=20)
        except JetwayError:
            return None
        return {one.source.split("@")[1]: one.error.code if one.error else "ok" for one in answers}

    def lose_edge(self):
        self.routers.pop("edge").kill()
        members = self.certs("hub").parent
        until(lambda: any('"news"' in file.read_text() for file in members.rglob("*.members.json")), 30, "the roster")

    def check_edge_is_named(self, machine):
        self.listen(machine)
        until(lambda: self.outcomes(machine) == {machine: "ok", "edge": "no-route"}, 30, "an entry for edge")
        client = self.client(machine)
        client.send("news@*", "hello")
        with self.assertRaisesRegex(JetwayError, "it has missed edge"):
            client.flush(handled=True)

    def test_after_a_crash_until_the_member_is_back_without_a_listener(self):
        self.lose_edge()
        self.routers.pop("hub").kill()
        self.start("hub")
        self.check_edge_is_named("hub")
        self.start("edge")
        until(lambda: self.outcomes("hub") == {"hub": "ok"}, 30, "no entry for edge")

    def test_at_a_new_member_until_the_absent_one_is_revoked(self):
        self.lose_edge()
        self.succeeds(self.join("laptop", self.invite("laptop")))
        self.start("laptop")
        self.check_edge_is_named("laptop")
        self.succeeds(self.at_issuer("revoke", "edge"))
        until(lambda: self.outcomes("laptop") == {"laptop": "ok"}, 30, "no entry for edge")
