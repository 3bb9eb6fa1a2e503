"""Watches what the routers use during a rehearsal, and tells a leak from the ups and downs of their work."""

import re
import statistics
import time

from tests.system.rehearsal.layout import CALLERS, RESTARTING

# How much more a router may need in the last third of a run than in the middle third. Each join, revocation and
# `apply` adds a few KiB to `state`.
MEMORY = "memory, KiB"
SLACK = {MEMORY: 1024, "descriptors": 8, "state, KiB": 64}
LOG_KIB_A_MINUTE_MAX = 50
# A router keeps its latest events in memory. That log takes about an hour to fill, and is left out of the memory here.
EVENTS_KEPT = 4096
EVENT_KIB = 0.5
TRIM_SECONDS = 10  # A router returns its free memory so often.
RELEASE_SECONDS = TRIM_SECONDS + 2
PROBE = """
pid=$(systemctl show --value --property MainPID jetway)
cat /proc/$pid/status
echo Descriptors: $(ls /proc/$pid/fd | wc -l)
echo State: $(du --summarize --apparent-size --block-size=1K /var/lib/jetway)
"""


class Growth:
    def __init__(self, mesh, machines):
        self._mesh = mesh
        self._samples = {name: [] for name in machines}
        self.rests: list[dict[str, int]] = []
        self._log_sizes: dict[str, int] = {}
        self.memory_lines: list[str] = []  # every measurement, by the clock of the routers' logs

    def _measure(self, name):
        text = self._mesh.systems[name].shell(PROBE)
        memory, *rest = (int(re.search(rf"{key}:\s+(\d+)", text)[1]) for key in ("RssAnon", "Descriptors", "State"))
        events = min(self._mesh.ask(name, "statistics")["events"], EVENTS_KEPT)
        memory -= round(events * EVENT_KIB)
        self.memory_lines.append(f"{time.monotonic():.1f} {name} {memory} KiB")
        return [memory, *rest]

    def sample(self):
        for name, samples in self._samples.items():
            samples.append(self._measure(name))

    def rest(self) -> None:
        """Measures the memory between two maps, since their buffers take several times the slack.

        The other loads go on, and fill the heap again after each trim. So the lowest value between two trims counts.
        """
        for name in CALLERS:
            self._mesh.control("stop", name, "maps")
        time.sleep(RELEASE_SECONDS)
        self.sample()
        lowest = {name: samples[-1][0] for name, samples in self._samples.items()}
        for _ in range(TRIM_SECONDS):
            time.sleep(1)
            lowest = {name: min(memory, self._measure(name)[0]) for name, memory in lowest.items()}
        self.rests.append(lowest)

    def resume(self) -> None:
        for name in CALLERS:
            self._mesh.control("start", name, "maps")

    def finish(self) -> None:
        """Takes the last measurements, for which all machines must still run."""
        self.rest()
        self._log_sizes = {name: len(self._mesh.log_of(name)) for name in self._samples}

    def _thirds(self, name, column):
        """The median of each third of the run."""
        values = [sample[column] for sample in self._samples[name]]
        return [statistics.median_low(values[len(values) * i // 3:len(values) * (i + 1) // 3] or values)
                for i in range(3)]

    def _log_rate(self, name, minutes):
        return self._log_sizes[name] / 1024 / minutes

    def troubles(self, minutes):
        for name in self._samples:
            for column, (what, slack) in enumerate(SLACK.items()):
                _, middle, last = self._thirds(name, column)
                if what == MEMORY:
                    # A router that has just restarted is smaller than usual.
                    middle = max(self.rests[0][name], middle if name in RESTARTING else 0)
                    last = self.rests[-1][name]
                if last > middle + slack:
                    yield f"{name}: {what}: {middle} in the middle of the run, and {last} at its end"
            if (rate := self._log_rate(name, minutes)) > LOG_KIB_A_MINUTE_MAX:
                yield f"{name} logs {rate:.0f} KiB a minute"

    def table(self, minutes):
        return [["by thirds", *SLACK, "memory between maps", "log, KiB a minute"],
                *([name, *(" ".join(map(str, self._thirds(name, column))) for column in range(len(SLACK))),
                   " ".join(str(rest[name]) for rest in self.rests),
                   f"{self._log_rate(name, minutes):.1f}"] for name in self._samples)]
