"""Shared by the tests of byte streams: four machines in a square, with Debian's servers on one of them.

    JETWAY=build/release/cli/jetway /usr/bin/python3 -m unittest discover -s tests/programs        the short tests
    JETWAY_LONG=1 ...                                                                              all tests

Machines a and c share no network. They reach each other through b or d:

        b
       / \\
      a   c      the servers run on c, the programs that use them on a
       \\ /
        d
"""

import os
import pathlib
import pwd
import shutil
import signal
import subprocess
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from harness import BINARY, SLOW, Client, JetwayError, Netns, TestCase, in_namespace, time_limit, until  # noqa: E402,F401

LONG = bool(os.environ.get("JETWAY_LONG"))
ADDRESSES = {"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3", "d": "10.0.0.4"}
WIRES = [("a", "b"), ("b", "c"), ("a", "d"), ("d", "c")]
PATIENCE = 4  # seconds
CURL_RESET = (7, 55, 56)  # its exit codes for a reset while it connects, sends or receives
POSTGRES = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), default=pathlib.Path("/usr/lib/postgresql"))

# Each service, and its port on machine c. Machine a listens on the same port, so programs need no options.
SERVICES = {"db": 5432, "cache": 6379, "web": 80, "ssh": 22, "git": 9418, "speed": 5201}
PROGRAMS = {"psql": "postgresql", "redis-benchmark": "redis-tools", "nginx": "nginx", "haproxy": "haproxy", "curl": "curl", "sshd": "openssh-server",
            "scp": "openssh-client", "git": "git", "iperf3": "iperf3"}

MESH = f"""\
insecure: true
streams: {{patience: {PATIENCE}s}}
machines:
  a:
    WAYS_IN
    terminals:
      - {{name: to-b, type: network, address: "10.0.0.2:9001"}}
      - {{name: to-d, type: network, address: "10.0.0.4:9001"}}
  b:
    forwards: [{{listen: "127.0.0.1:5201", to: speed}}]
  c:
    services: [{", ".join(f'{{name: {name}, address: "tcp://127.0.0.1:{port}"}}' for name, port in SERVICES.items())}]
    terminals:
      - {{name: to-b, type: network, address: "10.0.0.2:9001"}}
      - {{name: to-d, type: network, address: "10.0.0.4:9001"}}
  d: {{}}
"""
BY_PORT = f"""forwards: [{", ".join(f'{{listen: "127.0.0.1:{port}", to: {name}}}' for name, port in SERVICES.items())}]"""
BY_NAME = 'names: {listen: ["127.0.0.1:53"]}'


def why_not():
    """The reason why these tests can't run here, or None."""
    missing = [package for program, package in PROGRAMS.items() if not shutil.which(program)]
    return f"missing: {' '.join(missing)} (run scripts/setup)" if missing else Netns.why_not()


WHY_NOT = why_not()


class Square(TestCase):
    """A test with the four machines. First it starts the servers that it needs with serve_...(), and then the routers."""

    needs_topology = True
    by_name = False  # whether programs on machine a reach the servers by their names, or at ports of 127.0.0.1

    def setUp(self):
        if WHY_NOT:
            self.skipTest(WHY_NOT)
        self.net = Netns(ADDRESSES, WIRES)
        self.addCleanup(self.net.close)
        if self.by_name:
            # `ip netns exec` shows the files in this folder as those of /etc.
            etc = pathlib.Path("/etc/netns") / self.net.names["a"]
            etc.mkdir(parents=True)
            self.addCleanup(shutil.rmtree, etc)
            (etc / "resolv.conf").write_text("nameserver 127.0.0.1\nsearch mesh.internal\n")
        super().setUp()
        self.world.folder.chmod(0o711)  # PostgreSQL runs as another user
        self.served = []

    def host(self, service):
        """The host where programs on machine a find this service."""
        return service if self.by_name else "127.0.0.1"

    def start(self):
        """Starts the routers, and waits until programs on machine a can use the servers."""
        self.file = self.world.write("square.yml", MESH.replace("WAYS_IN", BY_NAME if self.by_name else BY_PORT))
        self.routers = {router.machine: router for router in self.world.routers(self.file, ADDRESSES, net=self.net)}
        for machine in "bd":
            self.linked(machine)
        for name in self.served:
            until(lambda name=name: any(row["name"] == name and row["health"] == "up" and row["reachable"]
                                        for row in self.routers["a"].ask("services")["services"]),
                  10, f"{name}, as machine a sees it")
        if self.by_name:
            self.needs_doors(self.routers["a"])

    def linked(self, machine):
        """Waits until this machine has both of its links."""
        until(lambda: [row["state"] for row in self.routers[machine].ask("neighbours")["neighbours"]] == ["up", "up"], 20,
              f"the links of machine {machine}")

    def restart(self, machine):
        self.routers[machine] = self.world.router(self.file, machine, net=self.net).ready()

    def run_at(self, machine, *command, deadline=60, **how):
        """Runs a program on that machine and waits for its end. Returns its output."""
        done = subprocess.run([*self.net.inside(machine), *map(str, command)], stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, timeout=deadline * SLOW, check=False, **how)
        self.assertEqual(done.returncode, 0, f"{' '.join(map(str, command))}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
        return done.stdout

    def _serve(self, name, *command):
        """Starts the server on machine c, and waits until it listens."""
        server = self.world.process(name, *self.net.inside("c"), *command)
        server.expected = (0, 1, -signal.SIGTERM)

        def listens():
            assert server.alive(), server.text()
            return self.run_at("c", "ss", "-Hltn", f"sport = :{SERVICES[name]}")
        until(listens, 20, f"a server for {name}")
        self.served.append(name)
        return server

    def serve_postgres(self):
        data, owner = self.world.folder / "postgres", pwd.getpwnam("postgres")
        data.mkdir()
        os.chown(data, owner.pw_uid, owner.pw_gid)
        as_owner = ["setpriv", f"--reuid={owner.pw_uid}", f"--regid={owner.pw_gid}", "--clear-groups"]
        self.run_at("c", *as_owner, POSTGRES / "initdb", "-D", data, "--auth=trust", "--no-sync", cwd="/")
        return self._serve("db", *as_owner, POSTGRES / "postgres", "-D", data, "-c", "listen_addresses=127.0.0.1",
                           "-c", "unix_socket_directories=", "-c", "fsync=off")

    def serve_redis(self):
        # The package redis-tools contains the server under another name.
        self._serve("cache", "bash", "-c", "exec -a redis-server redis-check-rdb --bind 127.0.0.1 --save ''")

    def serve_nginx(self, folder):
        file = self.world.write("nginx.conf", f"""\
daemon off;
user root;
pid {self.world.folder}/nginx.pid;
error_log stderr;
events {{}}
http {{
    access_log off;
    server {{ listen 127.0.0.1:80; root {folder}; }}
}}
""")
        self._serve("web", "nginx", "-c", file)

    def serve_ssh(self):
        """Starts sshd. With the options self.ssh, ssh and scp on machine a reach it as host `ssh`."""
        for name in ("host-key", "key"):
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.world.folder / name], check=True)
        pathlib.Path("/run/sshd").mkdir(exist_ok=True)
        self.keys = ["-F", "none", "-i", self.world.folder / "key", "-o", "StrictHostKeyChecking=no",
                     "-o", "LogLevel=ERROR", "-o", "UserKnownHostsFile=/dev/null"]
        self.ssh = self.keys if self.by_name else [
            *self.keys, "-o", f"ProxyCommand={BINARY} connect ssh --socket {self.world.folder}/a.sock"]
        self._serve("ssh", *self.sshd("127.0.0.1"))

    def sshd(self, address):
        """The command for an SSH server at this address."""
        file = self.world.write(f"sshd-{address}.conf", f"""\
ListenAddress {address}
HostKey {self.world.folder}/host-key
AuthorizedKeysFile {self.world.folder}/key.pub
StrictModes no
PermitRootLogin yes
PidFile none
Subsystem sftp internal-sftp
""")
        return "/usr/sbin/sshd", "-D", "-e", "-f", file

    def serve_git(self, folder):
        self._serve("git", "git", "daemon", "--listen=127.0.0.1", "--export-all", f"--base-path={folder}")

    def serve_iperf(self):
        return self._serve("speed", "iperf3", "--server", "--forceflush", "--bind", "127.0.0.1")
