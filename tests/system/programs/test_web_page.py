"""The page at /ui, in Chromium: docs/admin.md."""

import json
import re
import signal
import threading
import time
import unittest
from unittest import mock

from tests.fixtures.harness import free_addresses, run_jetway
from tests.fixtures.meshes.joined_mesh import JoinedMesh
from tests.fixtures.meshes.numbered_mesh import Wire
from tests.fixtures.meshes.square import LONG, SLOW, TestCase, time_limit, until
from tests.fixtures.programs.browser import WHY_NOT, Browser

from jetway.blocking import Client  # isort: skip

#   a - b - c - d      A triangle with a tail. The page is that of a.
#    \_____/
LINKS = [("a", "b"), ("a", "c"), ("b", "c"), ("d", "c")]
SERVICES = {"a": ["screen"], "b": ["cache"], "c": ["db"], "d": ["cache", "gpu"]}
HOSTILE = "<script>hit()</script><img src=x onerror=hit()>"


@unittest.skipIf(WHY_NOT, WHY_NOT)
class WebPage(TestCase):
    @classmethod
    def setUpClass(cls):
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)

    def setUp(self):
        super().setUp()
        self.places = dict(zip(SERVICES, free_addresses(4, 2), strict=True))
        self.file = self.deployment("planned.yml", {})
        self.wire = Wire(self.world)
        host, ports = self.places["c"]
        self.wired = self.deployment("wired.yml", {("b", "c"): self.wire.through(host, ports[0])})
        self.routers = dict(zip(SERVICES, self.world.routers(self.wired, SERVICES), strict=True))
        for machine, services in SERVICES.items():
            self.world.serve(self.routers[machine], *services)
        self.url = f"http://{self.places['a'][0]}:{self.places['a'][1][1]}"
        self.browser.requests.clear()
        self.browser.errors.clear()
        self.browser.open(f"{self.url}/ui")
        self.addCleanup(self.browser.open, "about:blank")
        self.shows(".link.up", 4)
        self.shows(".machine.up", 4)
        self.says("Services up4 / 4")

    def tearDown(self):
        self.assertEqual(self.browser.errors, [])
        self.assertEqual({(method, url.startswith(f"{self.url}/")) for method, url in self.browser.requests},
                         {("GET", True)})
        super().tearDown()

    def deployment(self, name, detours):
        machines = {machine: {"services": SERVICES[machine], "listen": f"{host}:{ports[0]}", "terminals": [],
                              "admin": {"listen": [f"{host}:{ports[1]}"]}}
                    for machine, (host, ports) in self.places.items()}
        for machine, peer in LINKS:
            host, port = detours.get((machine, peer), (self.places[peer][0], self.places[peer][1][0]))
            machines[machine]["terminals"].append(
                {"name": f"to-{peer}", "type": "network", "address": f"{host}:{port}", "cost": 1})
        return self.world.write(name, json.dumps({"machines": machines}))

    def shows(self, selector, count=1):
        until(lambda: len(self.browser.all(selector)) == count, 30, f"{count} of {selector}", every=0.05)

    def says(self, text, selector="#panel"):
        until(lambda: text in self.browser.text(selector), 30, f"{text!r} in {selector}", every=0.05)

    def go(self, view):
        self.browser.open(f"{self.url}/ui#/{view}")

    def test_a_cut_link_between_other_machines_is_shown_and_heals(self):
        link = '[data-link="b c"]'
        began = time.monotonic()
        self.wire.stall()
        self.wire.reset()
        self.shows(f"{link}:is(.suspect, .down)")
        if LONG:
            print(f"\na cut link was shown after {time.monotonic() - began:.2f} s")
            self.assertLess(time.monotonic() - began, 2 * SLOW)
        self.says("neighbours --at", "[data-key='Needs attention']")
        self.wire.resume()
        self.shows(f"{link}.up")

    def test_a_typed_hairpin_is_drawn_with_both_legs_and_their_reasons(self):
        self.go("path")
        self.shows("input[name=to]")
        self.browser.press("/", *"gpu", "Tab", "Tab", *"cache@b", "Enter")
        self.shows(".hop", 4)
        self.assertEqual(self.browser.all(".hop.request", "data-hop"), ["a c", "c d"])
        self.assertEqual(self.browser.all(".hop.answer", "data-hop"), ["d c", "c b"])
        self.assertEqual(self.browser.evaluate("location.hash"), "#/path?to=gpu&from=a&replyTo=cache%40b")
        self.go("path?to=cache")
        self.says("a chooses b")
        for candidate in self.routers["a"].ask("explain", destination="cache")["candidates"]:
            self.assertIn(candidate["reason"], self.browser.text())
        self.go("path?to=nothing@a")
        self.says("a refuses it with no-route")

    def test_what_a_failure_would_cut_off_agrees_with_plan(self):
        for kind, names in [("machine", name) for name in SERVICES] + [("link", ends) for ends in LINKS]:
            with self.subTest(names):
                self.go(f"{kind}/{'/'.join(names)}")
                self.says(" – ".join(sorted(names)), "h1")
                plan = run_jetway("plan", self.file, "--fail", f"{kind}:{'-'.join(names)}", "--json")
                planned = json.loads(plan.stdout)["fail"]
                columns = (self.browser.all(".parts li", name) for name in ("data-machines", "data-lost"))
                parts = [(machines.split(), lost.split()) for machines, lost in zip(*columns, strict=True)]
                self.assertCountEqual([machines for machines, _ in parts], map(sorted, planned["islands"]))
                self.assertCountEqual(
                    [(machine, service) for machines, lost in parts for machine in machines for service in lost],
                    [(row["machineId"], row["service"]) for row in planned["unreachable"] if "service" in row])
                self.assertEqual(self.browser.all(".machine.cut-off", "data-machine"),
                                 [machine for machines, _ in parts[1:] for machine in machines])

    @time_limit(120)
    def test_the_router_goes_away_and_comes_back(self):
        self.routers["a"].kill()
        self.says("Disconnected", "#connection")
        self.shows(".machine.stale", 4)
        self.shows(".link.stale", 4)
        self.says("s ago", "#graph")
        self.world.router(self.wired, "a").ready()
        self.says("Live, through a", "#connection")
        self.shows(".link.up", 4)

    def test_a_frozen_machine_is_shown_with_the_age_of_its_data(self):
        self.routers["d"].signal(signal.SIGSTOP)
        self.addCleanup(self.routers["d"].signal, signal.SIGCONT)
        self.shows('[data-machine="d"]:is(.stale, .down)')
        self.says("s ago", '[data-machine="d"]')
        self.shows(".machine.up", 3)

    def test_markup_in_a_version_or_a_reason_is_text(self):
        self.browser.evaluate("window.hit = () => { window.wasHit = true }")
        (host, (port,)), = free_addresses(1)
        self.routers["d"].ask("register", service="odd", address=f"tcp://{host}:{port}", version=HOSTILE,
                              check="interval=100ms")
        self.routers["d"].ask("register", service="odd", address=f"unix://{self.world.folder}/<script>hit()<b>",
                              check="interval=100ms")
        for view in ("services", "service/odd"):
            self.go(view)
            self.says(HOSTILE)
        self.says("<script>hit()<b>", ".reason")
        self.go("machine/<img src=x onerror=hit()>")
        self.says("no machine <img")
        self.assertEqual(self.browser.all("main :is(script, img, b)"), [])
        self.assertIsNone(self.browser.evaluate("window.wasHit"))
        self.assertEqual(self.browser.errors, [])
        with self.assertRaisesRegex(ValueError, "TrustedHTML"):
            self.browser.evaluate("document.body.innerHTML = '<b>'")
        self.browser.evaluate("fetch('http://127.0.0.1:1/').catch(() => {})")
        until(lambda: self.browser.text() and "connect-src" in str(self.browser.errors), what="a violation")
        self.browser.errors.clear()

    def test_events_routes_rates_and_findings(self):
        self.go("events?at=d")
        self.says("link up")
        self.world.serve(self.routers["d"], "newcomer", handler=lambda envelope: 1 // envelope.data)
        self.says("service=newcomer")
        self.go("routes?at=d&q=screen")
        self.says("screenac22selectedup", "tbody")
        self.go("service/newcomer")
        client = self.routers["a"].client()
        until(lambda: client.request("newcomer", 1) and "0 %" in self.browser.text(".tiles"), 30, "a rate", every=0.05)
        self.routers["d"].kill()
        self.go("doctor")
        self.says("error", ".problems")

        def agrees():
            printed = run_jetway("doctor", "--json", socket=self.routers["a"].socket).stdout
            return any(finding["look"] in self.browser.text() for finding in json.loads(printed)["findings"])
        until(agrees, 30, "a finding of `jetway doctor`", every=0.2)

    def test_a_pool_shows_the_queue_of_all_routers_and_its_workers(self):
        may_finish = threading.Event()
        self.addCleanup(may_finish.set)
        self.world.serve(self.routers["d"], "render", handler=lambda envelope: may_finish.wait(60))
        self.routers["d"].ask("policy", service="render", policy="pool")
        for router in self.routers.values():
            until(lambda router=router: router.ask("pools")["pools"], 30, "the pool")
        for machine in "aabc":
            self.routers[machine].client().send("render", 1, reply_to="screen")
        self.says("3 waiting", "[data-key=Pools]")
        self.go("services")
        pools = '[data-key="Worker pools"]'
        until(lambda: self.browser.all(f"{pools} td:not(:nth-child(3))") == ["render", "3", "1 of 1", "1"], 30,
              "the row of the pool", every=0.05)
        self.browser.evaluate(f"document.querySelector('{pools} a').focus()")
        self.browser.press("Enter")
        self.says("Jobs waiting3", "[data-key=Queue]")
        self.assertRegex(self.browser.text("[data-key=Queue]"), r"Oldest waiting\d+ s")
        self.says("up1 of 1", "[data-key=Workers]")
        self.assertEqual(self.browser.all("[data-key=Workers] a"), ["d"])
        self.browser.resize(360, 740)
        self.addCleanup(self.browser.resize, 1440, 860)
        self.assertLessEqual(self.browser.evaluate(
            "document.querySelector('[data-key=Workers] table').getBoundingClientRect().right"), 360)
        may_finish.set()
        self.says("Jobs waiting0Oldest waiting–Busy slots0 of 1", "[data-key=Queue]")

    def test_topics_are_shown_and_their_filters_are_text(self):
        viewer, camera = (self.world.stack.enter_context(Client(str(self.routers[name].socket))) for name in "ad")
        subscription = viewer.subscribe(f"video/{HOSTILE}", latest=True)
        camera.publish(f"video/{HOSTILE}", 1)
        subscription.get(30 * SLOW)
        self.go("topics")
        self.says(f"video/{HOSTILE}", '[data-key="Subscribers at a"]')
        self.says(f"video/{HOSTILE}", '[data-key="Wanted from other machines"]')
        self.assertEqual(self.browser.all("main :is(script, img)"), [])
        self.shows('a[href="#/topics?at=d"]')
        self.go("topics?at=d&name=video")
        self.says("feed to c")

    def test_a_name_shows_its_rate_its_programs_and_its_keys_as_text(self):
        with mock.patch("sys.argv", ["viewer.py"]):
            viewer, camera = (self.world.stack.enter_context(Client(str(self.routers[name].socket))) for name in "bd")
            self.addCleanup(viewer.subscribe("video/*", latest=True).close)
        for key in (HOSTILE, *(f"door{number}" for number in range(210))):
            camera.publish(f"video/{key}", HOSTILE)

        def has_traffic():
            camera.publish("video/large", bytes(1_000_000))
            return re.search(r"Traffic/s[\d.]+ MiB", self.browser.text(".tiles"))

        until(has_traffic, 30, "topics in the total", every=0.1)
        self.says("video/…", "#graph")
        self.go("topics")
        self.shows('[data-key=Names] a[href="#/topic/video"]')
        self.go("topic/video")
        self.shows("[data-key=Keys] tbody tr", 200)
        until(has_traffic, 30, "the rate of the name", every=0.1)
        self.says("12 more keys")
        self.says(f"video/{HOSTILE}", "[data-key=Keys]")
        self.says(HOSTILE, "[data-key=Keys] code")
        self.says("viewer.py", "[data-key=Subscribers]")
        self.assertEqual(self.browser.all("main :is(script, img)"), [])
        self.assertEqual(self.browser.all(".machine.selected", "data-machine"), ["b", "d"])
        self.says("dpublishes", "#graph")
        self.browser.press("/", *"door209")
        self.shows("[data-key=Keys] tbody tr", 1)

    def test_a_pool_without_a_worker_is_shown(self):
        self.routers["a"].ask("policy", service="idle", policy="pool wait=10m")
        self.addCleanup(self.routers["a"].ask, "decisions", service="idle", clear=True)
        self.go("services")
        self.says("idle", '[data-key="Worker pools"]')
        self.go("service/idle")
        self.says("pool wait=10m")
        self.says("Jobs waiting0", "[data-key=Queue]")

    def test_the_keyboard_and_the_mouse_select_in_the_graph(self):
        self.browser.press(*["Tab"] * 9)
        self.assertEqual(self.browser.all(":focus", "data-machine"), ["a"])
        reached = set()
        for key in ("ArrowLeft", "ArrowUp", "ArrowRight", "ArrowDown") * 2:
            self.browser.press(key)
            reached.update(self.browser.all(":focus", "data-machine"))
        self.assertGreater(len(reached), 2)
        self.browser.press("Enter")
        self.says("If it fails")
        self.assertEqual(self.browser.all(".machine.selected", "data-machine"),
                         self.browser.all(":focus", "data-machine"))
        self.browser.press("Escape")
        self.says("Needs attention")
        self.browser.click('[data-link="c d"] .wire')
        self.says("1 machine would be cut off")

    def test_the_colours_follow_the_system(self):
        colours = set()
        for scheme in ("dark", "light"):
            self.browser.prefer(scheme)
            colours.add(self.browser.evaluate("getComputedStyle(document.body).backgroundColor"))
        self.assertEqual(len(colours), 2)


@unittest.skipIf(WHY_NOT, WHY_NOT)
class WebPageOfAJoinedMesh(JoinedMesh):
    def test_a_lost_machine_and_its_services_stay_in_view(self):
        hub = self.init()
        store, = self.add("store")
        self.world.serve(store, "db")
        until(lambda: hub.ask("lookup", service="db")["instances"])
        self.stop("store")
        address = self.free_address()
        self.file("hub").write_text(self.file("hub").read_text().replace("listen: []", f"listen: ['{address}']"))
        self.reload("hub")
        browser = Browser()
        self.addCleanup(browser.close)
        browser.open(f"http://{address}/ui")
        until(lambda: "These services went with it: db" in browser.text(), 30, "the lost service", every=0.05)
        self.assertEqual(browser.all(".machine.down", "data-machine"), ["store"])
        self.assertIn("Services up0 / 1", browser.text())
        self.assertEqual(browser.errors, [])


if __name__ == "__main__":
    unittest.main()
