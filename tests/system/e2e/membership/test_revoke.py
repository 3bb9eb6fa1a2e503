"""`jetway revoke`: docs/joining.md."""

import json
import shutil
import ssl
import unittest

from tests.fixtures.certificates import jetway_certs
from tests.fixtures.harness import ask_json, run_jetway, time_limit, until
from tests.fixtures.meshes.access_mesh import AccessMesh, logged
from tests.fixtures.meshes.joined_mesh import JoinedMesh

P256_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


def der_parts(content):
    """The contents and the whole bytes of each value in a DER sequence's content."""
    while content:
        size, start = content[1], 2
        if size & 0x80:
            start += size & 0x7F
            size = int.from_bytes(content[2:start], "big")
        yield content[start:start + size], content[:start + size]
        content = content[start + size:]


def der(tag, content):
    return (
        bytes([tag])
        + (bytes([len(content)]) if len(content) < 128 else b"\x82" + len(content).to_bytes(2, "big"))
        + content
    )


def with_other_signature(pem):
    """The same certificate with another hash. Anybody can make it: (r, n - s) is a valid ECDSA signature, too."""
    (certificate, _), = der_parts(ssl.PEM_cert_to_DER_cert(pem))
    (_, signed), (_, algorithm), (bits, _) = der_parts(certificate)
    (signature, _), = der_parts(bits[1:])
    (_, r), (s, _) = der_parts(signature)
    other = P256_ORDER - int.from_bytes(s, "big")
    changed = der(0x30, r + der(0x02, other.to_bytes(other.bit_length() // 8 + 1, "big")))
    return ssl.DER_cert_to_PEM_cert(der(0x30, signed + algorithm + der(0x03, b"\0" + changed)))


def was_refused(router):
    return any(
        "revoked" in json.dumps(line)
        for line in logged(router, "goodbye received") + logged(router, "seed doesn't answer")
    )


class InAJoinedMesh(JoinedMesh):
    def revoke(self, name, *options):
        return run_jetway("revoke", name, "--file", self.file("hub"), *options, socket=self.routers["hub"].socket)

    def test_a_revoked_machine_that_keeps_dialling_fills_no_log(self):
        hub = self.init()
        self.add("stolen")
        self.succeeds(self.revoke("stolen"))
        until(lambda: json.dumps(hub.ask("events")["events"]).count("neighbour refused") > 3, 20, "several refusals")
        self.assertEqual(len(logged(hub, "neighbour refused")), 1)
        self.assertEqual(logged(hub, "neighbour refused")[0]["causeMachine"], "stolen")
        self.assertIn("note  hub: stolen is revoked and still dials", run_jetway("doctor", socket=hub.socket).stdout)

    @time_limit(120)
    def test_it_is_out_everywhere_and_stays_out(self):
        hub = self.init()
        one, _, stolen = self.add("one", "asleep", "stolen")
        self.world.serve(stolen, "db")
        until(lambda: one.ask("lookup", service="db")["instances"])
        self.stop("asleep")
        self.succeeds(self.revoke("stolen"))
        self.await_settled(without=["stolen"])
        self.assertEqual(one.ask("lookup", service="db")["instances"], [])
        self.assertEqual({row["machineId"]: row["state"] for row in ask_json("members", socket=one.socket)["members"]},
                         {"hub": "up", "one": "up", "asleep": "unreachable", "stolen": "revoked"})
        self.assertIsNone(hub.end())
        self.stop("hub", "one", "stolen")

        # The machine that slept meets the thief first, and then a member. The issuer stays off.
        def listen(name):
            return self.file(name).read_text().split("listen: ")[1].split()[0]
        for name, seed in (("stolen", "asleep"), ("one", "asleep")):
            self.file(name).write_text(self.file(name).read_text().replace("seeds: [", f"seeds: [{listen(seed)}, "))
        self.start("asleep")
        self.start("stolen")
        self.await_settled()
        self.start("one")
        self.await_settled(without=["stolen"])

        self.stop("asleep", "one", "stolen")
        for name in ("asleep", "stolen"):
            self.start(name)
        until(lambda: was_refused(self.routers["stolen"]))
        until(lambda: logged(self.routers["asleep"], "seed doesn't answer"), what="a warning about the issuer")
        self.assertEqual(self.reached_by(self.routers["asleep"]), {"asleep"})

    def test_the_name_can_join_again_and_the_old_certificate_cannot(self):
        self.init()
        self.add("laptop")
        self.stop("laptop")
        shutil.copytree(self.file("laptop").parent, self.file("thief").parent)
        self.succeeds(self.revoke("laptop"))
        self.add("laptop")
        self.stop("laptop")
        thief = self.world.router(self.file("thief"), "laptop").ready()
        until(lambda: was_refused(thief))
        self.await_settled()

    def test_mistakes_are_refused(self):
        hub = self.init()
        self.add("laptop")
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
        for done, words in ((self.revoke("laptpo"), "has no certificate of laptpo"),
                            (self.revoke("hub"), "replace the CA"),
                            (self.revoke("laptop", "--certs", self.certs("laptop")), "revoke at the issuer"),
                            (self.revoke("laptop", "--force", "--certs", self.certs("other")), "not signed by a CA")):
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(words, done.stderr)
        self.assertEqual(hub.ask("status")["revocations"], 0)
        self.assertIn("laptop is revoked", self.succeeds(self.revoke("LapTop")))


class WithTheCaOfJetwayCerts(AccessMesh):
    def test_streams_end_and_no_certificate_of_the_machine_works_again(self):
        self.deployment("", c=self.echo_server())
        earlier = {name: (self.certs / name).read_text() for name in ("x.pem", "x.key")}
        jetway_certs(self.file, self.certs, "--force")
        a, c, x = self.start()
        self.sees(x, "db")
        connection = self.connect("x")
        self.assert_echoes(connection)
        done = run_jetway("revoke", "x", "--certs", self.certs, socket=a.socket)
        self.assertEqual(done.returncode, 0, done.stderr)
        until(lambda: c.ask("streams")["streams"] == [] and c.ask("status")["machines"] == 3)
        latest = {name: (self.certs / name).read_text() for name in ("x.pem", "x.key")}
        for machine in "abcx":
            self.assertIsNone(self.routers.pop(machine).end())
        self.start("bac")
        for files in (latest, earlier, {**latest, "x.pem": with_other_signature(latest["x.pem"])}):
            for name, text in files.items():
                (self.certs / name).write_text(text)
            thief = self.world.router(self.file, "x").ready()
            until(lambda thief=thief: was_refused(thief))
            self.assertIsNone(thief.end())
        self.assertIn("the old one is revoked", jetway_certs(self.file, self.certs))
        self.start("x")


if __name__ == "__main__":
    unittest.main()
