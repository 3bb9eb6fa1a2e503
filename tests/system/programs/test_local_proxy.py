"""An ordinary user runs `jetway agent --proxy`, and reaches protected services with curl, ssh and `requests`."""

import importlib.util
import os
import pathlib
import shutil
import sys

from tests.fixtures.meshes.square import BINARY, Square, until

AS_NOBODY = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "env", "-i", "PATH=/usr/bin:/bin"]
HTTP, SOCKS = "http://127.0.0.1:1080", "socks5h://127.0.0.1:1080"

MESH = """\
access:
  "*": {call: ["role:user"], offer: [c]}
  secret: {call: [c]}
services:
  - {name: front, rules: ["path=/:service=two"]}
"""

NGINX = """\
daemon off;
user root;
pid pid;
error_log stderr;
events {}
http {
    access_log off;
    client_max_body_size 0;
    client_body_temp_path bodies;
    server { listen 127.0.0.1:80; root files; dav_methods PUT; location = / { return 200 one; } }
    server { listen 127.0.0.1:81; return 200 two; }
}
"""

REQUESTS = """\
import os, requests
session, data = requests.Session(), os.urandom(100_000)
session.put("http://web/chunks", data=iter([data] * 30)).raise_for_status()
assert session.get("http://web/chunks").content == data * 30
print(*(session.get(f"http://{host}/").text for host in ("web", "two", "web")))
"""


class WithoutRoot(Square):
    def setUp(self) -> None:
        if not (importlib.util.find_spec("requests") and importlib.util.find_spec("socks") and shutil.which("nc")):
            self.skipTest("missing: python3-requests python3-socks netcat-openbsd (run scripts/setup)")
        super().setUp()
        folder = self.world.folder
        self.home = folder / "home"
        self.home.mkdir()
        (folder / "files").mkdir()
        self._serve("web", "nginx", "-p", folder, "-c", self.world.write("nginx.conf", NGINX))
        self.serve_ssh()
        for path in (self.home, folder / "key"):
            shutil.chown(path, "nobody")
        agent = self.world.process(
            "agent", *self.net.inside("b"), *AS_NOBODY, f"HOME={self.home}", f"JETWAY_JOIN_TOKEN={self.start_hub()}",
            shutil.copy(BINARY, folder), "agent", "--proxy", "1080", "--", "sh", "-c", "echo started; exec sleep inf")
        agent.expected = (143,)
        until(lambda: "started\n" in agent.text(), 30, "the agent's command")

    def start_hub(self) -> str:
        """Returns a token."""
        file = self.world.folder / "hub" / "deployment.yml"
        self.run_at("c", BINARY, "init", "--machine", "c", "--address", "10.0.0.3:9001", "--file", file)
        hub = self.world.router(file, "c", net=self.net).ready()
        jetway = "env", f"JETWAY_SOCKET={hub.socket}", BINARY
        self.run_at("c", *jetway, "apply", self.world.write("mesh.yml", MESH), "--file", file)
        self.run_at("c", *jetway, "register", "ssh", "tcp://127.0.0.1:22")
        for name, port in (("web", 80), ("secret", 80), ("front", 80), ("two", 81)):
            self.run_at("c", *jetway, "register", name, f"http://127.0.0.1:{port}")
        until(lambda: all(row["health"] == "up" for row in hub.ask("services")["services"]), what="healthy services")
        return self.run_at("c", *jetway, "invite", "pc-*", "--role", "user", "--ephemeral", "--file", file).split()[-1]

    def run_as_user(self, *command: str | pathlib.Path) -> str:
        return self.run_at("b", *AS_NOBODY, *command, cwd=self.home)

    def test_unchanged_programs_reach_protected_services(self) -> None:
        data = os.urandom(20_000_000)
        (self.home / "up").write_bytes(data)
        for variable, *options in ([f"http_proxy={HTTP}"], [f"http_proxy={HTTP}", "--proxytunnel"],
                                   [f"all_proxy={SOCKS}"]):
            with self.subTest(variable, options=options):
                curl = variable, "curl", "-fsS", *options
                self.assertEqual(self.run_as_user(*curl, "http://web/", "http://two/"), "onetwo")
                self.assertEqual(self.run_as_user(*curl, "http://front/"), "two", "HTTP rules apply")
                self.run_as_user(*curl, "-T", "up", "http://web/file")
                self.run_as_user(*curl, "-o", "down", "http://web/file")
                self.assertTrue((self.home / "down").read_bytes() == data)
        for variable in (f"http_proxy={HTTP}", f"all_proxy={SOCKS}"):
            with self.subTest(variable):
                self.assertEqual(self.run_as_user(variable, sys.executable, "-c", REQUESTS), "one two one\n")
        for protocol in ("5", "connect"):
            option = f"ProxyCommand=nc -X {protocol} -x 127.0.0.1:1080 %h %p"
            self.assertEqual(self.run_as_user("ssh", *self.keys, "-o", option, "root@ssh", "echo hello"), "hello\n")
        for url in ("http://secret/", "http://10.0.0.3:9001/"):
            self.assertIn("403 Forbidden", self.run_as_user(f"http_proxy={HTTP}", "curl", "-si", url))
