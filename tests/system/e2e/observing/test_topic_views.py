"""`jetway topics`, and topics in `doctor`, the admin API and the metrics: docs/errors.md."""

import json
import os
import unittest
import urllib.parse
import urllib.request
from unittest import mock

from tests.fixtures.harness import SLOW, TestCase, ask_json, free_addresses, run_jetway, until

from jetway.blocking import Client  # isort: skip


class TopicViews(TestCase):
    def start(self, terminals=(), **limits):
        (host, ports), = free_addresses(1, 2)
        listen, self.admin = (f"{host}:{port}" for port in ports)
        machines = {"hub": {"listen": listen, "admin": {"listen": [self.admin]}, "limits": limits,
                            "terminals": list(terminals)},
                    "cam": {"terminals": [{"name": "to-hub", "type": "network", "address": listen}]}}
        file = self.world.write("deployment.yml", json.dumps({"machines": machines}))
        self.hub, self.cam = self.world.routers(file, machines)

    def client(self, router):
        return self.world.stack.enter_context(Client(str(router.socket), timeout=30 * SLOW))

    def output(self, *words, **how):
        done = run_jetway(*words, socket=self.hub.socket, **how)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def get(self, path):
        with urllib.request.urlopen(f"http://{self.admin}/{path}", timeout=10 * SLOW) as answer:
            return answer.read().decode()

    def findings(self):
        return [row["what"] for row in json.loads(self.get("api/v1/doctor"))["findings"]
                if row["look"].startswith("jetway topics")]

    def publish(self, topics, size=1000):
        client = self.client(self.hub)
        for topic in topics:
            client.publish(topic, bytes(size))
        client.flush()

    def test_a_topic_is_followed_from_its_subscriber_to_its_source(self):
        self.start()
        self.assertIn("no publishers", self.output("topics"))
        subscription = self.client(self.hub).subscribe("video/*")
        self.client(self.cam).publish("video/door", 1)
        subscription.get(30 * SLOW)
        for text in (self.output("topics", "video"), self.output("debug", stdin="topics\n")):
            self.assertRegex(text, r"\nvideo +cam +- +- +- +-\n")
            self.assertRegex(text, r"\nvideo/\* +all +client-\d+ +1 +0 +0 +0 +-\n")
            self.assertRegex(text, r"\nvideo/\* +all +cam +cam +no +-\n")
        self.assertRegex(self.output("topics", "--at", "cam"), r"(?s)\nvideo +cam +1 +1 +1 .*feed to hub +1 ")
        self.assertNotIn("video", self.output("topics", "vid"))
        self.assertEqual(json.loads(self.get("api/v1/topics?at=cam"))["publishers"],
                         ask_json("topics", socket=self.cam.socket)["publishers"])
        self.assertIn("\njetway_topic_received_total 1\n", self.get("metrics"))
        self.assertNotRegex(self.get("metrics"), r"jetway_topic.*video")

    def test_a_subscriber_is_named_by_its_program_and_an_unknown_name_is_called_so(self):
        self.start()
        with mock.patch("sys.argv", ["/opt/viewer\x1b[2J.py"]):
            subscription = self.client(self.hub).subscribe("video/\x9b2J")
        self.addCleanup(subscription.close)
        text = self.output("topics", "video")
        self.assertRegex(text, rf"\nclient-\d+ +viewer\ufffd\[2J.py +{os.getpid()}\n")
        self.assertIn("video/\ufffd2J", text)
        self.assertIn("nobody publishes `tmep`", self.output("topics", "tmep"))

    def test_keys_are_bounded_and_filtered_and_come_only_on_request(self):
        self.start()
        self.publish(f"state/{key:03}" for key in range(250))
        client = self.client(self.hub)
        for value in "old", "é" * 500:
            client.publish("state/a-text", value)
        client.publish("state/a-map", {"t": 21.5})
        client.flush()
        answer = self.hub.ask("topics", name="state", keys=True)
        self.assertEqual((len(answer["keys"]), answer["omittedKeys"]), (200, 52))
        self.assertEqual(answer["keys"][0], {"topic": "state/000", "bytes": 1003, "messages": 1, "preview": None})
        found = self.hub.ask("topics", name="state", keys=True, match="a-")["keys"]
        self.assertEqual([(row["messages"], row["preview"]) for row in found], [(1, '{"t":21.5}'), (2, "é" * 40 + "…")])
        self.assertNotIn("keys", self.hub.ask("topics", name="state"))
        name, = self.hub.ask("statistics")["topics"]["names"]
        self.assertEqual((name["name"], name["keys"], name["messages"]), ("state", 252, 253))

    def test_a_terminal_sees_only_the_keys_and_filters_that_it_may_subscribe_to(self):
        self.start([{"name": "local", "type": "local", "allow": {"send": ["news", "router@*"]}}])
        camera, asker = self.client(self.cam), self.client(self.hub)
        for name in "news", "video":
            self.addCleanup(camera.subscribe(f"{name}/secret-filter").close)
            for client in camera, asker:
                client.publish(f"{name}/secret-key", "secret-value")
                client.flush()

        def by_socket(at, **args):
            return json.dumps(asker.request(f"router@{at}", {"request": "topics", "args": args}).data)

        def by_http(at, **args):
            return self.get(f"api/v1/topics?{urllib.parse.urlencode({'at': at, **args}).lower()}")

        for ask in by_socket, by_http:
            for at in "hub", "cam":
                with self.subTest(ask=ask.__name__, at=at):
                    self.assertIn("secret-value", ask(at, name="news", keys=True))
                    self.assertNotIn("secret", ask(at, name="video", keys=True))
                    self.assertNotIn("video/secret", ask(at))
            self.assertIn("news/secret-filter", ask("cam", name="news"))
        self.assertNotIn("secret", by_socket("cam", name="video", keys=True, hideKeys=False))

    def test_a_visitor_without_the_token_of_the_terminal_sees_no_keys(self):
        self.world.write("token", "a-long-enough-token-for-this-test").chmod(0o600)
        (host, (port,)), = free_addresses(1, 1)
        file = self.world.write("deployment.yml", json.dumps({"machines": {"hub": {
            "admin": {"listen": [f"{host}:{port}"]}, "limits": {"queue": "64KiB"},
            "terminals": [{"name": "local", "type": "local", "token_file": "token"}]}}}))
        self.admin, hub = f"{host}:{port}", self.world.router(file, "hub")
        client = self.world.stack.enter_context(Client(str(hub.socket), token="a-long-enough-token-for-this-test"))
        until(hub.socket.exists, what="the socket")
        with client.subscribe("video/secret"):
            for _ in range(1000):
                client.publish("video/secret", bytes(1000))
            client.flush()
            self.assertIn('"hidden":true', answer := self.get("api/v1/topics?name=video&keys=true"))
            self.assertNotIn("secret", answer)
            self.assertEqual(self.findings(), ["it loses messages of topics, or can't get them"])

    def test_doctor_names_a_subscriber_that_drops_but_not_one_that_skips_values(self):
        self.start(queue="64KiB")
        with self.client(self.hub).subscribe("video/*", latest=True), self.client(self.hub).subscribe("video/door"):
            self.publish(["video/door"] * 1000)
            recorder, viewer = self.hub.ask("topics")["subscribers"]
            self.assertEqual((viewer["replaced"], viewer["dropped"], viewer["waiting"]), (999, 0, 1))
            self.assertEqual(recorder["sent"] + recorder["dropped"] + recorder["waiting"], 1000)
            finding, = self.findings()
            self.assertIn(f"{recorder['name']} is too slow for video/door, and has lost {recorder['dropped']} ",
                          finding)
            self.assertIn(f'deliveries_total{{outcome="dropped"}} {recorder["dropped"]}\n', self.get("metrics"))

    def test_doctor_reports_evictions(self):
        self.start(topics="64KiB")
        self.publish(f"state/{key}" for key in range(200))
        finding, = until(self.findings, what="a finding")
        self.assertRegex(finding, r"evicted \d+ current values .* limits.topics above 64")

    def test_a_long_list_is_cut_and_a_name_finds_the_rest(self):
        self.start()
        clients = [self.client(self.hub) for _ in range(11)]
        for number in range(1001):
            self.addCleanup(clients[number % 11].subscribe(f"name{number}").close)
        self.assertIn("1 more row not shown", self.output("topics"))
        answer = self.hub.ask("topics", name="name1000")
        self.assertEqual((len(answer["subscribers"]), answer["omitted"]), (1, 0))


if __name__ == "__main__":
    unittest.main()
