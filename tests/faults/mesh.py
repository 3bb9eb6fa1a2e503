"""Shared by the tests of links under faults: a mesh of routers, numbered traffic, and a bad wire.

    JETWAY=build/release/cli/jetway /usr/bin/python3 -m unittest discover -s tests/faults        the short tests
    JETWAY_LONG=1 ...                                                                            all tests

To test another router, write a class with the same methods as JetwayMesh, and a program that prints the same as
jetway-numbered. Then set MESH to your class.
"""

import asyncio
import json
import os
import pathlib
import signal
import struct
import subprocess
import sys
import threading

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from harness import BINARY, SANITIZED, SLOW, TestCase, free_addresses, run_jetway, until  # noqa: E402,F401

NUMBERED = pathlib.Path(os.environ.get("JETWAY_NUMBERED", BINARY.parents[1] / "tests" / "faults" / "jetway-numbered"))
LONG = bool(os.environ.get("JETWAY_LONG"))
DEAD_AFTER = 0.9  # seconds, for tests that set gossip.dead_after

if "ASAN_OPTIONS" not in os.environ and SANITIZED:
    os.environ["ASAN_OPTIONS"] = "detect_leaks=0"


class Numbered:
    """Runs jetway-numbered. It prints a line of JSON for each report, and one at its end."""

    def __init__(self, world, name, *arguments):
        self.process = world.process(name, NUMBERED, *arguments)
        self.process.expected = (0, 4)
        self.read = 0

    def lines(self):
        return [json.loads(line) for line in self.process.text().split("\n")[:-1] if line.startswith("{")]

    def report(self, deadline=10.0):
        """Asks for a report and returns it."""
        before = len(self.lines())
        self.process.signal(signal.SIGUSR1)
        until(lambda: len(self.lines()) > before, deadline, f"a report of {self.process.name}")
        return self.lines()[-1]

    def done(self, deadline=60.0):
        """Waits until the program ends by itself. Returns its last report."""
        self.process.wanted = True
        self.process.wait(deadline)
        return self.lines()[-1]

    def stop(self, deadline=40.0):
        self.process.signal(signal.SIGTERM)
        return self.done(deadline)


class Sender(Numbered):
    def flows(self, said):
        return {flow["destination"]: flow for flow in said["flows"]}


class Receiver(Numbered):
    def ready(self):
        until(lambda: self.lines() or not self.process.alive(), 10, f"{self.process.name} attached")
        assert self.process.alive(), self.process.text()
        return self

    def services(self, deadline=10.0):
        return {service["service"]: service for service in self.report(deadline)["services"]}

    def pause(self):
        """Stops the process: it reads nothing until resume()."""
        self.process.signal(signal.SIGSTOP)

    def resume(self):
        self.process.signal(signal.SIGCONT)


class JetwayMesh:
    """Several routers on this host, each on its own loopback address.

    `links` are pairs of machines. For (a, b), a dials b's address, or the address that `via` returns for this pair.
    """

    resumes = True  # a link continues where it stopped when its connection breaks
    holds = True    # senders get HOLD

    def __init__(self, world, links, via=None, settings="", listeners=None):
        self.world, self.links = world, links
        machines = sorted({machine for link in links for machine in link})
        self.addresses = dict(zip(machines, free_addresses(len(machines), ports=6)))
        self.routers = {}
        text = settings + "machines:\n"
        for machine in machines:
            host, (port, *_) = self.addresses[machine]
            text += f"  {machine}:\n    listen: {host}:{port}\n    terminals:\n"
            for line in (listeners or {}).get(machine, lambda *_: [])(*self.addresses[machine]):
                text += f"      - {line}\n"
            for one, other in links:
                if machine == one:
                    peer_host, (peer_port, *_) = self.addresses[other]
                    to = (via or {}).get((one, other), lambda *where: where)(peer_host, peer_port)
                    text += f"      - {{name: to-{other}, type: network, peer: {other}, address: '{to[0]}:{to[1]}'}}\n"
                elif machine == other:
                    text += f"      - {{name: to-{one}, type: network, peer: {one}}}\n"
        self.file = world.write("mesh.yml", text)
        if "certificates: certs" in settings:
            done = run_jetway("certs", self.file, "--out", world.folder / "certs")
            assert done.returncode == 0, done.stderr
        for machine in machines:
            self.start(machine)
        for machine in machines:
            self.routers[machine].ready()
        until(lambda: all(self.reaches(one, other) for one in machines for other in machines if one != other), 15,
              "a mesh in which everyone reaches everyone")
        world.stack.callback(self.adds_up)  # runs after the senders and receivers have ended

    def start(self, machine):
        self.routers[machine] = self.world.router(self.file, machine, arguments=["--log-format", "json"])

    def kill(self, machine):
        self.routers[machine].kill()

    def pause(self, machine):
        self.routers[machine].signal(signal.SIGSTOP)

    def resume(self, machine):
        self.routers[machine].signal(signal.SIGCONT)

    def resident(self, machine):
        return self.routers[machine].resident()

    def adds_up(self):
        """Checks with `jetway ledger` that all routers' counters add up after the test."""
        alive = next(router for router in self.routers.values() if router.alive())
        done = run_jetway("ledger", socket=alive.socket)
        print(f"\n  ledger: {done.stdout.splitlines()[-1] if done.stdout else done.stderr}")
        assert done.returncode == 0, done.stdout + done.stderr

    def reaches(self, machine, other):
        graph = self.routers[machine].ask("graph")
        return any(row["machineId"] == other and row["reachable"] for row in graph["machines"])

    def sees(self, machine, service):
        return any(row["name"] == service and row["health"] == "up" and row["reachable"]
                   for row in self.routers[machine].ask("services")["services"])

    def counters(self, machine):
        return self.routers[machine].ask("status")["counters"]

    def link_changes(self, machine):
        """The links of this machine that went up and down, in order, as [(event, peer, code)]."""
        changes = []
        for line in self.routers[machine].text().splitlines():
            try:
                said = json.loads(line)
            except ValueError:
                continue
            event = said.get("event") or said.get("message") or said.get("msg")
            if event in ("link up", "link down"):
                changes.append((event, said.get("peer"), said.get("code", "")))
        return changes

    def link_up(self, machine, peer):
        return any(row["machineId"] == peer and row["state"] == "up"
                   for row in self.routers[machine].ask("neighbours")["neighbours"])

    def sender(self, machine, destinations, rate, count=0, **how):
        arguments = ["send", "--router", f"unix://{self.routers[machine].socket}", "--rate", rate, "--count", count]
        for name, value in how.items():
            arguments += [f"--{name.replace('_', '-')}"] + ([] if value is True else [value])
        return Sender(self.world, f"sender-{machine}", *arguments, "--to", *destinations)

    def receiver(self, machine, services, answer=False):
        receiver = Receiver(self.world, f"receiver-{machine}", "receive", "--router",
                            f"unix://{self.routers[machine].socket}", *(["--answer"] if answer else []),
                            "--service", *services).ready()
        for other in self.routers:
            until(lambda: all(self.sees(other, service) for service in services), 10,
                  f"{', '.join(services)} up, as {other} sees it")
        return receiver

    def cut(self, one, other):
        """Resets all connections between the two machines."""
        host, (port, *_) = self.addresses[other]
        return cut_tcp(host, port)


MESH = JetwayMesh


def cut_tcp(host, port):
    """Resets every TCP connection to that address. Returns how many there were."""
    done = subprocess.run(["ss", "--kill", "--no-header", "--tcp", "--numeric", "state", "established", "dst", f"{host}:{port}"],
                          capture_output=True, text=True, check=True)
    return len(done.stdout.splitlines())


def why_no_cut():
    """The reason why `ss --kill` doesn't work here, or None."""
    import socket
    if os.geteuid() != 0:
        return "ending others' connections (ss --kill) needs root"
    with socket.socket() as listener, socket.socket() as one:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        one.connect(listener.getsockname())
        other, _ = listener.accept()
        with other:
            try:
                if cut_tcp(*listener.getsockname()) == 0:
                    return "ss --kill ended nothing: the kernel lacks INET_DIAG_DESTROY"
                one.settimeout(0.5)
                one.recv(1)
                return "ss --kill ended nothing: the kernel lacks INET_DIAG_DESTROY"
            except ConnectionError:
                return None
            except (OSError, subprocess.SubprocessError) as error:
                return f"ss --kill does not work here: {error}"


class Wire:
    """A proxy that can disturb the connections through it. It runs in its own thread.

        reset()     resets all connections, even in the middle of a frame
        stall()     passes nothing on, but keeps the connections open. resume() continues
        delay       seconds that every piece of data takes
        loss        the share of pieces that are "lost": they and all later ones arrive `retransmission` seconds later
    """

    PIECE = 1 << 14

    def __init__(self, world):
        self.delay, self.loss, self.retransmission = 0.0, 0.0, 1.0
        self.connections, self.passed = set(), 0
        self._to = None
        self._loop = asyncio.new_event_loop()
        self._flowing = None
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        world.stack.callback(self.close)

    def through(self, host, port):
        """Starts the proxy for that address. Returns the address to dial instead."""
        (own, (listen,)), = free_addresses(1)
        self._to = (host, port)
        self._call(self._start(own, listen))
        return own, listen

    async def _start(self, host, port):
        self._flowing = asyncio.Event()
        self._flowing.set()
        self._server = await asyncio.start_server(self._accepted, host, port, limit=self.PIECE)

    async def _accepted(self, reader, writer):
        try:
            other_reader, other_writer = await asyncio.open_connection(*self._to, limit=self.PIECE)
        except OSError:
            writer.transport.abort()
            return
        both = (writer, other_writer)
        self.connections.add(both)
        try:
            await asyncio.gather(self._pass(reader, other_writer), self._pass(other_reader, writer))
        except OSError:
            pass
        finally:
            self.connections.discard(both)
            for end in both:
                end.transport.abort()

    async def _pass(self, reader, writer):
        import random
        under_way = asyncio.Queue(maxsize=4096)

        async def take():
            last = 0.0
            while piece := await reader.read(self.PIECE):
                arrives = self._loop.time() + self.delay
                if self.loss and random.random() < self.loss:
                    arrives += self.retransmission
                last = max(last, arrives)
                await under_way.put((last, piece))
            await under_way.put((last, b""))

        taking = asyncio.ensure_future(take())
        try:
            while True:
                arrives, piece = await under_way.get()
                if (wait := arrives - self._loop.time()) > 0:
                    await asyncio.sleep(wait)
                await self._flowing.wait()
                if not piece:
                    writer.write_eof()
                    return
                writer.write(piece)
                self.passed += len(piece)
                await writer.drain()
        finally:
            taking.cancel()

    def _call(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result(10)

    def reset(self):
        async def run():
            ended = 0
            for pair in list(self.connections):
                for end in pair:
                    raw = end.get_extra_info("socket")
                    # With SO_LINGER 0, abort() sends RST and drops the data in the buffers.
                    raw.setsockopt(1, 13, struct.pack("ii", 1, 0))
                    end.transport.abort()
                ended += 1
            return ended
        return self._call(run())

    def stall(self):
        self._loop.call_soon_threadsafe(self._flowing.clear)

    def resume(self):
        self._loop.call_soon_threadsafe(self._flowing.set)

    def close(self):
        async def run():
            self._server.close()
            for pair in list(self.connections):
                for end in pair:
                    end.transport.abort()
            for task in asyncio.all_tasks():
                if task is not asyncio.current_task():
                    task.cancel()
            await asyncio.sleep(0)
        self._call(run())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(10)
        self._loop.close()


def pause_for(seconds):
    """Lets traffic run for this long. Use it for the length of a measurement, and not to wait for something."""
    threading.Event().wait(seconds)


def lost(flow, stream):
    """The number of envelopes that disappeared: neither delivered nor refused."""
    return flow["sent"] - flow["refused"] - stream["distinct"]


def stream_of(services, service):
    streams = services[service]["streams"]
    assert len(streams) == 1, f"{service} has {len(streams)} streams"
    return streams[0]


def arrived(receiver, service, expected, deadline):
    """Waits until this many envelopes have arrived, or until the deadline. Returns the service's stream."""
    found = {}

    def all_there():
        found.update(receiver.services())
        streams = found[service]["streams"]
        return sum(stream["distinct"] for stream in streams) >= expected
    try:
        until(all_there, deadline, every=0.2)
    except AssertionError:
        pass
    return stream_of(found, service)
