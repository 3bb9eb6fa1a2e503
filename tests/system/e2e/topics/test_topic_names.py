"""A topic and a service or a pool of the same name don't affect each other."""

from tests.fixtures.harness import until
from tests.fixtures.meshes.topic_mesh import TIMEOUT, TopicMesh


class SameName(TopicMesh):
    def setUp(self):
        super().setUp()
        self.start_line()
        self.camera, self.caller, self.runs = self.client("camera"), self.client("viewer"), []
        self.subscriptions = self.subscribe_in_both_modes("viewer", "video")
        self.assert_topic_works("first")

    def assert_topic_works(self, data):
        self.assert_delivers(self.camera, self.subscriptions, data, "video")

    def work(self, call):
        self.runs.append(call.data)
        return call.data

    def await_instances(self, *machines):
        until(lambda: sorted(row["machineId"] for row in self.routers["viewer"].ask("lookup", service="video")
                             ["instances"]) == sorted(machines), 30, f"instances at {machines}")

    def test_calls_reach_only_the_service_and_messages_only_the_subscribers(self):
        self.await_instances()
        for machine in "hub", "camera":
            self.runs.clear()
            self.client(machine).serve("video", self.work)
            self.await_instances(machine)
            self.caller.send("video@**", "event")
            self.assert_topic_works("beside the service")
            for number in range(4):
                self.assertEqual(self.caller.request("video", number).data, number)
            self.assertCountEqual(self.runs, ["event", *range(4)])
            self.assertEqual([error for error in self.errors if "drain" not in str(error)], [])
            self.succeeds(self.at(machine, "drain", "video", "--quiet", "10ms"))
            self.await_instances()
            self.assert_topic_works("after its drain")
        self.assertEqual(self.client("hub").subscribe("video/**", latest=True).get(TIMEOUT).data, "after its drain")

    def test_a_publisher_is_no_worker_and_a_subscription_takes_no_slot(self):
        self.succeeds(self.apply("services: [{name: video, policy: pool, wait: 1m}]", "--yes"))
        self.client("viewer").serve("collect", lambda outcome: None)
        self.caller.send("video", "waiting", reply_to="collect", id=1)
        until(lambda: [row["waiting"] for row in self.routers["viewer"].ask("pools", service="video")["pools"]] == [1])
        self.subscriptions.append(self.caller.subscribe("video", latest=True, direct=True))
        self.assertEqual(self.subscriptions[-1].get(TIMEOUT).data, "first")
        self.assert_topic_works("without a worker")
        self.camera.serve("video", self.work)
        self.assertEqual(list(self.caller.map("video", range(4))), list(range(4)))
        self.assert_topic_works("with a worker")
        self.assertCountEqual(self.runs, ["waiting", *range(4)])
        self.assertEqual(self.errors, [])
