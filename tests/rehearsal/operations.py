"""What happens to the mesh during a rehearsal. Each operation ends with the mesh as it was before."""

import contextlib
import itertools
import time

from production import CALLERS, MEMBERS, SERVERS, SITES, until

# The other routers run from the beginning to the end, so that a leak has time to show.
RESTARTING = ["hub", "depot", "shop"]
STEADY = [name for name in MEMBERS if name not in RESTARTING]


class Operations:
    def __init__(self, mesh, draw, outage_seconds_max):
        self._mesh, self._draw, self._outage_seconds_max = mesh, draw, outage_seconds_max
        self._guests = itertools.count(1)
        # Each is a name, a function, and whether calls may fail meanwhile.
        self.all = [
            *((f"restart {name}", lambda name=name: self.restart(name), False) for name in RESTARTING),
            *((f"upgrade {name}", lambda name=name: self.upgrade(name), False) for name in RESTARTING),
            ("apply", self.apply, False),
            ("join and revoke", self.join_and_revoke, False),
            ("stop the hub", self.stop_hub, False),
            ("unplug a public machine", self.unplug_public_machine, False),
            ("cut a link", self.cut_link, False),
            ("unplug a site", self.unplug_site, True),
            ("kill a router", self.kill_router, True),
        ]

    def _outage(self):
        seconds = self._draw.uniform(1, self._outage_seconds_max)
        time.sleep(seconds)  # the outage itself
        return f"for {seconds:.0f} s"

    @contextlib.contextmanager
    def _maintenance(self, name):
        """The procedure of docs/production.md. A router's restart breaks the connections that end at it."""
        if name in SERVERS:
            self._mesh.systems[name].shell("jetway drain --all --timeout 4m")
        if name in CALLERS:
            self._mesh.control("stop", name, "connections")
        yield
        if name in SERVERS:
            self._mesh.systems[name].shell("jetway undrain all")
        if name in CALLERS:
            self._mesh.control("start", name, "connections")

    def restart(self, name):
        with self._maintenance(name):
            self._mesh.systems[name].shell("systemctl restart jetway")

    def upgrade(self, name):
        with self._maintenance(name):
            self._mesh.systems[name].shell("dpkg --install /root/*.deb")
            if name in SERVERS:
                self._mesh.control("restart", name, "worker", "web")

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
        self._mesh.hub.shell(f"jetway revoke {name}")
        self._mesh.await_machines()
        assert not guest.succeeds("jetway request open guest --timeout 1s"), "a revoked machine was served"
        guest.shell("dpkg --purge jetway; dpkg --install /root/*.deb")
        return name

    def stop_hub(self):
        self._mesh.hub.shell("systemctl stop jetway.socket jetway")
        lasted = self._outage()
        self._mesh.hub.shell("systemctl start jetway")
        return lasted

    def _unplug(self, name):
        self._mesh.internet.unplug(self._mesh.numbers[name])
        lasted = self._outage()
        self._mesh.internet.plug_in(self._mesh.numbers[name])
        return f"{SITES[name] or name} {lasted}"

    def unplug_public_machine(self):
        return self._unplug(self._draw.choice(["hub", "second"]))

    def unplug_site(self):
        return self._unplug(self._draw.choice(SERVERS))  # the first machine of a site has its gateway's number

    def cut_link(self):
        one, other = self._draw.choice([("store", "depot"), *itertools.product(SERVERS, ("hub", "second"))])
        with self._mesh.internet.cut(self._mesh.numbers[one], self._mesh.addresses[other]):
            return f"{SITES[one]} and {SITES[other] or other} {self._outage()}"

    def kill_router(self):
        name = self._draw.choice(RESTARTING)
        self._mesh.systems[name].shell("systemctl kill --kill-who=main --signal=KILL jetway")
        until(lambda: self._mesh.ask(name, "status"), 30, "a router that systemd has restarted", every=0.2)
        return name
