"""One trial of tests/bench/wan: one tool carries one load over its own emulated link.

    caller ──► tool ═══ jetway-wan-link ═══► tool ──► server
    └─── near ────┘                          └──── far ────┘
"""

import dataclasses
import json
import math
import pathlib
import select
import shutil
import sys
import time
from subprocess import PIPE

from benchlib import lines
from benchlib.processes import Bench
from wan_load import LARGE_SIZE, MESSAGE_SIZE, NATS_PORT, PROBE_TIMEOUT, REQUEST_PORT, STREAM_PORT

# asyncio allocates 256 KiB for each read. By default, malloc would map and unmap that every time.
LOAD = ["env", f"MALLOC_MMAP_THRESHOLD_={4 << 20}", f"MALLOC_TRIM_THRESHOLD_={16 << 20}",
        sys.executable, "-B", pathlib.Path(__file__).with_name("wan_load.py")]
HOSTS = {"near": "10.0.0.1", "far": "10.0.0.2"}
LINK_PORT = 9001
START_TIMEOUT = 60


@dataclasses.dataclass(frozen=True)
class Profile:
    """A link, the same in both directions. Times are in seconds. The fields are the emulator's options."""
    bytes_per_second: float
    round_trip: float
    jitter: float = 0
    queue: float = 0
    loss: float = 0
    stall: float = 0
    stall_period: float = 0

    @property
    def window(self):
        """How many messages fill the link and its queue."""
        return max(4, math.ceil(self.bytes_per_second * (self.round_trip + self.queue) / MESSAGE_SIZE))


class Trial(Bench):
    def __init__(self, options, profile, tool, measurement, seconds):
        super().__init__(options, free=True)
        self.profile, self.tool, self.measurement, self.seconds = profile, tool, measurement, seconds
        self.emulator = self.program("wan-link")
        self.inside = {}  # for `near` and `far`, what stands before a command to run it there

    def start_with_pipes(self, *command):
        return self.start(*command, stdin=PIPE, stdout=PIPE, bufsize=0)

    def hear(self, process, deadline=START_TIMEOUT):
        """Returns the next line that the process prints."""
        return self.wait_until(lambda: select.select([process.stdout], [], [], 1)[0] and process.stdout.readline(),
                               f"a line from {' '.join(process.args)}", deadline).decode()

    def start_link(self):
        options = [f"--{name.replace('_', '-')}={value}" for name, value in dataclasses.asdict(self.profile).items()]
        self.link = self.start_with_pipes("nice", "-n", "-10", self.emulator, *options)
        self.inside = {side: ["nsenter", f"--net={path}"] for side, path in zip(HOSTS, self.hear(self.link).split())}
        for side, other in (("near", "far"), ("far", "near")):
            # A namespace can't have every algorithm as its default, but a route can.
            # Without an IPv6 address, the kernel sends nothing of its own.
            self.output(*self.inside[side], "ip", "-batch", self.write("ip", f"""\
link set lo up
route replace local 127.0.0.1 dev lo table local congctl cubic
link set wan addrgenmode none txqueuelen 10000
address add {HOSTS[side]}/32 dev wan
link set wan up
route add {HOSTS[other]} dev wan congctl cubic
"""))

    def prepare(self):
        """Starts everything, and returns when a request has been answered across the link."""
        self.start_link()
        near, far = self.tool.start(self)
        self.server = self.start_with_pipes(*self.inside["far"], *LOAD, "serve", self.tool.protocol, far)
        self.hear(self.server)
        self.caller = self.start_with_pipes(*self.inside["near"], *LOAD, "call", self.tool.protocol, near,
                                            self.measurement, self.seconds, self.profile.window)
        self.hear(self.caller)

    def measure(self):
        """Returns the caller's result, and the counters of the link."""
        self.link.stdin.write(b"s")
        self.caller.stdin.write(b"go\n")
        time.sleep(self.seconds)
        self.link.stdin.write(b"r")
        self.server.stdin.write(b"report\n")
        link_bytes, packets, late = map(int, self.hear(self.link).split())
        streamed = int(self.hear(self.server))
        result = json.loads(self.hear(self.caller, 2 * PROBE_TIMEOUT))
        if self.measurement == "stream":
            result["bytes"] = streamed
        return {**result, "seconds": self.seconds, "link_bytes": link_bytes, "packets": packets, "late": late}

    def close(self):
        for process in self.processes:
            process.kill()  # an orderly end would wait for the slow link
        super().close()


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

    def start(self, _trial):
        return HOSTS["far"], HOSTS["far"]


class Jetway(Tool):
    protocol = "jetway"

    def __init__(self, tls):
        self.tls = tls
        self.name = "Jetway, TLS" if tls else "Jetway"

    def start(self, trial):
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
            trial.output(trial.jetway, "certs", file, "--out", certificates)
        far, near = (lines.router(trial, file, side, wrapper=trial.inside[side]) for side in ("far", "near"))
        return near.socket, far.socket


class Ssh(Tool):
    """All clients share one ssh connection."""
    name = "ssh -L"
    programs = {"ssh": "openssh-client", "ssh-keygen": "openssh-client", "sshd": "openssh-server"}

    def start(self, trial):
        key = trial.folder / "key"  # of both the host and the user
        trial.output("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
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
        trial.start(*trial.inside["far"], shutil.which("sshd"), "-d", "-e", "-f", config)
        forwards = [f"-L127.0.0.1:{port}:127.0.0.1:{port}" for port in (REQUEST_PORT, STREAM_PORT)]
        options = ["BatchMode=yes", "ConnectionAttempts=30", "ExitOnForwardFailure=yes", "IdentityAgent=none",
                   f"UserKnownHostsFile={known_hosts}", "UpdateHostKeys=no"]
        trial.start(*trial.inside["near"], "ssh", "-N", "-F", "none", "-i", key, "-p", LINK_PORT, *forwards,
                    *(f"-o{option}" for option in options), f"root@{HOSTS['far']}")
        return "127.0.0.1", "127.0.0.1"


class Nats(Tool):
    """The near server is a leaf node of the far one."""
    name = "NATS"
    protocol = "nats"
    measurements = ("messages", "large", "idle")
    programs = {"nats-server": "nats-server"}

    def start(self, trial):
        address = f"{HOSTS['far']}:{LINK_PORT}"
        leaf_nodes = {"far": f'listen: "{address}"', "near": f'remotes: [{{url: "nats-leaf://{address}"}}]'}
        for side, leaf_node in leaf_nodes.items():
            config = trial.write(f"{side}.conf", f"""\
listen: "127.0.0.1:{NATS_PORT}"
max_payload: {LARGE_SIZE}
leafnodes {{ {leaf_node} }}
""")
            trial.start(*trial.inside[side], "nats-server", "--config", config)
        return "127.0.0.1", "127.0.0.1"
