"""The ctl lines, addresses and /svc files, with diod as the 9P server.

The router is at 10.0.0.1 and the servers at 10.0.0.2 to 10.0.0.4, each in a network namespace of the test.
"""

import shlex

from tests.fixtures.harness import Netns, TestCase, run_jetway, until
from tests.fixtures.ninep.servers import Diod

HOSTS = {"a": "10.0.0.1", "two": "10.0.0.2", "three": "10.0.0.3", "four": "10.0.0.4"}
SERVERS = {"two", "three", "four"}


class SrvWeb(Diod):
    """Exports its folder as /srv/web, over TCP and on a Unix socket. Only this process sees the mount."""

    aname = "/srv/web"

    def command(self, world):
        self.socket = world.folder / f"{self.name}.9p"
        (*diod, _), env = super().command(world)
        mount = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /srv && exec "$@"', self.folder.parent]
        return [*mount, *diod, self.aname, "-l", self.socket], env


class Ctl(TestCase):
    def setUp(self):
        if why := Netns.why_not() or Diod.why_not():
            self.skipTest(why)
        self.net = Netns(HOSTS, [("a", name) for name in SERVERS])
        self.addCleanup(self.net.close)
        super().setUp()

    def server(self, name):
        return SrvWeb(self.world, name, {"health": "ok\n", "who": name}, HOSTS[name], 564, self.net.names[name]).ready()

    def start(self, services=""):
        file = self.world.write("deployment.yml", f"machines:\n  a:\n    services: [{services}]\n")
        self.router = self.world.router(file, "a", net=self.net).ready()

    def jetway(self, *arguments):
        done = run_jetway(*arguments, socket=self.router.socket)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def ninep(self, line):
        return self.jetway("9p", *shlex.split(line))

    def health(self):
        return [row["health"] for row in self.router.ask("services")["services"] if row["name"] == "web"]

    def assert_served_by(self, names):
        until(lambda: self.health() == ["up"] * len(names), what="healthy instances")
        self.assertEqual({self.ninep("read /svc/web/who").strip() for _ in range(2 * len(names))}, names)

    def test_the_lines_of_fornax_service_routing(self):
        for name in SERVERS:
            self.server(name)
        self.start()
        self.ninep('write /svc/route/ctl "register web 10.0.0.2:564/srv/web"')
        self.ninep('write /svc/route/ctl "register web 10.0.0.3:564/srv/web"')
        self.ninep('write /svc/route/ctl "register web 10.0.0.4:564/srv/web"')
        self.assert_served_by(SERVERS)
        self.ninep('write /svc/route/ctl "deregister web 10.0.0.2:564/srv/web"')
        self.assert_served_by({"three", "four"})
        self.assertIn("web round-robin\n", self.ninep("read /svc/route/policy"))
        self.ninep('write /svc/route/ctl "policy web least-conn"')
        self.assertIn("web least-conn\n", self.ninep("read /svc/route/policy"))
        self.assertEqual(self.ninep("read /svc/web/health"), "ok\n")

    def test_each_form_of_an_address_on_the_command_line(self):
        socket = self.server("two").socket
        self.start()
        for server in ("10.0.0.2:564", "tcp://10.0.0.2:564", f"unix://{socket}!", f"unix:{socket}!"):
            with self.subTest(server):
                self.jetway("register", "web", f"{server}/srv/web")
                self.assert_served_by({"two"})
                self.jetway("deregister", "web", f"{server}/srv/web")
                self.assertEqual(self.health(), [])

    def test_addresses_in_the_file(self):
        self.server("two")
        socket = self.server("three").socket
        self.start(f"{{name: web, 9p: ['10.0.0.2:564/srv/web', 'unix://{socket}!/srv/web']}}")
        self.assert_served_by({"two", "three"})

    def test_the_other_lines_and_the_files(self):
        self.server("two")
        self.start()
        for line, health in (
            ("register web 10.0.0.2:564/srv/web weight=2 version=v1", "up"),
            ("health web 10.0.0.2:564/srv/web unhealthy", "unhealthy"),
            ("health web 10.0.0.2:564/srv/web up", "up"),
            ("drain web", "draining"),
            ("undrain web", "up"),
            ("drain --all", "draining"),
            ("undrain --all", "up"),
            ("drain web --undo=No", "draining"),
            ("drain web undo=Yes", "up"),
        ):
            self.jetway("9p", "write", "/svc/route/ctl", line)
            until(lambda health=health: self.health() == [health], what=line)
        self.assertIn("10.0.0.2:564/srv/web weight=2 version=v1", self.ninep("read /svc/route/ctl"))
        for policy in ("random", "weighted", "nearest", "sticky uname", "sticky source", "sticky header:User"):
            self.jetway("9p", "write", "/svc/route/policy", f"web {policy}")
            self.assertEqual(self.ninep("read /svc/route/service/web/policy"), f"{policy}\n")
        self.router.client("upper")
        for folder, files in {
            "route": "ctl policy routes services terminals neighbours status stats log event events explain service",
            "route/service/web": "instances health policy stats inst",
            "upper": "request health policy instances clone",
        }.items():
            self.assertLessEqual(set(files.split()), set(self.ninep(f"ls /svc/{folder}").replace("/", "").split()))

    def test_the_9p_command_takes_a_unix_address(self):
        self.start()
        self.assertIn("route", self.jetway("9p", "ls", "/", "--at", f"unix://{self.world.folder}/a/svc"))
