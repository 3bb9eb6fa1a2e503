"""Topics under access rules, and with confined members: docs/topics.md."""

from tests.fixtures.meshes.topic_mesh import TIMEOUT, TopicMesh, data_until

RULE = "access: {video: {offer: [camera], call: [viewer]}}\n"


class Rules(TopicMesh):
    def setUp(self):
        super().setUp()
        self.start_line()
        self.camera = self.client("camera")

    def share(self, rule):
        self.succeeds(self.apply(rule, "--yes"))

    def set_own(self, machine, rule):
        self._mesh.add_settings(machine, rule)
        self.reload(machine)

    def test_offer_permits_publishing_and_call_permits_subscribing(self):
        self.share(RULE)
        allowed = self.subscribe_in_both_modes("viewer")
        for machine in "hub", "viewer":
            self.assertIn("video", self.assert_fails("forbidden", self.client(machine).publish, "video/door", "fake"))
        for machine in "hub", "camera":
            self.assertIn("video", self.assert_fails("forbidden", self.client(machine).subscribe, "video/**"))
        self.assert_delivers(self.camera, allowed, "real")
        self.assert_delivers(self.camera, self.subscribe_in_both_modes("hub", "news"), "public", "news")

    def answer(self, machine, **args):
        """The camera's answer to `topics`, as text."""
        return str(self.client(machine).request("router@camera", {"request": "topics", "args": args}).data)

    def test_only_a_machine_that_may_subscribe_sees_keys_and_only_through_a_tunnel(self):
        self.share("access: {video: {call: [viewer, camera]}}")
        self.assert_delivers(self.camera, [self.camera.subscribe("video/secret")], "secret value", "video/secret")
        for machine in "viewer", "camera":
            self.assertIn("secret value", self.answer(machine, name="video", keys=True))
        self.assertNotIn("secret", self.answer("hub", name="video", keys=True))
        self.assertNotIn("secret", self.answer("viewer"))  # without a name, it takes no tunnel

    def test_a_rule_that_only_the_source_has_hides_keys(self):
        self.assert_delivers(self.camera, self.subscribe_in_both_modes("viewer"), "secret")
        self.assertIn("secret", self.answer("hub", name="video", keys=True))
        self.set_own("camera", RULE)
        for machine in "hub", "camera":
            self.assertNotIn("secret", self.answer(machine, name="video", keys=True))

    def test_a_rule_for_a_topic_is_not_called_idle(self):
        self.assert_delivers(self.camera, self.subscribe_in_both_modes("hub"), "frame")
        self.assertIn("did you mean `video`?", self.apply("access: {vidoe: {}}", "--dry-run").stderr)
        self.assertNotIn("matches no", self.apply(RULE, "--yes").stderr)
        self.assertNotIn("matches no", self.at("hub", "doctor").stdout)

    def test_a_changed_rule_ends_only_the_subscriptions_that_it_forbids(self):
        allowed, excluded = self.subscribe_in_both_modes("viewer"), self.subscribe_in_both_modes("hub")
        self.assert_delivers(self.camera, allowed + excluded, "public")
        self.share(RULE)
        self.assert_delivers(self.camera, allowed, "secret")
        for subscription in excluded:
            self.assert_fails("forbidden", subscription.get, TIMEOUT)
        self.share("access: {}")
        self.assert_delivers(self.camera, allowed, "public again")
        data_until(self.client("hub").subscribe("video/*", latest=True), "public again")

    def test_a_changed_rule_stops_a_publisher_and_withdraws_its_values(self):
        ordered, latest = self.subscribe_in_both_modes("viewer")
        excluded = self.client("hub")
        self.assert_delivers(excluded, [ordered, latest], "early", "video/yard")
        self.share(RULE)
        self.assertTrue(latest.get(TIMEOUT).gone)
        self.await_error("forbidden")
        self.assert_fails("forbidden", excluded.publish, "video/yard", "late")
        late = self.client("viewer").subscribe("video/*", latest=True)
        self.assert_delivers(self.camera, [ordered, latest, late], "real")

    def test_a_rule_that_only_the_source_has_holds_at_a_relay_that_had_the_values(self):
        allowed, excluded = self.subscribe_in_both_modes("viewer"), self.client("hub").subscribe("video/*")
        self.assert_delivers(self.camera, [*allowed, excluded], "public")
        self.set_own("camera", RULE)
        self.camera.publish("video/door", "secret")
        for subscription in allowed:
            data_until(subscription, "secret")
        self.assert_fails("forbidden", excluded.get, TIMEOUT)
        self.assert_fails("forbidden", lambda: self.client("hub").subscribe("video/*", latest=True).get(TIMEOUT))

    def test_a_subscription_goes_on_if_only_one_source_refuses(self):
        subscriptions, other = self.subscribe_in_both_modes("hub"), self.client("viewer")
        self.assert_delivers(other, subscriptions, "before")
        self.set_own("camera", RULE)
        self.camera.publish("video/door", "secret")
        self.await_error("forbidden")
        self.assert_delivers(other, subscriptions, "after")

    def test_a_rule_that_only_the_subscriber_has_keeps_other_sources_out(self):
        self.set_own("viewer", RULE)
        subscriptions = self.subscribe_in_both_modes("viewer")
        self.assert_delivers(self.client("hub"), self.subscribe_in_both_modes("camera"), "fake")
        self.await_settled()
        for data in "first", "second":
            self.assert_delivers(self.camera, subscriptions, data)


class ConfinedAgent(TopicMesh):
    def setUp(self):
        super().setUp()
        self.start_line()
        self.name = self.start_agent("--offer", "video", "--call", "orders")
        self.agent = self.client("agent")

    def test_it_publishes_and_subscribes_only_as_its_token_says(self):
        viewers = self.subscribe_in_both_modes("viewer") + self.subscribe_in_both_modes("hub")
        self.assert_delivers(self.agent, viewers, "frame")
        self.assertEqual(self.client("camera").subscribe("video/*", latest=True).get(TIMEOUT).source, self.name)
        orders = self.subscribe_in_both_modes("agent", "orders")
        for machine in "viewer", "hub":
            self.assert_delivers(self.client(machine), orders, f"from {machine}", "orders")
        self.assert_fails("forbidden", self.agent.publish, "orders", "fake")
        self.assert_fails("forbidden", self.agent.subscribe, "video/*")
        self.assertEqual(self.errors, [])

    def test_it_sees_no_keys_beyond_its_token(self):
        self.assert_delivers(self.agent, self.subscribe_in_both_modes("viewer"), "secret")
        request = {"request": "topics", "args": {"name": "video", "keys": True}}
        self.assertIn("secret", str(self.client("viewer").request(f"router@{self.name}", request).data))
        self.assertNotIn("secret", str(self.agent.request("router", request).data))
        self.assert_fails("forbidden", self.agent.request, "router@viewer", request)

    def test_access_rules_apply_on_top(self):
        orders, boss = self.client("agent").subscribe("orders"), self.client("viewer")
        self.assert_delivers(boss, [orders], "public", "orders")
        self.succeeds(self.apply("access: {video: {call: [viewer]}, orders: {call: [hub]}}", "--yes"))
        boss.publish("orders", "secret")
        self.assert_fails("forbidden", orders.get, TIMEOUT)
        self.assert_delivers(self.agent, self.subscribe_in_both_modes("viewer"), "frame")
