"""One trace from the ingress through two services and three routers: docs/admin.md."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import unittest
import urllib.request

from tests.fixtures.harness import ROOT, free_addresses
from tests.fixtures.meshes.square import BINARY, SLOW, time_limit, until
from tests.fixtures.programs.collector import Collector, ObservedLine

SERVICE = """
import asyncio, sys, jetway

async def main(socket, name, *nested):
    async with jetway.Client(socket) as client:
        async def handle(message):
            return (await client.request(nested[0], message.data)).data if nested else message.data
        await client.serve(name, handle)
        await asyncio.Event().wait()

asyncio.run(main(*sys.argv[1:]))
"""
TREE = [
    "ingress@a POST services",
    " router@a forward front",
    "  router@b deliver front",
    "   router@b forward back",
    "    router@c deliver back",
    "     router@c forward answer",
    "      router@b deliver answer",
    "   router@b forward answer",
    "    router@a deliver answer",
]


def otel_tui():
    """A terminal viewer around the OpenTelemetry Collector's own receiver. Debian has no collector."""
    program = ROOT / "build/otel-tui/bin/otel-tui"
    if not program.exists() and shutil.which("micromamba"):
        subprocess.run(["micromamba", "create", "--yes", "--prefix", program.parents[1], "-c", "conda-forge",
                        "otel-tui=0.7.1"], capture_output=True, timeout=200, check=False)
    return program if program.exists() else None


@unittest.skipUnless(shutil.which("haproxy", path=os.environ["PATH"] + ":/usr/sbin"), "missing: haproxy")
class IngressTraces(ObservedLine):
    def start_all(self, endpoint, sample):
        (host, (port,)), = free_addresses(1)
        self.url = f"http://{host}:{port}"
        self.world.write("routes.yml", json.dumps({"routes": [{"path": "/", "to": self.web_server()}],
                                                   "services": ["front"]}))
        a, b, c = self.start({"tracing": {"endpoint": endpoint, "sample": sample}},
                             a={"ingress": {"routes": "routes.yml", "listen": self.url}})
        for router, *names in ((b, "front", "back"), (c, "back")):
            service = self.world.process(names[0], sys.executable, "-B", "-c", SERVICE, router.socket, *names,
                                         env={"PYTHONPATH": str(ROOT / "clients/python")})
            service.expected = (-signal.SIGTERM,)
        self.sees("front", "back")
        folder = self.world.folder / "ingress"
        self.world.ingress_folders.append(folder)
        ingress = self.world.process("ingress", BINARY, "ingress", self.file, "--machine", "a", "--socket", a.socket,
                                     "--folder", folder)
        until(lambda: "HAProxy started" in ingress.text(), 30, "the ingress")

    def ask(self, path, data=None, method=None, **headers):
        request = urllib.request.Request(self.url + path, data, headers, method=method)
        with urllib.request.urlopen(request, timeout=10 * SLOW) as answer:
            self.assertIsNone(answer.headers["traceparent"])
            return json.load(answer)

    def test_the_ingress_is_the_root_of_the_trace(self):
        collector = Collector(self.world)
        self.start_all(collector.url, "100%")
        self.assertEqual(self.ask("/svc/front", b"42"), 42)
        self.assertEqual(collector.tree(len(TREE)), TREE)
        root = next(span for span in collector.spans if not span.parent)
        self.assertEqual(root.attributes["url.path"], "/svc/front")
        self.assertEqual(root.attributes["http.response.status_code"], 200)
        for span in collector.spans:
            self.assertEqual(span.trace, root.trace)
            self.assertLess(abs(span.start - root.start), 10 * SLOW)

    def test_the_decision_of_a_client_holds_and_endpoints_get_the_span_of_the_ingress(self):
        collector = Collector(self.world)
        self.start_all(collector.url, "0%")
        trace, caller = "ab" * 16, "cd" * 8
        self.assertRegex(self.ask("/"), "^00-[0-9a-f]{32}-[0-9a-f]{16}-00$")
        self.assertEqual(self.ask("/", traceparent=f"00-{trace}-{caller}-00"), f"00-{trace}-{caller}-00")
        seen = self.ask("/", method="PATCH", traceparent=f"00-{trace}-{caller}-01")
        until(lambda: collector.spans, what="a span")
        self.assertEqual([(f"00-{span.trace}-{span.id}-01", span.parent) for span in collector.spans], [(seen, caller)])
        self.assertEqual(collector.spans[0].attributes["http.request.method"], "PATCH")

    def test_the_ingress_follows_new_settings(self) -> None:
        first, second = Collector(self.world), Collector(self.world)
        self.start_all(first.url, "100%")
        self.write({})
        until(lambda: self.ask("/").endswith("-00"), 30, "the end of sampling", every=0.1)
        self.write({"tracing": {"endpoint": second.url, "sample": "100%"}})
        until(lambda: self.ask("/").endswith("-01") and second.spans, 30, "spans at the new collector", every=0.1)

    @time_limit(280)
    def test_a_real_collector_shows_the_trace(self):
        program = otel_tui()
        if program is None or not shutil.which("tmux"):
            self.skipTest("needs tmux, and micromamba with access to conda-forge")
        (host, (http, grpc)), = free_addresses(1, 2)

        def tmux(*words):
            return subprocess.run(["tmux", "-u", "-S", self.world.folder / "tmux", *map(str, words)],
                                  capture_output=True, text=True, timeout=30, check=False).stdout

        def screen():
            return tmux("capture-pane", "-p")
        tmux("new-session", "-d", "-x", 260, "-y", 60, program, "--host", host, "--http", http, "--grpc", grpc,
             "--disable-internal-metrics")
        self.addCleanup(until, lambda: not tmux("list-sessions"), what="the end of tmux")
        self.addCleanup(os.kill, int(tmux("display-message", "-p", "#{pane_pid}")), signal.SIGKILL)  # it ignores SIGHUP
        until(lambda: "Traces" in screen(), 60, "the collector")
        self.start_all(f"http://{host}:{http}", "100%")
        self.ask("/svc/front", b"42")

        def shows_all_services():
            tmux("send-keys", "Home")  # without a key, it never draws spans that arrive while it draws others
            shown = screen()
            return all(line.split()[0] in shown for line in TREE)
        until(shows_all_services, 30, "spans of all", every=0.2)
        expected = [re.sub(r"\S+@\w ", "", line) for line in TREE]

        def timeline():
            """It indents each span below its parent."""
            tmux("send-keys", "Enter")
            until(lambda: "Spans" in screen(), 30, "the timeline", every=0.1)
            rows = re.findall(r"^││( *└)?[▼ ](\w+ \w+)", screen(), re.M)
            return [" " * len(indent) + name for indent, name in rows]

        def is_whole():
            if timeline() == expected:
                return True
            tmux("send-keys", "Escape")
            until(lambda: "router@c" in screen() and "▒" not in screen(), 30, "the list of traces", every=0.1)
            return False
        until(is_whole, 60, "the tree of spans", every=0.5)


if __name__ == "__main__":
    unittest.main()
