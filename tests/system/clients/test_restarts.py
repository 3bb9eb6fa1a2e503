"""What programs with the client library see when their routers restart, or are killed."""

import asyncio
import collections
import itertools
import logging
import os
import signal
import threading
import time
import unittest

import jetway
from tests.fixtures.harness import BINARY, TestCase, free_addresses, until

logging.getLogger("jetway").setLevel(logging.ERROR)  # lost connections are expected here

LONG = bool(os.environ.get("JETWAY_LONG"))
NOT_DONE = {"no-router", "no-route", "no-instance", "overloaded"}  # asking again is safe
PERHAPS_DONE = {"link-lost", "timeout"}


class Programs:
    """Services and askers, each with a client of its own. They run on one thread beside the test."""

    def __init__(self):
        self.handled = collections.Counter()   # how often each request has reached a handler
        self.outcomes = {}                     # of each request: `answered`, or an error code
        self.answered = collections.Counter()  # by asker
        self.errors = []
        self._numbers, self._clients, self._askers = itertools.count(), [], []
        self._loop = asyncio.new_event_loop()
        self._asking = True
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def _run(self, work):
        return asyncio.run_coroutine_threadsafe(work, self._loop)

    def _client(self, router):
        self._clients.append(jetway.Client(str(router.socket), timeout=10))
        return self._clients[-1]

    def serve(self, router, name, work=0.02):
        """Each request takes `work` seconds."""
        async def handle(envelope):
            self.handled[envelope.data] += 1
            await asyncio.sleep(work)
            return envelope.data
        self._run(self._client(router).serve(name, handle, concurrency=100)).result(10)

    def ask(self, router, destinations):
        """Asks each destination again and again."""
        client = self._client(router)
        for destination in destinations:
            self._askers.append(self._run(self._ask(client, destination, len(self._askers))))

    async def _ask(self, client, destination, asker):
        while self._asking:
            number = next(self._numbers)
            try:
                assert (await client.request(destination, number)).data == number
                self.outcomes[number] = "answered"
                self.answered[asker] += 1
            except jetway.JetwayError as error:
                self.outcomes[number] = error.code
                self.errors.append(f"{client.address} to {destination}: {error}")

    def wait_for_answers(self):
        """Waits until every asker has the answer to a new request."""
        before = self.answered.copy()
        until(lambda: all(self.answered[asker] >= before[asker] + 2 for asker in range(len(self._askers))), 30,
              "answers for all askers")

    def finish(self):
        """Returns how many requests have ended in which way."""
        self._asking = False
        for asker in self._askers:
            asker.result(30)
        return dict(collections.Counter(self.outcomes.values()))

    def close(self):
        self.finish()
        for closing in [self._run(client.close()) for client in self._clients]:
            closing.result(30)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()


class Restarts(TestCase):
    def start(self, *links):
        """Starts a mesh. In the link "ab", machine a dials machine b."""
        machines = sorted(set("".join(links)))
        places = {name: f"{host}:{port}" for name, (host, (port,)) in zip(machines, free_addresses(len(machines)))}
        text = "machines:\n"
        for name in machines:
            terminals = [f"{{name: to-{to}, type: network, address: '{places[to]}'}}" for at, to in links if at == name]
            text += f"  {name}: {{listen: '{places[name]}', terminals: [{', '.join(terminals)}]}}\n"
        self.file = self.world.write("deployment.yml", text)
        self.routers = dict(zip(machines, self.world.routers(self.file, machines)))
        self.programs = Programs()
        self.world.stack.callback(self.programs.close)

    def ask(self, machines, destinations):
        for router in map(self.routers.get, machines):
            until(lambda: all(router.ways(name.split("@")[0]) for name in destinations), 20, "all routes")
            self.programs.ask(router, destinations)
        self.programs.wait_for_answers()

    def bring_back(self, machine):
        self.routers[machine], = self.world.routers(self.file, [machine])
        self.programs.wait_for_answers()

    def restart_in_turn(self):
        for machine in list(self.routers) * (3 if LONG else 1):
            self.routers[machine].signal(signal.SIGTERM)
            self.assertEqual(self.routers[machine].wait(), 0)
            self.bring_back(machine)
        print(f"\n  {self.programs.finish()}", flush=True)
        self.assertEqual(self.programs.errors[:10], [])
        self.assertEqual(max(self.programs.handled.values()), 1)

    def test_a_ring_of_five_restarts_and_no_request_fails(self):
        self.start("ab", "bc", "cd", "de", "ea")
        for machine, router in self.routers.items():
            self.programs.serve(router, f"work-{machine}")
        for machine in "bd":
            self.programs.serve(self.routers[machine], "spread")
        self.ask("abcde", [*(f"work-{machine}" for machine in "abcde"), "spread", "spread@b"])
        self.restart_in_turn()

    def test_a_line_restarts_and_no_request_fails_although_there_is_no_other_way(self):
        self.start("ab", "bc", "cd")
        self.programs.serve(self.routers["a"], "quick")
        self.programs.serve(self.routers["d"], "slow", work=0.6)
        self.world.process("mirror", BINARY, "serve", "mirror", "--echo", "--socket", self.routers["d"].socket)
        self.ask("ad", ["quick", "slow", "mirror"])
        self.restart_in_turn()

    def test_clients_get_other_addresses_after_a_restart(self):
        """Otherwise, a late answer would reach another program."""
        self.start("ab")
        generations = set()
        for _ in range(4):
            generations.add(int(self.routers["a"].client().address[len("client-"):-len("@a")]) >> 16)
            self.routers["a"].kill()
            self.bring_back("a")
        self.assertGreater(max(generations) - min(generations), 10)

    def test_a_service_serves_on_when_its_router_is_killed_20_times(self):
        self.start("ab")
        self.programs.serve(self.routers["a"], "work", work=0.005)
        self.ask("a", ["work"] * 20)
        began = time.monotonic()
        for _ in range(20):
            self.routers["a"].kill()
            self.bring_back("a")
        counts = self.programs.finish()
        print(f"\n  20 kills in {time.monotonic() - began:.0f} s: {counts}", flush=True)
        self.assertLessEqual(set(counts), {"answered"} | NOT_DONE | PERHAPS_DONE)
        for number, outcome in self.programs.outcomes.items():
            self.assertLessEqual(self.programs.handled[number], 0 if outcome in NOT_DONE else 1, outcome)


if __name__ == "__main__":
    unittest.main()
