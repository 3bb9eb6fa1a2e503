"""Rehearses production: an installed mesh carries every kind of call, while it is maintained and while parts fail.

It fails if a call fails outside a fault, if a call is unaccounted for, or if a router's needs keep growing.
"""

import argparse
import contextlib
import json
import random
import signal
import subprocess
import sys
import time
import unittest

from growth import Growth
from ledger import Ledger, Span
from operations import STEADY, Operations
from production import MEMBERS, Production
from system import ROOT

TROUBLES_SHOWN_MAX = 40


def print_table(rows):
    widths = [max(len(str(row[column])) for row in rows) for column in range(len(rows[0]))]
    print()
    for row in rows:
        print("  ".join(str(cell).ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())


def operate(mesh, operations, draw, growth, seconds, spans):
    """Runs all operations in a random order, again and again, and each of them at least once."""
    began, order = time.monotonic(), []
    while len(spans) < len(operations) or time.monotonic() < began + seconds:
        order = order or draw.sample(operations, len(operations))
        name, operation, may_fail_calls = order.pop()
        spans.append(span := Span(name, time.monotonic(), float("inf"), may_fail_calls))
        span.name += f": {details}" if (details := operation()) else ""
        mesh.await_whole()
        span.ended = time.monotonic()
        print(f"{span.began - began:6.0f} s  {span.name}; whole after {span.ended - span.began:.1f} s", flush=True)
        time.sleep(draw.uniform(0, max(2, seconds / 300)))  # undisturbed load
        growth.sample()


def rehearse(stack, seconds, seed):
    """Returns the troubles."""
    outage_seconds_max = min(60, max(8, seconds / 30))
    # A router renews after a third of the lifetime, so the rest outlasts every outage of the hub.
    lifetime = round(4 * outage_seconds_max + 60)
    mesh = Production(stack, seed, job_seconds_max=outage_seconds_max / 2, lifetime=lifetime)
    draw, growth, spans, troubles = random.Random(seed), Growth(mesh, MEMBERS), [], []
    first = {name: mesh.ask(name, "status")["incarnation"] for name in STEADY}
    mesh.control_loads("start")
    began = time.monotonic()
    try:
        operate(mesh, Operations(mesh, draw, outage_seconds_max).all, draw, growth, seconds, spans)
    except (AssertionError, RuntimeError, subprocess.SubprocessError) as error:
        troubles.append(f"{spans[-1].name}: {error}")
    mesh.control_loads("stop")
    growth.sample()
    minutes = (time.monotonic() - began) / 60
    troubles += [f"the router of {name} has restarted" for name in STEADY
                 if mesh.ask(name, "status").get("incarnation") != first[name]]
    rows, lines = mesh.stored_rows(), list(mesh.journal_lines())
    ledger = Ledger(lines, rows, spans)
    print(f"\n{len(spans)} operations in {minutes:.1f} minutes, with certificates of {lifetime} s")
    print_table(ledger.table())
    print_table(growth.table(minutes))
    troubles += [*ledger.troubles(began), *growth.troubles(minutes)]
    if troubles:
        (folder := ROOT / f"build/test-logs/rehearsal-{seed}").mkdir(parents=True, exist_ok=True)
        growth.keep_logs(folder)
        (folder / "calls.json").write_text(json.dumps({"began": began, "epoch": time.time() - time.monotonic(),
                                                       "lines": lines, "troubles": troubles}, indent=0))
        print(f"\nThe logs are in {folder}")
    return troubles


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("minutes", type=float, help="with 0, each operation runs once")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the systems are removed
    try:
        with contextlib.ExitStack() as stack:
            troubles = rehearse(stack, 60 * options.minutes, options.seed)
    except unittest.SkipTest as reason:
        sys.exit(f"soak: {reason}")
    for trouble in troubles[:TROUBLES_SHOWN_MAX]:
        print(f"soak: {trouble}", file=sys.stderr)
    sys.exit(f"soak: {len(troubles)} troubles" if troubles else 0)


if __name__ == "__main__":
    main()
