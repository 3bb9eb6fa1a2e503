"""The agents on the rented machine, each with a confined token, and the checks that ask them directly."""

import json
import math
import time

from tests.fixtures.systems.system import System, until
from tests.system.rehearsal.layout import SLOTS
from tests.system.rehearsal.maps import RETRIES

TRAINER = "-- python3 /root/programs.py trainer"
ENCODER = "-- jetway serve encode --files --exec 'exec python3 -m tests.system.rehearsal.maps {}'"
MODEL = ("--register llm=http://127.0.0.1:{0} --slots {1} --drain-timeout 1m -- "
         "python3 -m tests.system.rehearsal.models {0}")
# Each agent has a service and arguments.
AGENTS = {"trainer1": ("train", TRAINER), "trainer2": ("train", TRAINER),
          "encoder1": ("encode", ENCODER.format("")), "encoder2": ("encode", ENCODER.format("")),
          "broken": ("encode", ENCODER.format("broken")),
          "model1": ("llm", MODEL.format(8001, SLOTS)), "model2": ("llm", MODEL.format(8002, SLOTS))}
TOKENS = {"train": "--role gpu --call sink", "encode": "", "llm": ""}
# The agent's folder ends with the unit, so each start makes a new member.
UNIT = """\
[Service]
Environment=JETWAY_JOIN_TOKEN={token} XDG_STATE_HOME=/run/%N UNIT=%N
RuntimeDirectory=%N
WorkingDirectory=/root
ExecStart=/usr/bin/jetway agent --socket /run/%N/agent.sock {arguments}
KillMode=mixed
"""


class Farm:
    def __init__(self, rented: System, caller: System) -> None:
        self._rented, self._caller = rented, caller

    def install(self, issuer: System) -> None:
        tokens = {service: issuer.shell(f"jetway invite '{service}-*' --ephemeral --uses 10000 --expires 30d "
                                        f"--offer {service} --call licence {options}").split()[-1]
                  for service, options in TOKENS.items()}
        for agent, (service, arguments) in AGENTS.items():
            self._rented.write(f"/etc/systemd/system/{agent}.service",
                               UNIT.format(token=tokens[service], arguments=arguments))
        self._rented.run("systemctl", "disable", "--now", "jetway.socket", "jetway")

    def status(self, agent: str) -> dict:
        return json.loads(self._rented.shell(f"jetway status --json --socket /run/{agent}/agent.sock || true") or "{}")

    def kill(self, agent: str) -> None:
        self._rented.shell(f"systemctl kill --signal=KILL {agent} || true; systemctl restart {agent}")

    def replace(self, agent: str) -> str:
        """Stops an agent gracefully, and returns the name of its successor."""
        before = self.status(agent).get("machineId")
        self._rented.run("systemctl", "restart", agent)
        until(lambda: self.status(agent), 30, f"a new member as {agent}", every=0.5)
        after = self.status(agent)["machineId"]
        assert after != before, f"{agent} is still {before}"
        return after

    def check_admission(self) -> None:
        self._map(f"encode@{self.replace('encoder2')}", 1)

    def check_confinement(self) -> None:
        """Neither service has an access rule, so only the token makes the difference."""
        for agent in AGENTS:
            request = ["jetway", "request", "--socket", f"/run/{agent}/agent.sock", "--timeout", "30s"]
            self._rented.run(*request, "licence", agent)
            refusal = self._rented.run(*request, "open", f"forbidden-rented-{agent}", check=False).stderr
            assert "forbidden" in refusal, f"the call of {agent} outside its token: {refusal or 'was served'}"

    def check_broken_worker(self) -> str:
        machine, count = self.status("broken")["machineId"], 40

        def is_named() -> bool:
            self._map("encode", 10)
            lines = [line for line in self._caller.shell("jetway pools").splitlines() if "has failed its last" in line]
            assert all(machine in line for line in lines), f"`pools` blames a sound worker: {lines}"
            return bool(lines)
        until(is_named, 60, "the broken worker's name in `jetway pools`", every=1)
        began, before = time.monotonic(), self._broken_runs()
        self._map("encode", count)
        jobs, seconds = self._broken_runs() - before, time.monotonic() - began
        trials_max = 1 + math.log2(1 + seconds)  # The pauses between trials double from 1 s.
        assert jobs <= trials_max, f"the broken worker has got {jobs} jobs in {seconds:.0f} s after it was named"
        return f"it got {jobs} jobs during a map of {count}"

    def _broken_runs(self) -> int:
        return (self._rented.root / "var/log/rehearsal").read_text().count('"broken": true')

    def _map(self, address: str, count: int) -> None:
        results = self._caller.shell(f"seq --format 'probe %g 0' {count} | "
                                     f"timeout 90 jetway map {address} --retries {RETRIES}")
        # The command reverses each line with its newline, and `map` ends each result with another one.
        wanted = "".join(f"probe {n + 1} 0\n"[::-1] + "\n" for n in range(count))
        assert results == wanted.strip(), f"wrong results: {results}"
