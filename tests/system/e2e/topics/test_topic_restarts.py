"""Topics while routers restart, crash and drain: docs/topics.md."""

import concurrent.futures
import contextlib
import os
import signal
import socket
import threading
import unittest

import msgpack

from tests.fixtures.harness import BINARY, plain, until
from tests.fixtures.meshes.topic_mesh import TIMEOUT, TopicMesh, data_until, publish_all, read_until

TOPIC_FRAME = 25


class Line(TopicMesh):
    def setUp(self):
        super().setUp()
        self.start_line()
        self.camera = self.client("camera")
        self.ordered, self.latest = self.both = self.subscribe_in_both_modes("viewer", "video/door")
        self.camera.publish("video/still", "published once")
        self.assert_delivers(self.camera, self.both, 0)

    def kill(self, machine):
        self.routers.pop(machine).kill()


class Restarts(Line):
    @contextlib.contextmanager
    def steady_traffic(self):
        """Fills `published` meanwhile, and `in_order` and `newest` at the end."""
        def publish():
            while not is_over.wait(0.005):
                self.camera.publish("video/door", len(self.published) + 1)
                self.published.append(len(self.published) + 1)
            self.camera.publish("video/door", "final")

        self.published, is_over = [], threading.Event()
        with concurrent.futures.ThreadPoolExecutor(3) as threads:
            publisher = threads.submit(publish)
            readers = [threads.submit(data_until, subscription, "final") for subscription in self.both]
            try:
                yield
            finally:
                is_over.set()
        publisher.result()
        self.in_order, self.newest = (reader.result()[:-1] for reader in readers)

    def await_more(self):
        count = len(self.published) + 10
        until(lambda: len(self.published) > count, 30, "a publisher that doesn't wait")

    def lost_in_restart(self, end, machine):
        with self.steady_traffic():
            self.await_more()
            end(machine)
            self.await_more()
            self.last_before_start = self.published[-1]
            self.start(machine)
            self.await_settled()
            self.await_more()
        self.assertEqual(self.in_order, sorted(set(self.in_order)))
        values = [value for value in self.newest if value is not None]  # after a slow restart, a value was gone
        self.assertEqual(values, sorted(values))
        self.assertEqual(self.client("viewer").subscribe("video/still", latest=True).get(TIMEOUT).data,
                         "published once")
        return sorted(set(self.published) - set(self.in_order))

    def assert_one_gap_before_the_start(self, lost):
        if lost:
            self.assertEqual(lost, list(range(lost[0], lost[-1] + 1)))
            self.assertLess(lost[-1], self.last_before_start)

    def test_a_restart_of_the_relay_loses_nothing(self):
        self.assertEqual(self.lost_in_restart(self.stop, "hub"), [])

    def test_a_crash_of_the_relay_loses_nothing(self):
        self.assertEqual(self.lost_in_restart(self.kill, "hub"), [])

    def test_a_restart_of_the_subscribers_router_loses_nothing(self):
        self.assertEqual(self.lost_in_restart(self.stop, "viewer"), [])

    def test_a_crash_of_the_subscribers_router_loses_nothing(self):
        self.assertEqual(self.lost_in_restart(self.kill, "viewer"), [])

    def test_a_restart_of_the_source_loses_nothing(self):
        self.assertEqual(self.lost_in_restart(self.stop, "camera"), [])

    def test_a_stop_passes_flushed_messages_on_and_the_count_goes_on(self):
        publish_all(self.camera, "video/door", [bytes(4000)] * 1000)
        self.stop("camera")
        self.start("camera")
        self.camera.publish("video/door", "final")
        self.assertEqual([message.missed for message in read_until(self.ordered, "final")], [0] * 1001)

    def test_an_ended_value_is_not_restored(self):
        display = self.client("viewer").subscribe("video/still", latest=True)
        self.assertEqual(display.get(TIMEOUT).data, "published once")
        self.camera.end_value("video/still")
        self.assertTrue(display.get(TIMEOUT).gone)
        self.succeeds(self.at("camera", "publish", "video/door", "--end"))
        self.assertTrue(self.latest.get(TIMEOUT).gone)
        self.kill("camera")
        self.start("camera")
        self.camera.publish("video/last", "final")
        self.camera.flush()
        values = read_until(self.client("camera").subscribe("video/*", latest=True), "final")
        self.assertNotIn("video/still", [message.topic for message in values])

    def test_a_crash_of_the_source_loses_only_what_its_router_had(self):
        self.assert_one_gap_before_the_start(self.lost_in_restart(self.kill, "camera"))

    def test_a_value_from_the_time_without_any_router_arrives(self):
        self.stop("camera", "hub", "viewer")
        self.camera.publish("video/door", "final")
        for machine in "hub", "camera", "viewer":
            self.start(machine)
        for subscription in self.both:
            self.assertEqual(data_until(subscription, "final"), ["final"])


class Obstacles(Line):
    def test_a_message_beyond_a_relays_frame_limit_holds_up_no_other(self):
        self.stop("hub")
        self.file("hub").write_text(self.file("hub").read_text() + "limits: {max_frame: 1MiB}\n")
        self.start("hub")
        self.await_settled()
        self.assert_delivers(self.camera, [self.ordered], 1)
        read_until(self.latest, 1)
        self.camera.publish("video/door", bytes(2 << 20))
        self.assertTrue(self.latest.get(TIMEOUT).gone)
        self.assert_delivers(self.camera, [self.latest], 2)
        message = self.ordered.get(TIMEOUT)
        self.assertEqual((message.data, message.missed), (2, 1))
        self.assertIn("too-large", self.succeeds(self.at("camera", "refusals")))

    def test_a_publisher_restores_its_value_while_its_former_connection_seems_open(self):
        def publish(session, verb, value):
            connection = self.enterContext(socket.socket(socket.AF_UNIX))
            connection.connect(str(self.routers["camera"].socket))
            hello = {"protocol": [1], "role": "service", "session": session, "topics": True}
            connection.sendall(plain.frame(plain.HELLO, msgpack.packb(hello))
                               + plain.frame(TOPIC_FRAME, msgpack.packb([verb, "video/door", msgpack.packb(value)])))
        for verb, value in ("publish", "open"), ("restore", "closed"):
            publish(b"s" * 16, verb, value)
            self.assertEqual(data_until(self.latest, value), [value])


class Drains(Line):
    def test_topics_delay_no_drain_and_lose_nothing(self):
        for machine in self.routers:
            self.succeeds(self.at(machine, "drain", "--all", "--keep-relaying", "--quiet", "10ms", "--timeout", "15s"))
            publish_all(self.camera, "video/door", [f"{machine} is drained"])
            self.succeeds(self.at(machine, "drain", "--all", "--undo"))
            for subscription in self.both:
                self.assertEqual(subscription.get(TIMEOUT).data, f"{machine} is drained")

    def test_a_drain_warns_of_messages_that_a_stop_would_lose(self):
        recorder = self.client("viewer").subscribe("logs", direct=True)
        publish_all(self.camera, "logs", ["first"])
        self.assertEqual(recorder.get(TIMEOUT).data, "first")
        drain = ("camera", "drain", "--all", "--quiet", "10ms")
        self.routers["viewer"].signal(signal.SIGSTOP)
        try:
            publish_all(self.camera, "logs", ["last"])
            done = self.at(*drain)
        finally:
            self.routers["viewer"].signal(signal.SIGCONT)
        self.assertIn("which a stop would lose", done.stderr)
        self.assertNotIn("without losing messages", done.stdout)
        self.assertEqual(recorder.get(TIMEOUT).data, "last")
        until(lambda: "without losing messages" in self.at(*drain).stdout, what="a drain without a warning")


class LeavingAgent(TopicMesh):
    def test_it_passes_its_messages_on_first(self):
        self.start_line()
        recorder = self.client("viewer").subscribe("logs")
        script = '"$0" publish logs first && "$0" subscribe go --latest --count 1 && ' \
                 'seq -f %02000g 2000 | "$0" publish logs --lines'
        agent = self.world.process("agent", BINARY, "agent", "--", "sh", "-c", script, BINARY,
                                   env={"JETWAY_JOIN_TOKEN": self.invite("rented-*", "--ephemeral")})
        agent.wanted = True
        read_until(recorder, "first")
        self.client("viewer").publish("go", True)
        self.assertEqual(agent.popen.wait(TIMEOUT), 0, agent.text())
        self.assertEqual(len(read_until(recorder, f"{2000:02000}")), 2000)


@unittest.skipUnless(os.environ.get("JETWAY_LONG"), "a value outlives its publisher by 10 s; with JETWAY_LONG=1")
class Gone(Line):
    def assert_gone_until_published_again(self):
        message = self.latest.get(TIMEOUT)
        self.assertEqual((message.topic, message.source, message.gone), ("video/door", "camera", True))
        self.assert_delivers(self.client("hub"), self.both + self.subscribe_in_both_modes("viewer", "video/door"), 2)

    def test_when_the_publisher_has_closed(self):
        self.camera.publish("video/door", "final")
        self.camera.close()
        for subscription in self.both:
            read_until(subscription, "final")
        self.assert_gone_until_published_again()

    def test_the_log_outlasts_the_value(self):
        beside = self.client("camera").subscribe("video/door", latest=True)
        self.stop("hub")
        self.camera.publish("video/door", "unheard")
        self.camera.close()
        until(lambda: beside.get(TIMEOUT).gone, 30, "the end of the value")
        self.start("hub")
        self.assertEqual(data_until(self.ordered, "unheard"), ["unheard"])

    def test_when_the_source_has_crashed(self):
        self.kill("camera")
        self.assert_gone_until_published_again()

    def test_when_the_source_has_left_during_a_restart_of_the_subscribers_router(self):
        self.stop("viewer")
        self.camera.close()
        self.stop("camera")
        self.start("viewer")
        self.assert_gone_until_published_again()
