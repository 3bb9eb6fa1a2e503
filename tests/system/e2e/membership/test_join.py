"""`jetway init`, `invite` and `join`, and the renewal of certificates: docs/joining.md."""

import json
import os
import shutil
import signal
import socket
import ssl
import stat
import threading
import time
import unittest

import msgpack
from tests.fixtures.certificates import openssl
from tests.fixtures.harness import ROOT, ask_json, run_jetway, time_limit, until
from tests.fixtures.meshes.access_mesh import logged
from tests.fixtures.meshes.joined_mesh import JoinedMesh
from tests.fixtures.peers.plain import frame

ENROLL = 17


class Joining(JoinedMesh):
    def fails(self, done, code, words, folder=None):
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertIn(words, done.stderr)
        if folder is not None:
            self.assertFalse((self.world.folder / folder).exists())

    def test_an_issuer_that_cannot_store_a_certificate_is_named(self):
        self.init()
        token = self.invite("laptop")
        (self.certs("hub") / "laptop.pem").mkdir()
        done = self.join("laptop", token)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("It must be able to write to its folder of certificates", done.stderr)

    def test_three_commands_make_an_encrypted_mesh(self):
        hub = self.init()
        laptop, = self.add("laptop")
        self.assertEqual(laptop.client().request("echo@hub", "hi").data, "hi")
        self.assertFalse(laptop.ask("status")["insecure"])
        self.assertEqual({path.name: stat.S_IMODE(path.stat().st_mode) for path in self.certs("laptop").iterdir()},
                         {"ca.pem": 0o644, "laptop.pem": 0o644, "laptop.key": 0o600})
        self.assertFalse((self.certs("hub") / "laptop.key").exists())
        openssl("verify", "-x509_strict", "-CAfile", "ca.pem", "laptop.pem", folder=self.certs("laptop"))
        self.succeeds(run_jetway("check", self.file("laptop")))
        self.succeeds(run_jetway("doctor", socket=laptop.socket))
        self.assertRegex(run_jetway("members", socket=laptop.socket).stdout,
                         r"hub +up +\S+ +in 36\d d.*issuer\nlaptop +up")
        self.stop("laptop")
        until(
            lambda: (
                [(row["state"], row["expiresUnixMs"] > 0) for row in ask_json("members", socket=hub.socket)["members"]]
                == [("up", True), ("unreachable", True)]
            )
        )

    def test_a_token_from_a_file_or_standard_input_for_a_fleet(self):
        self.init()
        token = self.invite("edge-*", "--uses", 2)
        saved = self.world.write("token", f"sudo jetway join {token}\r\n")
        self.fails(self.join("db", token, "--machine", "db"), 6, "the token is for `edge-*`", "db")
        self.succeeds(self.join("edge-1", "--token-file", saved, "--machine", "edge-1"))
        self.fails(self.join("twin", token, "--machine", "edge-1"), 6, "the mesh has a machine edge-1", "twin")
        self.succeeds(self.join("edge-2", "-", "--machine", "edge-2", stdin=token))
        self.fails(self.join("edge-3", token, "--machine", "edge-3"), 6, "has been used", "edge-3")

    def test_a_token_gives_no_name_that_is_taken(self):
        self.init()
        token = self.invite("*", "--uses", 9)
        for name in ("hub", "HUB"):
            self.fails(self.join("thief", token, "--machine", name), 6, "the mesh has a machine hub", "thief")
        self.fails(self.join("thief", token, "--machine", "ca"), 2, "can't be named", "thief")
        self.fails(run_jetway("invite", "hub", "--file", self.file("hub")), 6, "the mesh has a machine hub")

    def test_wrong_and_expired_tokens_change_nothing_and_are_throttled(self):
        hub = self.init()
        unknown = self.invite("one")
        shutil.rmtree(self.certs("hub") / "invitations")
        expired = self.invite("one")
        file, = (self.certs("hub") / "invitations").iterdir()
        file.write_text(json.dumps({**json.loads(file.read_text()), "expires": int(time.time())}))
        good = self.invite("one")
        self.fails(self.join("one", good[:-4]), 2, "cut short", "one")
        self.fails(self.join("one", "hello"), 2, "not a token", "one")
        self.fails(self.join("one", expired), 6, "has expired", "one")
        for _ in range(10):
            self.fails(self.join("one", unknown), 6, "doesn't know this token", "one")
        self.fails(self.join("one", unknown), 1, "too many attempts", "one")
        self.assertEqual(hub.ask("status")["limitsReached"]["joins"], 12)
        self.succeeds(self.join("one", good))

    def test_the_secret_goes_only_to_the_issuer(self):
        self.init()
        self.succeeds(self.join("member", self.invite("member")))
        self.succeeds(
            run_jetway(
                "init",
                "--address",
                "a.example:1",
                "--listen",
                self.free_address(),
                "--machine",
                "hub",
                "--file",
                self.file("other"),
            )
        )
        real_ca = (self.certs("hub") / "ca.pem").read_text()
        for folder, name, ca in (("member", "member", real_ca), ("other", "hub", real_ca),
                                 ("other", "hub", (self.certs("other") / "ca.pem").read_text())):
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(self.certs(folder) / f"{name}.pem", self.certs(folder) / f"{name}.key")
            heard = []
            with socket.create_server(("127.0.0.1", 0)) as listener:
                def pose(listener=listener, tls=tls, ca=ca, heard=heard):
                    with tls.wrap_socket(listener.accept()[0], server_side=True) as connection:
                        heard.append(connection.recv(9999))
                        connection.sendall(frame(ENROLL, msgpack.packb({"ca": ca})))
                        heard.append(connection.recv(9999))
                posing = self.world.in_background(pose)
                token = self.invite("one", "--address", "127.0.0.1:%d" % listener.getsockname()[1])
                self.fails(self.join("one", token), 6, "the secret was not sent", "one")
                posing.join()
            self.assertEqual([msgpack.unpackb(one[8:])["secret"] for one in heard if one], [""])

    def test_only_the_packaged_file_is_replaced_and_the_token_stays_good(self):
        self.init()
        token = self.invite("laptop")
        self.file("laptop").parent.mkdir()
        own = (ROOT / "deploy/install/deployment.yml").read_text() + "# mine\n"
        self.file("laptop").write_text(own)
        self.fails(self.join("laptop", token), 1, "stays as it is", "laptop/state")
        self.fails(run_jetway("init", "--address", "a.example:1", "--file", self.file("laptop")), 1, "stays as it is")
        self.assertEqual(self.file("laptop").read_text(), own)
        shutil.copy(ROOT / "deploy/install/deployment.yml", self.file("laptop"))
        self.fails(
            run_jetway("join", token, "--file", self.file("laptop"), "--listen", self.hub_address), 1, "--listen"
        )
        self.succeeds(self.join("laptop", token))

    def test_a_place_to_listen_keeps_the_scheme_of_the_address(self):
        place = self.free_address()
        self.succeeds(run_jetway("init", "--address", f"wss://{place}/mesh", "--listen", place, "--machine", "hub",
                                 "--file", self.file("hub")))
        self.start("hub")
        self.fails(run_jetway("invite", "laptop", "--file", self.file("hub"), "--expires", "0s"), 2, "above 0")
        self.add("laptop")

    def test_nobody_links_without_a_certificate_at_the_issuer(self):
        hub = self.init()
        tls = ssl.create_default_context(cafile=self.certs("hub") / "ca.pem")
        host, port = self.hub_address.split(":")
        hello = {"protocol": [1], "role": "router", "machineId": "guest", "incarnation": 1, "release": "0.7.0"}
        for sent, words in ((frame(1, msgpack.packb(hello)), b"no certificate"),
                            (frame(ENROLL, msgpack.packb({"request": "renew"})), b"unexpected request")):
            with tls.wrap_socket(socket.create_connection((host, int(port)), 5), server_hostname="hub") as connection:
                connection.sendall(sent)
                self.assertIn(words, connection.recv(9999))
        self.assertEqual(self.reached_by(hub), {"hub"})

    @unittest.skipUnless(os.geteuid() == 0, "only root writes files for another user")
    def test_root_writes_as_the_owner_of_the_state_folder(self):
        self.world.folder.chmod(0o755)
        self.certs("hub").parent.mkdir(parents=True)
        os.chown(self.certs("hub").parent, 4321, 4321)
        self.init()
        self.invite("laptop")
        self.assertEqual({path.stat().st_uid for path in self.certs("hub").parent.rglob("*")}, {4321})
        self.assertEqual(self.file("hub").stat().st_uid, 0)


class Renewal(JoinedMesh):
    @time_limit(120)
    def test_three_renewals_under_load(self):
        self.init("--lifetime", "6s")
        self.file("hub").write_text(self.file("hub").read_text() + "access: {vault: {}}\n")
        self.routers["hub"].signal(signal.SIGHUP)
        for name in ("one", "two"):
            self.succeeds(self.join(name, self.invite(name)))
            self.file(name).write_text(self.file(name).read_text() + "access: {vault: {}}\n")
            self.start(name)
        self.await_settled()
        self.world.serve(self.routers["two"], "open", "vault")
        until(lambda: self.routers["one"].ask("lookup", service="vault")["instances"])
        client, done, answers = self.routers["one"].client(), threading.Event(), []

        def load():
            while not done.is_set():
                answers.append(None)
                answers[-1] = client.request(("open", "vault")[len(answers) % 2], 1).data
        loading = self.world.in_background(load)
        first = self.routers["one"].ask("status")["certificate"]["expiresUnixMs"]
        until(
            lambda: (
                all(len(logged(router, "certificate renewed")) >= 3 for router in self.routers.values())
                and (now := self.routers["one"].ask("status")["certificate"])["expiresUnixMs"] - now["expiresInMs"]
                > first + 1000
            ),
            40,
            "three renewals, and the end of the first certificate",
            every=0.1,
        )
        done.set()
        loading.join()
        self.assertEqual(set(answers), {1})
        self.stop("one")
        self.start("one")
        self.await_settled()

    @time_limit(120)
    def test_without_the_issuer_the_mesh_works_and_doctor_warns_and_an_expired_machine_joins_again(self):
        self.init("--lifetime", "5s")
        one, two = self.add("one", "two")
        until(
            lambda: "two" in [row["machineId"] for row in one.ask("neighbours")["neighbours"] if row["state"] == "up"]
        )
        self.stop("hub")
        until(lambda: "hub has not renewed it" in run_jetway("doctor", socket=one.socket).stdout, every=0.1)
        until(lambda: "has expired" in run_jetway("doctor", "one", socket=one.socket).stdout, every=0.1)
        self.assertEqual(one.client().request("echo@two", 1).data, 1)
        self.stop("one", "two")
        self.start("hub")
        until(lambda: logged(self.routers["hub"], "certificate renewed"))
        before = self.file("one").read_text()
        token = until(lambda: run_jetway("invite", "one", "--file", self.file("hub")).stdout.split(), every=0.1)[-1]
        self.assertIn("Kept", self.succeeds(self.join("one", token)))
        self.assertEqual(self.file("one").read_text(), before)
        self.start("one")
        self.await_settled()

    def test_the_ca_is_replaced_as_the_manual_says(self):
        self.init()
        self.add("one", "off")
        self.stop("off")
        new = self.world.folder / "new-ca"
        self.assertEqual(run_jetway("certs", self.file("hub"), "--out", new).stderr, "")

        def reload_all():
            for router in self.routers.values():
                before = router.ask("statistics")["configuration"]["loaded"]
                router.signal(signal.SIGHUP)
                until(lambda: router.ask("statistics")["configuration"]["loaded"] > before)  # noqa: B023

        def of_former_ca():
            members = ask_json("members", socket=self.routers["one"].socket)["members"]
            return {row["machineId"] for row in members if row["formerCa"]}
        for name in self.routers:
            self.file(name).write_text(self.file(name).read_text() + "access: {vault: {}}\n")
            with open(self.certs(name) / "ca.pem", "a", encoding="ascii") as cas:
                cas.write((new / "ca.pem").read_text())
        reload_all()
        self.world.serve(self.routers["hub"], "open", "vault")
        until(lambda: self.routers["one"].ask("lookup", service="vault")["instances"])
        client, done, answers = self.routers["one"].client(), threading.Event(), []

        def load():
            while not done.is_set():
                answers.append(None)
                answers[-1] = client.request(("open", "vault")[len(answers) % 2], 1).data
        loading = self.world.in_background(load)
        self.assertEqual(of_former_ca(), {"hub", "one", "off"})
        shutil.copy(new / "ca.key", self.certs("hub"))
        reload_all()
        until(lambda: of_former_ca() == {"off"})
        for name in self.routers:
            openssl("verify", "-CAfile", new / "ca.pem", self.certs(name) / f"{name}.pem")
            shutil.copy(new / "ca.pem", self.certs(name))
        reload_all()
        before = len(answers)
        until(lambda: len(answers) > before + 100, what="requests after the last step")
        done.set()
        loading.join()
        self.assertEqual(set(answers), {1})
        self.assertEqual(logged(self.routers["one"], "link resumed")[0]["peer"], "hub")
        self.assertNotIn("hub", [event["peer"] for event in logged(self.routers["one"], "link down")])
        self.assertIn("Kept", self.succeeds(self.join("off", self.invite("off"))))
        self.start("off")
        self.add("two")


if __name__ == "__main__":
    unittest.main()
