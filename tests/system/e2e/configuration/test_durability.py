"""What a command has confirmed is on the disk, a command that was cut off can be run again, and commands that run
at once take turns: docs/mesh.md."""

import concurrent.futures
import fcntl
import functools
import itertools
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import unittest
from collections.abc import Callable, Iterable

from tests.fixtures.certificates import openssl
from tests.fixtures.harness import run_jetway, until
from tests.fixtures.meshes.access_mesh import logged
from tests.fixtures.meshes.applied_mesh import AppliedMesh

Done = subprocess.CompletedProcess[str]
needs_strace = unittest.skipUnless(
    shutil.which("strace") and subprocess.run(["strace", "true"], capture_output=True, check=False).returncode == 0,
    "missing: strace, or the right to use it")
STRACE = ["strace", "-E", "LSAN_OPTIONS=detect_leaks=0"]  # the leak check can't run under a tracer


def rule(number: int) -> str:
    return f"access: {{db{number}: {{call: [hub]}}}}\n"


class StateMesh(AppliedMesh):
    def init_at(self, folder: str, address: str, inside: Iterable[str] = ()) -> Done:
        return run_jetway("init", "--address", address, "--listen", address, "--machine", "hub",
                          "--file", self.file(folder), inside=inside)

    def at_issuer(self, *words: object, inside: Iterable[str] = ()) -> Done:
        return self.at("hub", *words, "--file", self.file("hub"), inside=inside)

    def certs_at(self, folder: str, inside: Iterable[str] = ()) -> Done:
        return run_jetway("certs", self.world.folder / "one.yml", "--out", self.certs(folder), inside=inside)

    def setUp(self) -> None:
        super().setUp()
        server = self.world.stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.server = f"tcp://127.0.0.1:{server.getsockname()[1]}"
        self.world.write("one.yml", "machines: {one: {}}\n")

    def has_identity(self, folder: str, machine: str) -> None:
        certs = self.certs(folder)
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(certs / f"{machine}.pem", certs / f"{machine}.key")
        openssl("verify", "-no-CApath", "-no-CAstore", "-CAfile", "ca.pem", f"{machine}.pem", folder=certs)
        self.assertEqual({path.suffix for path in certs.iterdir()}, {".pem", ".key"})


class Confirmed(StateMesh):
    def post(self, request: str) -> bytes:
        with socket.socket(socket.AF_UNIX) as admin:
            admin.connect(str(self.world.folder / "admin"))
            admin.sendall(f"POST /api/v1/{request} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode())
            return admin.recv(65536, socket.MSG_WAITALL)

    @needs_strace
    def test_commands_sync_each_file_and_then_its_folder(self) -> None:
        self.init()
        log = self.world.folder / "calls"
        traced = [*STRACE, "-Ayzo", str(log), "-e", "trace=/^(fsync|rename|mkdir)"]
        self.succeeds(self.init_at("other", self.free_address(), traced))
        self.succeeds(self.certs_at("own", traced))
        self.succeeds(self.join("one", self.succeeds(self.at_issuer("invite", "one", inside=traced)), inside=traced))
        self.succeeds(self.at_issuer("revoke", "one", inside=traced))
        self.succeeds(self.at_issuer("apply", self.world.write("mesh.yml", rule(1)), inside=traced))
        calls = log.read_text().splitlines()
        self.assertGreater(len(calls), 50)
        for number, call in enumerate(calls):
            if paths := [os.path.realpath(path) for path in re.findall('"(.*?)"', call)]:
                self.assertIn(f"<{os.path.dirname(paths[-1])}>)", calls[number + 1])
                if paths[0].endswith(".new"):
                    self.assertIn(f"<{paths[0]}>)", calls[number - 1])

    def test_a_change_is_confirmed_only_when_it_is_stored(self) -> None:
        self.succeeds(self.init_at("hub", self.free_address()))
        admin = f"admin: {{listen: ['unix://{self.world.folder}/admin']}}\n"
        self.file("hub").write_text(self.file("hub").read_text() + admin)
        hub = self.start("hub")
        stored = self.copy("hub").with_name("hub.decisions.json")
        obstacle = stored.with_suffix(".json.new")
        for words, text in ((["register", "db", self.server], '"db"'), (["policy", "db", "random"], "random"),
                            (["drain", "db", "--quiet", "10ms"], "true")):
            before = stored.read_text() if stored.exists() else ""
            obstacle.mkdir()
            for _ in range(2):
                self.assertIn("a restart would lose it", self.at("hub", *words).stderr)
            hub.ask("register", service="leased", address=self.server, lease="1h")
            obstacle.rmdir()
            self.succeeds(self.at("hub", *words))
            self.assertGreater(stored.read_text().count(text), before.count(text))
        self.assertEqual(hub.ask("status")["limitsReached"]["state"], 6)
        obstacle.mkdir()
        ctl = ["9p", "write", "/svc/route/ctl", "policy db fastest"]
        self.assertNotEqual(self.at("hub", *ctl).returncode, 0)
        self.assertIn(b"not-stored", self.post("undrain?service=db"))
        obstacle.rmdir()
        self.succeeds(self.at("hub", *ctl))
        self.assertIn("fastest", stored.read_text())
        self.assertIn(b" 200 ", self.post(f"deregister?service=db&address={self.server}"))
        self.assertEqual(json.loads(stored.read_text())["instances"], [])
        stored.with_name("hub.revocations.json.new").mkdir()
        self.assertIn("a restart would lose it", self.at_issuer("revoke", "gone", "--force").stderr)

    def test_the_router_goes_on_while_answers_wait_for_the_disk(self) -> None:
        hub = self.init()
        stored = self.copy("hub").with_name("hub.decisions.json")
        with concurrent.futures.ThreadPoolExecutor(4) as pool, stored.with_suffix(".json.new").open("w") as slow:
            fcntl.flock(slow, fcntl.LOCK_EX)
            commands = [pool.submit(self.at, "hub", "register", name, self.server) for name in "abcd"]
            until(lambda: len(hub.ask("services")["services"]) == 4)
            self.assertFalse(any(command.done() for command in commands))
        for command in commands:
            self.succeeds(command.result())
        self.assertEqual(len(json.loads(stored.read_text())["instances"]), 4)

    def test_a_damaged_handover_file_is_logged(self) -> None:
        self.init()
        self.stop("hub")
        handover, = self.world.folder.rglob("handover")
        handover.write_bytes(handover.read_bytes()[:-1])
        hub = self.start("hub")
        until(lambda: logged(hub, "can't take the clients over"))


class CutOff(StateMesh):
    def each_cut(self, run: Callable[[str, list[str]], Done]) -> Iterable[str]:
        """Kills a command at each of its syncs in turn, and runs it again. Yields a new name each time."""
        for number in itertools.count(1):
            name = f"cut-{number}"
            done = run(name, [*STRACE, "-e", "trace=fsync", "-e", f"inject=fsync:signal=KILL:when={number}"])
            if done.returncode != -signal.SIGKILL:
                self.succeeds(done)
                self.assertGreater(number, 4)
                return
            self.succeeds(run(name, []))
            yield name

    @needs_strace
    def test_init(self) -> None:
        address = self.free_address()
        for name in self.each_cut(lambda name, inside: self.init_at(name, address, inside)):
            self.has_identity(name, "hub")

    @needs_strace
    def test_certs(self) -> None:
        for name in self.each_cut(self.certs_at):
            self.has_identity(name, "one")

    @needs_strace
    def test_join_with_a_token_for_one_use(self) -> None:
        self.init()
        token_for = functools.cache(self.invite)
        for name in self.each_cut(lambda name, inside: self.join(name, token_for(name), inside=inside)):
            self.has_identity(name, name)
        self.assertIn("has been used", self.join("twin", token_for("cut-1")).stderr)

    @needs_strace
    def test_a_rollback_is_not_undone(self) -> None:
        self.init()
        self.succeeds(self.apply(rule(1)))
        self.succeeds(self.apply(rule(2)))
        cuts = self.each_cut(lambda _, inside: self.at_issuer("apply", "--rollback", "--yes", inside=inside))
        for serial, _ in enumerate(cuts, 3):
            self.assertEqual(self.state("hub")["serial"], serial)

    def test_a_join_whose_certificate_the_issuer_could_not_store(self) -> None:
        self.init()
        token = self.invite("one")
        obstacle = self.certs("hub") / "one.pem.new"
        obstacle.mkdir()
        self.assertIn("can't make", self.join("one", token).stderr)
        obstacle.rmdir()
        self.stop("hub")
        self.assertIn("can't join", self.join("one", token).stderr)
        self.start("hub")
        self.assertIn("has been used", self.join("twin", token).stderr)
        self.succeeds(self.join("one", token))

    def test_an_unfinished_join_gets_no_second_name_and_ends_with_a_revocation(self) -> None:
        self.init()
        token = self.invite("*")
        obstacle = self.certs("one") / "ca.pem.new"
        obstacle.mkdir(parents=True)
        self.assertIn("can't make", self.join("one", token, "--machine", "one").stderr)
        obstacle.rmdir()
        self.assertIn("has begun to join as one", self.join("one", token, "--machine", "two").stderr)
        self.succeeds(self.at_issuer("revoke", "one"))
        self.assertIn("was revoked", self.join("one", token, "--machine", "one").stderr)
        self.add("one")


class AtOnce(StateMesh):
    @staticmethod
    def at_once(count: int, run: Callable[[int], Done]) -> list[Done]:
        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            return list(pool.map(run, range(count)))

    def test_no_revocation_is_lost(self) -> None:
        self.init()
        for done in self.at_once(8, lambda number: self.at_issuer("revoke", f"w-{number}", "--force")):
            self.succeeds(done)
        self.assertEqual(len(json.loads((self.certs("hub") / "revocations.json").read_text())["revocations"]), 8)

    def test_each_apply_has_its_own_serial_and_ten_versions_are_kept(self) -> None:
        self.init()
        for done in self.at_once(12, lambda n: self.at_issuer("apply", self.world.write(f"{n}.yml", rule(n)), "--yes")):
            self.succeeds(done)
        self.assertEqual(self.state("hub")["serial"], 12)
        self.assertEqual(len(list((self.certs("hub") / "mesh-versions").iterdir())), 10)
        self.succeeds(self.at_issuer("apply", "--rollback", "--yes"))

    def test_a_folder_gets_one_ca(self) -> None:
        addresses = [self.free_address() for _ in range(4)]
        runs = self.at_once(4, lambda number: self.init_at("hub", addresses[number]))
        self.assertEqual(sorted(done.returncode for done in runs), [0, 1, 1, 1])
        self.has_identity("hub", "hub")
        said = "".join(map(self.succeeds, self.at_once(4, lambda _: self.certs_at("own"))))
        self.assertEqual(said.count("made "), 2)
        self.has_identity("own", "one")


if __name__ == "__main__":
    unittest.main()
