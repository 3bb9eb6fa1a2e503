"""Packs the JavaScript client, installs it, and runs the README's programs and the example page with it."""

import os
import re
import shutil
import signal
import subprocess
import sys
import unittest

from tests.fixtures.harness import BINARY, ROOT, TestCase, free_addresses, run_program, until

CLIENT = ROOT / "clients/js"

# Added to the page. It presses the button, and tells the test what the page shows.
VISITOR = """<script type="module">
  import { createClient } from "jetway-client";
  document.querySelector("button").click();
  createClient(new URLSearchParams(location.search).get("router")).serve("screen", () => document.body.innerText);
</script>"""


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```$", (CLIENT / "README.md").read_text(), re.MULTILINE | re.DOTALL)


class Installed(TestCase):
    def install(self):
        """Builds in a copy, because other tests use the compiled client meanwhile."""
        def npm(folder, *arguments):
            run_program(["npm", "--loglevel=error", "--prefer-offline", "--no-audit", "--no-fund", *arguments],
                        cwd=folder, timeout=300, check=True)
        sources = shutil.copytree(CLIENT, self.world.folder / "sources", ignore=shutil.ignore_patterns("node_modules", "dist"))
        npm(sources, "ci")
        npm(sources, "pack")
        self.world.write("package.json", "{}")
        npm(self.world.folder, "install", *sources.glob("*.tgz"))

    def open_page(self, address):
        folder = self.world.folder
        self.world.write("page.html", (CLIENT / "examples/page.html").read_text() + VISITOR)
        server = self.world.process("pages", sys.executable, "-um", "http.server", "--bind", "127.0.0.1", "-d", folder, 0)
        port = until(lambda: re.search(r"port (\d+) ", server.text()), 30, "the web server")[1]
        browser = self.world.process(
            "chromium", "chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
            "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*", "--remote-debugging-port=0",
            f"--user-data-dir={folder / 'chromium'}", f"http://127.0.0.1:{port}/page.html?router=ws://{address}/")
        server.expected = browser.expected = (0, -signal.SIGTERM)

    def test_the_readme_and_the_page(self):
        for program in ("node", "npm", "chromium"):
            self.assertTrue(shutil.which(program), f"no {program}: scripts/setup installs it")
        self.install()
        (host, (port,)), = free_addresses(1)
        (deployment,), (service, request, _) = blocks("yaml"), blocks("js")
        file = self.world.write("deployment.yml", deployment.replace("127.0.0.1:9100", f"{host}:{port}")
                                .replace(":8000", ":*"))
        router, = self.world.routers(file, ["alpha"])
        environment = {**os.environ, "JETWAY_SOCKET": str(router.socket)}

        self.world.process("adder", "node", self.world.write("adder.mjs", service), env=environment)
        until(lambda: router.ways("adder"), 30, "the service")
        self.assertEqual(subprocess.check_output(["node", self.world.write("ask.mjs", request)], env=environment, timeout=60),
                         b"42\n")

        jobs, topics = blocks("javascript")
        self.assertEqual(subprocess.check_output(["node", self.world.write("jobs.mjs", jobs)], env=environment, timeout=60),
                         b"3\n7\n")
        display = self.world.process("topics", "node", self.world.write("topics.mjs", topics), env=environment)
        display.expected = (-signal.SIGTERM,)
        until(lambda: "temp/kitchen 21.5\n" in display.text(), 30, "the example's own value")
        run_program([BINARY, "publish", "temp/cellar", "9", "--json-data"], env=environment, timeout=60, check=True)
        until(lambda: "temp/cellar 9\n" in display.text(), 30, "a change")

        self.open_page(f"{host}:{port}")
        client = router.client(timeout=30)
        until(lambda: "adder@alpha answered 42" in client.request("screen", None).data, 90, "the answer in the page")
        self.assertEqual(client.request("page", "hello").data, "shown")
        self.assertIn('sent "hello"', client.request("screen", None).data)


if __name__ == "__main__":
    unittest.main()
