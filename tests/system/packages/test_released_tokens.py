"""The tokens, certificates and folders of 0.2.0 at today's issuer, and the reverse. See test_mixed_mesh.py."""

import contextlib
import unittest.mock

from tests.system.compat.test_mixed_mesh import WithRelease
from tests.fixtures import harness
from tests.fixtures.meshes.issuer_mesh import IssuerMesh


class ReleasedTokens(WithRelease, IssuerMesh):
    release = "ef14ef45"

    def as_release(self) -> contextlib.AbstractContextManager[object]:
        return unittest.mock.patch.object(harness, "BINARY", self.released)

    def test_an_upgraded_issuer_keeps_tokens_and_members(self) -> None:
        with self.as_release():
            self.init()
            token = self.invite("edge-*", "--uses", 3)
            self.enter(token, "--machine", "edge-1")
        self.stop("hub")
        self.start("hub")
        with self.as_release():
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

    def test_the_release_makes_no_permanent_member_with_an_ephemeral_token(self) -> None:
        self.init()
        token, plain = self.invite("gpu-*", "--ephemeral"), self.invite("one")
        with self.as_release():
            self.fails(self.join("gpu-1", token, "--machine", "gpu-1"), 6, "need Jetway 0.3.0")
            self.stop("hub")
            self._mesh.remove_wait()  # as docs/upgrading.md says for a downgrade
            self.start("hub")
        self.fails(self.join("gpu-1", token, "--machine", "gpu-1"), 1, "damaged")
        self.enter(plain)
