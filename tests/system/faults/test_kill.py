"""Kills a router while there is another way. Its queues limit how much is lost, and repeated envelopes are marked."""

import unittest

from tests.fixtures.meshes.numbered_mesh import LONG, MESH, TestCase, arrived, lost, pause_for, until

RATE = 10_000
QUEUE = 1 << 20  # limits.queue of the killed router, in bytes
FRAME = 150      # the smallest size of an envelope on the link, in bytes


class Kill(TestCase):
    def test_the_middle_router_of_the_shorter_way_is_killed(self):
        # The way a-b-c costs 2, and a-d-e-c costs 3.
        links = [("a", "b"), ("b", "c"), ("a", "d"), ("d", "e"), ("e", "c")]
        mesh = MESH(self.world, links, settings="limits: {queue: 1MiB}\n")
        receiver = mesh.receiver("c", ["sink"])
        kills = 10 if LONG else 1
        sender = mesh.sender("a", ["sink"], RATE, linger=3)
        for _ in range(kills):
            pause_for(0.7)
            mesh.kill("b")
            pause_for(1.0)
            mesh.start("b")
            mesh.routers["b"].ready()
            until(lambda: mesh.link_up("a", "b") and mesh.link_up("b", "c"), 10, "the router back")
        said = sender.stop()
        flow, = sender.flows(said).values()
        stream = arrived(receiver, "sink", flow["sent"] - flow["refused"], 5)
        # The killed router loses what it had acknowledged but not passed on: its queue
        # to c, and what it had read from a.
        bound = kills * (QUEUE + (256 << 10)) // FRAME
        text = f"{kills} kills; {flow['sent']} sent at {RATE}/s, {flow['refused']} refused {said['codes']}, " \
               f"{lost(flow, stream)} lost (bound {bound}), {stream['repeated']} repeated, " \
               f"{stream['repeated_unmarked']} of them unmarked; {stream['marked']} marked"
        print(f"\n  {text}", flush=True)
        self.assertEqual(stream["repeated_unmarked"], 0, text)
        self.assertLessEqual(lost(flow, stream), bound, text)
        self.assertGreater(stream["distinct"], flow["sent"] * 0.9, text)


if __name__ == "__main__":
    unittest.main()
