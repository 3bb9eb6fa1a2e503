"""Carries IP packets between two TUN devices, and delays each: delay_line.py DESCRIPTOR DESCRIPTOR SECONDS"""

import collections
import os
import select
import signal
import sys
import time


def carry(one, other, delay):
    under_way = collections.deque()
    while True:
        timeout = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        for source in select.select([one, other], [], [], timeout)[0]:
            under_way.append((time.monotonic() + delay, other if source == one else one, os.read(source, 65536)))
        while under_way and under_way[0][0] <= time.monotonic():
            os.write(*under_way.popleft()[1:])


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    carry(int(sys.argv[1]), int(sys.argv[2]), float(sys.argv[3]))
