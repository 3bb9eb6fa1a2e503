"""A router of 0.5.0 is refused, and the message says what to do."""

import asyncio
import unittest.mock

from tests.fixtures import harness, releases
from tests.fixtures.harness import TestCase, free_address, run_jetway, until

from jetway import Client, JetwayError

TOO_OLD = "9d716e69"
ADVICE = "upgrade old to 0.6.0 first"


class TooOld(TestCase):
    def start(self, dials):
        """`dials` says for each machine which other one it dials."""
        at = {machine: free_address() for machine in dials}
        text = "insecure: true\nadmin: {listen: []}\nmachines:\n"
        for machine, peer in dials.items():
            link = f'{{name: to-{peer}, type: network, address: "{at[peer]}"}}' if peer else ""
            text += f'  {machine}: {{listen: "{at[machine]}", terminals: [{link}]}}\n'
        self.file = self.world.write("deployment.yml", text)
        programs = {"old": releases.program(TOO_OLD), "relay": releases.program(releases.LAST), "new": harness.BINARY}
        return [self.start_router(machine, programs[machine]) for machine in dials]

    def start_router(self, machine, program):
        with unittest.mock.patch.object(harness, "BINARY", program):
            return self.world.router(self.file, machine).ready()

    def doctor(self, router):
        return run_jetway("doctor", socket=router.socket).stdout

    def test_both_ends_get_the_advice_whichever_dials(self):
        for dials in ({"old": "new", "new": None}, {"old": None, "new": "old"}):
            old, new = self.start(dials)
            until(lambda old=old, new=new: ADVICE in old.text() and ADVICE in new.text(), 30, "the advice in the logs")
            self.assertIn(ADVICE, self.doctor(new))
            self.assertNotIn("up", [row["state"] for row in new.ask("neighbours")["neighbours"]])
            self.assertEqual((old.end(), new.end()), (None, None))

    def test_a_machine_behind_a_relay_gets_no_traffic_until_its_upgrade(self):
        old, relay, new = self.start({"old": "relay", "relay": None, "new": "relay"})
        got = []
        self.world.serve(old, "work", handler=got.append)
        until(lambda: ADVICE in self.doctor(new), 30, "the advice of `doctor`")
        until(lambda: relay.ask("lookup", service="work")["instances"], what="the service at the relay")
        for destination in ("work", "work@old"):
            with self.refuses("no-route"):
                new.client(timeout=20).request(destination, "hello")
        self.assertEqual(got, [])
        self.assertIsNone(old.end())
        self.world.serve(self.start_router("old", harness.BINARY), "work")
        self.assertEqual(until(lambda: new.client().request("work", "hello").data, 30), "hello")
        self.assertEqual(new.ask("status")["warnings"], [])

    def test_the_library_and_the_command_refuse_it(self):
        (old,) = self.start({"old": None})

        async def call():
            async with Client(str(old.socket)) as client:
                await client.request("echo", "hello")

        with self.assertRaises(JetwayError) as caught:
            asyncio.run(call())
        self.assertEqual((caught.exception.code, caught.exception.may_have_run), ("version", False))
        self.assertIn("upgrade the router", run_jetway("status", socket=old.socket).stderr)
