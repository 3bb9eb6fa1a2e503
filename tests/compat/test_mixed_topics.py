"""Topics beside routers of cf4f0be4, the last release without them."""

import re
import unittest.mock

from tests.compat.test_mixed_mesh import WithRelease
from tests.fixtures import harness
from tests.fixtures.meshes.topic_mesh import TIMEOUT, TopicMesh, data_until, publish_all
from tests.fixtures.programs.tcp_service import Service, echo


class MixedTopics(WithRelease, TopicMesh):
    release = "cf4f0be4"

    def old_command(self, machine, *words, **how):
        with unittest.mock.patch.object(harness, "BINARY", self.released):
            return self.succeeds(self.at(machine, *words, **how))

    def assert_lists_the_topic_and_never_calls_it(self, machine):
        def await_listed(row):
            harness.until(lambda: re.search(row, self.old_command(machine, "services")), 30, row, every=0.1)
        await_listed("video .* topic://")
        self.assertIn("nothing is wrong", self.old_command(machine, "doctor"))
        server = Service(echo)
        self.addCleanup(server.close)
        self.world.serve(self.routers["camera"], "video")
        self.succeeds(self.at("camera", "register", "video", f"tcp://127.0.0.1:{server.port}"))
        await_listed("video .* up .* tcp://")
        for _ in range(3):
            self.assertEqual(self.call(machine, "video"), "hello")
            self.assertEqual(self.old_command(machine, "connect", "video", stdin="hello"), "hello")

    def replace_router(self, machine, program):
        self.stop(machine)
        self._mesh.programs[machine] = program
        self.start(machine)

    def test_an_old_relay_carries_open_and_protected_topics(self):
        self.start_line(hub=self.released)
        camera, subscriptions = self.client("camera"), self.subscribe_in_both_modes("viewer")
        self.assert_delivers(camera, subscriptions, bytes(1 << 20))
        self.assert_lists_the_topic_and_never_calls_it("hub")
        self.succeeds(self.apply("access: {video: {call: [viewer]}}", "--yes"))
        self.assert_delivers(camera, subscriptions, "secret")
        self.assertEqual(self.errors, [])

    def test_an_old_relay_carries_the_topics_of_a_confined_agent(self):
        self.start_line(hub=self.released)
        self.start_agent("--offer", "video", "--call", "orders")
        self.assert_delivers(self.client("agent"), self.subscribe_in_both_modes("viewer"), "frame")
        self.assert_delivers(self.client("viewer"), self.subscribe_in_both_modes("agent", "orders"), "zoom", "orders")
        self.assert_lists_the_topic_and_never_calls_it("hub")

    def test_an_upgrade_and_a_downgrade_of_the_relay_lose_nothing(self):
        self.start_line(hub=self.released)
        camera, (ordered, latest) = self.client("camera"), self.subscribe_in_both_modes("viewer")
        self.assert_delivers(camera, [ordered, latest], 0)
        for program, numbers in (harness.BINARY, range(1, 21)), (self.released, range(21, 41)):
            publish_all(camera, "video/door", numbers[:10])
            self.replace_router("hub", program)
            publish_all(camera, "video/door", numbers[10:])
            self.assertEqual(data_until(ordered, numbers[-1]), list(numbers))
            data_until(latest, numbers[-1])

    def test_an_old_local_router_gives_a_clear_error_and_still_serves_the_client(self):
        self.start_line()
        client = self.client("viewer")
        subscription = client.subscribe("video/*")
        self.assert_delivers(self.client("camera"), [subscription], "frame")
        self.replace_router("viewer", self.released)
        self.assert_fails("unsupported", subscription.get, TIMEOUT)
        harness.until(lambda: all(len(self.reached_by(router)) == 3 for router in self.routers.values()), 30)
        for one in client, self.client("viewer"):
            self.assertIn("0.5.0", self.assert_fails("unsupported", one.publish, "video/door", 1))
            self.assert_fails("unsupported", one.subscribe, "video/*")
            self.assertEqual(one.request("echo@camera", 1).data, 1)
        self.assert_lists_the_topic_and_never_calls_it("viewer")
