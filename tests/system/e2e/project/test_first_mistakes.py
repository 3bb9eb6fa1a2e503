"""What a new user types by mistake, or by habit from other tools, works or gets the next step."""

import unittest

from tests.fixtures.harness import TestCase, free_addresses, run_jetway, until


class Typing(unittest.TestCase):
    def test_usual_guesses_and_slips_get_a_hint(self):
        for words, hint in {
            "pub": "`jetway publish`",
            "version": "`jetway --version`",
            "logs": "journalctl",
            "reqest": "did you mean `request`?",
            "xyzzy": "`jetway help --all`",
            "publish t --json 1": "did you mean --json-data?",
            "serve a --exec tr a-z A-Z": "in quotes",
            "--sockt x status": "unknown option --sockt",
        }.items():
            with self.subTest(words):
                done = run_jetway(*words.split())
                self.assertEqual(done.returncode, 2)
                self.assertIn(hint, done.stderr)


class InAMesh(TestCase):
    def setUp(self):
        super().setUp()
        ((host, (port,)),) = free_addresses(1, 1)
        link = f"{{name: to-b, type: network, address: '{host}:{port}'}}"
        file = self.world.write("d.yml", f"machines: {{a: {{terminals: [{link}]}}, b: {{}}}}\n")
        self.a, self.b = self.world.routers(file, ["a", "b"])
        self.silent = [router.client("gpu-server") for router in (self.a, self.b)]
        until(lambda: len(self.a.ask("lookup", service="gpu-server")["instances"]) == 2, 30, "both instances")

    def test_options_may_stand_before_the_subcommand(self):
        socket = str(self.b.socket)
        self.assertRegex(run_jetway("--socket", socket, "status").stdout, r"machine +b\n")
        self.assertEqual(run_jetway(f"--socket={socket}", "--header", "k=v", "request", "echo", "x").stdout, "x\n")
        self.assertIn('"machineId":"b"', run_jetway("--json", "--socket", socket, "status").stdout)
        self.assertIn("gpu-server", run_jetway("--timeout", "9s", "9p", "ls", "/svc", socket=socket).stdout)

    def test_a_misspelt_service_gets_a_suggestion(self):
        for words in ("request gpu-sever x", "send gpu-sever x", "request --stream gpu-sever x", "explain gpu-sever"):
            with self.subTest(words):
                done = run_jetway(*words.split(), socket=self.a.socket)
                self.assertEqual(done.returncode, 1)
                self.assertIn("did you mean `gpu-server`?", done.stderr)
        self.assertEqual(run_jetway("request", "nobody@*", "x", socket=self.a.socket).stderr.count("no-route"), 1)

    def test_a_timeout_behind_a_busy_instance_names_a_policy(self):
        done = run_jetway("request", "gpu-server", "x", "--timeout", "1s", socket=self.a.socket)
        self.assertEqual(done.returncode, 5)
        self.assertIn("`jetway policy gpu-server pool`", done.stderr)

    def test_doctor_accepts_routers_that_share_a_host(self):
        self.assertNotIn("metrics", run_jetway("doctor", socket=self.a.socket).stdout)


if __name__ == "__main__":
    unittest.main()
