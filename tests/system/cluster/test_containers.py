"""Containers with labels are instances of a service, while they run and pass their checks.

Three nginx containers behind the name `web`, checked over HTTP every 2 s with a timeout of 1 s. Another machine asks
them 200 times a second. One is killed, one is paused, two are added, and one answers with 500.
"""

import collections
import contextlib
import http.client
import shutil
import socket
import subprocess
import threading
import time
import unittest

from tests.system.cluster.cluster import TestCase
from tests.fixtures.harness import Client
from tests.fixtures.systems.engine import BASE, BINARY, until

RATE = 200  # requests a second
TIMEOUT = 3.0  # of a request, in seconds

NGINX = """
worker_processes 1;
daemon off;
pid /tmp/nginx.pid;
error_log /dev/null;
events {}
http {
  access_log off;
  client_body_temp_path /tmp/body; proxy_temp_path /tmp/proxy; fastcgi_temp_path /tmp/fastcgi;
  uwsgi_temp_path /tmp/uwsgi; scgi_temp_path /tmp/scgi;
  server {
    listen 80;
    location / { if (-f /tmp/broken) { return 500; } return 200 "$hostname"; }
  }
}
"""

DEPLOYMENT = """
machines:
  host:
    listen: '127.77.1.1:9000'
    containers: {socket}
  far:
    terminals: [{{name: to-host, type: network, address: '127.77.1.1:9000'}}]
    forwards: [{{listen: 'unix://{folder}/web', to: web}}]
"""


class UnixHttp(http.client.HTTPConnection):
    def __init__(self, path):
        super().__init__("web", timeout=TIMEOUT)
        self.path = str(path)

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


class Load:
    """Sends requests at a steady rate, each on a connection of its own. Notes when each began and who answered."""

    def __init__(self, path):
        self.path, self.ended = path, threading.Event()
        self.answers = []  # (time, container or error)
        self.threads = [threading.Thread(target=self._send) for _ in range(RATE // 2)]
        for number, thread in enumerate(self.threads):
            thread.offset = number / RATE
            thread.start()

    def _send(self):
        due = time.monotonic() + threading.current_thread().offset
        while not self.ended.wait(max(0, due - time.monotonic())):
            began, due = time.monotonic(), due + len(self.threads) / RATE
            connection = UnixHttp(self.path)
            with contextlib.closing(connection):
                try:
                    connection.request("GET", "/")
                    response = connection.getresponse()
                    who = response.read().decode()
                    self.answers.append((began, who if response.status == 200 else f"status {response.status}"))
                except (OSError, http.client.HTTPException) as error:
                    self.answers.append((began, type(error).__name__))

    def end(self):
        self.ended.set()
        for thread in self.threads:
            thread.join()

    def since(self, when, names):
        """How many requests that began after `when` were answered, and the errors of the others."""
        all_of_it = collections.Counter(who for began, who in self.answers if began >= when)
        errors = {who: count for who, count in all_of_it.items() if who not in names}
        return sum(all_of_it.values()) - sum(errors.values()), errors


class Containers(TestCase):
    def setUp(self):
        if not shutil.which("nginx"):
            self.skipTest("missing: nginx")
        self.folder = self.engine.temporary_folder()
        (self.folder / "nginx.conf").write_text(NGINX)
        socket_of_engine = self.engine.environment.get("DOCKER_HOST", "unix:///var/run/docker.sock")
        (self.folder / "deployment.yml").write_text(
            DEPLOYMENT.format(socket=socket_of_engine.removeprefix("unix://"), folder=self.folder))
        self.names = []

    def router(self, machine):
        log = open(self.folder / f"{machine}.log", "wb")
        self.addCleanup(log.close)
        router = subprocess.Popen(
            [*self.engine.inside, str(BINARY), "run", str(self.folder / "deployment.yml"), "--machine", machine,
             "--socket", str(self.folder / f"{machine}.sock")], stdout=log, stderr=log)
        self.addCleanup(router.wait, 10)
        self.addCleanup(router.kill)
        return router

    def container(self, *more):
        """Starts a web server with the programs of this host. Returns its name, which is its answer, too."""
        name = f"web-{len(self.names) + 1}"
        self.engine.docker(
            "run", "--detach", "--hostname", name, "--name", f"{self.folder.name}-{name}",
            "--volume", "/usr:/usr:ro", "--volume", f"{self.folder}/nginx.conf:/nginx.conf:ro",
            "--label", "jetway.service=web", "--label", "jetway.port=80", "--label", "jetway.domain=web.example",
            "--label", "jetway.check=http=/ interval=2s timeout=1s", *more, BASE, "nginx", "-c", "/nginx.conf")
        self.addCleanup(self.engine.docker, "rm", "--force", f"{self.folder.name}-{name}", check=False)
        self.names.append(name)
        return name

    def docker(self, verb, name, *more):
        began = time.monotonic()
        self.engine.docker(verb, f"{self.folder.name}-{name}", *more)
        return began

    def healthy(self, machine="far"):
        """How many instances that machine may use."""
        with Client(str(self.folder / f"{machine}.sock")) as client:
            answer = client.request("router", {"request": "lookup", "args": {"service": "web"}}).data
        return len(answer["instances"])

    def test_what_callers_see_when_containers_come_and_go(self):
        host = self.router("host")
        self.router("far")
        for _ in range(3):
            self.container()
        until(lambda: self.healthy() == 3, 30, "three containers in use", every=0.1)
        load = Load(self.folder / "web")
        self.addCleanup(load.end)
        table = []

        def phase(what, do, instances, most_errors, lasts):
            began = do()
            until(lambda: self.healthy() == instances, 20, f"{instances} instances after: {what}", every=0.05)
            took = time.monotonic() - began
            threading.Event().wait(max(0, began + lasts - time.monotonic()) + TIMEOUT)
            answered, errors = load.since(began, self.names)
            table.append((what, answered, errors, took))
            print(f"\n  {what}: {answered} answered, errors {errors or 'none'}, settled after {took:.1f} s", flush=True)
            self.assertLessEqual(sum(errors.values()), most_errors, table)

        phase("one of three killed", lambda: self.docker("kill", "web-1"), 2, RATE * 0.05, 3)
        phase("one of two paused", lambda: self.docker("pause", "web-2"), 1, RATE / 2 * 7, 7)

        def add():
            began = time.monotonic()
            self.container()
            self.container()
            return began
        phase("two added", add, 3, 0, 3)
        phase("one of three answers 500", lambda: self.docker("exec", "web-4", "touch", "/tmp/broken"), 2,
              RATE / 3 * 7, 7)

        # What ended while the router was down is gone when it is back.
        host.kill()
        host.wait(10)
        self.docker("kill", "web-5")
        self.router("host")
        until(lambda: self.healthy("host") == 1, 5, "only web-3 is left")


if __name__ == "__main__":
    unittest.main()
