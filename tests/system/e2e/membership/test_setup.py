"""The set-up commands with wrong clocks, any umask, and files as editors save them."""

import os
import pathlib
import signal
import stat
import subprocess
import time
import unittest

from tests.fixtures.certificates import jetway_certs, openssl
from tests.fixtures.harness import BINARY, SANITIZED, run_jetway, until
from tests.fixtures.meshes.joined_mesh import JoinedMesh
from tests.fixtures.programs.metrics import read_metrics
from tests.fixtures.programs.packages import MULTIARCH

FAKETIME = pathlib.Path("/usr/lib", MULTIARCH, "faketime/libfaketimeMT.so.1")
SAVED = {
    "a byte order mark and CR LF": lambda text: ("\ufeff" + text.replace("\n", "\r\n")).encode(),
    "blanks": lambda text: ("\n" + "".join(f"  {line} \t\n" for line in text.splitlines()) + "\n").encode(),
    "no final newline": lambda text: text.rstrip().encode(),
    "UTF-16": lambda text: text.encode("utf-16"),
}


@unittest.skipIf(SANITIZED, "the sanitizers allow no preloaded library")
@unittest.skipUnless(FAKETIME.exists(), "missing: libfaketime")
class Clocks(JoinedMesh):
    def clock(self, offset):
        """Sets the wrong clock. Returns the variables that give it to a program."""
        self.world.write("clock.new", f"{offset}\n").rename(self.world.folder / "clock")
        return {"LD_PRELOAD": str(FAKETIME), "FAKETIME_TIMESTAMP_FILE": str(self.world.folder / "clock"),
                "FAKETIME_NO_CACHE": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}

    def at(self, offset):
        return ["env", *(f"{name}={value}" for name, value in self.clock(offset).items())]

    def init_at(self, offset, admin=()):
        address = self.free_address()
        self.succeeds(run_jetway("init", "--address", address, "--listen", address, "--machine", "hub",
                                 "--file", self.file("hub"), inside=self.at(offset)))
        self.file("hub").write_text(self.file("hub").read_text() + f"admin: {{listen: {list(admin)}}}\n")

    def test_the_clock_was_ahead_during_init(self):
        self.init_at("+10h")
        self.start("hub")
        self.add("laptop")

    def test_doctor_warns_months_before_the_ca_ends(self):
        admin = self.free_address()
        self.init_at("+0", [admin])
        for days, is_near in (3400, False), (3500, True):
            hub = self.world.router(self.file("hub"), "hub", env={**os.environ, **self.clock(f"+{days}d")}).ready()
            until(lambda hub=hub: not hub.ask("status")["certificate"]["expired"], what="a new certificate")
            self.assertEqual("its CA expires in" in run_jetway("doctor", socket=hub.socket).stdout, is_near)
            self.assertEqual(hub.ask("status")["certificate"]["caEndsSoon"], is_near)
            metrics = read_metrics(admin)
            self.assertEqual(metrics["jetway_ca_ends_soon"], is_near)
            self.assertAlmostEqual((metrics["jetway_ca_expiry_timestamp_seconds"] - time.time()) / 86400, 3650, delta=5)
            hub.end()

    def test_the_clock_was_decades_behind_during_init(self):
        self.init_at("-40y")
        self.start("hub")
        self.add("laptop")

    def test_join_names_both_clocks_and_keeps_the_token(self):
        self.init()
        token = self.invite("laptop")
        for offset in ("-10h", "+2y"):
            done = self.join("laptop", token, inside=self.at(offset))
            self.assertEqual(done.returncode, 6, done.stdout)
            self.assertRegex(done.stderr, r"UTC at hub, and .* UTC here.*set the wrong clock")
        self.succeeds(self.join("laptop", token, inside=self.at("+10h")))

    def test_a_member_from_the_time_of_a_wrong_clock_joins_again(self):
        self.init_at("+10h")
        hub = self.world.router(self.file("hub"), "hub", env={**os.environ, **self.clock("+10h")}).ready()
        self.routers["hub"] = hub
        token = self.invite("laptop", "--expires", "1d")
        self.succeeds(self.join("laptop", token, inside=self.at("+10h")))
        self.clock("+0")
        until(lambda: "certificate renewed" in hub.text(), what="that the issuer replaces its own certificate")
        self.assertIn("jetway revoke laptop", run_jetway("invite", "laptop", "--file", self.file("hub")).stderr)
        self.succeeds(run_jetway("revoke", "laptop", "--file", self.file("hub"), socket=hub.socket))
        self.add("laptop")

    def test_invite_refuses_a_name_that_a_revocation_from_the_future_covers(self):
        hub = self.init()
        self.succeeds(self.join("laptop", self.invite("laptop")))
        self.succeeds(run_jetway("revoke", "laptop", "--file", self.file("hub"), socket=hub.socket,
                                 inside=self.at("+10h")))
        done = run_jetway("invite", "laptop", "--file", self.file("hub"))
        self.assertEqual((done.returncode, done.stdout), (6, ""))
        self.assertIn("choose another name", done.stderr)

    def test_a_ca_that_is_not_valid_yet_needs_init_again(self):
        self.init_at("+0")
        subprocess.run([*self.at("+10h"), "openssl", "req", "-x509", "-key", "ca.key", "-subj", "/CN=Jetway CA early",
                        "-out", "ca.pem"], cwd=self.certs("hub"), check=True)
        for command in (["invite", "laptop", "--file", self.file("hub")],
                        ["certs", self.file("hub"), "--out", self.certs("hub")]):
            done = run_jetway(*command)
            self.assertEqual(done.returncode, 6, done.stdout)
            self.assertIn("run `jetway init`", done.stderr)

    def test_certs_replaces_a_certificate_that_is_not_valid_yet(self):
        file, folder = self.world.write("d.yml", "machines: {a: {}}\n"), self.world.folder / "certs"
        self.succeeds(run_jetway("certs", file, "--out", folder, inside=self.at("+10h")))
        self.assertIn("is not valid before", jetway_certs(file, folder))
        openssl("verify", "-CAfile", "ca.pem", "a.pem", folder=folder)


class Results(JoinedMesh):
    def test_invite_warns_while_the_issuer_is_off(self):
        self.init()
        self.assertNotIn("warning", run_jetway("invite", "one", "--file", self.file("hub")).stderr)
        self.stop("hub")
        done = run_jetway("invite", "one", "--file", self.file("hub"))
        self.assertIn(f"start it with `jetway run {self.file('hub')}`", done.stderr)
        self.start("hub")
        self.succeeds(self.join("one", done.stdout))

    def test_revoke_fails_if_the_link_stays(self):
        address = self.free_address()
        file = self.world.write("plain.yml", f"""\
admin: {{listen: []}}
security: {{certificates: certs, network: tcp}}
access: {{vault: {{}}}}
machines:
  a: {{listen: "{address}"}}
  b: {{listen: [], terminals: [{{name: to-a, type: network, address: "{address}"}}]}}
""")
        jetway_certs(file, self.world.folder / "certs")
        self.routers.update({name: self.world.router(file, name).ready() for name in "ab"})
        self.await_settled()
        done = run_jetway("revoke", "b", "--certs", self.world.folder / "certs", "--timeout", "1s",
                          socket=self.routers["a"].socket)
        self.assertEqual((done.returncode, done.stdout), (1, ""), done.stderr)
        self.assertIn("network: tls", done.stderr)

    def test_certs_mends_a_wrong_key_and_keeps_the_right_of_its_group(self):
        file, folder = self.world.write("d.yml", "machines: {a: {}, b: {}}\n"), self.world.folder / "certs"
        jetway_certs(file, folder)
        (folder / "a.key").write_text((folder / "b.key").read_text())
        (folder / "a.key").chmod(0o644)
        self.assertIn("the old key doesn't belong", jetway_certs(file, folder))
        self.assertEqual(stat.S_IMODE((folder / "a.key").stat().st_mode), 0o640)


class Files(JoinedMesh):
    def modes_with(self, umask):
        """Sets up a mesh in a folder of its own. Returns the modes of everything in it."""
        top = self.world.folder / f"{umask:03o}"
        file, socket, address = top / "hub/d.yml", top / "run/hub.sock", self.free_address()
        names = self.world.write("names.yml", 'machines: {a: {names: {listen: ["127.0.0.1:8600"]}}}\n')
        (top / "system/run/systemd/resolve").mkdir(parents=True)
        before = os.umask(umask)
        try:
            self.succeeds(run_jetway("init", "--address", address, "--listen", address, "--machine", "hub",
                                     "--file", file))
            file.write_text(file.read_text() + "admin: {listen: []}\n")
            router = self.world.process(top.name, BINARY, "run", file, "--socket", socket)
            until(lambda: run_jetway("status", socket=socket).returncode == 0)
            token = self.succeeds(run_jetway("invite", "one", "--file", file))
            self.succeeds(self.join(f"{top.name}/one", token))
            self.succeeds(run_jetway("revoke", "one", "--file", file, socket=socket))
            self.succeeds(run_jetway("register", "db", "tcp://127.0.0.1:1", socket=socket))
            jetway_certs(names, top / "new/certs")
            self.succeeds(run_jetway("names", names, "--machine", "a", "--root", top / "system", "--apply"))
        finally:
            os.umask(before)
        self.assertIsNone(router.end())
        return {str(path.relative_to(top)).partition("invitations/")[0]: oct(stat.S_IMODE(path.stat().st_mode))
                for path in top.rglob("*")}

    def test_no_mode_depends_on_the_umask(self):
        usual = self.modes_with(0o022)
        folders = ("hub", "hub/state/certs", "run", "system/etc/systemd/resolved.conf.d")
        self.assertEqual([usual[path] for path in folders], ["0o755", "0o700", "0o755", "0o755"])
        for umask in (0o077, 0o027, 0o000):
            self.assertEqual(self.modes_with(umask), usual, f"{umask:03o}")

    def test_tokens_certificates_and_keys_as_editors_save_them(self):
        hub = self.init()
        token = self.invite("edge-*", "--uses", len(SAVED))
        invitation, = (self.certs("hub") / "invitations").iterdir()
        texts = {path: path.read_text() for path in (invitation, *self.certs("hub").glob("*.*"))}
        del texts[self.certs("hub") / "ca.pem"]  # the token has its hash
        for number, (how, save) in enumerate(SAVED.items()):
            with self.subTest(how):
                for path, text in texts.items():
                    path.write_bytes(save(text))
                (self.world.folder / "token").write_bytes(save(f"sudo jetway join {token}\n"))
                name = f"edge-{number}"
                self.succeeds(self.join(name, "--token-file", self.world.folder / "token", "--machine", name))
                for path in self.certs(name).iterdir():
                    path.write_bytes(save(path.read_text()))
                self.start(name)
                self.await_settled()
        ca = self.certs("hub") / "ca.pem"
        ca.write_bytes(SAVED["a byte order mark and CR LF"](ca.read_text()))
        hub.signal(signal.SIGHUP)
        self.succeeds(self.join("last", token, "--machine", "edge-last"))

    def test_a_ca_that_is_appended_counts(self):
        self.init()
        self.succeeds(self.join("one", self.invite("one")))
        jetway_certs(self.file("hub"), self.world.folder / "other")
        ca = self.certs("one") / "ca.pem"
        other, ours = (self.world.folder / "other/ca.pem").read_text(), ca.read_text()
        for text in (other.rstrip() + ours, other + "\ufeff" + ours):
            ca.write_text(text, encoding="utf-8")
            self.start("one")
            self.await_settled()
            self.stop("one")

    def test_the_token_of_a_terminal_as_editors_save_it(self):
        address = self.free_address()
        file = self.world.write("token.yml", f"""\
admin: {{listen: []}}
machines:
  a: {{terminals: [{{name: apps, type: local, address: "tcp://{address}", token_file: saved}}]}}
""")
        clean, saved = self.world.write("clean", "open sesame\n"), self.world.folder / "saved"
        saved.touch(0o600)
        for how, save in SAVED.items():
            with self.subTest(how):
                saved.write_bytes(save("open sesame\n"))
                router = self.world.router(file, "a").ready()
                for token in (clean, saved):
                    self.succeeds(run_jetway("status", "--socket", f"tcp://{address}", "--token-file", token))
                self.assertIsNone(router.end())


if __name__ == "__main__":
    unittest.main()
