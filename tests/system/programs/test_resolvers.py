"""Clients and servers of DNS that people use: each one finds the services of the mesh."""

import pathlib
import shutil
import signal
import subprocess
import unittest

from tests.fixtures.meshes.square import BINARY, WHY_NOT, Netns, TestCase, time_limit, until
from tests.fixtures.programs.packages import MULTIARCH, libraries, unpack

PACKAGES = ("unbound", "dnsmasq-base", "systemd-resolved", "libsystemd-shared")
MACHINE = """\
machines:
  a:
    names: {{listen: ["127.0.0.1:{port}"], upstream: ["192.0.2.1:53"]}}
    services: [{{name: db, address: "tcp://127.0.0.1:7930"}}]
"""

# Each command prints the address of `db`.
CLIENTS = {
    "dig": "dig +short db.mesh.internal",
    "dig over TCP": "dig +short +tcp db.mesh.internal",
    "dig +search": "dig +short +search db",
    "kdig": "kdig +short db.mesh.internal",
    "getent": "getent ahostsv4 db | awk 'NR == 1 {print $1}'",
    "getent ahosts": "getent ahosts db | awk 'NR == 1 {print $1}'",
    "Python": """/usr/bin/python3 -c 'import socket; print(socket.gethostbyname("db"))'""",
    "Node": """node -e 'require("dns").lookup("db", (error, address) => console.log(error ?? address))'""",
    "Node's resolver": """node -e 'require("dns").resolve4("db.mesh.internal", (error, all) => console.log(error ?? all[0]))'""",
    "busybox": "busybox nslookup -type=a db.mesh.internal | awk '/^Address/ {print $2}' | tail -n 1",
}
# Each command prints how the answer for a name that nobody has begins.
UNKNOWN = {
    "dig nobody.mesh.internal": "status: NXDOMAIN",
    "kdig nobody.mesh.internal": "status: NXDOMAIN",
    "getent hosts nobody || echo none": "none",
    "busybox nslookup nobody.mesh.internal 2>&1": "NXDOMAIN",
}


class Resolvers(TestCase):
    """The router runs on machine a. Machine b is a container of a: all of its packets go through a."""

    def setUp(self):
        if WHY_NOT:
            self.skipTest(WHY_NOT)
        self.net = Netns({"a": "10.0.0.1", "b": "10.0.0.2"}, [("a", "b")])
        self.addCleanup(self.net.close)
        self.etc = self.net.own_etc("a")
        super().setUp()

    def start(self, port):
        self.file = self.world.write("names.yml", MACHINE.format(port=port))
        router = self.world.router(self.file, "a", net=self.net).ready()
        self.needs_doors(router)
        return until(lambda: self.say(f"dig +short -p {port} @127.0.0.1 db.mesh.internal"), what="an address for `db`")

    def say(self, command, machine="a"):
        return subprocess.run([*self.net.inside(machine), "bash", "-c", command], capture_output=True, text=True, timeout=60,
                              check=False).stdout.strip()

    def set_up(self, folder=None):
        """Writes the file of the DNS server that has this folder, as a user would. Returns the file's folder."""
        root = self.world.folder / "root"
        if folder:
            (root / folder).mkdir(parents=True)
        subprocess.run([BINARY, "names", self.file, "--machine", "a", "--root", root, "--apply"], check=True,
                       capture_output=True)
        return root

    def test_clients(self):
        (self.etc / "resolv.conf").touch()
        address = self.start(53)
        shutil.copy(self.set_up() / "etc/resolv.conf", self.etc / "resolv.conf")
        for client, command in CLIENTS.items():
            with self.subTest(client):
                self.assertEqual(self.say(command), address)
        for command, answer in UNKNOWN.items():
            with self.subTest(command):
                self.assertIn(answer, self.say(command))

    def test_doctor_says_that_names_do_not_reach_the_mesh(self):
        (self.etc / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        self.start(8600)  # at port 53, nobody answers
        until(lambda: "names don't reach the mesh" in self.say(f"{BINARY} doctor --socket {self.world.folder}/a.sock"), 30,
              "the warning", every=0.5)

    def test_a_container(self):
        self.file = self.world.write("names.yml", """\
insecure: true
machines:
  a:
    names: {listen: ["10.0.0.1:53"], doors: 10.99.0.0/16}
    services: [{name: web, address: "tcp://127.0.0.1:8000"}]
""")
        web = self.world.process("web", *self.net.inside("a"), "/usr/bin/python3", "-m", "http.server", "8000", "--bind",
                                 "127.0.0.1", "--directory", self.world.folder)
        web.expected = (-15,)
        router = self.world.router(self.file, "a", net=self.net).ready()
        self.needs_doors(router)
        self.say("ip route add 10.99.0.0/16 via 10.0.0.1 dev jw10", "b")
        until(lambda: self.say("dig +short @10.0.0.1 web.mesh.internal", "b").startswith("10.99."), what="an address")
        fetch = "curl --silent --fail --max-time 5 http://$(dig +short @10.0.0.1 web.mesh.internal):8000/names.yml"
        for machine in "ab":
            self.assertEqual(self.say(fetch, machine) + "\n", self.file.read_text(), machine)
        # The router can't see which user of a container connects. So it refuses all of them now.
        self.file.write_text(self.file.read_text() +
                             "    terminals: [{name: local, type: local, allow: {users: [root]}}]\n")
        router.signal(signal.SIGHUP)
        until(lambda: self.say(fetch, "b") == "", what="that the container is refused")
        self.assertEqual(self.say(fetch, "a") + "\n", self.file.read_text())
        root = self.world.process("root", *self.net.inside("a"), "/usr/bin/python3", "-m", "http.server", "8001")
        root.expected = (-15,)
        until(lambda: self.say("ss -Hltn 'sport = :8001'"), what="a program of root that listens everywhere")
        self.assertEqual(self.say(fetch.replace("curl", "curl --local-port 8001", 1), "b"), "", "this is not root")

    def server(self, name, *command, at="127.0.0.1"):
        """Starts a DNS server that forwards to the router, and asks it."""
        server = self.world.process(name, *self.net.inside("a"), *command, env=libraries(self.folder, f"{MULTIARCH}/systemd"))
        server.expected = (0, -15)
        ask = f"dig +tries=1 +timeout=2 @{at} "
        until(lambda: self.say(ask + "+short db.mesh.internal") == self.address, what=f"the address of `db`, from {name}")
        self.assertEqual(self.say(ask + "+tcp +short db.mesh.internal"), self.address)
        self.assertEqual(self.say(ask + "+short _db._tcp.mesh.internal SRV"), "0 256 7930 a.db.mesh.internal.")
        self.assertIn("NXDOMAIN", self.say(ask + "nobody.mesh.internal"))
        self.assertIn("NOERROR", self.say(ask + "db.mesh.internal AAAA"))

    def start_for_servers(self):
        self.folder, missing = unpack("dns", *PACKAGES)
        if missing:
            self.skipTest(missing)
        self.address = self.start(8600)

    @time_limit(180)
    def test_dnsmasq(self):
        self.start_for_servers()
        root = self.set_up("etc/dnsmasq.d")
        self.server("dnsmasq", self.folder / "usr/sbin/dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null",
                    f"--conf-dir={root}/etc/dnsmasq.d", "--no-resolv", "--no-hosts", "--pid-file=", "--user=root",
                    "--listen-address=127.0.0.1", "--log-facility=-")

    def test_unbound(self):
        self.start_for_servers()
        root = self.set_up("etc/unbound/unbound.conf.d")
        file = self.world.write("unbound.conf", f"""\
server:
    username: ""
    chroot: ""
    directory: ""
    pidfile: ""
    use-syslog: no
    interface: 127.0.0.1
    trust-anchor: ". DS 20326 8 2 E06D44B80B8F1D39A95C0B0D7C65D08458E880409BBC683457104237C7F8EC8D"
include: "{root}/etc/unbound/unbound.conf.d/*.conf"
""")
        self.server("unbound", self.folder / "usr/sbin/unbound", "-d", "-c", file)

    def test_systemd_resolved(self):
        self.start_for_servers()
        root = self.set_up("run/systemd/resolve")
        shutil.copytree(root / "etc/systemd", self.etc / "systemd")
        # It asks no server as long as no network interface has an address. And it runs as a user of its own.
        self.say("ip addr add 10.0.0.1/32 dev jw01")
        for file in ("passwd", "group"):
            (self.etc / file).write_text(pathlib.Path("/etc", file).read_text() + "systemd-resolve:x:996:996::/:/bin/false\n")
        self.server("systemd-resolved", "bash", "-c", f"mount -t tmpfs none /run && mkdir /run/systemd && "
                    f"exec {next(self.folder.glob('**/lib/systemd/systemd-resolved'))}", at="127.0.0.53")


if __name__ == "__main__":
    unittest.main()
