"""Error codes, exit codes and HTTP statuses, each from a real failure."""

import json
import re
import shlex

from tests.fixtures.harness import Client, JetwayError

from .answers import fields

COMMANDS = """\
request mirror hello
request nobody hello
request absent hello
request silent hello --timeout 1s
request web@off hello
request mirror@@ hello
request far hello --socket {folder}/guests.sock
request mirror --file {folder}/large
request mirror nonsense --json-data
request
send nobody hello
connect nobody
explain nobody
ping nobody
trace nobody
lookup nobody
policy mirror nonsense
policy near random --at b
deregister nobody tcp://127.0.0.1:1
status --at nowhere
status --socket {folder}/missing.sock
status --no-such-option
no-such-subcommand
doctor
members
9p read /svc/nothing
9p write /svc/route/status text
9p write /svc/route/ctl nonsense
check {folder}/mesh.yml
check {folder}/invalid.yml
check {folder}/missing.yml
run {folder}/invalid.yml --machine a
plan {folder}/mesh.yml --fail machine:b
join nonsense --file {folder}/joined/deployment.yml
invite new --file {folder}/missing.yml
""".splitlines()
# The command line turns these codes into its exit code, also when a service answers with them.
CODES = "usage incomplete bad-hello certificate no-router closed shutdown hello-timeout version failed cancelled"
HTTP_REQUESTS = [
    ("GET /nothing", "admin"),
    ("GET /api/v1/nothing", "admin"),
    ("GET /api/v1/status?nothing=1", "admin"),
    ("GET /api/v1/status?at=nowhere", "admin"),
    ("GET /api/v1/lookup", "admin"),
    ("GET /api/v1/policy?service=nobody", "admin"),
    ("GET /api/v1/drain?service=web", "admin"),
    ("POST /metrics", "admin"),
    ("POST /api/v1/drain?service=web", "read_only"),
]


def envelope_facts(mesh):
    client = mesh.a.client(timeout=20)
    for what, request in {
        "an unknown service": lambda: client.request("nobody"),
        "a service without an instance": lambda: client.request("absent"),
        "a malformed address": lambda: client.request("mirror@@"),
        "another service's address as the source": lambda: client.request("mirror", source="far@c"),
        "an unknown control request": lambda: client.request("router@a", {"request": "nothing"}),
        "a control request that is too long": lambda: client.request("router@a", {"request": "x" * 100_000}),
        "attaching a reserved name": lambda: Client(mesh.a.socket, ["router"], timeout=20),
    }.items():
        try:
            request()
            yield what, "no error"
        except JetwayError as error:
            yield what, error.code


def error_facts(mesh):
    mesh.world.write("invalid.yml", "machines: 1\n")
    mesh.world.write("large", "x" * 2**21)
    yield "error codes of the protocol", dict(envelope_facts(mesh))
    codes = sorted(mesh.a.ask("statistics")["envelopes"]["refused"])
    yield "error codes that a router counts", dict.fromkeys(codes, "")
    exits = {code: str(mesh.jetway("request", "refuser", code).returncode) for code in [*codes, *CODES.split()]}
    yield "exit codes of `jetway request`, by error code", exits
    for command in COMMANDS:
        done = mesh.jetway(*shlex.split(command.format(folder=mesh.world.folder)))
        if "there is no subcommand" in done.stderr and command != "no-such-subcommand":
            continue
        code = re.search(r"^jetway: (?:[^:\n]+: )?([a-z-]+|E[A-Z]+): ", done.stderr, re.MULTILINE)
        facts = {"exit code": str(done.returncode), **({"error code": code[1]} if code else {})}
        yield f"jetway {command.replace('{folder}/', '')}", facts
    yield "jetway listen --for", {"exit code": str(mesh.jetway("listen", "unheard", "--for", "300ms").returncode)}
    for request, place in HTTP_REQUESTS:
        response = mesh.http(request, place)
        body = json.loads(response.text)
        yield request, {"status": str(response.status), "error code": body.get("error", {}).get("code", "none")}
    yield "the body of an HTTP error", fields(body)
