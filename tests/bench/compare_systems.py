"""Starts the systems that tests/bench/compare and tests/bench/costs measure, all on one core and on loopback TCP."""

import contextlib
import dataclasses
import json
import os
import resource
import selectors
import shutil
import socket
import struct
import subprocess
import sys
import threading
from importlib.machinery import SourceFileLoader
from importlib.util import module_from_spec, spec_from_loader
from pathlib import Path

import msgpack

loader = SourceFileLoader("bench_run", str(Path(__file__).resolve().with_name("run")))  # the file has no suffix
run = module_from_spec(spec_from_loader("bench_run", loader))
loader.exec_module(run)

HELLO, PING, PONG = 1, 5, 6
NAMES_PER_CONNECTION = 4000
ZEROMQ_PROXY = """
import sys, zmq
ends = [zmq.Context.instance().socket(zmq.DEALER) for _ in range(2)]
for end, port in zip(ends, sys.argv[1:]):
    end.bind(f"tcp://127.0.0.1:{port}")
zmq.proxy(*ends)
"""
HAPROXY = """
global
    nbthread 1
defaults
    mode tcp
    timeout connect 5s
    timeout client 1m
    timeout server 1m
listen relay
    bind 127.0.0.1:{}
    server next 127.0.0.1:{}
"""


def program(name):
    return shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin") or sys.exit(f"{name} is missing: install it")


def listens(port):
    rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
    return any(row[1].endswith(f":{port:04X}") and row[3] == "0A" for row in rows)


def frame(kind, body):
    return struct.pack(">IBBBB", 4 + len(body), kind, 0, 0, 0) + body


@dataclasses.dataclass
class System:
    arguments: list  # for jetway-compare-load
    processes: list
    ports: list = ()  # of routers

    def cpu_seconds(self):
        return sum(int(Path(f"/proc/{one.pid}/schedstat").read_text().split()[0]) for one in self.processes) / 1e9

    def own_mib(self):
        """Anonymous memory. The program and its libraries are in the page cache."""
        status = Path(f"/proc/{self.processes[0].pid}/status").read_text()
        return int(status.partition("RssAnon:")[2].split()[0]) / 1024


class Systems(contextlib.ExitStack):
    def __init__(self, build, folder):
        super().__init__()
        self.build, self.folder = build, folder
        self.jetway = build / "cli/jetway"
        self.pin = ["taskset", "-c", str(max(os.sched_getaffinity(0)))]
        self.idle = selectors.DefaultSelector()
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        threading.Thread(target=self.answer_pings, daemon=True).start()

    def start(self, port, *command):
        log = self.folder / f"{port}.log"
        with log.open("wb") as output:
            process = subprocess.Popen([*self.pin, *map(str, command)], stdout=output, stderr=output)
        self.callback(run.Bench.end, command[0], process)
        run.wait_until(lambda: listens(port) or process.poll() is not None, f"the start of {command[0]}")
        if process.poll() is not None:
            sys.exit(log.read_text())
        return process

    def load(self, system, *options):
        command = [*self.pin, self.build / "tests/bench/jetway-compare-load", *system.arguments, *options]
        return json.loads(subprocess.check_output(list(map(str, command)), timeout=120))

    def routers(self, count=1, jetway=None, scheme="tcp", wrapper=(), top=None, first=None):
        """A line of routers. `wrapper` stands before each command. `top` and `first` are more settings of all routers,
        and of the first one."""
        jetway, names, ports = jetway or self.jetway, "abcd"[:count], run.free_ports(2 * count)
        machines = {}
        for index, name in enumerate(names):
            terminals = [{"name": "programs", "type": "local", "address": f"tcp://127.0.0.1:{ports[index]}"}]
            if index + 1 < count:
                address = f"{scheme}://127.0.0.1:{ports[count + index]}"
                terminals.append({"name": f"to-{names[index + 1]}", "type": "network", "address": address})
            machines[name] = {"terminals": terminals, **(first if first and index == 0 else {})}
        file, certificates = self.folder / f"{ports[0]}.yml", self.folder / f"{ports[0]}-certificates"
        security = {"security": {"certificates": str(certificates)}} if scheme == "tls" else {}
        file.write_text(json.dumps({"machines": machines, "limits": {"terminals": 10_000}, **security, **(top or {})}))
        if security:
            subprocess.run([jetway, "certs", file, "--out", certificates], check=True, capture_output=True)
        processes = [self.start(port, *wrapper, jetway, "run", file, "--machine", name, "--socket",
                                self.folder / f"{port}.sock") for name, port in zip(names, ports, strict=False)]
        return System(["jetway", ports[0], ports[count - 1], "--far", names[-1]], processes, ports[:count])

    def hub(self, services):
        """A router with idle neighbours that have these services. One machine's catalog can't hold 100,000."""
        line = self.routers(4)
        for index, port in enumerate(line.ports[1:]):
            self.attach(port, numbers=range(index, services, 3))
        status = [self.jetway, "status", "--json", "--socket", self.folder / f"{line.ports[0]}.sock"]
        run.wait_until(lambda: json.loads(subprocess.check_output(status))["services"] >= services, "the services")
        return System(["jetway", line.ports[0], line.ports[0]], line.processes[:1], line.ports)

    def proxies(self, count, command_for):
        ports = run.free_ports(count + 1)
        processes = [self.start(ports[index], *command_for(*ports[index:index + 2])) for index in range(count)]
        return System(["proxy", ports[0], ports[-1]], processes)

    def floors(self, count=1):
        return self.proxies(count, lambda own, following: [
            self.build / "tests/bench/jetway-relay", f"tcp://127.0.0.1:{own}", "--next", f"tcp://127.0.0.1:{following}"])

    def haproxies(self, count=1):
        def command_for(*ports):
            file = self.folder / f"{ports[0]}.cfg"
            file.write_text(HAPROXY.format(*ports))
            return [program("haproxy"), "-db", "-f", file]
        return self.proxies(count, command_for)

    def nats(self):
        (port,) = run.free_ports(1)
        return System(["nats", port, port], [self.start(port, program("nats-server"), "-a", "127.0.0.1", "-p", port)])

    def zeromq(self):
        ports = run.free_ports(2)
        return System(["zeromq", *ports], [self.start(ports[1], sys.executable, "-c", ZEROMQ_PROXY, *ports)])

    def attach(self, port, connections=0, numbers=()):
        """Adds idle connections, and idle services with these numbers, to a router."""
        groups = [numbers[at:at + NAMES_PER_CONNECTION] for at in range(0, len(numbers), NAMES_PER_CONNECTION)]
        for group in groups + [()] * connections:
            client = self.enter_context(socket.create_connection(("127.0.0.1", port), 20))
            entries = [{"name": f"idle-{number}"} for number in group]
            client.sendall(frame(HELLO, msgpack.packb({"protocol": [1], "role": "service", "services": entries})))
            if (answer := client.recv(4096))[4] != HELLO:
                sys.exit(f"the router refuses: {answer!r}")
            self.idle.register(client, selectors.EVENT_READ)

    def answer_pings(self):
        while True:
            for key, _ in self.idle.select():
                with contextlib.suppress(OSError):
                    ping = key.fileobj.recv(4096)
                    if ping[4:5] == bytes([PING]):
                        key.fileobj.sendall(frame(PONG, ping[8:]))
                    elif not ping:
                        self.idle.unregister(key.fileobj)
