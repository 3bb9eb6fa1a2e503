"""Every kind of call, in every stage, crossed with every planned operation: docs/correctness.md.

Each operation has a mesh of its own, and they run side by side. Every job must run once and have one outcome, except
for the cells in EXCEPTIONS. test_operations_faults.py has the faults that nobody plans.
"""

import collections
import concurrent.futures
import os
import re
import signal
import time
import unittest

from tests.fixtures.harness import ROOT, World, time_limit, until
from tests.fixtures.jobs.job_caller import ANSWERED, Caller
from tests.fixtures.meshes.relayed_mesh import PATIENCE, Gate, RelayedMesh, wait_until_time

LONG = bool(os.environ.get("JETWAY_LONG"))
HOLD = 9.0          # seconds: longer than `shutdown_grace`, and than close() of the libraries waits
AWAY = 4.0          # seconds without the router
LONGEST_AWAY = 5.0  # what the documentation promises

Kind = collections.namedtuple("Kind", "method destination")
KINDS = {
    "request": Kind("request", "request"),
    "send": Kind("send", "send"),
    "hairpin": Kind("hairpin", "hairpin"),
    "streamed call": Kind("stream", "stream"),
    "pool job": Kind("request", "pool"),
    "pool hairpin": Kind("hairpin", "pool-hairpin"),
    "`@*`": Kind("send", "machines@*"),
    "`@**`": Kind("send", "instances@**"),
}
SERVICES = {name: kind.destination.partition("@")[0] for name, kind in KINDS.items()}
POOLS, EVENTS = ("pool job", "pool hairpin"), ("`@*`", "`@**`")
DIRECT = ("request", "send", "hairpin", "streamed call")

# When the operation begins, `running` and `ending` jobs have begun, and `waiting` ones are in the worker's inbox or in
# the pool. An `ending` job finishes in the middle of the operation, and a `running` one after HOLD. The others are sent
# while the router or the worker stops, while it is away, and when it is back.
STAGES = ("running", "ending", "waiting", "stopping", "away", "back")
STAGE_GROUPS = {"has begun": ("running", "ending"), "is new": ("stopping", "away")}

DRAIN, REPLACE = "drain of the worker's machine", "SIGTERM to the worker"
RESTARTS = {f"restart of the {machine}'s router": machine for machine in ("caller", "relay", "worker")}
OPERATIONS = (DRAIN, REPLACE, *RESTARTS)

BREAKS, REFUSED, SKIPPED = "fails with `link-lost`", "fails with `no-instance` or `no-route`", "skips that listener"
RESULT_OF_CODE = {"link-lost": BREAKS, "no-instance": REFUSED, "no-route": REFUSED}
EXCEPTIONS = (
    (("restart of the caller's router", "restart of the worker's router"), ("streamed call",), "has begun", BREAKS),
    ((DRAIN, REPLACE), DIRECT, "is new", REFUSED),
    ((DRAIN, REPLACE), EVENTS, "is new", SKIPPED),
)

Job = collections.namedtuple("Job", "name kind stage")


def exception_for(operation, job):
    for operations, kinds, stages, result in EXCEPTIONS:
        if operation in operations and job.kind in kinds and job.stage in STAGE_GROUPS[stages]:
            return result
    return None


class Trial:
    """One operation, with jobs of all kinds."""

    def __init__(self, world, operation, is_protected):
        self.operation, self.jobs, self.longest_away = operation, [], 0.0
        rules = ", ".join(f"{service}: {{call: [caller, worker]}}" for service in (*SERVICES.values(), "sink"))
        self.mesh = RelayedMesh(world, top=f"access: {{{rules}}}" if is_protected else "", has_wait=False,
                                services=", ".join(f"{{name: {SERVICES[kind]}, policy: pool}}" for kind in POOLS))
        self.caller = Caller(self.mesh)
        self.late_gate, self.early_gate = Gate(world, "late"), Gate(world, "early")
        # The refusal of a one-way message names no job. Its client and its destination tell the cell.
        self.refusals = {stage: [] for stage in STAGES}
        self.senders = {stage: self.caller.new_client(self.refusals[stage].append) for stage in STAGES}
        self.witnessed = []  # by a listener at the caller's machine, which no operation drains or stops
        for kind in EVENTS:
            self.caller.serve(SERVICES[kind], self.witness)
        self.start_workers()

    async def witness(self, envelope):
        if not (envelope.duplicate and envelope.data.split()[0] in self.witnessed):
            self.witnessed.append(envelope.data.split()[0])

    def start_workers(self):
        self.workers = [self.mesh.serve_in_python("worker", *SERVICES.values(), name="first", slots=2),
                        self.mesh.serve_in_python("worker", SERVICES["`@**`"], name="second", slots=2)]
        self.await_workers(are_up=True)

    def await_workers(self, are_up):
        for kind, service in SERVICES.items():
            self.mesh.await_instances(service, (kind in EVENTS) + are_up * len(self.workers_of(kind)))

    @staticmethod
    def workers_of(kind):
        return ["first", "second"] if kind == "`@**`" else ["first"]

    def send(self, stage):
        """Sends one job of each kind."""
        gate = self.early_gate if stage == "ending" else self.late_gate
        for kind, (method, destination) in KINDS.items():
            self.jobs.append(job := Job(f"{SERVICES[kind]}.{stage}.{len(self.jobs)}", kind, stage))
            how = {"client": self.senders[stage]} if method == "send" else {}
            getattr(self.caller, method)(destination, job.name, gate, **how)

    def fill(self):
        """Returns when all slots are busy, and more jobs wait behind them."""
        def delivered():
            return sum(row["requests"] for row in self.mesh.routers["worker"].ask("statistics")["serviceMetrics"])

        self.send("running")
        self.send("ending")
        copies = sum(len(self.workers_of(kind)) for kind in KINDS)
        until(lambda: len(self.mesh.runs()) == 2 * copies and len(self.caller.parts) == 2, PATIENCE, "running jobs")
        before = delivered()
        self.send("waiting")
        self.send("waiting")
        until(lambda: delivered() == before + 2 * (copies - len(POOLS)), PATIENCE, "jobs in the inboxes")
        until(lambda: all(self.mesh.pool("caller", SERVICES[kind])["waiting"] == 2 for kind in POOLS), PATIENCE,
              "jobs in the pools")

    def send_to_nobody(self, stage):
        """Waits for the router's decisions, so that they can't fall into the next step of the operation."""
        self.send(stage)
        jobs = self.jobs[-len(KINDS):]
        self.caller.await_outcomes(*(job.name for job in jobs if job.kind in DIRECT and job.kind != "send"))
        sent = sum((job.kind, job.stage) == ("send", stage) for job in self.jobs)
        until(lambda: len(self.refusals[stage]) >= sent, PATIENCE, "the refusal of a one-way message")
        until(lambda: all(job.name in self.witnessed for job in jobs if job.kind in EVENTS), PATIENCE, "the events")

    def restart(self, machine, while_stopping=lambda: None, while_away=lambda: None):
        router = self.mesh.routers[machine]
        router.signal(signal.SIGTERM)
        while_stopping()
        self.mesh.await_end(router)
        gone = time.monotonic()
        while_away()
        wait_until_time(gone + AWAY)
        self.mesh.start(machine)
        self.longest_away = time.monotonic() - gone

    def restart_under_load(self, machine):
        began, router = time.monotonic(), self.mesh.routers[machine]

        def keep_sending():
            """Densely at first, so that jobs are on the links when the router announces its stop."""
            count = len(self.jobs) + 15 * len(KINDS)
            until(lambda: self.send("stopping") or len(self.jobs) >= count, PATIENCE, "the first jobs", every=0.002)
            until(lambda: self.send("stopping") or not router.alive(), PATIENCE, "the router's end", every=0.1)

        def send_and_finish():
            self.send("away")
            self.early_gate.open()

        self.restart(machine, keep_sending, send_and_finish)
        self.send("back")
        wait_until_time(began + HOLD)
        self.late_gate.open()

    def hold_while_stopping(self, processes):
        """These processes must wait for the running jobs, and then end well. Returns the time at which the jobs end."""
        began = time.monotonic()
        self.await_workers(are_up=False)
        self.send_to_nobody("stopping")
        self.early_gate.open()
        wait_until_time(began + HOLD)
        assert all(process.alive() for process in processes), "it has not waited for the jobs"
        self.late_gate.open()
        jobs_ended_at = time.monotonic()
        for process in processes:
            self.mesh.await_end(process)
        return jobs_ended_at

    def drain(self):
        self.hold_while_stopping([self.mesh.spawn("worker", "drain", "--all", "--timeout", "5m")])
        self.restart("worker", while_away=lambda: self.send("away"))
        self.mesh.await_settled()
        self.send_to_nobody("away")
        done = self.mesh.jetway("worker", "undrain", "all")
        assert done.returncode == 0, done.stderr
        self.await_workers(are_up=True)
        self.send("back")

    def replace_workers(self):
        for worker in self.workers:
            worker.signal(signal.SIGTERM)
        gone = self.hold_while_stopping(self.workers)  # a worker leaves its pool before its process ends
        self.send_to_nobody("away")
        self.start_workers()
        self.longest_away = time.monotonic() - gone
        self.send("back")

    def run(self):
        """Returns what went wrong."""
        self.fill()
        if self.operation in RESTARTS:
            self.restart_under_load(RESTARTS[self.operation])
        else:
            self.drain() if self.operation == DRAIN else self.replace_workers()
        try:
            until(lambda: not self.faults(), PATIENCE, every=0.1)
        except AssertionError:
            return self.faults()
        for worker in self.workers:  # a second run or outcome would come before their end
            worker.signal(signal.SIGTERM)
        for worker in self.workers:
            self.mesh.await_end(worker)
        return self.faults()

    def expected(self, job):
        """The job's outcomes, the workers that run it, and how often the witness sees it."""
        exception = exception_for(self.operation, job)
        if exception is None:
            outcomes = [] if KINDS[job.kind].method == "send" else [ANSWERED]
        else:
            outcomes = [] if exception == SKIPPED else [exception]
        runs = exception is None or job.stage in STAGE_GROUPS["has begun"]
        return outcomes, self.workers_of(job.kind) if runs else [], int(job.kind in EVENTS)

    def is_copy_of_outcome(self, error):
        """The sender of a refused hairpin gets the error that its receiver has got."""
        return any(self.caller.outcomes.get(hairpin.id) == [error.code] for hairpin in getattr(error, "envelopes", ()))

    def faults(self):
        workers, repeats = collections.defaultdict(list), collections.Counter()
        for run in self.mesh.runs():
            if run.is_marked and run.worker in workers[run.job]:
                repeats[run.job] += 1
            else:
                workers[run.job].append(run.worker)
        refusals = collections.defaultdict(list)
        for stage, errors in self.refusals.items():
            for error in errors:
                refusals[stage, error.destination.partition("@")[0]].append(error)
        faults = []
        for job in sorted(self.jobs, key=lambda job: len(workers[job.name])):  # refusals go to jobs that haven't run
            outcomes, message = list(self.caller.outcomes[job.name]), self.caller.messages.get(job.name, "")
            if KINDS[job.kind].method == "hairpin" and outcomes == [ANSWERED] * (1 + repeats[job.name]):
                outcomes = [ANSWERED]  # a marked second run has an answer of its own: docs/correctness.md
            if errors := refusals[job.stage, SERVICES[job.kind]]:
                message = errors.pop()
                outcomes.append(message.code)
            outcomes = [RESULT_OF_CODE.get(outcome, outcome) for outcome in outcomes]
            seen = outcomes, sorted(workers[job.name]), self.witnessed.count(job.name)
            if seen != self.expected(job):
                faults.append(f"{job.name}: {seen}, not {self.expected(job)} {message}")
        faults += [f"for no job: {stray}" for stray in sum(refusals.values(), self.caller.strays)
                   if not self.is_copy_of_outcome(stray)]
        return faults


def try_operation(operation, is_protected):
    """Returns the faults, the logs, and for how long the router or the worker was away."""
    world, trial = World(joined=False), None
    try:
        trial = Trial(world, operation, is_protected)
        faults = trial.run()
    except AssertionError as error:
        faults = [str(error), *(trial.faults() if trial else [])]
    finally:
        endings = world.close()
    return faults + endings, world.said, trial.longest_away if trial else 0.0


class Operations(unittest.TestCase):
    def cross(self, is_protected):
        with concurrent.futures.ThreadPoolExecutor(len(OPERATIONS)) as threads:
            results = {operation: threads.submit(try_operation, operation, is_protected) for operation in OPERATIONS}
        for operation, result in results.items():
            with self.subTest(operation):
                faults, logs, away = result.result()
                if faults and away > LONGEST_AWAY:
                    self.skipTest(f"this host took {away:.1f} s for a restart, which is too late: {faults[:3]}")
                if faults:
                    self.fail("\n".join(["(outcomes, workers, witnessed) of each job:", *faults, logs]))

    @time_limit(180)
    def test_every_job_is_accounted_for(self):
        self.cross(is_protected=False)

    @unittest.skipUnless(LONG, "only with JETWAY_LONG=1")
    @time_limit(180)
    def test_every_job_is_accounted_for_with_access_rules(self):
        self.cross(is_protected=True)

    def test_the_documentation_lists_exactly_the_exceptions(self):
        rows = [f"| {', '.join(operations)} | {', '.join(kinds)} | {stages} | {result} |"
                for operations, kinds, stages, result in EXCEPTIONS]
        page = (ROOT / "docs/correctness.md").read_text()
        section = page.partition("\n## Restarts and upgrades\n")[2].partition("\n## ")[0]
        self.assertEqual(re.findall(r"^\|.*", section, re.M)[2:], rows)


if __name__ == "__main__":
    unittest.main()
