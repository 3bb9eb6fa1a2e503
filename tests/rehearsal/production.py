"""The rehearsal's mesh: Debian systems with the package, joined as docs/production.md says, and their programs.

    office, behind NAT            public                town, behind NAT
    store (servers), app (calls)  hub (issuer), second  depot (servers), shop (calls), guest (comes and goes)
"""

import concurrent.futures
import json
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "packages"))

from internet import Internet
from system import System, jetway_packages, libraries_of, router_package, until

SITES = {"hub": None, "second": None, "store": "office", "app": "office", "depot": "town", "shop": "town",
         "guest": "town"}
MEMBERS = [name for name in SITES if name != "guest"]
SERVERS, CALLERS = ["store", "depot"], ["app", "shop"]
PACKAGES = {**dict.fromkeys(SERVERS, ["postgresql"]),
            **dict.fromkeys(CALLERS, ["python3-psycopg2", "haproxy", "systemd-resolved"])}
ROLES = {**dict.fromkeys(SERVERS, ["worker", "web"]), **dict.fromkeys(CALLERS, ["listener"])}
LOADS = {**dict.fromkeys(CALLERS, ["messages", "connections"]), "second": ["outsider"]}
MESH = """\
access:
  db: {{call: [app, shop], offer: [store, depot]}}
  vault: {{call: [app, shop{more_callers}], offer: [store, depot]}}
  digest: {{call: [app, shop], offer: [store, depot]}}
  render: {{offer: [store, depot]}}
policy_authors: owners
services:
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
UNIT = """\
[Service]
ExecStart=/usr/bin/python3 /root/programs.py %i {seed} {job_seconds_max}
KillMode=mixed
TimeoutStopSec=5min
"""
DATABASE = """
pg_isready --quiet || systemctl restart postgresql
runuser -u postgres -- psql --quiet --command "create user app password 'secret';
    create table calls (name text primary key); grant all on calls to app"
jetway register db tcp://127.0.0.1:5432
jetway register web http://127.0.0.1:8080
jetway register api http://127.0.0.1:8081
"""


def in_parallel(function, names):
    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        return dict(zip(names, pool.map(function, names), strict=True))


class Production:
    def __init__(self, stack, seed, job_seconds_max, lifetime):
        """With an odd seed, the town's NAT chooses random ports, so that the sites get no direct link."""
        packages = jetway_packages()
        router = router_package(packages)
        self.internet = Internet()
        stack.callback(self.internet.close)

        def install(name):
            system = System("systemd", "python3", "python3-msgpack", *libraries_of(router), *PACKAGES.get(name, []),
                            name=name)
            stack.callback(system.close)
            wanted = [path for path in packages if path == router or path.name.startswith("python3")]
            system.copy(pathlib.Path(__file__).with_name("programs.py"))
            system.write("/etc/systemd/system/role@.service", UNIT.format(seed=seed, job_seconds_max=job_seconds_max))
            system.run("dpkg", "--install", *system.copy(*wanted))
            return system
        self.systems = {name: install(name) for name in SITES}
        self.hub = self.systems["hub"]
        self.numbers = {name: number for number, name in enumerate(SITES, 1)}
        self.addresses = {
            name: self.internet.connect(self.systems[name].pid, self.numbers[name], behind_nat=site is not None,
                                        site=site, random_ports=site == "town" and seed % 2 == 1)
            for name, site in SITES.items()}
        self.hub.shell(f"jetway init --address {self.addresses['hub']}:9001 --lifetime {lifetime}s")
        for name in MEMBERS[1:]:
            self.join(name, "--names" if name in CALLERS else "")
        self.await_machines()
        for name in SERVERS:
            self.systems[name].shell(DATABASE)
        self.apply()
        for name, roles in ROLES.items():
            self.control("start", name, *roles)
        self.await_whole()

    def join(self, name, options="", machine=None):
        token = self.hub.shell(f"jetway invite {machine or name}").split()[-1]
        self.systems[name].shell(f"jetway join {token} {options}")

    def apply(self, policy="round-robin", more_callers="", http_timeout=40):
        self.hub.write("/root/mesh.yml", MESH.format(policy=policy, more_callers=more_callers,
                                                     http_timeout=http_timeout))
        self.hub.shell("jetway apply /root/mesh.yml --yes")

    def control(self, verb, name, *roles):
        self.systems[name].run("systemctl", verb, *(f"role@{role}" for role in roles))

    def control_loads(self, verb):
        in_parallel(lambda name: self.control(verb, name, *LOADS[name]), list(LOADS))

    def ask(self, name, command):
        done = self.systems[name].run("jetway", *command.split(), "--json", check=False)
        return json.loads(done.stdout or "{}")

    def await_machines(self):
        until(lambda: all(self.ask(name, "status").get("machines") == len(MEMBERS) for name in MEMBERS), 60,
              "a mesh of all members", every=0.3)

    def await_whole(self):
        """Waits until the callers see every instance up, and each site has a link to both public machines."""
        wanted = {(service, name) for name in SERVERS
                  for service in ("open", "vault", "render", "digest", "db", "web", "api")}
        wanted |= {(service, name) for name in CALLERS for service in ("sink", "news")}

        def missing():
            for name in CALLERS:
                rows = self.ask(name, "services").get("services", [])
                up = {(row["name"], row["machineId"]) for row in rows if row["health"] == "up" and row["reachable"]}
                yield from ((name, *instance) for instance in wanted - up)
            for name in ("hub", "second"):
                rows = self.ask(name, "neighbours").get("neighbours", [])
                sites = {SITES.get(row["machineId"]) for row in rows if row["state"] == "up"}
                yield from ((name, site) for site in {"office", "town"} - sites)
        self.await_machines()
        try:
            until(lambda: not list(missing()), 60, "a whole mesh", every=0.3)
        except AssertionError as error:
            raise AssertionError(f"{error}: missing {sorted(missing())}") from None

    def journal_lines(self):
        for system in self.systems.values():
            if (journal := system.root / "var/log/rehearsal").exists():
                yield from map(json.loads, journal.read_text().splitlines())

    def stored_rows(self):
        query = "runuser -u postgres -- psql --tuples-only --no-align --command 'select name from calls'"
        return [row for name in SERVERS for row in self.systems[name].shell(query).split()]

    def log_of(self, name):
        return self.systems[name].shell("journalctl --unit jetway --output cat --no-pager")
