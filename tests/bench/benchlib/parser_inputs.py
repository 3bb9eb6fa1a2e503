"""Inputs whose size grows with n. A wide form has many items, a long one has a long item, and a deep one nests."""

import json
import struct

from msgpack import packb


def each(n, template, separator=","):
    """Repeats the template, with a number in place of `%`."""
    return separator.join(template.replace("%", f"{number:05}") for number in range(n))


def names(n):
    return each(n, "s%").split(",")


def word(n):
    return "x" * (20 * n)


def hosts(n):
    return [f"127.1.{number // 250}.{number % 250 + 1}" for number in range(n)]


def packed_map(fields, **lists):
    """The forms of a msgpack map with these fields. Each of `lists` makes an item of that key from a name."""
    def with_list(key):
        return lambda n: packb({**fields, key: [lists[key](name) for name in names(n)]})

    return {
        "wide": lambda n: packb({**dict.fromkeys(names(n), 1), **fields}),
        "long": lambda n: packb({"x": word(n), **fields}),
        "deep": lambda n: packb({**fields, "x": None})[:-1] + b"\x91" * n + b"\xc0",
        **{f"wide: {key}": with_list(key) for key in lists},
    }


def json_object(fields, **lists):
    def with_list(key):
        return lambda n: json.dumps({**fields, key: [lists[key](name) for name in names(n)]}, indent=1)

    return {
        "wide": lambda n: json.dumps({**dict.fromkeys(names(n), 1), **fields}),
        "wide: cut off": lambda n: json.dumps({**fields, **dict.fromkeys(names(n), 1)}, indent=1)[:-1],
        "long": lambda n: json.dumps({"x": word(n), **fields}),
        "deep": lambda n: "[" * n + "]" * n,
        **{f"wide: {key}": with_list(key) for key in lists},
    }


def chain(n):
    """Objects in each other, up to the limit on depth. Each grows after it has got the next one."""
    value = {}
    for _ in range(min(n // 170, 90)):
        value = {"next": value, **dict.fromkeys(names(100), 1)}
    return value


def yaml_file(valid):
    return {
        "wide: unknown keys": lambda n: valid + each(n, "k%: 1", "\n"),
        "wide: anchors": lambda n: valid + each(n, "x-%: &a% [1]", "\n"),
        "long": lambda n: valid + "x-a: " + word(n),
        "deep": lambda n: valid + "x-a: " + "[" * n + "]" * n,
        "deep: blocks": lambda n: valid + "x-a:\n" + "- " * n + "1",
        "deep: aliases": lambda n: "x-0: &0 [1]\n" + "".join(f"x-{i + 1}: &{i + 1} [*{i}, *{i}]\n" for i in range(n)),
    }


def machines_and(setting, item, machine="{}"):
    """A third of n machines, and as many items in place of the `@` of a setting for all of them."""
    return lambda n: ("security: {certificates: c, network: tls}\n" + setting.replace("@", each(n // 3, item))
                      + "\nmachines:\n" + each(n // 3, f" m%: {machine}", "\n"))


def listed(text, item):
    return lambda n: text.replace("@", each(n, item))


def http_message(start):
    start += "\r\nHost: web\r\n"
    chunked = start + "Transfer-Encoding: chunked\r\n\r\n"
    return {
        "wide": lambda n: start + each(n, "f%: 1\r\n", "") + "\r\n",
        "wide: fields": lambda n: start + each(n // 62, "f%: 1\r\n", "") + "\r\n",
        "wide: chunks": lambda n: chunked + "1\r\nx\r\n" * n + "0\r\n\r\n",
        "long": lambda n: start + f"f: {word(n)}\r\n\r\n",
        "long: within the limit": lambda n: start + f"f: {word(n // 50)}\r\n\r\n",
        "long: body": lambda n: start + f"Content-Length: {20 * n}\r\n\r\n{word(n)}",
        "deep: folded lines": lambda n: start + "f: 1\r\n" + " 1\r\n" * (n // 10) + "\r\n",
    }


def flat(item, start="", end=""):
    """The forms of a text that can't nest."""
    return {"wide": lambda n: start + each(n, item, "") + end, "long": lambda n: start + word(n) + end}


def frame(body):
    return struct.pack(">IBBBB", len(body) + 4, 2, 0, 0, 0) + body


def ninep(kind, body):
    return struct.pack("<IBH", len(body) + 7, kind, 1) + body


def dns(name, records=0, rest=b""):
    return struct.pack(">6H", 1, 0, 1, 0, 0, records) + name + b"\0\0\1\0\1" + rest


ORIGIN = {"machineId": "a", "incarnation": 1, "digest": 1}
CATALOG = {**ORIGIN, "revision": 1, "services": []}
DECISIONS = {"format": 1, "policies": [], "filePolicies": {}, "instances": [], "drainsAll": False}
MSGPACK = {**packed_map({}, x=len), "deep: within the limit": lambda n: packb(chain(n))}

FORMS = {
    "json": {
        **json_object({}, x=len),
        "wide: one key": listed("{@}", '"k":"%"'),
        "long: number": lambda n: "0." + "1" * 20 * n,
        "deep: within the limit": lambda n: json.dumps(chain(n)),
    },
    "msgpack": MSGPACK,
    "msgpack-as-text": MSGPACK,
    "deployment": {
        **yaml_file("machines: {a: {}}\n"),
        "wide: machines, rules": machines_and("access: {@}", "s%: {offer: [m%]}", "{services: [s%]}"),
        "wide: machines, callers": machines_and("access: {db: {call: [@]}}", "m%", "{services: [db]}"),
        "wide: machines, seeds": machines_and("seeds: [@]", "'m%:1'"),
        "wide: machines, remote": machines_and("admin: {remote: [@]}", "m%"),
        "wide: machines, no_proxy": machines_and("no_proxy: [@]", "m%"),
        "wide: machines, networks": machines_and("trusted_networks: [@]", "eth%"),
        "wide: machines, domains": machines_and("names: {domains: [@]}", "d%.example"),
        "wide: machines with remote": machines_and("", "", "{admin: {remote: [m%]}}"),
        "wide: links": lambda n: "machines:\n hub: {}\n" + each(
            n // 3, " m%: {terminals: [{name: to-hub, type: network, address: 'hub:1'}]}", "\n"),
        "wide: services": listed("machines: {a: {services: [@]}}", "s%"),
        "wide: addresses": listed("machines: {a: {services: [{name: s, address: [@]}]}}", "'tcp://h%:1'"),
        "wide: ports": lambda n: json.dumps({"machines": {"a": {"services": [
            {"name": "s", "address": "tcp://h:1", "ports": [*range(1, n)]}]}}}),
        "wide: forwards": lambda n: json.dumps({"machines": {"a": {"forwards": [
            {"listen": f"{host}:80", "to": "s"} for host in hosts(n)]}}}),
    },
    "mesh-file": {
        **yaml_file(""),
        "wide: rules": listed("access: {@}", "s%: {call: [a]}"),
        "wide: merged patterns": lambda n: f"access: {{<<: {{{each(n, 'a%*: {}')}}}, {each(n, 'b%*: {}')}}}",
        "wide: seeds": listed("seeds: [@]", "'m%:1'"),
        "wide: policies": listed("services: [@]", "{name: s%, policy: pool}"),
    },
    "routing-file": {
        **yaml_file("routes: [{to: 'mesh:web'}]\n"),
        "wide: routes": listed("routes: [@]", "{path: /p%, to: 'mesh:s%'}"),
        "wide: keys": listed("key_from: host\nkeys: {@}", "k%: 'mesh:s%'"),
        "wide: placements": listed("default: mesh:web\nplacements: {@}", "p%: {endpoints: ['http://h%']}"),
    },
    "decisions": json_object(DECISIONS, policies=lambda name: {
        "service": name, "revision": 1, "setAt": "a", "policy": "pool"}),
    "members": json_object({"format": 1, "members": [], "addresses": []}, members=lambda name: {
        "machine": name, "incarnation": 1, "missingSeconds": 1, "services": []}),
    "revocations": json_object({"format": 1, "revocations": []}),
    "invitation": json_object({"format": 1, "name": "a", "expires": 1, "usesLeft": 1}, hosts=str),
    "token": {**flat(" %", "jetway1-"), "wide: prefixes": lambda n: "jetway1-" * n},
    "enroll": packed_map({"request": "join"}),
    "frames": {"wide": lambda n: frame(b"\x80") * n, "long": lambda n: frame(packb(word(n)))},
    "envelope": {
        **packed_map({"destination": "s"}, data=str),
        "wide: headers": lambda n: packb({"destination": "s", "headers": dict.fromkeys(names(n), "1")}),
    },
    "error": packed_map({"code": "failed"}),
    "hello": packed_map({"protocol": [1], "role": "service"}, services=str, protocol=len),
    "attach": {
        **packed_map({"services": ["s"]}, services=str),
        "wide: capabilities": lambda n: packb({"services": [{"name": "s", "capabilities": names(n)}]}),
    },
    "detach": packed_map({"services": ["s"]}, services=str),
    "goodbye": packed_map({"code": "shutdown"}),
    "hold": packed_map({"destination": "s"}),
    "cancel": packed_map({"destination": "s", "id": 1}),
    "work": packed_map({}, jobs=lambda name: {"service": name, "source": "c@a", "id": 1}),
    "announce": packed_map(ORIGIN, routes=lambda name: [name, 1, 1, 1], requests=lambda name: [name, 1, 1],
                           catalogs=lambda name: {**CATALOG, "machineId": name}),
    "catalog": packed_map(CATALOG, services=lambda name: {"name": name, "instance": 1, "health": "up"}),
    "records": packed_map({}, policies=lambda name: [name, 1, "a", "pool"], members=lambda name: [name, 1, 1, []]),
    "direct": packed_map({"kind": "offer", "number": 1}, addresses=str),
    "stream-request": packed_map({"service": "s", "address": "tcp://h:1"}),
    "stream-message": {"long": lambda n: b"\1" * 20 * n},
    "job-notes": {
        "wide": lambda n: packb([[0, 1, 1, "", None]] * n),
        "long": lambda n: packb([[0, 1, 1, word(n), None]]),
        "deep": lambda n: b"\x91" * n + b"\xc0",
    },
    "control": {
        **packed_map({"request": "status"}),
        "wide: arguments": lambda n: packb({"request": "status", "args": dict.fromkeys(names(n), 1)}),
    },
    "ctl-file": {**flat("drain s%\n"), "wide: words": lambda n: "policy s random " + "timeout=1s " * n},
    "9p": {
        "wide": lambda n: ninep(110, struct.pack("<IIH", 1, 2, n) + b"\1\0x" * n),
        "long": lambda n: ninep(118, struct.pack("<IQI", 1, 0, 20 * n) + word(n).encode()),
    },
    "dns": {
        "wide": lambda n: dns(b"\1x", n // 4, struct.pack(">HHHIH", 0xC00C, 1, 1, 0, 0) * (n // 4)),
        "long": lambda n: dns(b"\1x" * n),
        "deep: pointers": lambda n: dns(b"".join(struct.pack(">H", 0xC00E + 2 * i) for i in range(n // 2))),
    },
    "http-request": {
        **http_message("POST / HTTP/1.1"),
        "wide: query": lambda n: f"GET /?{each(n // 25, 'a%=1', '&')} HTTP/1.1\r\nHost: web\r\n\r\n",
    },
    "http-response": http_message("HTTP/1.1 200 OK"),
    "media-type": flat(";p%=1", "text/plain"),
    "traceparent": flat("-%", f"01-{'1' * 32}-{'1' * 16}-01"),
    "proxy": {**http_message("POST http://web/ HTTP/1.1"), "long: method": word},
    "upgrade": http_message("GET / HTTP/1.1"),
    "websocket": {
        "wide": lambda n: b"\x02\x81MASKx" + b"\x00\x81MASKx" * n,
        "long": lambda n: b"\x82\xff" + struct.pack(">Q", 100 * n) + b"MASK" + b"x" * 100 * n,
    },
    "debug": {**flat("w% ", end="\n"), "wide: lines": lambda n: "status\n" * n},
    "postgres": {"wide": lambda n: b"N\0\0\0\5\0" * n, "long": lambda n: b"E" + struct.pack(">I", n + 4) + b"M" * n},
    "redis": flat("%\r\n", "-"),
    "policy": {**flat(" timeout=1s", "pool"), "wide: split": listed("pool split=@", "v%:1")},
    "check": flat(" interval=1s", "tcp"),
    "address": flat("/%", "9p://h:1"),
    "duration": {"wide": lambda n: "1s" * n, "long": lambda n: "0." + "1" * n + "s"},
    "plain-text": {**flat(" %\u200b \r\n"), "long: blanks": lambda n: " " * 20 * n + "x" + "\n" * n},
    "resolv.conf": {**flat(" d%.example", "search "), "wide: lines": lambda n: each(n, "options o%", "\n")},
    "resolved.conf": {**flat(" 192.0.2.1", "[Resolve]\nDNS="), "deep: continued lines": lambda n: "x=1 \\\n" * n},
}
