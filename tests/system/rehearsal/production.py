"""The rehearsal's mesh: Debian systems with the package, joined as docs/production.md says, and their programs."""

import concurrent.futures
import json
import pathlib
import shutil
import time

from tests.fixtures import releases
from tests.fixtures.systems.engine import FAKETIME
from tests.fixtures.systems.internet import Internet
from tests.fixtures.systems.system import System, jetway_packages, libraries_of, router_package, until
from tests.system.rehearsal.farm import AGENTS, TOKENS, Farm
from tests.system.rehearsal.layout import CALLERS, MEMBERS, PUBLIC, RESTARTING, SERVERS, SITES, site_of

PROGRAMS = {f"/root/{path}": pathlib.Path(__file__).with_name(path.rpartition("/")[2]).read_text()
            for path in ("programs.py",
                         *(f"tests/system/rehearsal/{name}.py" for name in ("journal", "maps", "models")))}
FARM_LOADS = ["farm", "maps", "completions", "stages", "publisher", "durable"]
WAIT_FOR_FARM = [*FARM_LOADS, "viewer"]
PACKAGES = {**dict.fromkeys(SERVERS, ["postgresql"]),
            **dict.fromkeys(CALLERS, ["python3-psycopg2", "haproxy", "systemd-resolved"])}
ROLES = {**dict.fromkeys(SERVERS, ["worker", "web"]), **dict.fromkeys(CALLERS, ["listener", "viewer"])}
LOADS = {**dict.fromkeys(CALLERS, ["messages", "connections", *FARM_LOADS]), "second": ["outsider"]}
MESH = """\
access:
  db: {{call: [app, shop], offer: [store, depot]}}
  vault: {{call: [app, shop{more_callers}], offer: [store, depot]}}
  digest: {{call: [app, shop], offer: [store, depot]}}
  archive: {{call: [app, shop], offer: [store, depot]}}
  render: {{offer: [store, depot]}}
{farm_rule}
{seeds}
policy_authors: owners
services:
{farm_pool}
  - {{name: render, policy: pool}}
  - {{name: db, policy: round-robin}}
  - {{name: digest, policy: round-robin}}
  - {{name: open, policy: {policy}}}
  - {{name: vault, policy: {policy}}}
  - name: web
    policy: round-robin
    rules: ["path=/api:service=api"]
    timeout: {http_timeout}s
    retry: {{attempts: 2, on: [5xx, connect-failure]}}
"""
FARM = {"farm_rule": '  train: {call: [app, shop], offer: ["role:gpu"]}',
        "farm_pool": "  - {name: train, policy: pool, wait: 10m, reruns: 5}\n"
                     "  - {name: encode, policy: pool, wait: 10m}\n"
                     "  - {name: llm, policy: pool, wait: 10m}"}
# All systems share the host's clock, so libfaketime adds the offset in /etc/clock for the router alone.
CLOCK = f"""\
[Service]
Environment=LD_PRELOAD={FAKETIME.with_name("libfaketimeMT.so.1")} FAKETIME_TIMESTAMP_FILE=/etc/clock
Environment=FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_FORCE_MONOTONIC_FIX=0
"""
UNIT = """\
[Service]
ExecStart=/usr/bin/python3 /root/programs.py %i {seed} {job_seconds_max}
KillMode=mixed
TimeoutStopSec=5min
"""
DATABASE = """
pg_isready --quiet || systemctl restart postgresql
runuser -u postgres -- psql --quiet --command "create user app password 'secret';
    alter database postgres set rehearsal.machine = '$(hostname)';
    create table calls (name text primary key); grant all on calls to app"
jetway register db tcp://127.0.0.1:5432
jetway register web http://127.0.0.1:8080
jetway register api http://127.0.0.1:8081
"""


def in_parallel(function, names):
    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        return dict(zip(names, pool.map(function, names), strict=True))


def without_headers(packages: list[pathlib.Path]) -> list[pathlib.Path]:
    return [path for path in packages if not path.name.startswith("libjetway-dev")]


class Production:
    def __init__(self, stack, seed, job_seconds_max, lifetime, packages, starts_old):
        """With an odd seed, the town's NAT chooses random ports, so that the sites get no direct link.

        The systems get copies of all packages and programs, so a later build doesn't affect them."""
        last = releases.LAST
        first = jetway_packages(releases.source(last), releases.build(last)) if starts_old else packages
        libraries = [*libraries_of(router_package(first)), *libraries_of(router_package(packages)), "libfaketime"]
        self.lifetime, self.has_farm, self._read = lifetime, False, dict.fromkeys(SITES, 0)
        self.internet = Internet(drops_unsolicited=True)
        stack.callback(self.internet.close)

        def install(name):
            system = System("systemd", "python3", "python3-msgpack", *libraries, *PACKAGES.get(name, []), name=name)
            stack.callback(system.close)
            for path, text in PROGRAMS.items():
                system.write(path, text)
            system.write("/etc/systemd/system/role@.service", UNIT.format(seed=seed, job_seconds_max=job_seconds_max))
            if name in RESTARTING:
                system.write("/etc/clock", "+0\n")
                system.write("/etc/systemd/system/jetway.service.d/clock.conf", CLOCK)
            system.copy(*without_headers(first if name in MEMBERS else packages))
            system.shell("dpkg --install /root/*.deb; rm /root/*.deb")
            system.copy(*without_headers(packages))
            return system
        self.systems = {name: install(name) for name in SITES}
        self.issuer = self.systems["hub"]
        self.members, self.public = list(MEMBERS), list(PUBLIC)
        self._logs_of_lost: dict[str, str] = {}
        self.farm = Farm(self.systems["rented"], self.systems["app"])
        self.numbers = {name: number for number, name in enumerate(SITES, 1)}
        self.addresses = {
            name: self.internet.connect(self.systems[name].pid, self.numbers[name], behind_nat=site is not None,
                                        site=site, random_ports=site == "town" and seed % 2 == 1)
            for name, site in SITES.items()}
        self.issuer.shell(f"jetway init --address {self.addresses['hub']}:9001 --lifetime {lifetime}s")
        for name in MEMBERS[1:]:
            self.join(name, "--names" if name in CALLERS else "")
        self.await_machines()
        for name in SERVERS:
            self.systems[name].shell(DATABASE)
        self.apply()
        for name, roles in ROLES.items():
            self.control("start", name, *roles)
        self.await_whole()

    def upgrade_programs(self) -> None:
        """Lets the programs that have outlasted the upgrade use the new library. The loads must be stopped, because a
        listener has no substitute. The workers have restarted with their routers."""
        for name in self.members:
            library = self.systems[name].shell("cd /root; python3 -c 'import jetway; print(jetway.__version__)'")
            assert library == self.ask(name, "status")["version"], f"{name} has the library {library}"
        for name in CALLERS:
            self.control("restart", name, "listener")
        self.await_whole()
        self.control_loads("start")

    def start_farm(self) -> None:
        """The standby comes first, because only later tokens name it."""
        self.has_farm = True
        self.apply()
        self.systems["second"].shell("jetway standby --accept")
        self.issuer.shell("jetway standby second")
        self.farm.install(self.issuer)
        self.start_programs("rented")
        for name in CALLERS:
            self.control("start", name, "viewer")
        self.await_whole()
        self.control_loads("start")

    def start_programs(self, name: str) -> None:
        if name == "rented":
            self.systems[name].run("systemctl", "start", *AGENTS)
        elif roles := ROLES.get(name, []) + LOADS.get(name, []):
            self.control("start", name, *roles)

    def power_off(self, name: str) -> None:
        self.internet.detach(self.numbers[name])
        self.systems[name].power_off()

    def power_on(self, name: str) -> None:
        """The network comes after the router has started, as with a slow DHCP server."""
        self.systems[name].boot()
        self.internet.attach(self.systems[name].pid, self.numbers[name])
        self.start_programs(name)

    def lose_hub(self) -> None:
        self._logs_of_lost["hub"] = self._whole_log("hub")
        self.power_off("hub")
        self.members.remove("hub")
        self.public.remove("hub")

    def promote_standby(self) -> None:
        """Follows docs/production.md."""
        self.issuer = self.systems["second"]
        self.issuer.shell("jetway standby --promote; jetway revoke hub")
        self.apply()

    def expiries(self) -> dict[str, float]:
        """Returns the Unix time at which each certificate but the hub's expires."""
        states = {name: self.ask(name, "status") for name in MEMBERS if name != "hub"}
        states |= {agent: self.farm.status(agent) for agent in AGENTS}
        assert all(states.values()), f"no router answers at {[name for name in states if not states[name]]}"
        return {name: state["certificate"]["expiresUnixMs"] / 1000 for name, state in states.items()}

    def set_clock(self, name: str, offset: int) -> None:
        def has_stepped():
            certificate = self.ask(name, "status")["certificate"]
            left = max(0, certificate["expiresUnixMs"] / 1000 - time.time() - offset)
            return abs(left - certificate["expiresInMs"] / 1000) < 3
        self.systems[name].shell(f"cd /etc; umask 022; echo {offset:+} >clock.new; mv clock.new clock")
        until(has_stepped, 30, "a router with the new time", every=0.2)

    def join(self, name, options="", machine=None):
        token = self.issuer.shell(f"jetway invite {machine or name}").split()[-1]
        self.systems[name].shell(f"jetway join {token} {options}")

    def apply(self, policy="round-robin", more_callers="", http_timeout=40):
        farm = FARM if self.has_farm else dict.fromkeys(FARM, "")
        seeds = "" if "hub" in self.members else f"seeds: ['{self.addresses['second']}:9001']"
        self.issuer.write("/root/mesh.yml", MESH.format(policy=policy, more_callers=more_callers,
                                                        http_timeout=http_timeout, seeds=seeds, **farm))
        self.issuer.shell("jetway apply /root/mesh.yml --yes")

    def control(self, verb, name, *roles):
        units = [f"role@{role}" for role in roles if self.has_farm or role not in WAIT_FOR_FARM]
        self.systems[name].run("systemctl", verb, *units)

    def control_loads(self, verb):
        in_parallel(lambda name: self.control(verb, name, *LOADS[name]), list(LOADS))

    def ask(self, name, command):
        done = self.systems[name].run("jetway", *command.split(), "--json", check=False)
        return json.loads(done.stdout or "{}")

    def await_machines(self):
        count = len(self.members) + (len(AGENTS) if self.has_farm else 0)
        until(lambda: all(self.ask(name, "status").get("machines") == count for name in self.members), 90,
              "a mesh of all members", every=0.3)

    def await_echoes(self) -> None:
        """Waits until both public machines get an answer from every machine."""
        names = [row["machineId"] for row in self.ask("hub", "members")["members"] if row["state"] == "up"]
        pings = "\n".join(f"jetway request echo@{name} hello --timeout 30s" for name in names)
        in_parallel(lambda name: self.systems[name].shell(pings), PUBLIC)

    def has_link_between_sites(self) -> bool:
        return any(SITES.get(row["machineId"]) == "town" and row["state"] == "up"
                   for name in site_of("store") for row in self.ask(name, "neighbours")["direct"])

    def await_whole(self):
        """Waits until the callers see every instance up, and each site has a link to both public machines."""
        wanted = {(service, name) for name in SERVERS
                  for service in ("open", "vault", "render", "stage", "archive", "digest", "db", "web", "api")}
        wanted |= {(service, name) for name in CALLERS for service in ("sink", "news")}

        def missing():
            for name in CALLERS:
                rows = self.ask(name, "services").get("services", [])
                up = {(row["name"], row["machineId"]) for row in rows if row["health"] == "up" and row["reachable"]}
                yield from ((name, *instance) for instance in wanted - up)
                if self.has_farm and self.ask(name, "status").get("topics", {}).get("subscriptions") != 2:
                    yield name, "viewer"
                for pool in TOKENS if self.has_farm else []:
                    if sum(service == pool for service, _ in up) != sum(one == pool for one, _ in AGENTS.values()):
                        yield name, pool
            for name in self.public:
                rows = self.ask(name, "neighbours").get("neighbours", [])
                sites = {SITES.get(row["machineId"]) for row in rows if row["state"] == "up"}
                yield from ((name, site) for site in {"office", "town"} - sites)
        self.await_machines()
        try:
            until(lambda: not list(missing()), 60, "a whole mesh", every=0.3)
        except AssertionError as error:
            raise AssertionError(f"{error}: missing {sorted(missing())}") from None

    def new_journal_lines(self):
        for name, system in self.systems.items():
            if (journal := system.root / "var/log/rehearsal").exists():
                with journal.open("rb") as file:
                    file.seek(self._read[name])
                    lines = [line for line in file.read().splitlines(keepends=True) if line.endswith(b"\n")]
                self._read[name] += sum(map(len, lines))
                yield from map(json.loads, lines)

    def _whole_log(self, name: str) -> str:
        return self.systems[name].run("journalctl", "--output", "short-monotonic", check=False).stdout

    def keep_logs(self, folder: pathlib.Path) -> None:
        for name, system in self.systems.items():
            if name in self._logs_of_lost:
                (folder / f"{name}.log").write_text(self._logs_of_lost[name])
                continue
            (folder / f"{name}.log").write_text(self._whole_log(name))
            (folder / f"{name}.streams").write_text(system.run("jetway", "streams", check=False).stdout)
            if (journal := system.root / "var/log/rehearsal").exists():
                shutil.copy(journal, folder / f"{name}.calls")

    def stored_rows(self):
        query = "runuser -u postgres -- psql --tuples-only --no-align --command 'select name from calls'"
        return [row for name in SERVERS for row in self.systems[name].shell(query).split()]

    def log_of(self, name):
        return self.systems[name].shell("journalctl --unit jetway --output cat --no-pager")
