"""A mesh that is made by `jetway init`, `invite` and `join`. Each machine has a folder of its own."""

import signal

from harness import TestCase, free_addresses, run_jetway, until


class JoinedMesh(TestCase):
    def setUp(self):
        super().setUp()
        self.routers = {}

    def file(self, machine):
        return self.world.folder / machine / "deployment.yml"

    def certs(self, machine):
        return self.world.folder / machine / "state" / "certs"

    @staticmethod
    def free_address():
        (host, (port,)), = free_addresses(1)
        return f"{host}:{port}"

    def succeeds(self, done):
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def init(self, *options):
        self.hub_address = self.free_address()
        self.succeeds(run_jetway("init", "--address", self.hub_address, "--listen", self.hub_address,
                                 "--machine", "hub", "--file", self.file("hub"), *options))
        return self.start("hub")

    def invite(self, name, *options):
        return self.succeeds(run_jetway("invite", name, "--file", self.file("hub"), *options)).split()[-1]

    def join(self, folder, *arguments, **how):
        return run_jetway("join", *arguments, "--file", self.file(folder), "--listen", self.free_address(), **how)

    def start(self, machine):
        if "admin:" not in (text := self.file(machine).read_text()):  # only one router can have the default port
            self.file(machine).write_text(text + "admin: {listen: []}\n")
        self.routers[machine] = self.world.router(self.file(machine), machine).ready()
        return self.routers[machine]

    def add(self, *machines):
        for machine in machines:
            self.succeeds(self.join(machine, self.invite(machine)))
            self.start(machine)
        self.is_whole()
        return [self.routers[machine] for machine in machines]

    def reload(self, machine):
        router = self.routers[machine]
        before = router.ask("statistics")["configuration"]["loaded"]
        router.signal(signal.SIGHUP)
        until(lambda: router.ask("statistics")["configuration"]["loaded"] > before, what=f"a reload of {machine}")

    def stop(self, *machines):
        for machine in machines:
            self.assertIsNone(self.routers.pop(machine).end())

    @staticmethod
    def reached_by(router):
        return {row["machineId"] for row in router.ask("graph")["machines"] if row["reachable"]}

    def is_whole(self, *without, deadline=10):
        members = set(self.routers) - set(without)
        until(lambda: all(self.reached_by(self.routers[name]) == members for name in members), deadline,
              f"a mesh of {sorted(members)}")
