"""How long each job takes, by the clock and in CPU time. These figures only decide when a job starts."""

import dataclasses
import json

from jobs import HERE, Job, Outcome

FILE = HERE / "durations.json"


class Durations:
    def __init__(self) -> None:
        self._seconds: dict[str, list[int]] = json.loads(FILE.read_text())

    def applied_to(self, job: Job) -> Job:
        if job.name not in self._seconds:
            return job
        seconds, cpu_seconds = self._seconds[job.name]
        return dataclasses.replace(job, expected_seconds=seconds, cores=max(cpu_seconds, 0.5) / max(seconds, 1))

    def record(self, outcome: Outcome) -> None:
        if outcome.exit_code == 0:
            self._seconds[outcome.job.name] = [round(outcome.seconds), round(outcome.cpu_seconds)]
            lines = (f"{json.dumps(name)}: {seconds}" for name, seconds in sorted(self._seconds.items()))
            FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n")
