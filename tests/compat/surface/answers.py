"""The JSON of control requests, of `--json` and of the HTTP routes, and the metrics."""

import collections
import json
import re
import shlex
import urllib.parse

from tests.fixtures.harness import JetwayError, free_address, until
from tests.fixtures.mesh import Mesh

from .facts import NULL

TYPES = {str: "text", int: "number", float: "number", bool: "bool", list: "list", dict: "object"}
INSTANCE = {"service": "extra", "address": "tcp://127.0.0.1:1"}
# Requests that aren't listed here are asked once, without arguments. All run in this order.
REQUESTS = {
    "routes": [{"all": True}, {"ageMs": 1}],
    "graph": [{"all": True}],
    "explain": [{"destination": name} for name in ("mirror", "far", "web", "vault", "nobody", "echo@off")],
    "ping": [{"destination": "near"}],
    "trace": [{"destination": "near"}],
    "lookup": [{"service": "web"}, {"service": "?metrics=/metrics"}],
    "subscribe": [{"service": "web", "withPolicy": True}],
    "register": [{**INSTANCE, "weight": 2, "version": "v1", "capabilities": "gpu"}],
    "health": [{**INSTANCE, "health": "unhealthy"}],
    "policy": [{"service": "web", "policy": "random split=v1:100"}, {}],
    "drain": [{"service": "extra", "quietMs": 60_000}],
    "decisions": [{}],
    "undrain": [{"service": "extra"}],
    "deregister": [INSTANCE],
}
COMMANDS = """\
status
routes --all
services
terminals
neighbours
streams
statistics
refusals
history
events --no-follow
graph --all
ledger
members
config
doctor
top --once --interval 100ms
top --mesh --interval 100ms
explain far
ping far -i 1ms
trace far --deliver
lookup web
request mirror hello --header user=ada
register extra tcp://127.0.0.1:1
health extra tcp://127.0.0.1:1 unhealthy
policy web weighted
split web v1=100
decisions
drain extra --quiet 1ms
undrain extra
deregister extra tcp://127.0.0.1:1
plan {file} --fail machine:b
plan {file} --against {small}
prove {small} --seeds 1 --failures 1 --jobs 1
bench throughput --count 10
bench requests --count 10
""".splitlines()
SMALL = """\
insecure: true
expect: [{to: mirror}]
machines:
  a: {terminals: [{name: to-b, type: network, address: "10.0.0.2:9001"}]}
  b: {services: [mirror]}
"""
LOG_EVENTS = ["router started", "listening", "link up", "route selected", "instance up", "policy", "drained"]
ROUTES = ["/", "/healthz", "/readyz", "/ui", "/sd/prometheus", "/api/v1/doctor", "/metrics", "/metrics?at=b"]
# `history` has these only if the links came up in an order that replaced a route.
BY_CHANCE = {f".changes[].before.{key}" for key in ("cost", "hops", "neighbour", "terminal")}


def fields(*values):
    """{path: type} of all fields in these JSON values. The value of `schema` is recorded, too."""
    types = collections.defaultdict(set)

    def visit(value, path):
        types[path].update([] if value is None else [value if path.endswith(".schema") else TYPES[type(value)]])
        if isinstance(value, dict) and not path.endswith(".fields"):  # they differ from event to event
            for key, item in value.items():
                visit(item, f"{path}.{key}")
        for item in value if isinstance(value, list) else ():
            visit(item, f"{path}[]")

    for value in values:
        visit(value, "")
    return {path: " or ".join(sorted(found)) or NULL
            for path, found in types.items() if path and path not in BY_CHANCE}


def json_values(text):
    return [json.loads(line) for line in text.splitlines() if line.startswith(("{", "["))]


def response_facts(response):
    kind = response.headers.get("Content-Type", "").partition(";")[0]
    facts = {"status": str(response.status), "Content-Type": kind}
    return {**facts, **fields(json.loads(response.text))} if kind == "application/json" else facts


def answer_or_refusal(mesh, name, arguments):
    try:
        return mesh.a.ask(name, **arguments)
    except JetwayError as error:
        return {"refused": error.code}


def in_order(mesh, cases):
    """The answer to `undrain` lists only a drain that is done, so this waits for that."""
    for name, tries in cases.items():
        if name == "undrain":
            until(lambda: mesh.a.ask("drain")["done"], 30, "the drain")
        yield name, tries


def request_facts(mesh):
    index = {row["path"].rpartition("/")[2]: row for row in json.loads(mesh.http("GET /").text)["requests"]}
    for name, row in index.items():
        yield (
            f"arguments of {name}",
            {
                **{argument["name"]: argument["type"] for argument in row["arguments"]},
                "requires": " ".join(argument["name"] for argument in row["arguments"] if argument["required"]),
            },
        )
    plain = {name: [{}] for name, row in index.items() if not any(one["required"] for one in row["arguments"])}
    cases = {name: plain[name] for name in plain if name not in REQUESTS} | REQUESTS
    cases = {name: cases[name] for name in cases if name in index}
    for name, tries in in_order(mesh, cases):
        yield f"request {name}", fields(*(answer_or_refusal(mesh, name, args) for args in tries))
    for name, tries in in_order(mesh, cases):
        queries = [urllib.parse.urlencode(args).replace("+", "%20").replace("=True", "=true") for args in tries]
        responses = [mesh.http(f"POST /api/v1/{name}?{query}") for query in queries]
        yield f"/api/v1/{name}", fields(*(json.loads(response.text) for response in responses))


def command_facts(mesh):
    small = mesh.world.write("small.yml", SMALL)
    traffic = mesh.start("traffic", "ping", "far", "-c", "10000", "-i", "20ms")  # without it, `top` has no times
    for command in COMMANDS:
        done = mesh.jetway(*shlex.split(command.format(file=mesh.file, small=small)), "--json")
        yield f"jetway {command.format(file='FILE', small='SMALL')} --json", fields(*json_values(done.stdout))
    traffic.kill()
    yield "jetway watch web --once", fields(*json_values(mesh.jetway("watch", "web", "--once").stdout))
    listener = mesh.start("listen", "listen", "heard", "--json")
    until(lambda: mesh.a.ask("lookup", service="heard")["instances"], 30, "the listener")
    mesh.a.client().send("heard", "hello", reply_to="near@a", id=1, headers={"user": "ada"})
    until(lambda: "hello" in listener.text(), 30, "the envelope")
    yield "jetway listen heard --json", fields(*json_values(listener.text()))
    for event in LOG_EVENTS:
        yield (
            f"log event `{event}`",
            fields(*[line for line in json_values(mesh.a.text()) if line["event"] == event][:1]),
        )


def default_facts(mesh):
    """Defaults that the manual has only as text, or not at all."""
    for option, given in (("breaker", "pending:9"), ("retry", "attempts:2"), ("retry", "budget:5%")):
        policy = mesh.a.ask("policy", service="far", policy=f"{option}={given}")["services"][0]["policy"]
        pairs = re.findall(r"(\w+):([^,]+)", re.search(rf"{option}=(\S+)", policy)[1])
        yield f"defaults of {option}", {key: value for key, value in pairs if f"{key}:{value}" != given}
        mesh.a.ask("policy", service="far", policy=f"{option}=")
    policies = {row["name"]: row["policy"] for row in mesh.a.ask("policy")["services"]}
    yield "default policy", {"of a program": policies["mirror"], "of a 9P server": policies["tree"]}
    pings = json.loads(mesh.jetway("ping", "near", "-i", "1ms", "--json").stdout)
    yield "defaults of ping", {"count": str(pings.get("sent"))}


def pool_facts(mesh):
    """The pool has a job that runs, and one that waits."""
    worker, caller = mesh.a.client("pooled"), mesh.a.client()
    mesh.jetway("policy", "pooled", "pool")
    for number in range(2):
        caller.send("pooled", "job", reply_to="silent@b", id=number)
    worker.receive()
    yield "jetway pools --json", fields(*json_values(mesh.jetway("pools", "--json").stdout))
    yield "jetway pools --jobs --json", fields(*json_values(mesh.jetway("pools", "--jobs", "--json").stdout))


def map_facts(mesh):
    """One input succeeds, and one fails."""
    mesh.jetway("policy", "mapped", "pool")
    worker = mesh.start("mapped", "serve", "mapped", "--send-stderr", "--exec", "echo why >&2; grep good")
    for name, options in (("map", []), ("map --out", ["--out", mesh.world.folder / "outputs"])):
        done = mesh.jetway("map", "mapped", *options, "--json", stdin="good\nbad\n")
        yield f"jetway {name} --json", fields(*json_values(done.stdout))
    worker.end()


def topic_facts(mesh):
    """The topic has a value, and a subscriber that has got it."""
    publisher = mesh.start("publish", "publish", "temp/hall", "--from", "sensor")
    subscriber = mesh.start("subscribe", "subscribe", "temp/*", "--latest", "--json")
    until(lambda: mesh.a.ask("lookup", service="sensor")["instances"], 30, "the publisher")
    mesh.a.client().send("sensor", "warm")
    until(lambda: "warm" in subscriber.text(), 30, "the value")
    yield "jetway subscribe --json", fields(*json_values(subscriber.text()))
    yield "jetway topics --json", fields(*json_values(mesh.jetway("topics", "--json").stdout))
    subscriber.end()
    publisher.end()


def standby_facts(joined):
    """The mesh also gets a confined member."""
    joined.start("ci")
    token = joined.invite("kiosk", "--offer", "render", "--call", "db")
    joined.output("kiosk", "join", token, "--file", joined.file("kiosk"), "--listen", free_address())
    joined.start("kiosk")
    joined.await_settled()
    joined.output("ci", "standby", "--accept", "--file", joined.file("ci"))
    joined.output("hub", "standby", "ci", "--file", joined.file("hub"))
    yield "request status with a standby", fields({"certificate": joined.routers["hub"].ask("status")["certificate"]})
    members = joined.output("hub", "members", "--json")
    yield "jetway members --json with a standby and a confined member", fields(*json_values(members))


def issuer_facts(world):
    joined = Mesh(world)
    joined.init()
    joined.start("hub")
    joined.invite("gpu-*", "--role", "gpu", "--ephemeral", "--uses", 2)
    joined.invite("box-*", "--offer", "render", "--call", "db", "--ephemeral", "--lifetime", "7d")
    token = joined.invite("ci", "--role", "ci")
    joined.output("ci", "join", token, "--file", joined.file("ci"), "--listen", free_address())
    for command in ("tokens", "roles ci"):
        printed = joined.output("hub", *command.split(), "--json", "--file", joined.file("hub"))
        yield f"jetway {command} --json", fields(*json_values(printed))
    yield from standby_facts(joined)


def json_facts(mesh):
    yield from request_facts(mesh)
    yield from command_facts(mesh)
    for path in ROUTES:
        yield f"GET {path}", response_facts(mesh.http(f"GET {path}"))
    number = mesh.a.ask("lookup", service="web")["instances"][0]["instance"]
    yield "GET /metrics/SERVICE", {"status": str(mesh.http(f"GET /metrics/web?at=a&instance={number}").status)}
    yield from pool_facts(mesh)
    yield from map_facts(mesh)
    yield from topic_facts(mesh)
    yield from issuer_facts(mesh.world)


def metric_facts(mesh):
    text = mesh.http("GET /metrics").text + mesh.http("GET /metrics?at=b").text
    for name, kind in re.findall(r"(?m)^# TYPE (\w+) (\w+)", text):
        labels = collections.defaultdict(set)
        for sample in re.findall(rf"(?m)^{name}(?:_bucket)?{{(.*)}}", text):
            for label, value in re.findall(r'(\w+)="(.*?)"', sample):
                labels[label].add(value)
        facts = {"type": kind, **{f"label {label}": "" for label in labels}}
        for label in labels.keys() - {"machine", "version", "neighbour", "terminal", "service"}:
            facts.update({f"label {label} has {value}": "" for value in labels[label]})
        yield name, facts
