"""Sends the jobs of relayed_mesh.py with the Python client, and records every outcome of each."""

import asyncio
import collections
import logging
import sys
import threading

from harness import ROOT, SLOW, until
from relayed_mesh import PATIENCE

sys.path.append(str(ROOT / "clients/python"))

import jetway  # noqa: E402

logging.getLogger("jetway").setLevel(logging.ERROR)  # lost connections are expected here

ANSWERED = "answered"
TIMEOUT = 300 * SLOW


class Caller:
    """Its clients run on one thread beside the test. No method waits for an outcome."""

    def __init__(self, mesh):
        self.mesh = mesh
        self.outcomes = collections.defaultdict(list)  # by job: ANSWERED, or an error's code
        self.messages = {}                             # by job: the text of its error
        self.parts = collections.defaultdict(list)     # by job: what its streamed call has yielded
        self.strays = []                               # errors and answers that belong to no job
        self._clients, self._loop = [], asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        mesh.world.stack.callback(self._close)
        self.client = self.new_client()
        self.serve("sink", self._on_hairpin_answer)

    def new_client(self, on_error=None):
        client = jetway.Client(str(self.mesh.socket("caller")), timeout=TIMEOUT,
                               on_error=on_error or self.strays.append)
        self._clients.append(client)
        self._start(client.request("echo")).result(PATIENCE * SLOW)
        return client

    def serve(self, service, handler):
        """Serves at the caller's machine, and waits until all routers know that."""
        self._start(self.new_client().serve(service, handler)).result(PATIENCE * SLOW)

        def is_known(router):
            return any(row["machineId"] == "caller" for row in router.ask("lookup", service=service)["instances"])
        until(lambda: all(map(is_known, self.mesh.routers.values())), PATIENCE, f"routes to {service}")

    def request(self, to, job, hold=0, client=None, **how):
        async def call():
            self._on_answer(job, (await (client or self.client).request(to, f"{job} {hold}", **how)).data)
        self._start_job(job, call())

    def hairpin(self, to, job, hold=0, client=None, **how):
        self._start_job(job, (client or self.client).send(to, f"{job} {hold}", reply_to="sink", id=job, **how))

    def send(self, to, job, hold=0, client=None):
        """A router's refusal goes to the client's `on_error`."""
        self._start_job(job, (client or self.client).send(to, f"{job} {hold}"))

    def stream(self, to, job, hold=0):
        async def call():
            async for part in self.client.stream(to, f"{job} {hold}"):
                self.parts[job].append(part)
            self._on_answer(job, job if self.parts[job] in (["begun", job], [job.encode()]) else self.parts[job])
        self._start_job(job, call())

    def await_outcomes(self, *jobs):
        """Returns the outcome of each job. Fails if one has two."""
        until(lambda: all(self.outcomes[job] for job in jobs), PATIENCE, f"outcomes of {jobs}")
        assert all(len(self.outcomes[job]) == 1 for job in jobs), self.outcomes
        return [self.outcomes[job][0] for job in jobs]

    def on_error(self, job, error):
        self.messages[job] = f"{error} (at {error.at})"
        self.outcomes[job].append(error.code)

    def _on_answer(self, job, data):
        self.outcomes[job].append(ANSWERED if data == job else f"the wrong answer {data!r}")

    async def _on_hairpin_answer(self, envelope):
        if envelope.in_reply_to is None:
            self.strays.append(envelope)
        elif envelope.error:
            self.on_error(envelope.in_reply_to, envelope.error)
        elif not (envelope.duplicate and self.outcomes[envelope.in_reply_to] == [ANSWERED]):
            self._on_answer(envelope.in_reply_to, envelope.data)

    def _start(self, work):
        return asyncio.run_coroutine_threadsafe(work, self._loop)

    def _start_job(self, job, work):
        async def run():
            try:
                await work
            except jetway.JetwayError as error:
                self.on_error(job, error)
        self._start(run())

    def _close(self):
        async def close():
            await asyncio.gather(*(client.close(timeout=0) for client in self._clients))
            others = asyncio.all_tasks() - {asyncio.current_task()}
            for task in others:
                task.cancel()
            await asyncio.gather(*others, return_exceptions=True)
        self._start(close()).result(PATIENCE * SLOW)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()
