"""Three machines in a line. Programs on `a` use DNS names. nginx runs on `b` and `c`, and `a` has no network to `c`."""

import collections
import pathlib
import shutil
import signal
import socket
import subprocess

from square import BINARY, SLOW, WHY_NOT, Netns, TestCase, in_namespace, until

ADDRESSES = {"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3"}
GOOD, OTHER, BROKEN, SILENT, PROXIED = 8001, 8002, 8500, 8600, 8700
NGINX = """daemon off;
user root;
pid {folder}/nginx-{machine}.pid;
error_log stderr;
events {{}}
http {{
    log_format short '$server_port $request_method $uri';
    access_log {folder}/{machine}.access short;
    large_client_header_buffers 4 32k;
    default_type text/plain;
    server {{ listen 127.0.0.1:8001; listen 127.0.0.1:8002; return 200 "{machine}:$server_port\\n"; }}
    server {{ listen 127.0.0.1:8500; location /health {{ return 200; }} location / {{ return 500 "broken\\n"; }} }}
    server {{ listen 127.0.0.1:8700 proxy_protocol; return 200 "$proxy_protocol_addr\\n"; }}
}}
"""
MESH = """insecure: true
{top}
machines:
  a:
    names: {{listen: ["127.0.0.1:53"]}}
    terminals: [{{name: to-b, type: network, address: "10.0.0.2:9001"}}]
  b:
    services: [{b}]
  c:
    services: [{c}]
    terminals: [{{name: to-b, type: network, address: "10.0.0.2:9001"}}]
"""


def service(*ports, name="web", more=""):
    addresses = ", ".join(f'"http://127.0.0.1:{port}"' for port in ports)
    return f"{{name: {name}, address: [{addresses}], {more}}}"


class WebMesh(TestCase):
    def setUp(self):
        if WHY_NOT:
            self.skipTest(WHY_NOT)
        self.net = Netns(ADDRESSES, [("a", "b"), ("b", "c")])
        self.addCleanup(self.net.close)
        etc = pathlib.Path("/etc/netns") / self.net.names["a"]
        etc.mkdir(parents=True)
        self.addCleanup(shutil.rmtree, etc)
        (etc / "resolv.conf").write_text("nameserver 127.0.0.1\nsearch mesh.internal\n")
        super().setUp()
        for machine in "bc":
            file = self.world.write(f"{machine}.conf", NGINX.format(folder=self.world.folder, machine=machine))
            nginx = self.world.process(f"nginx-{machine}", *self.net.inside(machine), "nginx", "-c", file)
            nginx.expected = (0, -signal.SIGTERM)
            self.world.stack.enter_context(self.inside(machine, lambda: socket.create_server(("127.0.0.1", SILENT))))
            until(lambda machine=machine: self.at(machine, "curl", "-s", f"127.0.0.1:{GOOD}").stdout, what="nginx")

    def inside(self, machine, work):
        return in_namespace(self.net.names[machine], work)

    def write(self, b="", c="", top=""):
        self.file = self.world.write("mesh.yml", MESH.format(b=b, c=c, top=top))

    def start(self, instances, env=None):
        self.routers = {one.machine: one for one in self.world.routers(self.file, "abc", net=self.net, env=env)}
        self.a = self.routers["a"]
        self.needs_doors(self.a)
        self.has(instances)

    def has(self, count, name="web"):
        until(lambda: len(self.a.ask("lookup", service=name)["instances"]) == count, what=f"{count} of {name}")

    def at(self, machine, *command):
        return subprocess.run([*self.net.inside(machine), *map(str, command)], stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=50 * SLOW, check=False)

    def jetway(self, *words, at="a", code=0):
        done = self.at(at, BINARY, *words, "--socket", self.routers[at].socket)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def curl(self, url, *options, times=1):
        """Counts the bodies of the responses. All requests share one connection."""
        done = self.at("a", "curl", "--silent", "--show-error", *options, f"{url}?[1-{times}]")
        self.assertEqual(done.returncode, 0, done.stderr)
        return collections.Counter(done.stdout.splitlines())

    def served(self, machine, port):
        """The requests that this port has got, without health checks."""
        lines = (self.world.folder / f"{machine}.access").read_text().splitlines()
        return [line for line in lines if line.startswith(f"{port} ") and "/health" not in line]

    def start_ingress(self, routing):
        folder = self.world.folder / "ingress"
        self.world.ingress_folders.append(folder)
        ingress = self.world.process("ingress", *self.net.inside("a"), BINARY, "ingress",
                                     self.world.write("routing.yml", routing), "--folder", folder,
                                     "--socket", self.a.socket)
        until(lambda: "HAProxy started" in ingress.text(), what="the ingress")
        return ingress
