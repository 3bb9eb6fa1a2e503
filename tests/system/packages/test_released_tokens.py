"""The tokens, certificates and folders of 0.2.0 open at today's issuer."""

from tests.fixtures.meshes.issuer_mesh import IssuerMesh
from tests.fixtures.releases import WithRelease


class ReleasedTokens(WithRelease, IssuerMesh):
    release = "ef14ef45"

    def test_an_upgraded_issuer_keeps_tokens_and_members(self) -> None:
        with self.as_release():
            self.init()
            token = self.invite("edge-*", "--uses", 3)
            self.enter(token, "--machine", "edge-1")
        self.stop("hub", "edge-1")
        self.start("hub")
        self.start("edge-1")
        self.enter(token, "--machine", "edge-2")
        row = self.tokens()["edge-*"]
        self.assertEqual((row["uses"], row["usesLeft"]), (None, 1))
        self.fails(self.at_issuer("tokens", "--cancel", row["id"], "--lock-out"), 7, "NOT locked out: edge-1.")
        self.await_settled(30, without=["edge-2"])
        self.stop("edge-1", "edge-2")
        self.start("edge-1")
        self.await_settled(30)
        self.succeeds(self.at_issuer("roles", "edge-1", "--add", "edge"))
        self.assertEqual(self.claims("edge-1"), ["role:edge"])
