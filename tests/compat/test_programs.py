"""Programs that were written for earlier releases run with today's clients and today's router."""

import os
import pathlib
import shutil
import signal
import sys
import unittest

from tests.fixtures.harness import BINARY, ROOT, TestCase, free_addresses, run_program, time_limit, until

HERE = pathlib.Path(__file__).resolve().parent
BUILD = BINARY.parents[1]
DEPLOYMENT = """\
machines:
  a:
    admin: {{listen: []}}
    terminals:
      - {{name: tcp, type: local, address: "{0}:{1}", token: 0123456789abcdef}}
      - {{name: pages, type: local, address: "ws://{0}:{2}/"}}
"""


class Programs(TestCase):
    def setUp(self):
        super().setUp()
        ((self.host, (self.tcp_port, self.web_port)),) = free_addresses(1, 2)
        file = self.world.write("deployment.yml", DEPLOYMENT.format(self.host, self.tcp_port, self.web_port))
        (self.router,) = self.world.routers(file, ["a"])
        self.environment = {
            **os.environ,
            "JETWAY_SOCKET": str(self.router.socket),
            "PYTHONPATH": str(ROOT / "clients/python"),
        }

    def output(self, *command, folder=None):
        done = run_program(
            list(map(str, command)),
            cwd=folder,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def test_python_of_df4afa6(self):
        self.assertEqual(self.output(sys.executable, HERE / "df4afa6/client.py", self.host, self.tcp_port), "done\n")

    def test_the_python_service_of_df4afa6_serves_until_its_router_ends(self):
        adder = self.world.process("adder", sys.executable, HERE / "df4afa6/adder.py", env=self.environment)
        adder.wanted = True
        until(lambda: "adder attached" in adder.text(), 30, "the service")
        self.assertIn("DeprecationWarning", adder.text())
        self.assertEqual(self.output(BINARY, "request", "adder", "[1, 2, 39]", "--json-data"), "42\n")
        self.router.signal(signal.SIGTERM)
        self.assertEqual(adder.wait(30), 0)

    def test_python_of_178577a(self):
        self.assertEqual(self.output(sys.executable, HERE / "178577a/client.py"), "done\n")

    def test_python_of_178577a_that_keeps_envelopes(self):
        self.assertEqual(self.output(sys.executable, HERE / "178577a/client_envelopes.py"), "done\n")

    def test_python_of_cf4f0be4_keeps_its_own_members(self):
        self.assertEqual(self.output(sys.executable, HERE / "cf4f0be4/client_members.py"), "done\n")

    def test_a_python_map_of_cf4f0be4_does_not_wait_after_bad_items(self):
        self.assertEqual(self.output(sys.executable, HERE / "cf4f0be4/client_deadline.py"), "[1]\n")

    def test_python_of_df4afa6_imports_everything_with_a_star(self):
        program = "from jetway import *; print(VERSION, len(frame(PING, b'x')) - HEADER.size, KEYS['replyTo'])"
        self.assertEqual(self.output(sys.executable, "-c", program), "1 1 reply_to\n")

    def test_cpp_expressions_of_178577a_compile(self):
        compiler = (os.environ.get("CXX", "c++"), "-std=c++17", "-fsyntax-only")
        self.output(*compiler, "-I", ROOT / "clients/cpp/include", HERE / "178577a/client_expressions.cpp")

    def test_cpp_of_cf4f0be4_keeps_its_own_names(self):
        compiler = (os.environ.get("CXX", "c++"), "-std=c++20", "-fsyntax-only")
        self.output(*compiler, "-I", ROOT / "clients/cpp/include", HERE / "cf4f0be4/client_names.cpp")

    def test_cpp_topics_of_9d716e69_compile(self):
        compiler = (os.environ.get("CXX", "c++"), "-std=c++17", "-fsyntax-only")
        self.output(*compiler, "-I", ROOT / "clients/cpp/include", HERE / "9d716e69/client_topics.cpp")

    def test_cpp_expressions_of_9d716e69_compile(self):
        compiler = (os.environ.get("CXX", "c++"), "-std=c++20", "-fsyntax-only", "-DJETWAY_COMPILED_LIB")
        self.output(*compiler, "-I", ROOT / "clients/cpp/include", HERE / "9d716e69/client_expressions.cpp")

    def test_the_cpp_program_with_a_router_inside_of_df4afa6(self):
        file = self.world.write("inside.yml", "machines: {inside: {}}\n")
        self.assertRegex(
            self.output(BUILD / "tests/compat/compat-embedded", file, "inside"), r"^\S+@inside says: hello, world\n$"
        )

    def test_run_options_of_faf240de(self):
        file = self.world.write("alone.yml", "machines: {alone: {}}\n")
        output = self.output(BUILD / "tests/compat/compat-run-options", file, "alone", self.world.folder / "alone.sock")
        self.assertEqual(output, "watched\nnot needed\n")

    @unittest.skipIf(os.geteuid() != 0, "a namespace for processes needs root")
    def test_a_first_process_of_cf4f0be4_gets_the_status_of_its_own_child(self):
        file = self.world.write("alone.yml", "machines: {alone: {}}\n")
        output = self.output("unshare", "--pid", "--kill-child", BUILD / "tests/compat/compat-own-children", file,
                             "alone", self.world.folder / "alone.sock")
        self.assertEqual(output, "7\n")

    def test_cpp_of_178577a(self):
        self.assertEqual(self.output(BUILD / "tests/compat/compat-client"), "42\nno-stock\nno-route\n")

    def test_cpp_of_cf4f0be4_exits_in_its_signal_handler(self):
        self.assertEqual(self.output(BUILD / "tests/compat/compat-client-exit"), "")

    @time_limit(300)
    def test_javascript(self):
        """Builds in a copy, because other tests use the compiled client meanwhile."""
        copy = self.world.folder
        for folder in ("clients/js", "clients/browser", "tests/compat"):
            shutil.copytree(ROOT / folder, copy / folder, ignore=shutil.ignore_patterns("node_modules", "dist"))
        npm = ("npm", "--prefer-offline", "--no-audit", "--no-fund")
        self.output(*npm, "ci", folder=copy / "clients/js")
        self.output(*npm, "run", "build", folder=copy / "clients/js")
        self.world.write("package.json", "{}")
        self.output(*npm, "install", "./clients/js", "@msgpack/msgpack@3.1.3", "ws@8.23.4", folder=copy)
        for program in ("df4afa6/page.mjs", "178577a/client.mjs", "cf4f0be4/client_members.mjs",
                        "cf4f0be4/client_deadline.mjs"):
            with self.subTest(program):
                printed = self.output("node", copy / "tests/compat" / program, f"ws://{self.host}:{self.web_port}/")
                self.assertEqual(printed, "done\n")
        options = ("--strict", "--noImplicitOverride", "--noEmit", "--target", "es2022", "--module", "nodenext")
        with self.subTest("types with the entry jetway-client/0.5, also beside createClient()"):
            created = shutil.copy(ROOT / "tests/clients/typed/created.mts", copy)
            programs = [*(copy / "tests/compat/9d716e69").glob("*.mts"), created]
            self.output(copy / "clients/js/node_modules/.bin/tsc", *options, *programs, folder=copy)
        with self.subTest("types without the entry jetway-client/0.5"):
            programs = [copy / "tests/compat" / release / "client_types.mts" for release in ("178577a", "cf4f0be4")]
            self.output(copy / "clients/js/node_modules/.bin/tsc", *options, *programs, folder=copy)
