"""Shell commands of earlier releases give everything that they gave then.

RELEASE/commands.txt has commands, each with the facts that scripts can rely on: the exit code, and the fields of its
JSON, the options in its help, its metrics, or its only word. Today's program may give more. To write the facts of a
release, run its program:

    JETWAY=/usr/bin/jetway /usr/bin/python3 tests/compat/test_commands.py RELEASE
"""

import contextlib
import json
import os
import pathlib
import re
import subprocess
import sys
import textwrap

from tests.fixtures.harness import BINARY, TestCase, World, free_addresses, until

HERE = pathlib.Path(__file__).resolve().parent
MESH = """\
gossip: {{dead_after: 1m}}
machines:
  a:
    admin: {{listen: [{{address: "{http}", write: true}}]}}
    terminals: [{{name: to-b, type: network, address: "{link}"}}]
  b:
    admin: {{listen: []}}
    terminals: [{{name: to-a, type: network}}]
"""
TIMING_DEPENDENT = re.compile(r"\.(fields|forwardingMicroseconds|failure)\b|\.cause\.code")
TYPES = {str: "text", int: "number", float: "number", bool: "bool"}


def fields(value, path=""):
    if isinstance(value, dict):
        return {fact for key, item in value.items() for fact in fields(item, f"{path}.{key}")}
    if isinstance(value, list):
        return {fact for item in value for fact in fields(item, f"{path}[]")}
    if value is None or TIMING_DEPENDENT.search(path):
        return set()
    return {f"{path}={value}" if path.endswith((".schema", ".code", ".data")) else f"{path}:{TYPES[type(value)]}"}


def facts_in(output, command):
    if command.endswith("--help"):
        return set(re.findall(r"(?:^ +|,)(--?[a-z][a-z-]*)", output, re.MULTILINE))
    if command.endswith("/metrics"):
        types = {f"{name}:{kind}" for name, kind in re.findall(r"^# TYPE (\w+) (\w+)", output, re.MULTILINE)}
        samples = re.findall(r"^(\w+){(.*)}", output, re.MULTILINE)
        return types | {f"{name}{{{label}}}" for name, labels in samples for label in re.findall(r'(\w+)="', labels)}
    if output.startswith("{"):
        return fields(json.JSONDecoder().raw_decode(output)[0])
    return {f"prints={output.strip()}"} if len(output.split()) == 1 else set()


def start_shell(world):
    """Starts a mesh. Returns a function that runs a command at its machine `a`, and returns the facts."""
    ((host, ports),) = free_addresses(1, 2)
    http, link = (f"{host}:{port}" for port in ports)
    a, b = world.routers(world.write("mesh.yml", MESH.format(http=http, link=link)), ["a", "b"])
    world.serve(b, "mirror")
    until(lambda: a.ways("mirror"), 30, "the service")
    until(
        lambda: all(router.ask("neighbours")["neighbours"][0].get("roundTripMicroseconds") for router in (a, b)),
        30,
        "a PONG",
    )
    (world.folder / "jetway").symlink_to(BINARY)
    environment = {"PATH": f"{world.folder}:{os.environ['PATH']}", "JETWAY_SOCKET": str(a.socket), "HTTP": http}

    def run(command):
        done = subprocess.run(
            command,
            shell=True,
            cwd=world.folder,
            env=environment,
            input="",
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        return {f"exit={done.returncode}", *facts_in(done.stdout, command)}

    return run


def commands_of(release):
    text = (HERE / release / "commands.txt").read_text()
    return [
        (command, set(facts.split())) for command, facts in re.findall(r"^\$ (.*)\n((?: .*\n)*)", text, re.MULTILINE)
    ]


def record(release):
    with contextlib.closing(World()) as world:
        run = start_shell(world)
        lines = []
        for command, _ in commands_of(release):
            facts = textwrap.wrap(" ".join(sorted(run(command))), 116, break_long_words=False, break_on_hyphens=False)
            lines += [f"$ {command}", *(f"    {line}" for line in facts)]
    (HERE / release / "commands.txt").write_text("\n".join(lines) + "\n")


class Commands(TestCase):
    def check(self, release):
        run, commands = start_shell(self.world), commands_of(release)
        self.assertTrue(commands and all(facts for _, facts in commands))
        for command, facts in commands:
            with self.subTest(command):
                self.assertEqual(facts - run(command), set())

    def test_df4afa6(self):
        self.check("df4afa6")

    def test_178577a(self):
        self.check("178577a")


if __name__ == "__main__":
    record(sys.argv[1])
