"""A pool of workers. Start this program as often as you like, on any machine: each job goes to a free worker.

    jetway policy primes pool       # once; without it, the nearest workers get all jobs
    python3 worker_pool.py          # a worker; start more of them in other terminals
    python3 worker_pool.py ask      # sends 20 jobs at once, and prints who did each
"""

import os
import sys
from concurrent.futures import ThreadPoolExecutor

from jetway.blocking import Client


def count_primes(envelope):
    limit = envelope.data
    primes = sum(all(number % divisor for divisor in range(2, int(number ** 0.5) + 1)) for number in range(2, limit))
    return {"primes": primes, "worker": os.getpid()}


with Client(timeout=60) as client:
    if sys.argv[1:] == ["ask"]:
        with ThreadPoolExecutor(20) as threads:
            for answer in threads.map(lambda limit: client.request("primes", limit), range(1000, 21000, 1000)):
                print(f"{answer.data['primes']} primes, says worker {answer.data['worker']} at {answer.source}")
    else:
        client.serve("primes", count_primes, tracebacks=True)
        print("ready", flush=True)
        client.run()
