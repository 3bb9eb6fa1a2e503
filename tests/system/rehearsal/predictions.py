"""Says whether the table in README.md predicts a failed call. No other failure is excused."""

import dataclasses
import math
import pathlib
import re
from collections.abc import Iterator

PAGE = pathlib.Path(__file__).resolve().with_name("README.md")
KILL, POWER_LOSS, SILENCE, WRONG_CLOCK = "kill", "power loss", "silence", "wrong clock"
SHORT_SILENCE_SECONDS = 10
TRANSIT_SECONDS = 2  # A message is on its way for this long, and routers take as long to avoid a silent machine.
RECOVERY_SECONDS = 25  # The slowest step is the review of roles, every 20 s.


@dataclasses.dataclass
class Fault:
    """It has struck between `began` and `struck`. At `ended`, the mesh was whole again."""

    kind: str
    machines: set[str]
    began: float
    struck: float = math.inf
    repaired: float = math.inf
    ended: float = math.inf

    def separates(self, one: str, other: str) -> bool:
        return (one in self.machines) != (other in self.machines)


@dataclasses.dataclass
class Failure:
    kind: str  # in the words of the table, like `error`
    error: str
    began: float
    ended: float
    caller: str
    instances: set[str]  # the machines that have its service
    ran_at: set[str]
    receiver: str | None = None  # of a hairpin or an event


def circumstances(call: Failure, fault: Fault) -> Iterator[str]:
    """The entries of the column "if the call" that are true."""
    if call.ended < fault.began or call.began > min(fault.ended + TRANSIT_SECONDS, fault.repaired + RECOVERY_SECONDS):
        return
    beyond = {name for name in call.instances if fault.separates(call.caller, name)}
    was_open = call.began <= fault.struck + TRANSIT_SECONDS
    if call.caller in fault.machines and fault.kind in (KILL, POWER_LOSS):
        if was_open:
            yield "is open there"
        if call.began >= fault.began - TRANSIT_SECONDS:
            yield "is made there before links are up"
        return
    if was_open and beyond & (call.ran_at or call.instances):
        yield "is running there"
    if fault.began - TRANSIT_SECONDS <= call.began <= fault.struck:
        yield "is in transit"
    if beyond == call.instances or (call.receiver and fault.separates(call.caller, call.receiver)):
        yield "has no other destination"
    if (call.receiver or call.caller) in fault.machines:
        yield "needs a role there"


def read_table() -> list[list[set[str]]]:
    section = PAGE.read_text().split("\n## Failures that the soak test accepts\n")[1].partition("\n#")[0]
    return [[set(cell.strip().split(", ")) for cell in row.replace("`", "").split("|")]
            for row in re.findall(r"^\|(.*)\|$", section, re.MULTILINE)[2:]]


TABLE = read_table()


def predicts(fault: Fault, call: Failure) -> bool:
    if fault.kind == SILENCE and fault.repaired - fault.began <= SHORT_SILENCE_SECONDS:
        return False
    facts = [{fault.kind}, set(circumstances(call, fault)), {call.kind, "any"}, {call.error}]
    return any(all(cell & fact for cell, fact in zip(row, facts, strict=True)) for row in TABLE)
