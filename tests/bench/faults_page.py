"""Runs faults_load.mjs in Chromium, and prints its lines: ROUTER, and then `send COUNT` or `serve SECONDS`.

SIGTERM closes the page's client, and SIGUSR1 kills the browser.
"""

import contextlib
import functools
import http.server
import signal
import sys
import threading

from tests.fixtures.harness import ROOT
from tests.fixtures.programs.browser import Browser

START = """void (async () => {
  const print = (line) => { const post = new XMLHttpRequest(); post.open("POST", "/", false); post.send(line); };
  const { play } = await import("/tests/bench/faults_load.mjs");
  await play(await import("/clients/js/dist/browser.js"), "%s", "%s", %s, print);
})()"""


class Handler(http.server.SimpleHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode(), flush=True)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def main():
    signals = {signal.SIGTERM, signal.SIGUSR1}
    signal.pthread_sigmask(signal.SIG_BLOCK, signals)
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Handler, directory=ROOT))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with contextlib.closing(Browser()) as browser:
        browser.open(f"http://127.0.0.1:{server.server_port}/tests/bench/")
        browser.evaluate(START % tuple(sys.argv[1:]))
        if signal.sigwait(signals) == signal.SIGTERM:
            browser.evaluate("client.close({ timeout: Infinity })")


main()
