"""A mesh from `jetway init` and `join` in which all traffic crosses one relay, and workers whose jobs a test controls.

    caller ── relay ── worker, ...

Only the relay listens, so the other machines can't link to each other. All links have TLS.

A job is the text "NAME HOLD". A worker writes NAME into the journal when the job begins, waits for HOLD, and answers
with NAME. HOLD is a Gate or a number of seconds.
"""

import collections
import fcntl
import pathlib
import re
import signal
import sys
import time
import urllib.request

from harness import BINARY, ROOT, SLOW, TestCase, free_addresses, run_jetway, until

PATIENCE = 30  # seconds, for what should happen at once
Run = collections.namedtuple("Run", "job worker is_marked")


def wait_until_time(moment):
    """For tests whose subject is a duration."""
    until(lambda: time.monotonic() >= moment, moment - time.monotonic() + PATIENCE, "the time", every=0.02)


def free_address():
    (host, (port,)), = free_addresses(1)
    return f"{host}:{port}"


class Gate:
    """A locked file. Jobs wait for the lock until the test opens the gate."""

    def __init__(self, world, name="gate"):
        self.path = world.write(name, "")
        self._file = world.stack.enter_context(open(self.path))
        fcntl.flock(self._file, fcntl.LOCK_EX)

    def __str__(self):
        return str(self.path)

    def open(self):
        fcntl.flock(self._file, fcntl.LOCK_UN)


class RelayedMesh:
    def __init__(self, world, workers=("worker",), services="", top=""):
        """`services` is for the files of the workers' machines, and `top` for all files."""
        self.world, self.routers = world, {}
        self.machines = ("relay", "caller", *workers)
        self.admin = {machine: free_address() for machine in self.machines}
        self.journal = world.write("journal", "")
        address = free_address()
        self._enroll("relay", "init", "--machine", "relay", "--address", address, "--listen", address)
        self._add_settings("relay", top)
        self.start("relay")
        token = self._enroll("relay", "invite", "*", "--uses", len(self.machines) - 1).split()[-1]
        for machine in self.machines[1:]:
            self._enroll(machine, "join", token, "--machine", machine, "--listen", free_address())
            own = f"services: [{services if machine in workers else ''}]"
            self.file(machine).write_text(re.sub(r"listen: .*", own, self.file(machine).read_text()))
            self._add_settings(machine, top)
            self.start(machine)
        self.await_whole()
        for machine in self.machines[1:]:
            neighbours = {row["machineId"] for row in self.routers[machine].ask("neighbours")["neighbours"]}
            assert neighbours == {"relay"}, f"{machine} has links to {neighbours}"

    def _enroll(self, machine, *words):
        done = run_jetway(*words, "--file", self.file(machine))
        assert done.returncode == 0, done.stderr
        return done.stdout

    def _add_settings(self, machine, top):
        with open(self.file(machine), "a") as file:
            file.write(f"admin: {{listen: ['{self.admin[machine]}']}}\n{top}\n")

    def file(self, machine):
        return self.world.folder / machine / "deployment.yml"

    def socket(self, machine):
        return self.routers[machine].socket

    def start(self, machine):
        self.routers[machine] = self.world.router(self.file(machine), machine).ready(PATIENCE)

    def await_end(self, process, deadline=PATIENCE):
        code = process.wait(deadline)
        assert code == 0, f"{process.name} ended with {code}"

    def restart(self, machine):
        self.routers[machine].signal(signal.SIGTERM)
        self.await_end(self.routers[machine])
        self.start(machine)

    def await_whole(self):
        def reached_by(router):
            return {row["machineId"] for row in router.ask("graph")["machines"] if row["reachable"]}
        until(lambda: all(reached_by(router) == set(self.machines) for router in self.routers.values()), PATIENCE,
              "a whole mesh", every=0.05)

    def await_instances(self, service, count=1):
        """Waits until the caller's router knows so many instances that are up."""
        def instances():
            return self.routers["caller"].ask("lookup", service=service)["instances"]
        until(lambda: len(instances()) == count, PATIENCE, f"{count} of {service}", every=0.02)

    def pool(self, machine, service):
        """This router's row for the pool."""
        rows = self.routers[machine].ask("pools", service=service)["pools"]
        return rows[0] if rows else collections.defaultdict(int)

    def metric(self, machine, name):
        """The values of a metric, by the text of their labels."""
        with urllib.request.urlopen(f"http://{self.admin[machine]}/metrics", timeout=PATIENCE * SLOW) as page:
            found = re.findall(rf"^{name}(?:{{(.*)}})? (\S+)$", page.read().decode(), re.M)
        return {labels: float(value) for labels, value in found}

    def jetway(self, machine, *words):
        return run_jetway(*words, socket=self.socket(machine), timeout=2 * PATIENCE)

    def spawn(self, machine, *words, exit_code=0):
        """Starts a command that ends by itself."""
        process = self.world.process(words[0], BINARY, *words, "--socket", self.socket(machine))
        process.wanted, process.expected = True, (exit_code,)
        return process

    def serve(self, machine, service, *options, name="serve", then='printf %s "$job"'):
        """Starts `jetway serve` as a worker. `then` is the end of its command."""
        command = (f'read -r job hold; echo "$job {name} False" >>{self.journal}; '
                   f'case $hold in /*) flock --shared "$hold" true;; *) sleep "$hold";; esac; {then}')
        return self.world.process(name, BINARY, "serve", service, "--exec", command, "--limit", "1h", *options,
                                  "--socket", self.socket(machine))

    def serve_in_python(self, machine, *services, name="python", slots=1):
        program = pathlib.Path(__file__).with_name("job_worker.py")
        return self.world.process(name, sys.executable, "-B", program, name, self.journal, slots, *services, env={
            "JETWAY_SOCKET": str(self.socket(machine)), "PYTHONPATH": str(ROOT / "clients/python")})

    def runs(self):
        lines = self.journal.read_text().split("\n")[:-1]
        return [Run(job, worker, mark == "True") for job, worker, mark in map(str.split, lines)]

    def begun(self):
        return [run.job for run in self.runs()]

    def await_begun(self, *jobs):
        until(lambda: set(jobs) <= set(self.begun()), PATIENCE, f"the start of {jobs}", every=0.02)


class RelayedTestCase(TestCase):
    in_joined_mode = False  # the mesh is a joined one already

    def succeeds(self, done):
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout
