"""A joined mesh at whose hub the tests run `jetway tokens` and `jetway roles`."""

import json
import re
import subprocess
from typing import Any

from applied_mesh import AppliedMesh
from certificates import openssl

Done = subprocess.CompletedProcess[str]


class IssuerMesh(AppliedMesh):
    def at_issuer(self, *words: object) -> Done:
        return self.at("hub", *words, "--file", self.file("hub"))

    def fails(self, done: Done, code: int, words: str) -> None:
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.assertIn(words, done.stderr)

    def tokens(self) -> dict[str, Any]:
        return {row["name"]: row for row in json.loads(self.succeeds(self.at_issuer("tokens", "--json")))["tokens"]}

    def claims(self, machine: str) -> list[str]:
        shown = openssl("x509", "-noout", "-ext", "subjectAltName", "-in", self.certs(machine) / f"{machine}.pem")
        return re.findall(r"URI:jetway:([^,\s]+)", shown.text)

    def enter(self, token: str, *options: str) -> str:
        """Joins and starts a machine, and returns the name that it got."""
        self.succeeds(self.join("new", token, *options))
        key, = self.certs("new").glob("*.key")
        self.file("new").parent.rename(self.file(key.stem).parent)
        self.start(key.stem)
        self.is_whole(deadline=30)
        return key.stem
