"""Tokens with roles and for ephemeral members, `jetway tokens` and `jetway roles`: docs/joining.md."""

import concurrent.futures
import json
import re
import shlex
import shutil
import unittest

from tests.fixtures.harness import ROOT, run_jetway, until
from tests.fixtures.meshes.issuer_mesh import IssuerMesh


class Tokens(IssuerMesh):
    def test_joins_at_once_take_one_use_each_and_leave_no_file(self) -> None:
        self.init()
        token = self.invite("gpu-*", "--ephemeral", "--role", "gpu", "--role", "eu", "--uses", 6)
        before = set(self.certs("hub").rglob("*"))
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            runs = list(pool.map(lambda number: self.join(f"w{number}", token), range(8)))
        self.assertEqual(sorted(done.returncode for done in runs), [0] * 6 + [6] * 2)
        self.assertEqual(len({path.name for path in self.world.folder.rglob("gpu-*.pem")}), 6)
        self.assertEqual(set(self.certs("hub").rglob("*")), before)
        self.assertRegex(self.at_issuer("tokens").stdout, r"\n\w{12} +gpu-\* +eu, gpu +yes +0 of 6 .* used\n")

    def test_bad_input(self) -> None:
        self.init()
        for words, code, why in (
            ("invite one --ephemeral", 2, "need a pattern"),
            ("invite a-* --ephemeral --host a.example", 2, "no host names"),
            ("invite one --role GPU", 2, "is no role"),
            ("invite one" + "".join(f" --role r{number}" for number in range(17)), 2, "at most 16"),
            ("tokens --cancel ../ca.key", 2, "expected a token"),
            ("tokens --cancel abcdef", 1, "no token has"),
            ("tokens --lock-out", 2, "--cancel"),
            ("roles nobody", 1, "no certificate of nobody"),
            ("roles hub --remove typo", 1, "has no role typo"),
            ("roles hub --add a --remove a", 2, "both"),
        ):
            self.fails(self.at_issuer(*words.split()), code, why)
        self.assertEqual(self.tokens(), {})

    def test_a_pattern_spares_an_invited_name_and_commands_warn_of_names_in_rules(self) -> None:
        self.init()
        self.file("hub").write_text(self.file("hub").read_text() + "access: {own: {offer: [ci-own]}}\n")
        token, own = self.invite("ci-*"), self.invite("ci-deploy")
        self.assertIn("rules name ci-deploy, and", self.apply("access: {db: {call: [ci-deploy, 'ci-*']}}").stderr)
        self.assertIn("rules name ci-deploy, ci-own, and", self.at_issuer("invite", "ci-*").stderr)
        self.assertNotIn("rules name", self.at_issuer("invite", "ci-*", "--ephemeral").stderr)
        self.fails(self.join("job", token, "--machine", "ci-Deploy"), 6, "an invitation of its own")
        self.succeeds(self.at_issuer("tokens", "--cancel", own))
        self.succeeds(self.join("job", token, "--machine", "ci-deploy"))

    def test_machines_are_locked_out_after_their_token_was_cancelled_or_removed(self) -> None:
        self.init()
        token = self.invite("gpu-*", "--ephemeral", "--uses", 9)
        worker = self.enter(token)
        self.add("one", "other")
        ids = {name: row["id"][:12] for name, row in self.tokens().items()}
        self.succeeds(self.at_issuer("tokens", "--cancel", ids["gpu-*"]))
        self.fails(self.join("late", token), 6, "was cancelled")
        self.await_settled()
        self.assertIn("its ephemeral", self.succeeds(self.at_issuer("tokens", "--cancel", ids["gpu-*"], "--lock-out")))
        shutil.rmtree(self.certs("hub") / "invitations")
        self.assertIn("one is revoked", self.succeeds(self.at_issuer("tokens", "--cancel", ids["one"], "--lock-out")))
        self.await_settled(30, without=[worker, "one"])
        self.reload("hub")
        until(lambda: {path.stem for path in self.certs("hub").glob("*.pem")} == {"ca", "hub", "other"})

    def test_the_first_example_of_the_manual_lets_a_laptop_only_call(self) -> None:
        self.init()
        self.add("store")
        self.serve("store", "db")
        example = re.findall(r"jetway invite ([^#\n]*)", (ROOT / "docs/joining.md").read_text())[0]
        self.assertIn(f"Examples:\n  sudo jetway invite {example.strip()}\n", self.at("hub", "invite", "--help").stdout)
        laptop = self.enter(self.invite(*shlex.split(example)))
        until(lambda: self.at(laptop, "request", "db", "hello").stdout == "hello\n", 20, "an answer from db")
        self.succeeds(self.at(laptop, "members"))
        self.fails(self.at(laptop, "register", "db", "tcp://127.0.0.1:1"), 6, "may not offer")
        self.fails(self.at(laptop, "policy", "db", "random"), 6, "may not set the policy")

    def test_a_restored_issuer_gives_no_name_of_a_member_away(self) -> None:
        self.init()
        token, leaked = self.invite("*", "--uses", 9), self.invite("gpu-*", "--ephemeral", "--uses", 9)
        self.add("early")
        self.stop("hub")
        state, backup = self.certs("hub").parent, self.world.folder / "backup"
        shutil.copytree(state, backup)
        self.start("hub")
        self.succeeds(self.at_issuer("tokens", "--cancel", leaked, "--lock-out"))
        self.add("late", "off")
        self.stop("off")
        self.await_settled()
        self.stop("hub")
        shutil.rmtree(state)
        backup.rename(state)
        self.start("hub")
        self.await_settled(30)
        until(lambda: "off" in self.at("hub", "members").stdout)
        until(lambda: self.tokens()["gpu-*"]["state"] == "cancelled")
        self.fails(self.join("thief", leaked), 6, "cancelled")
        for name in "LATE", "off":
            self.fails(self.join("thief", token, "--machine", name), 6, "the mesh has a machine")
        named = self.invite("off")
        self.fails(self.join("successor", named), 6, "revoke off --force")
        self.succeeds(self.at_issuer("revoke", "off", "--force"))
        self.succeeds(self.join("successor", named))

    def test_the_members_of_a_former_ca_join_a_mesh_that_starts_again(self) -> None:
        self.init()
        self.add("one")
        self.stop("one", "hub")
        shutil.rmtree(self.certs("hub"))
        self.file("hub").unlink()
        self.init()
        self.succeeds(self.join("again", self.invite("one")))


class Roles(IssuerMesh):
    def test_roles_change_while_the_machine_runs_and_while_it_is_off(self) -> None:
        self.init()
        self.enter(self.invite("one", "--role", "guest"))
        token = "token:" + self.tokens()["one"]["id"]
        self.serve("hub", "db")
        self.succeeds(self.apply("access: {db: {call: ['role:admin']}}"))
        self.assertEqual(self.succeeds(self.at_issuer("roles", "one", "--add", "admin")),
                         "one has these roles: admin, guest\n")
        self.assertEqual(self.call("one", "db"), "hello")
        for _ in range(2):
            self.succeeds(self.at_issuer("roles", "ONE", "--remove", "admin"))
        with self.refuses("forbidden"):
            self.call("one", "db")
        self.stop("one")
        self.await_settled()
        self.fails(self.at_issuer("roles", "one", "--add", "admin", "--remove", "guest"), 0, "unreachable")
        self.start("one")
        until(lambda: self.claims("one") == ["role:admin", token], 30, every=0.2)
        self.fails(run_jetway("tokens", "--file", self.file("one")), 6, "only hub has the CA")

    def test_the_issuer_gives_itself_a_role(self) -> None:
        self.init()
        self.succeeds(self.at_issuer("roles", "hub", "--add", "ops"))
        self.assertEqual(json.loads(self.at_issuer("roles", "hub", "--json").stdout)["roles"], ["ops"])

    def test_an_ephemeral_member_only_loses_roles(self) -> None:
        self.init()
        worker = self.enter(self.invite("gpu-*", "--ephemeral", "--role", "a", "--role", "b"))
        self.fails(self.at_issuer("roles", worker, "--add", "c"), 6, "can only lose roles")
        self.assertIn("roles: b\n", self.succeeds(self.at_issuer("roles", worker, "--remove", "a")))
        until(lambda: self.claims(worker)[:2] == ["role:b", "ephemeral"], 30, every=0.2)
        self.assertEqual(list(self.certs("hub").glob("gpu-*")), [])


if __name__ == "__main__":
    unittest.main()
