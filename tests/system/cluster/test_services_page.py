"""Runs the commands of docs/services.md as they stand, and compares what they print.

In the page, `...` stands for any text. A command that only looks is repeated until its output is right, because the
mesh needs a moment after a change.
"""

import os
import re
import shutil
import subprocess
import threading
import time
import unittest

from tests.system.cluster.cluster import TestCase
from tests.fixtures.systems.engine import BASE, BINARY, ROOT, until

PAGE = ROOT / "docs" / "services.md"
RESOLVER = "nameserver 127.0.0.1\nsearch mesh.internal\n"
NGINX = """daemon off;
error_log /dev/null;
events {}
http { access_log off; server { listen 80; location / { return 200 "Welcome to nginx!\\n"; } } }
"""


def commands():
    """The commands of the page in their order, as (command, pattern of the output)."""
    found = []
    for block in re.findall(r"^```console\n(.*?)^```", PAGE.read_text(), re.DOTALL | re.MULTILINE):
        for part in re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]:
            command, _, output = part.partition("\n")
            pattern = r"\s+".join(re.escape(word).replace(r"\.\.\.", ".*") for word in output.split())
            found.append((command, re.compile(pattern, re.DOTALL)))
    return found


class ServicesPage(TestCase):
    def test_every_command_of_the_page_does_what_it_says(self):
        if not self.engine.inside:
            self.skipTest("the page's names would change this host")
        if not os.path.exists("/usr/sbin/nginx"):
            self.skipTest("missing: nginx")
        self.engine.image_of("nginx", "/usr/sbin/nginx", "/usr/sbin/nginx", "-c", "/nginx.conf",
                             files={"/nginx.conf": NGINX})
        folder = self.engine.temporary_folder()
        settings = re.search(r"^```yaml\n(.*?)^```", PAGE.read_text(), re.DOTALL | re.MULTILINE)[1]
        socket = self.engine.environment["DOCKER_HOST"].removeprefix("unix://")
        (folder / "deployment.yml").write_text(settings.replace("containers: docker", f"containers: {socket}"))
        (folder / "resolv.conf").write_text(RESOLVER)
        environment = {**self.engine.environment, "JETWAY_SOCKET": str(folder / "a.sock"),
                       "PATH": f"{BINARY.parent}:{os.environ['PATH']}"}

        def inside(command):
            return subprocess.run([*self.engine.inside, "sh", "-c", command], env=environment, capture_output=True,
                                  text=True, timeout=60, check=False)
        mounted = inside(f"mount --bind {folder}/resolv.conf /etc/resolv.conf")
        self.assertEqual(mounted.returncode, 0, mounted.stderr)
        self.addCleanup(inside, "umount /etc/resolv.conf")
        log = open(folder / "log", "wb")
        self.addCleanup(log.close)
        router = subprocess.Popen([*self.engine.inside, str(BINARY), "run", str(folder / "deployment.yml"), "--machine",
                                   "machine-a", "--socket", str(folder / "a.sock")], stdout=log, stderr=log)
        self.addCleanup(router.wait, 10)
        self.addCleanup(router.kill)
        until(lambda: inside("jetway status").returncode == 0, 10, "the router")
        self.addCleanup(inside, "docker rm --force web-1 web-2 web-3")

        found = commands()
        self.assertGreater(len(found), 15)
        for command, expected in found:
            with self.subTest(command):
                again = not re.search(r"docker|register|watch", command)
                end = time.monotonic() + 15
                while True:
                    done = inside(command)
                    if expected.search(done.stdout) or not again or time.monotonic() > end:
                        break
                    threading.Event().wait(0.1)
                self.assertRegex(done.stdout, expected, done.stderr)


if __name__ == "__main__":
    unittest.main()
