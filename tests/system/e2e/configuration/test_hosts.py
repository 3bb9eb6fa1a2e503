"""Ordinary hosts: a container without an init process, a confined curl, and a file from Windows."""

import hashlib
import os
import subprocess
import unittest
from pathlib import Path

from tests.fixtures.harness import BINARY, TestCase, run_jetway, until

ROOT = Path(__file__).parents[4]
# It can write only to a pipe, and its first transfer breaks off.
CURL = """#!/bin/sh
[ -p /dev/stdout ] || exit 23
[ -e tried ] || { touch tried; echo half; exit 28; }
cat program
"""


@unittest.skipIf(os.geteuid() != 0, "a namespace for processes needs root")
class FirstProcess(TestCase):
    in_joined_mode = False

    def setUp(self):
        super().setUp()
        self.reaped = self.world.folder / "reaped"
        # `kill -0` also finds a zombie.
        self.script = self.world.write("orphan.sh", f"""
            orphan=$(sleep 999 >/dev/null & echo $!); kill $orphan
            while kill -0 $orphan 2>/dev/null; do sleep 0.05; done
            touch {self.reaped}; echo done""")

    def start(self, *arguments):
        process = self.enterContext(subprocess.Popen(["unshare", "--pid", "--kill-child", BINARY, *arguments],
                                                     stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(process.kill)

    def test_a_router_reaps_the_orphans_of_a_check(self):
        service = f"{{name: db, address: 'tcp://127.0.0.1:1', check: {{command: sh {self.script}}}}}"
        file = self.world.write("d.yml", f"machines: {{a: {{admin: {{listen: []}}, services: [{service}]}}}}")
        self.start("run", file, "--machine", "a", "--socket", self.world.folder / "a.sock")
        until(self.reaped.exists, what="the end of the zombie")

    def test_a_worker_reaps_orphans_and_gets_the_status_of_its_own_command(self):
        router = self.world.router(self.world.write("d.yml", "machines: {a: {admin: {listen: []}}}"), "a").ready()
        self.start("serve", "web", "--exec", f"sh {self.script}", "--socket", router.socket)
        until(lambda: "done" in run_jetway("request", "web", "x", socket=router.socket).stdout, every=0.1)


class Setup(TestCase):
    in_joined_mode = False

    def test_the_installer_takes_a_whole_download_from_a_pipe(self):
        program = self.world.write("program", "#!/bin/sh\necho jetway\n").read_bytes()
        self.world.write("curl", CURL).chmod(0o755)
        checksum = f"{hashlib.sha256(program).hexdigest()}  jetway-linux-{os.uname().machine}"
        script = (ROOT / "deploy/release/install.sh").read_text().replace("@CHECKSUMS@", checksum)
        subprocess.run(["sh", "-s", "file:///release", "--to", "bin"], input=script.encode(), cwd=self.world.folder,
                       env={"PATH": f"{self.world.folder}:{os.environ['PATH']}"}, capture_output=True, check=True)
        self.assertEqual((self.world.folder / "bin/jetway").read_bytes(), program)

    def test_the_manuals_downloads_follow_redirects(self):
        for page in [ROOT / "README.md", *ROOT.glob("docs/*.md"), *ROOT.glob("clients/*/README.md")]:
            self.assertNotRegex(page.read_text(), r"curl [^L\n]*\$RELEASE", page)

    def test_an_agent_that_gets_no_token_from_systemd_names_the_encoding(self):
        done = subprocess.run([BINARY, "agent"], env={"INVOCATION_ID": "1"}, capture_output=True, check=False)
        self.assertEqual(done.returncode, 2)
        self.assertIn(b"byte order mark", done.stderr)


if __name__ == "__main__":
    unittest.main()
