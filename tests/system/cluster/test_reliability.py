"""Causes one fault after another in a mesh of five real routers in containers, while clients send numbered requests.

JETWAY_WRITE_RELIABILITY=1 replaces the measured table in docs/performance.md.
"""

import collections
import datetime
import os
import re
import time
import unittest

from tests.system.cluster import five
from tests.system.cluster import load
from tests.system.cluster.cluster import TestCase
from tests.system.cluster.five import FAKETIME, MACHINES, Five, pause_for
from tests.fixtures.systems.engine import ROOT, until

COLUMNS = ("requests", "answered", "refused:", "unanswered:", "twice", "slowest", "rerouting", "recovery", "links up")
PAGE = ROOT / "docs" / "performance.md"
MOST_AROUND, MOST_REST, MOST_LINKS = 5.0, 10.0, 15.0  # seconds: longest allowed recovery times on a busy host
SLACK = 1.0  # seconds: how long a request can be inside a router or on its way there


class Fault:
    """One fault: starts before it, ends when requests are answered in time again, and
    knows which losses are allowed."""

    def __init__(self, mesh, name):
        self.mesh, self.name = mesh, name
        self.events = []      # times when something was done
        self.repairs = []     # times when a step of the repair began
        self.over = None      # when the repair began: continued, connected again, or started again
        self.lasts = False    # True if anything can go wrong until the repair
        self.away = {}        # the affected machines and services -> (since, until); None: see `over`
        self.ended = {}       # stopped machines and services -> (from, to)
        self.note = ""

    def __enter__(self):
        self.mesh.settle()
        self.ways = self.mesh.ways()
        self.before = time.monotonic() - 1.0
        return self

    def __exit__(self, kind, *_):
        if kind is None:
            self.mesh.whole()
            self.links = max(0.0, time.monotonic() - self.over)
            self.mesh.settle()
            self.until = time.monotonic() - load.LATE
            try:  # a request without an answer or refusal after that time will never get one
                until(lambda: self.mesh.load.settled(self.before, self.until), 3, "an outcome for each", every=0.05)
            except AssertionError:
                pass
            self.requests = self.mesh.load.requests(self.before, self.until)

    def done(self, when, *touched):
        """Records that something was done to the machines or services in `touched`. `when` is (before, after)."""
        self.events.append(when[0])
        self.away.update({name: (when[0], None) for name in touched})

    def kill(self, *names):
        when = self.mesh.docker("kill", *names)
        self.done(when, *names)
        self.ended.update({name: when for name in names})

    def restart(self, machine):
        when = self.mesh.docker("restart", machine)
        self.done(when)
        self.away[machine] = self.ended[machine] = when

    def healed(self, when):
        self.over = self.over or when[0]
        self.repairs.append(when[0])

    def excuse(self, request, refused_answers):
        """The reason why a request may have no answer, according to the README's promises.
        None if there is no such reason."""
        if request.broke and request.asker in self.ended:
            return "caller disconnected"
        if (request.address, request.id) in refused_answers:
            return "answer refused"
        for name, (began, ended) in self.ended.items():
            in_time = began - SLACK <= request.due <= ended
            on_its_way = name in self.ways[request.asker, request.destination] or name == request.destination \
                or (request.destination == "spread" and name.startswith("spread-"))
            if in_time and on_its_way:
                return "lost in a killed process"
        return None

    def recovery(self):
        """The longest times to recover, in seconds, as (around, rest). `around`: for requests with a way around the
        fault, counted from the last thing that was done, or from a repair before the request. `rest`: for all
        others, counted from the repair."""
        around, rest = 0.0, 0.0
        for request in self.requests:
            last = request.disturbed_until()
            if last is None:
                continue
            # The times when the machines and services that this request needs were back. Ignores faults that
            # began later or had already ended.
            ails = [back or self.over for name, (since, back) in self.away.items()
                    if name in (request.asker, *places(request.destination)) and since <= last
                    and (back is None or request.due <= back + SLACK)]
            if self.lasts:
                rest = max(rest, last - self.over)
            elif ails:
                rest = max(rest, last - max(ails))
            else:
                causes = [event for event in self.events if event <= last] + \
                         [repair for repair in self.repairs if repair <= request.due]
                around = max(around, last - max(causes, default=last))
        return around, rest


def places(destination):
    """The service and machine that must work for this destination. Empty for `spread`, which has two instances."""
    return () if destination == "spread" else (destination, *five.SERVICES[destination])


class Reliability(TestCase):
    rows = []

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.rows = []
        cls.mesh = Five(cls.engine)
        cls.addClassCleanup(cls.mesh.close)

    @classmethod
    def tearDownClass(cls):
        if os.environ.get("JETWAY_WRITE_RELIABILITY"):
            PAGE.write_text(page(cls.rows))
        super().tearDownClass()

    def judge(self, fault):
        """Adds the fault's row to the results, and checks it against the README's promises."""
        refused_answers = self.mesh.refused_answers()
        outcomes = collections.Counter(request.outcome for request in fault.requests)
        codes = collections.Counter(request.refused for request in fault.requests if request.outcome == "refused")
        excuses, unexplained = collections.Counter(), []
        for request in fault.requests:
            if request.outcome == "unanswered":
                excuse = fault.excuse(request, refused_answers)
                excuses[excuse] += 1
                if excuse is None:
                    unexplained.append((request.asker, request.destination, request.id,
                                        round(request.due - fault.events[0], 3)))
        repeated = sum(request.repeated for request in fault.requests)
        slowest = max(request.settled - request.due for request in fault.requests if request.outcome == "answered")
        around, rest = fault.recovery()
        row = {"fault": fault.name, "requests": len(fault.requests), "answered": outcomes["answered"],
               "codes": codes, "excuses": excuses, "repeated": repeated, "slowest": slowest,
               "around": around, "rest": rest, "links": fault.links}
        self.rows.append(row)
        fault.slowest = slowest
        said = ", ".join(f"{name} {value}" for name, value in zip(COLUMNS, columns(row)))
        note = f" ({fault.note})" if fault.note else ""
        print(f"\n  {fault.name}{note}: {said}", flush=True)
        self.assertEqual(unexplained, [], "requests that were neither answered, refused, nor lost in a killed process")
        self.assertEqual(repeated, 0, "requests that were answered twice")
        self.assertGreater(outcomes["answered"], len(fault.requests) / 2)
        self.assertLess(around, MOST_AROUND)
        self.assertLess(rest, MOST_REST)
        self.assertLess(fault.links, MOST_LINKS)

    def test_01_a_router_is_killed(self):
        with Fault(self.mesh, "router killed (machine-b), started again after 3 s") as fault:
            fault.kill("machine-b")
            pause_for(3)
            fault.healed(self.mesh.docker("start", "machine-b"))
        self.judge(fault)

    def test_02_a_service_is_killed(self):
        with Fault(self.mesh, "two services killed (work-c, an instance of spread), started again after 2 s") as fault:
            fault.kill("work-c", "spread-b")
            pause_for(2)
            fault.healed(self.mesh.docker("start", "work-c", "spread-b"))
        self.judge(fault)

    def test_03_a_router_is_paused(self):
        with Fault(self.mesh, "router paused for 10 s (machine-c)") as fault:
            fault.done(self.mesh.docker("pause", "machine-c"), "machine-c")
            pause_for(10)
            fault.healed(self.mesh.docker("unpause", "machine-c"))
        self.judge(fault)

    def test_04_a_service_is_paused(self):
        with Fault(self.mesh, "service paused for 10 s (work-d)") as fault:
            fault.done(self.mesh.docker("pause", "work-d"), "work-d")
            pause_for(10)
            fault.healed(self.mesh.docker("unpause", "work-d"))
        self.judge(fault)
        self.assertGreater(fault.slowest, 9, "it was paused, and what waited for it was answered")

    def test_05_a_network_is_disconnected(self):
        with Fault(self.mesh, "a machine taken from a network for 3 s (machine-a, link to machine-b)") as fault:
            fault.done(self.mesh.disconnect("ab", "machine-a"))
            pause_for(3)
            fault.healed(self.mesh.connect("ab", "machine-a"))
        self.judge(fault)

    def test_06_both_links_of_a_machine_are_cut_in_turn(self):
        with Fault(self.mesh, "both links of machine-d cut in turn, alone for 2 s") as fault:
            fault.done(self.mesh.disconnect("cd", "machine-d"), "machine-d")
            pause_for(2)
            fault.done(self.mesh.disconnect("de", "machine-d"))
            pause_for(2)
            fault.healed(self.mesh.connect("cd", "machine-d"))
            pause_for(1)
            fault.healed(self.mesh.connect("de", "machine-d"))
        self.judge(fault)

    def test_07_packets_are_lost(self):
        with Fault(self.mesh, "5 % of the packets of machine-e lost, for 5 s") as fault:
            before = self.mesh.retransmitted("machine-e")
            with self.mesh.bad_network("machine-e", loss=0.05) as how:
                fault.done((time.monotonic(), 0))
                fault.lasts = True
                fault.note = how
                pause_for(5)
            fault.healed((time.monotonic(), 0))
        self.judge(fault)
        self.assertGreater(self.mesh.retransmitted("machine-e"), before, "packets were lost")

    def test_08_packets_are_late(self):
        with Fault(self.mesh, "packets of machine-e 40 ms late each way, for 4 s") as fault:
            with self.mesh.bad_network("machine-e", delay=0.04) as how:
                fault.done((time.monotonic(), 0))
                fault.lasts = True
                fault.note = how
                pause_for(4)
            fault.healed((time.monotonic(), 0))
        self.judge(fault)
        self.assertGreater(fault.slowest, 2 * 0.04, "packets were late")

    def test_09_all_are_restarted_in_turn(self):
        with Fault(self.mesh, "all five restarted in turn (SIGTERM)") as fault:
            for machine in MACHINES:
                fault.restart(machine)
                until(lambda: all(self.mesh.complete(each) for each in MACHINES), 20, "all of them whole again", every=0.05)
            fault.healed((time.monotonic(), 0))
        self.judge(fault)
        if (longest := max(back - gone for gone, back in fault.ended.values())) > 4.5:
            self.skipTest(f"Docker took {longest:.1f} s for a restart, and routers wait only 5 s for each other")
        self.assertEqual(self.rows[-1]["codes"] + self.rows[-1]["excuses"], {}, "refused and lost requests")

    def test_10_a_clock_is_set_back(self):
        if self.mesh.clocked is None:
            self.skipTest(f"missing: {FAKETIME}")
        with Fault(self.mesh, "machine-e killed, started with its clock a day back") as fault:
            fault.kill("machine-e")
            clock = self.mesh.folder / "clock"
            clock.write_text("-1d\n")
            fault.healed(self.mesh.docker("start", "machine-e"))
        self.assertIn(str(datetime.date.today() - datetime.timedelta(days=1)),
                      self.engine.docker("exec", self.mesh.container("machine-e"), "date", "+%F").stdout)
        self.judge(fault)

    def test_11_a_machine_is_added_and_removed(self):
        before = self.mesh.file.read_text()
        with Fault(self.mesh, "machine-f added and removed (file, SIGHUP)") as fault:
            more = before + ("\n  machine-f:\n    listen: 0.0.0.0:9001\n    services:\n      - work-f\n    terminals:\n"
                             "      - {name: to-machine-a, type: network, address: 'machine-a:9001'}\n"
                             "      - {name: to-machine-b, type: network, address: 'machine-b:9001'}\n")
            fault.done(self.mesh.reload(more))
            self.mesh.compose("up", "--detach", "--no-build", "--no-deps", "machine-f", "work-f")
            until(lambda: "pong" in self.mesh.jetway("machine-d", "ping", "work-f", check=False).stdout, 20,
                  "an answer of the new machine's service", every=0.1)
            self.mesh.docker("stop", "work-f", "machine-f")
            fault.done(self.mesh.reload(before))
            until(lambda: not any(row["machineId"] == "machine-f" and row["reachable"] for machine in MACHINES
                                  for row in self.mesh.machines.ask(machine, "services")["services"]), 20,
                  "no word of it any more", every=0.1)
            fault.healed((time.monotonic(), 0))
        self.judge(fault)


def page(rows):
    """The page with a new caption and new rows in its measured table."""
    with open("/proc/cpuinfo", encoding="utf-8") as cpuinfo:
        model = next((line.partition(":")[2].strip() for line in cpuinfo if line.startswith("model name")), "CPU unknown")
    host = f"{model}, {os.cpu_count()} cores"
    version = (ROOT / "VERSION").read_text().strip()
    table = ""
    for row in rows:
        failed = f"{listed(row['codes'] + row['excuses'])} of {row['requests']}"
        table += f"| {row['fault']} | {failed} | {row['repeated']} | {row['slowest']:.2f} |\n"
    text, count = re.subn(r"Measured on .*\n(\n\|.*\n\|.*\n)(?:\|.*\n)+",
                          lambda old: f"Measured on {host}, with version {version}.\n{old[1]}{table}",
                          PAGE.read_text())
    assert count == 1, f"{PAGE} has {count} measured tables"
    return text


def listed(counts):
    return ", ".join(f"{count} ({what})" for what, count in sorted(counts.items(), key=str)) or "0"


def columns(row):
    return [str(row["requests"]), str(row["answered"]), listed(row["codes"]),
            listed(row["excuses"]), str(row["repeated"]), f"{row['slowest']:.2f}", f"{row['around']:.2f}", f"{row['rest']:.2f}", f"{row['links']:.1f}"]


if __name__ == "__main__":
    unittest.main()
