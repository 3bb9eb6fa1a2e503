"""Certificates that `jetway certs` has not made: a root CA, an issuing CA, and machines a and b. a dials b."""

import unittest

from tests.fixtures.certificates import jetway_certs, openssl
from tests.fixtures.harness import TestCase, free_addresses, run_jetway, until

CA = "basicConstraints=CA:TRUE"


class OtherPki(TestCase):
    def setUp(self):
        super().setUp()
        self.folder = self.world.folder
        host, (port,) = free_addresses(1)[0]
        self.file = self.world.write(
            "mesh.yml",
            "security: {certificates: ., network: tls}\n"
            f"machines: {{a: {{terminals: [{{name: to-b, type: network, address: '{host}:{port}'}}]}}, b: {{}}}}\n",
        )
        self.make_pki()

    def make_pki(self, *root_extensions):
        self.issue("root", CA, *root_extensions, by=None)
        self.issue("issuing", CA, by="root")
        for name in "ab":
            self.issue(name, f"subjectAltName=URI:spiffe://mesh/{name},DNS:{name}.example,DNS:{name}")
        self.join("ca.pem", "issuing.pem")

    def openssl(self, command):
        return openssl(*command.split(), folder=self.folder)

    def issue(self, name, *extensions, by="issuing", key="ed25519"):
        self.openssl(
            f"req -x509 -config /dev/null -nodes -days 20 -newkey {key} -subj /CN={name} -keyout {name}.key "
            f"-out {name}.pem"
            + (f" -CA {by}.pem -CAkey {by}.key" if by else "")
            + "".join(f" -addext {one}" for one in extensions)
        )

    def join(self, name, *parts, change=bytes):
        (self.folder / name).write_bytes(change(b"".join((self.folder / part).read_bytes() for part in parts)))

    def assert_link(self):
        _, a = self.world.routers(self.file, "ba")
        until(lambda: any(row["state"] == "up" for row in a.ask("neighbours")["neighbours"]), what="a link")

    def assert_logged(self, *texts):
        b, a = self.world.routers(self.file, "ba", settles=False)
        until(lambda: all(text in a.text() + b.text() for text in texts), what=str(texts))

    def assert_invalid(self, text):
        done = run_jetway("check", self.file)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(text, done.stdout + done.stderr)

    def test_an_issuing_ca_can_be_the_trust_anchor(self):
        self.assert_link()

    def test_a_name_can_be_in_capitals(self):
        for name in "ab":
            self.issue(name, f"subjectAltName=DNS:{name.upper()}")
        self.assert_link()

    def test_capitals_do_not_count_if_they_name_another_machine(self):
        self.file.write_text(self.file.read_text().replace("b: {}", "b: {}, A: {}"))
        self.issue("a", "subjectAltName=DNS:A")
        self.assert_logged("its certificate is for A, but it says that it is a")

    def test_its_sibling_is_not_trusted(self):
        self.issue("sibling", CA, by="root")
        self.issue("a", "subjectAltName=DNS:a", by="sibling")
        self.join("a.pem", "a.pem", "sibling.pem", "root.pem")
        self.assert_logged("was not made by our CA")

    def test_the_constraints_of_a_root_in_the_file_apply(self):
        self.make_pki("nameConstraints=excluded;DNS:a")
        self.join("ca.pem", "issuing.pem", "root.pem")
        self.assert_logged("excluded subtree")

    def test_a_chain_can_have_any_order_and_come_from_windows(self):
        self.join("ca.pem", "root.pem", change=lambda pem: b"\xef\xbb\xbf" + pem.replace(b"\n", b"\r\n"))
        self.join("a.pem", "root.pem", "issuing.pem", "a.pem")
        self.join("b.pem", "b.key", "b.pem", "issuing.pem")
        self.assert_link()

    def test_der_and_pkcs7_are_read(self):
        self.issue("a", "subjectAltName=DNS:a", key="rsa:2048")
        self.openssl("x509 -in root.pem -outform DER -out ca.pem")
        for name, form in ("a", "DER"), ("b", "PEM"):
            self.openssl(f"crl2pkcs7 -nocrl -certfile issuing.pem -certfile {name}.pem -outform {form} -out chain")
            self.openssl(f"pkey -in {name}.key -outform DER -out key")
            self.join(f"{name}.pem", "chain")
            self.join(f"{name}.key", "key")
        self.assert_link()

    def test_both_sides_say_that_a_certificate_is_only_for_servers(self):
        self.issue("a", "subjectAltName=DNS:a", "extendedKeyUsage=serverAuth")
        self.assert_logged("doesn't allow clientAuth", "needs both serverAuth and clientAuth")

    def test_errors_say_what_is_wrong_with_a_file(self):
        self.issue("a", "basicConstraints=CA:FALSE")
        self.assert_invalid("lacks the subject alternative name DNS:a")
        self.openssl("pkey -in b.key -aes128 -passout pass:example -out a.key")
        self.assert_invalid("holds an encrypted key")
        self.openssl("pkcs12 -export -in b.pem -inkey b.key -passout pass: -out a.pem")
        self.assert_invalid("PKCS #12")
        self.join("ca.pem", "root.pem", "issuing.pem", change=lambda pem: pem[:-100])
        self.assert_invalid("damaged or cut off")

    def test_jetway_certs_signs_with_a_foreign_ca_and_never_replaces_it(self):
        self.issue("ca", CA, "subjectKeyIdentifier=none", by="root")
        self.join("ca.pem", "root.pem", "ca.pem")
        key = (self.folder / "ca.key").read_bytes()
        jetway_certs(self.file, self.folder)
        self.assertEqual((self.folder / "ca.key").read_bytes(), key)
        self.assert_link()


if __name__ == "__main__":
    unittest.main()
