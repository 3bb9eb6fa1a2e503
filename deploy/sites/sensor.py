"""Sends 100 readings. Each one is on this machine's disk when its call returns."""

import random

from jetway.blocking import Client

with Client() as client:
    for _ in range(100):
        client.send("store", random.uniform(2, 8), durable=True)
