"""Asks the service `adder` again and again, and connects to the router's socket again and again.

For each line of input, it prints what has happened so far, as JSON. It ends with the input.
"""

import collections
import json
import socket
import sys
import threading

from jetway.blocking import Client, JetwayError

SOCKET = "/run/jetway/machine-a.sock"
counts = collections.Counter()
ended = threading.Event()


def ask():
    with Client() as client:
        while not ended.is_set():
            try:
                assert client.request("adder", [1, 2]).data == 3
                counts["answered"] += 1
            except JetwayError as error:
                counts[error.code] += 1


def connect():
    while not ended.wait(0.001):
        with socket.socket(socket.AF_UNIX) as router:
            try:
                router.connect(SOCKET)
                counts["connected"] += 1
            except OSError:
                counts["refused"] += 1


threads = [threading.Thread(target=work) for work in (ask, ask, connect)]
for thread in threads:
    thread.start()
for _ in sys.stdin:
    print(json.dumps(counts), flush=True)
ended.set()
for thread in threads:
    thread.join()
