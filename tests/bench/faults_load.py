"""The Python programs of tests/bench/faults: `send COUNT` or `serve SECONDS`."""

import contextlib
import sys
import time

from jetway.blocking import Client, JetwayError


def report(error):
    for message in error.envelopes:
        print("reported", message.data[0], flush=True)


def handle(message):
    time.sleep(float(sys.argv[2]))
    print("handled", message.data[0], int(message.duplicate), flush=True)


with Client(on_error=report, timeout=60) as client:
    if sys.argv[1] == "serve":
        client.serve("sink", handle)
        client.run()
    else:
        for number in range(int(sys.argv[2])):
            client.send("sink", [number, " " * 2000])
        with contextlib.suppress(JetwayError):
            client.flush(timeout=120, handled=True)
        print("done", flush=True)
