"""One trial of tests/bench/wan: one tool carries one load over its own emulated link.

    caller ──► tool ═══ jetway-wan-link ═══► tool ──► server
    └─── near ────┘                          └──── far ────┘
"""

import asyncio
import contextlib
import dataclasses
import json
import math
import pathlib
import shutil
import sys
import tempfile
from asyncio.subprocess import DEVNULL, PIPE

from wan_load import LARGE_SIZE, MESSAGE_SIZE, NATS_PORT, PROBE_TIMEOUT, REQUEST_PORT, STREAM_PORT

# asyncio allocates 256 KiB for each read. By default, malloc would map and unmap that every time.
LOAD = ["env", f"MALLOC_MMAP_THRESHOLD_={4 << 20}", f"MALLOC_TRIM_THRESHOLD_={16 << 20}",
        sys.executable, "-B", pathlib.Path(__file__).with_name("wan_load.py")]
HOSTS = {"near": "10.0.0.1", "far": "10.0.0.2"}
LINK_PORT = 9001
START_TIMEOUT = 60


class TrialError(Exception):
    pass


@dataclasses.dataclass(frozen=True)
class Profile:
    """A link, the same in both directions. Times are in seconds. The order is that of the emulator's arguments."""
    bits_per_second: float
    round_trip: float
    jitter: float = 0
    queue: float = 0
    loss: float = 0
    stall: float = 0
    stall_period: float = 0

    @property
    def window(self):
        """How many messages fill the link and its queue."""
        return max(4, math.ceil(self.bits_per_second / 8 * (self.round_trip + self.queue) / MESSAGE_SIZE))


class Trial:
    def __init__(self, arguments, folder, profile, tool, measurement, seconds):
        self.arguments, self.profile, self.tool = arguments, profile, tool
        self.measurement, self.seconds = measurement, seconds
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=folder))
        self.processes, self.namespaces = {}, {}

    def write(self, name, text):
        (self.folder / name).write_text(text)
        return self.folder / name

    async def start(self, name, side, *command, pipes=False):
        """Starts a program on the side `near` or `far`, or on none."""
        inside = ["nsenter", f"--net={self.namespaces[side]}"] if side else []
        with open(self.folder / f"{name}.log", "wb") as log:
            self.processes[name] = await asyncio.create_subprocess_exec(
                *inside, *map(str, command), stdin=PIPE if pipes else DEVNULL, stdout=PIPE if pipes else log,
                stderr=log, limit=1 << 24)

    async def run(self, name, side, *command):
        await self.start(name, side, *command)
        if await self.processes[name].wait() != 0:
            raise TrialError(f"{name} failed: {self.last_words(name)}")
        del self.processes[name]

    def last_words(self, name):
        return " / ".join((self.folder / f"{name}.log").read_text(errors="replace").splitlines()[-3:])

    def tell(self, name, line):
        self.processes[name].stdin.write(f"{line}\n".encode())

    async def hear(self, name):
        line = await self.processes[name].stdout.readline()
        if not line:
            raise TrialError(f"{name} ended: {self.last_words(name)}")
        return line.decode()

    async def wait_for(self, step, timeout):
        """Runs step, and fails if it takes too long or if a program of the trial ends."""
        step, loop = asyncio.ensure_future(step), asyncio.get_running_loop()
        deadline = loop.time() + timeout
        try:
            while True:
                await asyncio.wait([step], timeout=1)
                for name, process in self.processes.items():
                    if process.returncode:
                        raise TrialError(f"{name} ended with {process.returncode}: {self.last_words(name)}")
                if step.done():
                    return step.result()
                if loop.time() > deadline:
                    name = list(self.processes)[-1]
                    raise TrialError(f"no result in {timeout:g} s; {name} said: {self.last_words(name)}")
        finally:
            if not step.cancel():
                step.exception()  # or asyncio would log it

    async def start_link(self):
        await self.start("link", None, "nice", "-n", "-10", self.arguments.link, *dataclasses.astuple(self.profile),
                         pipes=True)
        self.namespaces["near"], self.namespaces["far"] = (await self.hear("link")).split()
        for side, other in (("near", "far"), ("far", "near")):
            # A namespace can't have every algorithm as its default, but a route can.
            # Without an IPv6 address, the kernel sends nothing of its own.
            await self.run("ip", side, "ip", "-batch", self.write("ip", f"""\
link set lo up
route replace local 127.0.0.1 dev lo table local congctl cubic
link set wan addrgenmode none txqueuelen 10000
address add {HOSTS[side]}/32 dev wan
link set wan up
route add {HOSTS[other]} dev wan congctl cubic
"""))

    async def prepare(self):
        """Starts everything, and returns when a request has been answered across the link."""
        async def steps():
            await self.start_link()
            near, far = await self.tool.start(self)
            await self.start("server", "far", *LOAD, "serve", self.tool.protocol, far, pipes=True)
            await self.hear("server")
            await self.start("caller", "near", *LOAD, "call", self.tool.protocol, near, self.measurement,
                             self.seconds, self.profile.window, pipes=True)
            await self.hear("caller")
        await self.wait_for(steps(), START_TIMEOUT)

    async def measure(self):
        """Returns the caller's result, and the counters of the link."""
        async def steps():
            self.tell("link", "s")
            self.tell("caller", "go")
            await asyncio.sleep(self.seconds)
            self.tell("link", "r")
            self.tell("server", "report")
            link_bytes, packets, late = map(int, (await self.hear("link")).split())
            streamed = int(await self.hear("server"))
            result = json.loads(await self.hear("caller"))
            if self.measurement == "stream":
                result["bytes"] = streamed
            return {**result, "seconds": self.seconds, "link_bytes": link_bytes, "packets": packets, "late": late}
        return await self.wait_for(steps(), self.seconds + 2 * PROBE_TIMEOUT)

    async def close(self):
        for process in self.processes.values():
            with contextlib.suppress(ProcessLookupError):
                process.kill()
        for process in self.processes.values():
            await process.wait()
        shutil.rmtree(self.folder)


# The tools. start() returns the address that the caller uses, and the one that the server uses.

class Tool:
    protocol = "tcp"
    measurements = ("stream", "messages", "large", "idle")
    programs = {}  # and their Debian packages

    def missing_packages(self):
        return sorted({package for program, package in self.programs.items() if not shutil.which(program)})


class PlainTcp(Tool):
    """Each client has a connection of its own."""
    name = "plain TCP"
    measurements = ("stream", "messages", "large")

    async def start(self, _trial):
        return HOSTS["far"], HOSTS["far"]


class Jetway(Tool):
    protocol = "jetway"

    def __init__(self, program, tls):
        self.program, self.tls = program, tls
        self.name = "Jetway, TLS" if tls else "Jetway"

    async def start(self, trial):
        certificates = trial.folder / "certificates"
        security = f"security: {{certificates: {certificates}}}" if self.tls else "insecure: true"
        address = f"{'tls' if self.tls else 'tcp'}://{HOSTS['far']}:{LINK_PORT}"
        file = trial.write("deployment.yml", f"""\
{security}
machines:
  near:
    terminals: [{{name: to-far, type: network, address: "{address}"}}]
    forwards:
      - {{listen: "127.0.0.1:{REQUEST_PORT}", to: keystrokes}}
      - {{listen: "127.0.0.1:{STREAM_PORT}", to: stream}}
  far:
    listen: "{address}"
    services:
      - {{name: keystrokes, address: "tcp://127.0.0.1:{REQUEST_PORT}"}}
      - {{name: stream, address: "tcp://127.0.0.1:{STREAM_PORT}"}}
""")
        if self.tls:
            await trial.run("certs", None, self.program, "certs", file, "--out", certificates)
        for side in ("far", "near"):
            await trial.start(f"router-{side}", side, self.program, "run", file, "--machine", side,
                              "--socket", trial.folder / f"{side}.sock")
        return trial.folder / "near.sock", trial.folder / "far.sock"


class Ssh(Tool):
    """All clients share one ssh connection."""
    name = "`ssh -L`"
    programs = {"ssh": "openssh-client", "ssh-keygen": "openssh-client", "sshd": "openssh-server"}

    async def start(self, trial):
        key = trial.folder / "key"  # of both the host and the user
        await trial.run("ssh-keygen", None, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
        known_hosts = trial.write("known_hosts", f"* {key.with_suffix('.pub').read_text()}")
        config = trial.write("sshd_config", f"""\
ListenAddress {HOSTS["far"]}:{LINK_PORT}
HostKey {key}
AuthorizedKeysFile {key}.pub
AuthenticationMethods publickey
PidFile none
""")
        pathlib.Path("/run/sshd").mkdir(mode=0o755, exist_ok=True)  # in the sandbox's /run
        # With -d, sshd serves one connection and doesn't fork for it.
        await trial.start("sshd", "far", shutil.which("sshd"), "-d", "-e", "-f", config)
        forwards = [f"-L127.0.0.1:{port}:127.0.0.1:{port}" for port in (REQUEST_PORT, STREAM_PORT)]
        options = ["BatchMode=yes", "ConnectionAttempts=30", "ExitOnForwardFailure=yes", "IdentityAgent=none",
                   f"UserKnownHostsFile={known_hosts}", "UpdateHostKeys=no"]
        await trial.start("ssh", "near", "ssh", "-N", "-F", "none", "-i", key, "-p", LINK_PORT, *forwards,
                          *(f"-o{option}" for option in options), f"root@{HOSTS['far']}")
        return "127.0.0.1", "127.0.0.1"


class Nats(Tool):
    """The near server is a leaf node of the far one."""
    name = "NATS"
    protocol = "nats"
    measurements = ("messages", "large", "idle")
    programs = {"nats-server": "nats-server"}

    async def start(self, trial):
        address = f"{HOSTS['far']}:{LINK_PORT}"
        leaf_nodes = {"far": f'listen: "{address}"', "near": f'remotes: [{{url: "nats-leaf://{address}"}}]'}
        for side, leaf_node in leaf_nodes.items():
            config = trial.write(f"{side}.conf", f"""\
listen: "127.0.0.1:{NATS_PORT}"
max_payload: {LARGE_SIZE}
leafnodes {{ {leaf_node} }}
""")
            await trial.start(f"nats-{side}", side, "nats-server", "--config", config)
        return "127.0.0.1", "127.0.0.1"
