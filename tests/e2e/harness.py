"""Shared by the end-to-end tests: starts routers, runs the command line, and makes network namespaces.

    JETWAY=build/release/cli/jetway /usr/bin/python3 -m unittest discover -s tests/e2e

A World starts the processes of one test and ends them all. The test fails if a router ended by itself, or
didn't stop cleanly when told to. Every wait is for a condition and has a deadline.

With JETWAY_MESH=joined, the routers run as those of users do: see joined_mode.py.
"""

import contextlib
import ctypes
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
import unittest

import plain  # noqa: F401  (the tests import it from here)
from plain import Client, JetwayError  # noqa: F401

ROOT = pathlib.Path(__file__).resolve().parents[2]

BINARY = pathlib.Path(os.environ.get("JETWAY", ROOT / "build" / "release" / "cli" / "jetway")).resolve()
os.environ["PATH"] = os.environ.get("PATH", os.defpath) + ":/usr/sbin:/sbin"  # an ordinary user's PATH lacks the servers


def _sanitized():
    if not BINARY.exists():
        return False
    program = BINARY.read_bytes()
    return any(mark in program for mark in (b"__asan_init", b"__tsan_init", b"__ubsan_handle"))


SANITIZED = _sanitized()
SANITIZERS_SAY = ("ERROR: AddressSanitizer", "ERROR: LeakSanitizer", "runtime error:", "WARNING: ThreadSanitizer")
if SANITIZED:  # libedit doesn't free its last line
    os.environ.setdefault("LSAN_OPTIONS", f"suppressions={pathlib.Path(__file__).with_name('leaks.txt')}")
SLOW = 5.0 if SANITIZED else 1.0  # time limits are multiplied by this
SLOW_TO_STOP = {"chromium", "postgres", "prometheus"}  # they sync their files first, which a busy disk delays

JOINED = {"plain": False, "joined": True}[os.environ.get("JETWAY_MESH", "plain")]


def time_limit(seconds):
    """Marks a test or a class as long by design. scripts/test stops other tests after a minute."""
    def mark(test):
        test.time_limit = seconds * SLOW
        return test
    return mark


def needs_topology(test):
    """Marks a test or a class that depends on the links in its file. It keeps them with JETWAY_MESH=joined."""
    test.needs_topology = True
    return test


def until(condition, deadline=10.0, what="the condition", every=0.01):
    """Waits until condition() returns something true, and returns that. `deadline` is in seconds."""
    end = time.monotonic() + deadline * SLOW
    pause = threading.Event()
    last = None
    while True:
        try:
            if last := condition():
                return last
        except (JetwayError, OSError, ValueError) as error:
            last = error
        if time.monotonic() > end:
            raise AssertionError(f"{what} did not come about in {deadline * SLOW:g} s; the last was {last!r}")
        pause.wait(every)


def free_addresses(count, ports=1):
    """`count` loopback addresses that no other test run uses, as a list of (host, [port, ...]).

    Addresses from 127.192.0.0 on may lead to a service: see docs/names.md.
    """
    taken = []
    while len(taken) < count:
        host = f"127.{random.randrange(1, 192)}.{random.randrange(256)}.{random.randrange(1, 255)}"
        with contextlib.ExitStack() as stack:
            try:
                found = []
                for _ in range(ports):
                    probe = stack.enter_context(socket.socket())
                    probe.bind((host, 0))
                    found.append(probe.getsockname()[1])
                taken.append((host, found))
            except OSError:
                continue
    return taken


def on_loopback(text):
    """Moves each 10.0.0.x in a deployment file's text to a loopback address. That makes `insecure` unnecessary."""
    net = f"127.{random.randrange(1, 192)}.{random.randrange(1, 255)}."
    return text.replace("10.0.0.", net).replace("insecure: true\n", "")


class Process:
    """A program that the test starts. Its output goes to a file, which is printed if the test fails."""

    def __init__(self, world, name, command, env=None):
        self.world, self.name = world, name
        self.log = world.folder / f"{name}.{len(world.processes)}.log"
        self.stop_signal = signal.SIGTERM  # what it gets at the end of the test
        self.stop_timeout = (30 if SLOW_TO_STOP & {os.path.basename(str(part)) for part in command} else 5) * SLOW
        self.expected = (0,)   # exit codes that are correct when it is told to end
        with open(self.log, "wb") as log:
            self.popen = subprocess.Popen([str(part) for part in command], stdin=subprocess.DEVNULL, stdout=log,
                                          stderr=subprocess.STDOUT, env={**os.environ, **(env or {})})
        self.wanted = False    # True once it was told to end
        world.processes.append(self)

    @property
    def pid(self):
        return self.popen.pid

    def text(self):
        return self.log.read_text(errors="replace")

    def alive(self):
        return self.popen.poll() is None

    def signal(self, number):
        self.wanted = self.wanted or number in (signal.SIGTERM, signal.SIGINT, self.stop_signal)
        self.popen.send_signal(number)

    def kill(self):
        self.wanted, self.expected = True, (-signal.SIGKILL,)
        self.popen.kill()
        self.popen.wait(10)

    def wait(self, deadline=10.0):
        try:
            return self.popen.wait(deadline * SLOW)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{self.name} did not end in {deadline * SLOW:g} s") from None

    def end(self):
        """Ends the process. Returns what was wrong with the way it ended, or None."""
        if self.alive():
            if not self.wanted:  # a second SIGTERM could kill it when its handler is already gone
                self.signal(self.stop_signal)
            try:
                self.popen.wait(self.stop_timeout)
            except subprocess.TimeoutExpired:
                self.kill()
                return f"{self.name} did not end within {self.stop_timeout:g} s of SIGTERM"
        code = self.popen.returncode
        if not self.wanted:
            return f"{self.name} ended by itself with {code}"
        if code not in self.expected:
            return f"{self.name} ended with {code}"
        return None


class Router(Process):
    def __init__(self, world, file, machine, net=None, arguments=(), env=None, wrapper=(), names_machine=True):
        self.machine, self.file = machine, pathlib.Path(file)
        self.socket = world.folder / f"{machine}.sock"
        inside = net.inside(machine) if net else []
        self.before_reload = lambda: None
        super().__init__(world, machine, [*inside, *wrapper, BINARY, "run", file,
                                          *(["--machine", machine] if names_machine else []),
                                          "--socket", self.socket, *arguments], env)

    def signal(self, number):
        if number == signal.SIGHUP:
            self.before_reload()
        super().signal(number)

    def ready(self, deadline=10.0):
        def reached():
            if not self.alive():
                raise RuntimeError(f"{self.machine} ended with {self.popen.returncode}:\n{self.text()}")
            Client(self.socket, timeout=2 * SLOW).close()
            return True
        until(reached, deadline, f"a router that answers on {self.socket}")
        return self

    def client(self, *services, timeout=5.0):
        client = Client(self.socket, services, timeout=timeout * SLOW)
        self.world.stack.callback(client.close)
        return client

    def ask(self, what, **args):
        """Sends a control request to this router and returns the answer. The connection stays open for the next one."""
        with self.world.lock:
            asker = self.world.askers.get(self)
            if asker is None:
                asker = self.world.askers[self] = Client(self.socket, timeout=5 * SLOW)
            try:
                return asker.request(f"router@{self.machine}",
                                     {"request": what, **({"args": args} if args else {})}).data
            except JetwayError:
                del self.world.askers[self]
                raise

    def table(self, *states):
        """The router's routes as {(service, way, hops, state)}, without the routers' own services."""
        return {(row["service"], row["via"], row["hops"], row["state"])
                for row in self.ask("routes", all=True)["routes"]
                if row["service"] not in ("router", "echo") and (not states or row["state"] in states)}

    def ways(self, service):
        """The selected routes to the service, as {(way, hops)}."""
        return {(way, hops) for name, way, hops, state in self.table("selected") if name == service}

    def streams(self):
        """The byte streams that end here, without those that carry the tunnels of JETWAY_MESH=joined."""
        return [row for row in self.ask("streams")["streams"]
                if not (self.world.joined and row["service"] == "router")]

    def refused(self, code):
        return self.ask("status")["counters"]["refused"].get(code, 0)

    def resident(self):
        """The resident memory of the process in bytes."""
        with open(f"/proc/{self.pid}/statm", encoding="ascii") as statm:
            return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")


class World:
    def __init__(self, joined=JOINED, keeps_links=False):
        if not BINARY.exists():
            raise AssertionError(f"no jetway at {BINARY}: build it, or name it in JETWAY")
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="jetway-e2e-"))
        self.processes, self.askers = [], {}
        self.lock = threading.Lock()
        self.stack = contextlib.ExitStack()  # closed before the processes end
        self.ingress_folders = []  # the HAProxy of each is stopped at the end
        self.said = ""
        self.joined, self.keeps_links = None, keeps_links
        if joined:
            from joined_mode import JoinedMode  # only this mode needs PyYAML
            self.joined = JoinedMode(self)

    def write(self, name, text):
        path = self.folder / name
        path.write_text(text)
        return path

    def router(self, file, machine, **how):
        if not self.joined:
            return Router(self, file, machine, **how)

        def write_file():
            return self.joined.write_file(pathlib.Path(file), machine, how.get("net"))
        router = Router(self, write_file(), machine, **how)
        router.file, router.before_reload = pathlib.Path(file), write_file
        return router

    def routers(self, file, machines, **how):
        """Starts routers for these machines and waits until all are ready."""
        routers = [router.ready() for router in [self.router(file, machine, **how) for machine in machines]]
        if self.joined and not self.keeps_links and "net" not in how:
            self.joined.await_links(routers)
        return routers

    def process(self, name, *command, env=None):
        return Process(self, name, command, env)

    def in_background(self, work, *arguments):
        """Runs work() in a thread. The thread ends when the connection that it waits for is closed."""
        def run():
            with contextlib.suppress(JetwayError, OSError):
                work(*arguments)
        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def serve(self, router, *services, handler=lambda envelope: envelope.data):
        """Attaches a service to this router. A background thread answers its requests."""
        client = Client(router.socket, services, timeout=5 * SLOW)
        self.stack.callback(cut, client)
        self.in_background(client.serve, handler, False)
        return client

    def close(self):
        """Ends all processes. Returns what was wrong with the way they ended."""
        faults = []
        for asker in self.askers.values():
            asker.close()
        try:
            self.stack.close()
        except AssertionError as error:
            faults.append(str(error))
        # Clients end before their routers: a command whose router has gone correctly ends with exit code 4.
        routers = [process for process in self.processes if isinstance(process, Router)]
        others = [process for process in self.processes if not isinstance(process, Router)]
        for group in (others, routers):
            for process in group:
                if process.alive():
                    if process.wanted:  # it may have removed its handler already
                        process.expected += (-signal.SIGTERM,)
                    process.signal(process.stop_signal)
            faults += [fault for process in group if (fault := process.end())]
        for folder in self.ingress_folders:  # only now: a running ingress would start HAProxy again
            stop_haproxy(folder)
        if self.joined:
            faults += [fault for router in routers for fault in self.joined.plain_listeners(router)]
        for process in self.processes:
            text = process.text()
            for mark in SANITIZERS_SAY:
                if mark in text:
                    faults.append(f"{process.name}: {mark}")
            self.said += f"--- {process.name} (exit {process.popen.returncode})\n{text[-20000:]}\n"
        shutil.rmtree(self.folder, ignore_errors=True)
        return faults


def stop_haproxy(folder):
    """Stops the HAProxy of an ingress, and waits for its end. It doesn't answer while it starts or reloads."""
    def stopped():
        run_jetway("ingress", "--stop", "--folder", folder)
        return subprocess.run(["pgrep", "-f", f"{folder}/"], capture_output=True, check=False).returncode == 1
    until(stopped, 20, "the end of HAProxy", every=0.1)


def cut(client):
    """Closes a client's connection at once, without GOODBYE. Any thread may call this."""
    with contextlib.suppress(OSError):
        client._socket.shutdown(socket.SHUT_RDWR)


class TestCase(unittest.TestCase):
    """A test with its own World. If the test fails, the logs follow its assertion."""

    in_joined_mode = JOINED
    needs_topology = False

    def setUp(self):
        method = getattr(self, self._testMethodName, None)
        self.world = World(self.in_joined_mode, getattr(method, "needs_topology", self.needs_topology))
        self.addCleanup(self._end_world)

    def _end_world(self):
        faults = self.world.close()
        self.assertEqual(faults, [], "how the processes ended")

    def run(self, result=None):
        result = self.defaultTestResult() if result is None else result
        before = [(problems, len(problems)) for problems in (result.failures, result.errors)]
        super().run(result)
        for problems, count in before:
            if len(problems) > count and getattr(self, "world", None):
                test, traceback = problems[-1]
                problems[-1] = test, f"{traceback}\n=== what the processes of {self.id()} said\n{self.world.said}"
                break
        return result

    def needs_doors(self, router):
        """Skips the test if this system lets nobody load the BPF program that doors need."""
        for line in router.text().splitlines():
            if '"no doors"' in line and ("not permitted" in line or "not implemented" in line):
                self.skipTest(f"this system allows no doors: {json.loads(line)['why']}")

    @contextlib.contextmanager
    def refuses(self, code):
        with self.assertRaises(JetwayError) as caught:
            yield caught
        self.assertEqual(caught.exception.code, code)


def run_jetway(*arguments, socket=None, stdin=None, timeout=20.0, inside=()):
    """Runs `jetway ...` and waits for its end. `inside` is from Netns.inside()."""
    environment = {key: value for key, value in os.environ.items() if key != "JETWAY_SOCKET"}
    if socket is not None:
        environment["JETWAY_SOCKET"] = str(socket)
    if isinstance(stdin, str):
        stdin = stdin.encode()
    done = subprocess.run([*inside, str(BINARY), *map(str, arguments)], input=stdin or b"", capture_output=True,
                          timeout=timeout * SLOW, env=environment, check=False)
    done.stdout, done.stderr = done.stdout.decode(errors="replace"), done.stderr.decode(errors="replace")
    return done


def ask_json(*arguments, **how):
    """Runs `jetway ... --json` and returns the object that it prints."""
    done = run_jetway(*arguments, "--json", **how)
    if done.returncode != 0:
        raise AssertionError(f"jetway {' '.join(map(str, arguments))} ended with {done.returncode}: {done.stderr}")
    return json.loads(done.stdout)


class Netns:
    """A network namespace for each machine, and a wire (a veth pair) for each link.

    Each machine has one address (/32) on its loopback interface, and a host route for each wire. So when a wire
    is cut, only Jetway can find another way.
    """

    def __init__(self, addresses, wires):
        self.addresses = addresses
        self.names, self.mark = {}, f"{os.getpid() % 0xffff:x}{random.randrange(0x1000):03x}"
        for number, machine in enumerate(addresses):
            self.names[machine] = f"jetway-{self.mark}-{number}"
        try:
            for machine, name in self.names.items():
                self._ip("netns", "add", name)
                self._in(machine, "link", "set", "lo", "up")
                self._in(machine, "addr", "add", f"{addresses[machine]}/32", "dev", "lo")
            for one, other in wires:
                self._ip("link", "add", self._end(one, other), "netns", self.names[one], "type", "veth",
                         "peer", "name", self._end(other, one), "netns", self.names[other])
                for here, there in ((one, other), (other, one)):
                    self._in(here, "link", "set", self._end(here, there), "up")
                    self._route(here, there)
        except BaseException:
            self.close()
            raise

    @staticmethod
    def why_not():
        """The reason why this host can't make namespaces, or None."""
        if os.geteuid() != 0:
            return "network namespaces need root"
        if not shutil.which("ip") or not shutil.which("ss"):
            return "missing: iproute2"
        probe = f"jetway-probe-{os.getpid()}"
        done = subprocess.run(["ip", "netns", "add", probe], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            return f"ip netns does not work here: {done.stderr.strip()}"
        subprocess.run(["ip", "netns", "del", probe], capture_output=True, check=False)
        return None

    def inside(self, machine):
        return ["ip", "netns", "exec", self.names[machine]]

    def limit(self, one, other, rate):
        """Lets the wire between two machines carry only `rate` in each direction, for example "100mbit"."""
        for here, there in ((one, other), (other, one)):
            subprocess.run(["tc", "-n", self.names[here], "qdisc", "add", "dev", self._end(here, there), "root", "tbf",
                            "rate", rate, "burst", "64kb", "latency", "50ms"], check=True)

    def cut_closed(self, one, other):
        """Cuts the wire between two machines: connections end, and new ones are refused."""
        for here, there in ((one, other), (other, one)):
            self._in(here, "route", "replace", "prohibit", f"{self.addresses[there]}/32")
        for here, there in ((one, other), (other, one)):
            subprocess.run([*self.inside(here), "ss", "--kill", "--tcp", "dst", self.addresses[there]],
                           capture_output=True, check=True)

    def cut_silently(self, one, other):
        """Drops all packets between two machines. Neither side gets an error."""
        for here, there in ((one, other), (other, one)):
            # Packets go to a MAC address that doesn't exist: they travel over the wire, and are dropped there.
            self._in(here, "neigh", "replace", self.addresses[there], "lladdr", "02:00:00:00:00:01",
                     "dev", self._end(here, there), "nud", "permanent")

    def heal(self, one, other):
        for here, there in ((one, other), (other, one)):
            self._in(here, "route", "del", "prohibit", f"{self.addresses[there]}/32", check=False)
            self._in(here, "neigh", "del", self.addresses[there], "dev", self._end(here, there), check=False)
            self._route(here, there)

    def close(self):
        for name in self.names.values():
            self._ip("netns", "del", name, check=False)

    def _end(self, here, there):
        machines = list(self.names)
        return f"jw{machines.index(here)}{machines.index(there)}"

    def _route(self, here, there):
        self._in(here, "route", "replace", f"{self.addresses[there]}/32", "dev", self._end(here, there),
                 "src", self.addresses[here])

    def _in(self, machine, *command, check=True):
        self._ip("-n", self.names[machine], *command, check=check)

    @staticmethod
    def _ip(*command, check=True):
        done = subprocess.run(["ip", *command], capture_output=True, text=True, check=False)
        if check and done.returncode != 0:
            raise RuntimeError(f"ip {' '.join(command)}: {done.stderr.strip()}")


def in_namespace(name, work):
    """Runs work() in a thread inside this network namespace, or here if it is None. Sockets stay in their namespace."""
    if name is None:
        return work()
    result = []

    def run():
        try:
            with open(f"/run/netns/{name}", "rb") as namespace:
                if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0x40000000) != 0:
                    raise OSError(ctypes.get_errno(), f"setns {name}")
            result.append(work())
        except BaseException as error:  # the caller gets every error
            result.append(error)
    thread = threading.Thread(target=run)
    thread.start()
    thread.join()
    if isinstance(result[0], BaseException):
        raise result[0]
    return result[0]
