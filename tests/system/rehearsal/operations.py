"""What happens to the mesh during a rehearsal. Each operation but the promotion ends with the mesh as it was before."""

import concurrent.futures
import contextlib
import itertools
import math
import time
from collections.abc import Iterator

from tests.system.rehearsal.layout import CALLERS, MEMBERS, PUBLIC, RESTARTING, SERVERS, SITES, site_of
from tests.system.rehearsal.predictions import KILL, POWER_LOSS, SILENCE, WRONG_CLOCK, Fault
from tests.system.rehearsal.production import until

GATEWAYS = [*SERVERS, "rented"]  # the first machine of a site has its gateway's number
PAUSE_SECONDS_MAX = 19  # after a longer pause, systemd's watchdog may kill the router
BACKLOG_MIN = 150  # durable messages, which take about 15 s to send
NAMES = [*(f"restart:{name}" for name in RESTARTING), "apply", "join-and-revoke", "stop-hub", "unplug-public-machine",
         "cut-link", "unplug-site", "kill-router", "power-loss", "pause", "lose-packets", "forget-connections",
         "step-clock", "both-public-off", "kill-agent", "lose-farm", "replace-agents", "check-confinement",
         "check-broken-worker", "lose-issuer", "black-out-site"]
PROMOTION = "promote-standby"
UPGRADES = [f"upgrade:{name}" for name in MEMBERS]
NEW_LIBRARY = "upgrade-programs"


class Operations:
    """An operation that may fail calls records a `Fault`."""

    def __init__(self, mesh, draw, outage_seconds_max):
        self._mesh, self._draw, self._outage_seconds_max = mesh, draw, outage_seconds_max
        self._guests = itertools.count(1)
        self._incarnations = {}  # an operation removes the routers that it restarts
        self.faults = []
        self.times_without_hub: list[tuple[float, float]] = []

    def run(self, operation: str) -> str | None:
        """Runs NAME or NAME:MACHINE, and waits until the mesh is whole. Returns what the seed has chosen."""
        name, *machine = operation.split(":")
        details = getattr(self, name.replace("-", "_"))(*machine)
        self._mesh.await_whole()
        for fault in self.faults:
            fault.ended = min(fault.ended, time.monotonic())
        return details

    def crashed_routers(self) -> list[str]:
        """The routers that have restarted by themselves since the last call."""
        before = self._incarnations
        self._incarnations = {name: self._mesh.ask(name, "status").get("incarnation") for name in self._mesh.members}
        return [name for name in before if before[name] != self._incarnations[name]]

    @contextlib.contextmanager
    def _fault(self, kind: str, machines: set[str]) -> Iterator[None]:
        self.faults.append(fault := Fault(kind, machines, time.monotonic()))
        if kind in (KILL, POWER_LOSS):
            for name in machines:
                self._incarnations.pop(name, None)
        yield
        fault.repaired = time.monotonic()

    def _has_struck(self) -> None:
        for fault in self.faults:
            fault.struck = min(fault.struck, time.monotonic())

    def _outage(self, seconds_max=math.inf):
        self._has_struck()
        seconds = min(seconds_max, self._draw.uniform(1, self._outage_seconds_max))
        time.sleep(seconds)  # the outage itself
        return f"for {seconds:.0f} s"

    @contextlib.contextmanager
    def _maintenance(self, name):
        """The procedure of docs/production.md. A router's restart breaks the connections that end at it, and can
        lose what is being published there."""
        if name in SERVERS:
            self._mesh.systems[name].shell("jetway drain --all --timeout 4m")
        if name in CALLERS:
            self._mesh.control("stop", name, "connections", "completions", "publisher")
        self._incarnations.pop(name, None)
        yield
        if name in SERVERS:
            self._mesh.systems[name].shell("jetway undrain all")
        if name in CALLERS:
            self._mesh.control("start", name, "connections", "completions", "publisher")

    def restart(self, name):
        if self._draw.random() < 0.5:
            return self.upgrade(name)
        with self._maintenance(name):
            self._mesh.systems[name].shell("systemctl restart jetway")
        return None

    def upgrade(self, name):
        before = self._mesh.ask(name, "status")["version"]
        with self._maintenance(name):
            self._mesh.systems[name].shell("dpkg --install /root/*.deb")
            if name in SERVERS:
                self._mesh.control("restart", name, "worker", "web")
        after = self._mesh.ask(name, "status")["version"]
        assert self._mesh.systems[name].succeeds(f"ls /root/jetway_{after}_*"), f"the router still has version {after}"
        return f"from {before} to {after}"

    def upgrade_programs(self) -> None:
        self._mesh.upgrade_programs()

    def start_farm(self) -> None:
        self._mesh.start_farm()

    def apply(self):
        policy = self._draw.choice(["round-robin", "least-conn", "random", "nearest"])
        self._mesh.apply(policy, self._draw.choice(["", ", hub"]), self._draw.randrange(40, 1000))
        return policy

    def join_and_revoke(self):
        guest, name = self._mesh.systems["guest"], f"guest-{next(self._guests)}"
        self._mesh.join("guest", f"--machine {name}", machine=name)
        until(lambda: guest.succeeds("jetway request open guest"), 30, "an answer for the guest", every=0.2)
        refusal = guest.run("jetway", "request", "vault", "guest", check=False).stderr
        assert "forbidden" in refusal, f"the guest's call to a protected service: {refusal or 'was served'}"
        self._outage()
        self._mesh.issuer.shell(f"jetway revoke {name}")
        self._mesh.await_machines()
        assert not guest.succeeds("jetway request open guest --timeout 1s"), "a revoked machine was served"
        guest.shell("dpkg --purge jetway; dpkg --install /root/*.deb")
        return name

    def stop_hub(self):
        self._incarnations.pop("hub", None)
        self._mesh.issuer.shell("systemctl stop jetway.socket jetway")
        lasted = self._outage()
        self._mesh.issuer.shell("systemctl start jetway")
        return lasted

    @contextlib.contextmanager
    def _unplugged(self, name: str) -> Iterator[None]:
        with self._fault(SILENCE, site_of(name)):
            self._mesh.internet.unplug(self._mesh.numbers[name])
            yield
            self._mesh.internet.plug_in(self._mesh.numbers[name])

    @contextlib.contextmanager
    def _without_power(self, name: str) -> Iterator[None]:
        with self._fault(POWER_LOSS, {name}):
            self._mesh.power_off(name)
            try:
                yield
            finally:
                self._mesh.power_on(name)

    def unplug_public_machine(self, name=None):
        return self.unplug_site(name or self._draw.choice(PUBLIC))

    def unplug_site(self, name=None):
        with self._unplugged(name := name or self._draw.choice(GATEWAYS)):
            return f"{SITES[name] or name} {self._outage()}"

    def cut_link(self):
        one, other = self._draw.choice([("store", "depot"), *itertools.product(SERVERS, PUBLIC)])
        with self._mesh.internet.cut(self._mesh.numbers[one], self._mesh.addresses[other]):
            return f"{SITES[one]} and {SITES[other] or other} {self._outage()}"

    def kill_router(self, name=None):
        name = name or self._draw.choice(RESTARTING)
        with self._fault(KILL, {name}):
            self._mesh.systems[name].shell("systemctl kill --kill-who=main --signal=KILL jetway")
            self._has_struck()
            until(lambda: self._mesh.ask(name, "status"), 30, "a router that systemd has restarted", every=0.2)
        return name

    def power_loss(self, name: str | None = None) -> str:
        with self._without_power(name := name or self._draw.choice(RESTARTING)):
            return f"{name} {self._outage()}"

    def black_out_site(self) -> str:
        """The town loses its uplink, so durable messages wait in both directions. It then loses power, and boots
        before the uplink is back."""
        def waiting() -> int:
            return self._mesh.ask("shop", "outbox").get("waiting", 0)
        with self._unplugged("depot"):
            self._has_struck()
            until(lambda: waiting() >= BACKLOG_MIN, 60, "a backlog of durable messages", every=0.5)
            with self._without_power("shop"), self._without_power("depot"):
                lasted = self._outage()
            until(lambda: waiting() >= BACKLOG_MIN, 30, "the same backlog after the boot", every=0.2)
        return lasted

    def pause(self, name: str | None = None) -> str:
        name = name or self._draw.choice([*MEMBERS, "rented"])
        with self._fault(SILENCE, {name}):
            self._mesh.systems[name].freeze(True)
            try:
                return f"{name} {self._outage(PAUSE_SECONDS_MAX)}"
            finally:
                self._mesh.systems[name].freeze(False)

    def lose_packets(self, name: str | None = None) -> str:
        name, percent = name or self._draw.choice(GATEWAYS), self._draw.randint(2, 10)
        with self._mesh.internet.lossy(self._mesh.numbers[name], percent):
            return f"{percent} % at {SITES[name]} {self._outage()}"

    def forget_connections(self, name: str | None = None) -> str:
        name = name or self._draw.choice(GATEWAYS)
        self._mesh.internet.forget(self._mesh.numbers[name])
        self._mesh.await_echoes()  # until the routers notice, the mesh looks whole
        return SITES[name]

    def step_clock(self, name: str | None = None, offset: str | None = None) -> str:
        """Certificates are backdated by a tenth of their lifetime, so all stay valid after the small step."""
        name, small = name or self._draw.choice(RESTARTING), self._mesh.lifetime // 12
        seconds = int(offset or self._draw.choice([-small, small, -86_400, 86_400]))
        with self._fault(WRONG_CLOCK, {name}) if abs(seconds) > small else contextlib.nullcontext():
            self._mesh.set_clock(name, seconds)
            lasted = self._outage()
            self._mesh.set_clock(name, 0)
        return f"{name} by {seconds:+} s {lasted}"

    def both_public_off(self) -> str:
        """`second` loses power once. Later it is unplugged, so that a relay's leak has time to show."""
        is_first = not any(fault.kind == POWER_LOSS and "second" in fault.machines for fault in self.faults)
        has_last_path = self._mesh.has_link_between_sites()
        with contextlib.ExitStack() as stack:
            for name in ["rented"] if has_last_path else GATEWAYS:
                stack.enter_context(self._fault(SILENCE, site_of(name)))
            stack.enter_context(self._without_power("hub"))
            stack.enter_context(self._without_power("second") if is_first else self._unplugged("second"))
            return f"{self._outage()}, {'with' if has_last_path else 'without'} a direct link"

    @contextlib.contextmanager
    def _doomed_job(self) -> Iterator[str]:
        """Starts a job that only a rerun can finish, and yields its agent's unit."""
        rented, app = self._mesh.systems["rented"], self._mesh.systems["app"]
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            answer = pool.submit(app.shell, "python3 /root/programs.py doomed")
            until(lambda: rented.succeeds("test -s /run/doomed"), 60, "a running job", every=0.2)
            yield rented.shell("cat /run/doomed; rm /run/doomed")
            answer.result()

    def kill_agent(self) -> None:
        with self._doomed_job() as unit:
            self._mesh.farm.kill(unit)
        self._mesh.farm.kill("encoder1")

    def lose_farm(self) -> str:
        """All ephemeral workers vanish for good, and new ones join."""
        with self._doomed_job(), self._without_power("rented"):
            return self._outage()

    def replace_agents(self) -> None:
        for agent in ("trainer1", "encoder1", "model1"):
            self._mesh.farm.replace(agent)

    def check_confinement(self) -> None:
        self._mesh.farm.check_confinement()

    def check_broken_worker(self) -> str:
        return self._mesh.farm.check_broken_worker()

    def _outlast_certificates(self) -> None:
        """Waits until all that the hub has signed has expired. No router may be left with such a certificate."""
        began = time.monotonic()
        while time.monotonic() < began + self._mesh.lifetime:
            time.sleep(self._mesh.lifetime / 10)
            expired = [name for name, expiry in self._mesh.expiries().items() if expiry < time.time()]
            assert not expired, f"the certificates of {expired} have expired"
        self._mesh.farm.check_admission()
        self._mesh.farm.check_confinement()
        self.times_without_hub.append((began + self._mesh.lifetime / 2, time.monotonic()))

    def lose_issuer(self) -> str:
        with self._without_power("hub"):
            self._has_struck()
            self._outlast_certificates()
        return f"for more than {self._mesh.lifetime} s"

    def promote_standby(self) -> None:
        with self._fault(POWER_LOSS, {"hub"}):
            self._mesh.lose_hub()
            self._outage()
            self._mesh.promote_standby()
        self.join_and_revoke()
        self._outlast_certificates()
