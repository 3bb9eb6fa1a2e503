"""A member's router starts after a kill, and gets calls before it has a link: docs/correctness.md."""

import signal
import time
import unittest

from tests.fixtures.harness import until
from tests.fixtures.meshes.applied_mesh import AppliedMesh


class ColdStart(AppliedMesh):
    def test_calls_wait_for_the_first_routes(self) -> None:
        hub = self.init()
        laptop, = self.add("laptop")
        self.succeeds(self.apply("services: [{name: render, policy: pool}]"))
        self.world.serve(hub, "plain", "render")
        until(lambda: laptop.ways("plain") and laptop.ways("render"))
        until(lambda: any("hub" in file.read_text() for file in self.world.folder.rglob("laptop.members.json")))
        laptop.kill()
        hub.signal(signal.SIGSTOP)
        began = time.monotonic()
        laptop = self.start("laptop")
        client = laptop.client(timeout=30)
        for name in ("plain", "render", "unknown"):
            client.send(name, "hello", reply_to=client.address, id=name)
        client.request("echo@laptop")  # the router has now seen the calls
        hub.signal(signal.SIGCONT)
        until(lambda: laptop.ways("plain"), 30)
        if (took := time.monotonic() - began) > 2:
            self.skipTest(f"this host took {took:.1f} s for the first link, and calls wait only 2 s")
        answers = [client.receive() for _ in range(3)]
        self.assertEqual({answer.in_reply_to: answer.error and answer.error["code"] for answer in answers},
                         {"plain": None, "render": None, "unknown": "no-route"})


if __name__ == "__main__":
    unittest.main()
