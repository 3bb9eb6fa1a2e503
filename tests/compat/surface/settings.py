"""The keys of the deployment file and of the routing file, with their values and their defaults."""

import contextlib
import copy
import json
import re
import shutil

from tests.fixtures.harness import BINARY, World, run_jetway, until

from . import manual

QUANTITY = r"[\d.]+(?:ms|s|m|h|%|[KMG]iB)?"
ENDPOINT = "http://127.0.0.1:1"
ROUTING = {
    "routes": [{"host": "a.example", "to": "p"}],
    "default": "p",
    "placements": {
        "p": {
            "endpoints": [ENDPOINT],
            "rules": [{"path": "/a", "to": "q"}],
            "canary": {"to": "q", "share": "1%"},
            "limit": {"rate": 100},
            "breaker": {},
        },
        "q": {"endpoints": [ENDPOINT]},
    },
}
ROUTING_MAPS = {
    "file": (),
    "route": ("routes", 0),
    "placement": ("placements", "p"),
    "rule": ("placements", "p", "rules", 0),
    "canary": ("placements", "p", "canary"),
    "limit": ("placements", "p", "limit"),
    "breaker": ("placements", "p", "breaker"),
}
# The routing file has no table of its keys. These values are tried, and the program says which it accepts, and which
# one means the same as leaving the key out.
ROUTING_CHOICES = {
    ("file", "key_from"): ["header:X-Key", "cookie:key", "host", "host:*.example"],
    ("placement", "kind"): ["tier", "dedicated"],
    ("placement", "endpoints"): [[ENDPOINT], ["https://127.0.0.1:1"], ["mesh:web"]],
    ("placement", "retry_on"): [["connect-failure"], ["gateway-error"], ["5xx"], ["timeout"]],
    ("placement", "retries"): [0, 10],
    ("placement", "timeout"): ["10ms", "24h"],
}
ROUTING_DEFAULTS = {
    ("placement", "kind"): "tier",
    ("placement", "retries"): 2,
    ("placement", "timeout"): "30s",
    ("limit", "burst"): 1,
    ("breaker", "errors"): 20,
    ("breaker", "interval"): "10s",
}


def deployment_facts():
    for heading, section in manual.sections("deployment.yml.5").items():
        subject, required = f"deployment file: {heading.lower()}", []
        for first, *_, last in manual.entries(section):
            key, values = re.fullmatch(r"`(.+?)`: (.*)", first).groups()
            yield subject, key, ""
            default = last.removeprefix("Default: ").removesuffix(".")
            if default == "Required":
                required.append(key)
            elif literals := re.findall(r"`(.+?)`", default):
                yield subject, f"{key} default", ", or else ".join(literals)
            elif heading == "SETTINGS" or " " not in default:  # other defaults are sentences
                yield subject, f"{key} default", default
            if bounds := re.search(rf"\b({QUANTITY})`? to `?({QUANTITY})", values):
                yield subject, f"{key} minimum", bounds[1]
                yield subject, f"{key} maximum", bounds[2]
            elif "such as" not in values:
                yield from ((subject, f"{key} accepts {choice}", "") for choice in re.findall(r"`(.+?)`", values))
        if ".TP" in section:
            yield subject, "requires", " ".join(required)


def routing_file(world, name, where="file", keys=None):
    routing = part = copy.deepcopy(ROUTING)
    for step in ROUTING_MAPS[where]:
        part = part[step]
    part.update(keys or {})
    return world.write(name, json.dumps(routing, indent=1))


def known_routing_keys(world, where, words):
    known = set()
    for start in range(0, len(words), 500):
        tried = [*words[start : start + 500], "no_such_key"]
        part = ROUTING
        for step in ROUTING_MAPS[where]:
            part = part[step]
        file = routing_file(world, "keys.json", where, {word: part.get(word, "1") for word in tried})
        errors = run_jetway("check", file).stderr
        known |= set(tried) - set(re.findall(r"(?:unknown key|does not have) `(\w+)`", errors))
    assert "no_such_key" not in known, f"`jetway check` doesn't name the unknown keys of a {where}: {errors}"
    return known


def haproxy_configuration(world, file):
    """What the ingress tells HAProxy to do. No HAProxy starts."""
    folder = world.folder / "ingress"
    shutil.rmtree(folder, ignore_errors=True)
    nowhere = ["--no-start", "--socket", world.folder / "missing.sock"]
    ingress = world.process("ingress", BINARY, "ingress", file, "--folder", folder, *nowhere)
    text = until((folder / "haproxy.cfg").read_text, 30, "HAProxy's configuration")
    ingress.kill()
    return text


def routing_facts(world, words):
    plain = routing_file(world, "plain.json")
    yield "routing file: file", "a plain one is valid", str(run_jetway("check", plain).returncode == 0).lower()
    for where in ROUTING_MAPS:
        yield from ((f"routing file: {where}", key, "") for key in known_routing_keys(world, where, words))
    for (where, key), choices in ROUTING_CHOICES.items():
        for choice in choices:
            if run_jetway("check", routing_file(world, "choice.json", where, {key: choice})).returncode == 0:
                yield f"routing file: {where}", f"{key} accepts {choice[0] if isinstance(choice, list) else choice}", ""
    usual = haproxy_configuration(world, plain)
    for (where, key), value in ROUTING_DEFAULTS.items():
        is_same = haproxy_configuration(world, routing_file(world, "plain.json", where, {key: value})) == usual
        yield f"routing file: {where}", f"{key} default", str(value) if is_same else f"not {value}"


def take(recorded, source, is_recording):
    """For a new record, each word of the ingress's documentation is tried as a key of the routing file."""
    words = {name for subject, name in recorded if subject.startswith("routing file") and " " not in name}
    if is_recording:
        words |= set(re.findall(r"\b[a-z][a-z_]+\b", (source / "docs/ingress.md").read_text()))
    with contextlib.closing(World(joined=False)) as world:
        rows = [*deployment_facts(), *routing_facts(world, sorted(words - {"machines"}))]
    return {(subject, name): value for subject, name, value in rows}
