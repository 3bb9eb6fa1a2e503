"""Rehearses production: an installed mesh carries every kind of call, while it is maintained and while parts fail.

It begins with the last release, upgrades each machine and program, and ends with the issuer's loss for good. It fails
if a call fails that README.md doesn't predict, if a call is unaccounted for, if a message vanishes while its
sender lives, or if a router crashes or its needs keep growing.
"""

import argparse
import contextlib
import math
import pathlib
import random
import signal
import subprocess
import sys
import time
import unittest
from collections.abc import Iterable, Iterator

from tests.fixtures.systems.system import ROOT, jetway_packages, until
from tests.system.rehearsal.growth import Growth
from tests.system.rehearsal.layout import MEMBERS
from tests.system.rehearsal.ledger import Call, Ledger
from tests.system.rehearsal.operations import NAMES, NEW_LIBRARY, PROMOTION, UPGRADES, Operations
from tests.system.rehearsal.production import Production

TROUBLES_SHOWN_MAX = 40
ONCE = ["upgrade", PROMOTION]


def print_table(rows):
    widths = [max(len(str(row[column])) for row in rows) for column in range(len(rows[0]))]
    print()
    for row in rows:
        print("  ".join(str(cell).ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())


class Report:
    """Prints operations and troubles as they occur. Its times are those of the kept logs, less `began`."""

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.operations = [(0.0, "the start")]
        self._shown: set[str] = set()

    def say(self, text: str, at: float) -> None:
        print(f"{at - self.began:6.0f} s  {text}", flush=True)

    def describe(self, troubles: Iterable[tuple[Call, str]]) -> Iterator[str]:
        for call, why in troubles:
            last = [name for at, name in self.operations if at <= (call.ended or call.began)][-1]
            lasted = f" for {call.ended - call.began:.1f} s" if call.error else ""
            places = "".join(f", run at {run['machine']}" for run in call.runs if call.kind != "map")
            yield f"{call.name} at {call.began - self.began:.1f} s{lasted}{places}, after `{last}`: {why}"

    def show(self, troubles: Iterable[str]) -> None:
        new = [trouble for trouble in troubles if trouble not in self._shown]
        self._shown.update(new)
        for trouble in new[:TROUBLES_SHOWN_MAX]:
            self.say(f"TROUBLE: {' '.join(trouble.split())}", time.monotonic())


def schedule(draw: random.Random, only: list[str], end: float) -> Iterator[str]:
    """The upgrades, rounds of operations, and the promotion. The first round is complete, even after the end."""
    def one_round() -> list[str]:
        return [name for name in only if name not in ONCE] if only else draw.sample(NAMES, len(NAMES))
    if not only or "upgrade" in only:
        yield from draw.sample(UPGRADES, len(UPGRADES))
        yield NEW_LIBRARY
    yield "start-farm"
    yield from one_round()
    while time.monotonic() < end and (names := one_round()):
        yield from (name for name in names if time.monotonic() < end)
    if not only or PROMOTION in only:
        yield PROMOTION


def rehearse(stack, seconds, seed, only=(), outage_seconds_max=None, packages=None):
    """Returns the troubles."""
    outage_seconds_max = outage_seconds_max or min(60, max(8, seconds / 30))
    # A router renews after a third of the lifetime, so the rest outlasts every outage of both public machines.
    lifetime = round(4 * outage_seconds_max + 60)
    starts_old = not only or "upgrade" in only
    mesh = Production(stack, seed, job_seconds_max=outage_seconds_max / 2, lifetime=lifetime,
                      packages=packages or jetway_packages(), starts_old=starts_old)
    draw, growth, troubles = random.Random(seed), Growth(mesh, MEMBERS), []
    operations = Operations(mesh, draw, outage_seconds_max)
    ledger = Ledger(operations.faults, upgraded_at=math.inf if starts_old else 0)
    operations.crashed_routers()
    mesh.control_loads("start")
    report = Report()
    report.say(f"the load begins, at {report.began:.1f} in the logs", report.began)

    def is_settled():
        ledger.add(mesh.new_journal_lines())
        return not any(call.may_still_succeed(time.monotonic()) for call, _ in ledger.troubles())

    def stop_loads() -> None:
        mesh.control_loads("stop")
        with contextlib.suppress(AssertionError):  # the ledger names the calls
            until(is_settled, 60, "the last answers", every=0.5)
    rounds = 0.0
    try:
        for name in schedule(draw, only, report.began + seconds):
            report.operations.append((began := time.monotonic(), name))
            if name == PROMOTION:
                growth.finish()
                growth.resume()
            elif name == NEW_LIBRARY:
                stop_loads()
                ledger.upgraded_at = time.monotonic()
            details = operations.run(name)
            report.say(f"{name} {details or ''}".strip() + f"; whole after {time.monotonic() - began:.1f} s", began)
            time.sleep(draw.uniform(0, max(2, seconds / 300)))  # undisturbed load
            troubles += [f"{name}: the router of {machine} has restarted" for machine in operations.crashed_routers()]
            ledger.add(mesh.new_journal_lines())
            report.show([*troubles, *report.describe(ledger.troubles(time.monotonic()))])
            if mesh.has_farm and name != PROMOTION:
                growth.sample()
                rounds += 1 / len(only or NAMES)
                if not growth.rests and rounds > 0.5 and time.monotonic() > report.began + seconds / 2:
                    growth.rest()
                    growth.resume()
    except (AssertionError, RuntimeError, subprocess.SubprocessError) as error:
        troubles.append(f"{report.operations[-1][1]}: {error}")
        report.show(troubles)
    stop_loads()
    minutes = watched_minutes = (time.monotonic() - report.began) / 60
    if "hub" in mesh.members:
        growth.finish()
    else:
        watched_minutes = (report.operations[-1][0] - report.began) / 60
    print(f"\n{len(report.operations) - 1} operations in {minutes:.1f} minutes, with certificates of {lifetime} s")
    print_table(ledger.table())
    print_table(ledger.fate_table())
    print("", *(figure for figure, _ in ledger.farm_figures()), ledger.durable_figure(), sep="\n")
    print_table(growth.table(watched_minutes))
    troubles += [*report.describe([*ledger.troubles(), *ledger.durable_troubles(),
                                   *ledger.lost_commits(mesh.stored_rows())]),
                 *(f"no call of the kind {kind} has succeeded" for kind in ledger.kinds_without_success()),
                 *(f"no call of the kind {kind} was sent after the upgrade" for kind in ledger.kinds_not_sent()),
                 *(f"no call of the kind {kind} has succeeded without the hub"
                   for times in operations.times_without_hub for kind in ledger.kinds_without_success(*times)),
                 *(figure for figure, is_right in ledger.farm_figures() if not is_right),
                 *(f"the router of {name} has restarted" for name in operations.crashed_routers()),
                 *growth.troubles(watched_minutes)]
    if troubles:
        (folder := ROOT / f"build/test-logs/rehearsal-{seed}").mkdir(parents=True, exist_ok=True)
        mesh.keep_logs(folder)
        (folder / "troubles").write_text("\n".join(troubles))
        (folder / "messages").write_text("\n".join(ledger.fate_lines()))
        (folder / "faults").write_text("\n".join(map(repr, operations.faults)))
        (folder / "memory").write_text("\n".join(growth.memory_lines))
        print(f"\nThe logs are in {folder}")
    return troubles


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("minutes", type=float, help="with 0, each operation runs once")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument("--only", nargs="+", default=[], metavar="NAME[:MACHINE]",
                        help=f"runs these operations, in this order: {', '.join(ONCE + NAMES)}")
    parser.add_argument("--outage", type=float, metavar="SECONDS", help="the longest outage")
    parser.add_argument("--packages", type=pathlib.Path, metavar="FOLDER", help="the result of scripts/package")
    options = parser.parse_args()
    for name in options.only:
        if not {name, name.partition(":")[0]} & {*ONCE, *NAMES}:
            parser.error(f"there is no operation {name}; choose from {', '.join(ONCE + NAMES)}")
    packages = options.packages and sorted(options.packages.glob("*.deb"))
    if packages == []:
        parser.error(f"{options.packages} has no packages; make them with scripts/package")
    print(f"seed {options.seed}", flush=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the systems are removed
    try:
        with contextlib.ExitStack() as stack:
            troubles = rehearse(stack, 60 * options.minutes, options.seed, options.only, options.outage, packages)
    except unittest.SkipTest as reason:
        sys.exit(f"soak: {reason}")
    for trouble in troubles[:TROUBLES_SHOWN_MAX]:
        print(f"soak: {trouble}", file=sys.stderr)
    sys.exit(f"soak: {len(troubles)} troubles" if troubles else 0)


if __name__ == "__main__":
    main()
