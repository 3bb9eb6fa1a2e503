"""What the page, the commands and the metrics say in an incident, beside the programs' own counts.

With JETWAY_SCREENSHOTS=FOLDER, each test saves its view at two widths and in both colour schemes.
With JETWAY_LONG_NAMES=1, machines and services have names of 50 characters.
"""

import concurrent.futures
import json
import os
import pathlib
import re
import sys
import threading
import time
import unittest
import urllib.request

from tests.fixtures.harness import ROOT, SLOW, TestCase, ask_json, free_addresses, run_jetway, time_limit, until
from tests.fixtures.programs.browser import WHY_NOT, Browser

from jetway.blocking import Client, JetwayError  # isort: skip

PROGRAM = """\
import os, sys, threading, time
from jetway.blocking import Client, JetwayError
router, name, seconds, ending, log = sys.argv[1:]
log = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
def handle(call):
    os.write(log, b"b")
    if call.data == "hold":
        threading.Event().wait()
    time.sleep(float(seconds))  # the handler's work, whose time the views must show
    os.write(log, b"e")
    if ending != "ok":
        raise ValueError("no") if ending == "raise" else JetwayError(ending, "no")
client = Client(router)
client.serve(name, handle)
client.run()
"""


def named(name):
    """Long names differ only in their middle."""
    return f"warehouse-north-east-{name:-<12}-production-rack1" if os.environ.get("JETWAY_LONG_NAMES") else name


A, B, C, D, E = MACHINES = [named(letter) for letter in "abcde"]
STORE, CACHE, GPU = named("store"), named("cache"), named("gpu")


class Program:
    """A service in a process of its own, which notes each beginning and end of its handler."""

    def __init__(self, test, machine, name, seconds=0, ending="ok"):
        world = test.world
        self.log = world.folder / f"handled.{len(world.processes)}"
        self.process = world.process("service", sys.executable, world.write("handler.py", PROGRAM),
                                     test.routers[machine].socket, name, seconds, ending, self.log,
                                     env={"PYTHONPATH": str(ROOT / "clients/python")})
        test.addCleanup(lambda: self.process.alive() and self.process.kill())
        until(lambda: any(row["machineId"] == machine
                          for row in test.routers[A].ask("lookup", service=name)["instances"]), 30, name)

    def count(self, letter):
        return self.log.read_text().count(letter) if self.log.exists() else 0


@unittest.skipIf(WHY_NOT, WHY_NOT)
class Incidents(TestCase):
    """A ring of five machines. The page is that of the first."""

    @classmethod
    def setUpClass(cls):
        cls.browser = Browser(1280, 900)
        cls.addClassCleanup(cls.browser.close)

    def start(self):
        places = dict(zip(MACHINES, free_addresses(5, 2), strict=True))
        machines = {}
        for machine, peer in zip(MACHINES, [*MACHINES[1:], A], strict=True):
            (host, ports), (peer_host, peer_ports) = places[machine], places[peer]
            machines[machine] = {
                "listen": f"{host}:{ports[0]}", "admin": {"listen": [f"{host}:{ports[1]}"]},
                "terminals": [{"name": f"to-{peer}", "type": "network", "address": f"{peer_host}:{peer_ports[0]}"}]}
        file = self.world.write("ring.yml", json.dumps({"machines": machines}))
        self.routers = dict(zip(MACHINES, self.world.routers(file, MACHINES), strict=True))
        self.urls = {machine: f"http://{host}:{ports[1]}" for machine, (host, ports) in places.items()}
        self.errors = []
        self.client = Client(str(self.routers[A].socket), on_error=self.errors.append)
        self.addCleanup(self.client.close, 0)
        self.browser.errors.clear()
        self.addCleanup(self.browser.open, "about:blank")
        self.go("")
        self.tiles_are({"Links up": "5 / 5"})

    def tearDown(self):
        self.assertEqual(self.browser.errors, [])
        super().tearDown()

    def go(self, view):
        self.browser.open(f"{self.urls[A]}/ui#/{view}")

    def says(self, text, selector="#panel"):
        until(lambda: text in self.browser.text(selector), 30, f"{text!r} in {selector}", every=0.05)

    def tiles(self):
        return dict(self.browser.evaluate("[...document.querySelectorAll('.tiles > div')]"
                                          ".map((one) => [...one.children].map((part) => part.textContent))"))

    def tiles_are(self, wanted):
        try:
            until(lambda: wanted.items() <= self.tiles().items(), 30, every=0.05)
        except AssertionError:
            self.fail(f"{wanted} is not in {self.tiles()}")

    def run_at_a(self, *words):
        return run_jetway(*words, socket=self.routers[A].socket).stdout

    def findings(self):
        return json.loads(self.run_at_a("doctor", "--json"))["findings"]

    def top_row(self, service):
        lines = self.run_at_a("top", "--mesh", "--once", "--interval", "100ms").splitlines()
        headings = re.split(r"\s{2,}", next(line for line in lines if line.startswith("SERVICE")))
        return dict(zip(headings, re.split(r"\s{2,}", next(line for line in lines if line.startswith(f"{service} "))),
                        strict=True))

    def metric(self, name, service):
        """The sum over all routers and causes."""
        pages = (urllib.request.urlopen(f"{url}/metrics", timeout=5 * SLOW).read().decode()
                 for url in self.urls.values())
        return sum(float(value) for page in pages
                   for value in re.findall(rf'^jetway_service_{name}{{service="{service}".*}} (\S+)$', page, re.M))

    def ledger_sum(self, service, word):
        rows = [line for line in self.run_at_a("ledger").splitlines() if line.startswith(f"{service} ")]
        return sum(int(count.replace(",", "")) for row in rows for count in re.findall(rf"\b{word} ([\d,]*\d)", row))

    def check_layout(self, name):
        """Nothing is out of sight on a phone."""
        folder = os.environ.get("JETWAY_SCREENSHOTS")
        for width, height in ((390, 844), (1280, 900)):
            self.browser.resize(width, height)
            self.assertEqual(self.browser.evaluate(
                "[...document.querySelectorAll('#panel :is(td, dd, a, li, h1), header > *')]"
                f".filter((one) => one.getBoundingClientRect().right > {width}).map((one) => one.textContent)"), [])
            for scheme in ("dark", "light") if folder else ():
                self.browser.prefer(scheme)
                self.browser.evaluate("new Promise((resolve) => setTimeout(resolve, 400))")  # the graph moves
                pathlib.Path(folder, f"{name}-{width}-{scheme}.png").write_bytes(self.browser.screenshot())

    @time_limit(120)
    def test_messages_wait_at_a_slow_service_and_fail_with_it(self):
        self.start()
        store = Program(self, C, STORE)
        for number in range(1000):
            self.client.send(STORE, "hold" if number == 50 else number)
        until(lambda: store.count("b") == 51, what="the handler that holds")
        self.go(f"service/{STORE}")
        self.tiles_are({"Waiting": "949", "Running": "1", "Handled": "50", "Failed": "0"})
        self.check_layout("waiting")
        self.assertEqual([self.top_row(STORE)[key] for key in ("WAITING", "RUNNING", "HANDLED")], ["949", "1", "50"])
        self.assertEqual((self.metric("waiting", STORE), self.ledger_sum(STORE, "waiting")), (949, 949))

        store.process.kill()
        until(lambda: len(self.errors) == 950, 60, "an error for each message")
        self.tiles_are({"Waiting": "0", "Running": "0", "Handled": "50", "Failed": "950"})
        self.says("ended", "h1")
        self.check_layout("killed")
        self.assertEqual(self.top_row(STORE)["FAILED"], "950")
        self.assertEqual((self.metric("errors_total", STORE), self.ledger_sum(STORE, "failed")), (950, 950))
        self.assertEqual(self.metric("requests_total", STORE), 1000)
        self.assertEqual(self.routers[A].ask("statistics")["messages"]["failed"], 950)
        self.go("services")
        self.says(f"{STORE}ended", "tbody")
        self.go("")
        self.tiles_are({"Services up": "0 / 1"})
        self.says(STORE, "[data-key='Needs attention']")

    def test_the_services_of_a_dead_machine_stay_in_view(self):
        self.start()
        for machine, name in ((A, CACHE), (B, GPU), (C, STORE)):
            self.world.serve(self.routers[machine], name)
        self.tiles_are({"Services up": "3 / 3"})
        self.routers[C].kill()
        self.tiles_are({"Services up": "2 / 3"})
        self.says(f"Not up: {STORE}")
        self.says(f"These services went with it: {STORE}", "[data-key='Needs attention']")
        self.browser.open("about:blank")
        self.go("")
        self.tiles_are({"Services up": "2 / 3", "Machines up": "4 / 5"})
        self.says("4 of 5 machines answered")
        self.check_layout("dead-machine")
        self.go(f"service/{STORE}")
        self.tiles_are({"Handled": "unknown"})
        self.go(f"events?at={C}")
        self.says(f"No events are known of {C}")
        self.assertNotIn("None yet", self.browser.text())

    def test_a_handler_that_raises_has_only_errors(self):
        self.start()
        store = Program(self, C, STORE, ending="raise")
        for number in range(500):
            self.client.send(STORE, number)
        until(lambda: len(self.errors) == 500, 30, "an error for each message")
        self.assertEqual(store.count("e"), 500)
        self.go(f"service/{STORE}")
        self.tiles_are({"Errors": "100 %", "Failed": "500", "Handled": "0"})
        self.assertEqual((self.metric("errors_total", STORE), self.metric("handled_total", STORE)), (500, 0))
        self.assertEqual([self.top_row(STORE)[key] for key in ("HANDLED", "FAILED")], ["0", "500"])
        self.assertEqual(len(self.findings()), 1)
        self.go("services")
        self.says("100 %500", "tbody")
        self.check_layout("raises")
        self.go("")
        self.says(f"500 of 500 calls of {STORE} have failed", "[data-key='Needs attention']")

    def pool(self, policy):
        self.routers[A].ask("policy", service=GPU, policy=policy)
        for router in self.routers.values():
            until(lambda router=router: router.ask("pools")["pools"], 30, "the pool")

    def test_a_worker_that_fails_with_its_own_code_stands_out(self):
        self.start()
        workers = [Program(self, machine, GPU, 0.01, ending)
                   for machine, ending in ((B, "ok"), (C, "no-gpu"), (D, "ok"))]
        self.pool("pool")

        def fails(number):
            try:
                return self.client.request(GPU, number, timeout=30 * SLOW).data is not None
            except JetwayError:
                return True
        with concurrent.futures.ThreadPoolExecutor(6) as threads:
            failed = sum(threads.map(fails, range(300)))
        self.assertEqual(failed, workers[1].count("e"))
        self.go(f"service/{GPU}")
        self.says(f"handler.py, pid {workers[1].process.pid}broken0 of 1{failed} of {failed}",
                  "[data-key=Workers] tbody tr:first-child")
        self.assertEqual(self.browser.text("[data-key=Workers]").count("broken"), 1)
        self.tiles_are({"Handled": str(300 - failed), "Failed": str(failed)})
        self.browser.evaluate("document.querySelector('[data-key=Workers]').scrollIntoView({block: 'center'})")
        self.check_layout("worker")
        self.assertIn(f"handler.py, pid {workers[1].process.pid}", self.run_at_a("pools"))
        self.assertRegex(self.run_at_a("doctor"),
                         rf"its last {failed} jobs with an error .* \(handler.py, pid {workers[1].process.pid}\)")

    def test_a_queue_without_workers_needs_attention(self):
        self.start()
        workers = [Program(self, machine, GPU) for machine in (B, C)]
        self.pool("pool wait=10m reruns=0")
        for _ in range(20):
            self.client.send(GPU, "hold", reply_to="echo")
        until(lambda: [worker.count("b") for worker in workers] == [1, 1], what="both workers busy")
        self.says("18 waiting", "[data-key=Pools]")
        self.assertEqual(self.findings(), [])
        for worker in workers:
            worker.process.kill()
        until(lambda: len(self.errors) == 2, 30, "the errors of the jobs that ran")
        self.says(f"18 calls of {GPU} wait", "[data-key='Needs attention']")
        self.says("no worker is up", "[data-key='Needs attention']")
        self.check_layout("no-workers")
        self.go("services")
        self.says(f"{GPU}no worker", "tbody")
        self.go(f"service/{GPU}")
        self.tiles_are({"Waiting": "18", "Failed": "2"})

    def test_the_last_values_stay_when_the_own_router_stops(self):
        self.start()
        for number in range(7):
            self.client.publish(f"{CACHE}/{number}", number)
        self.tiles_are({"Services up": "0 / 0"})
        self.go(f"topic/{CACHE}")
        self.tiles_are({"Keys": "7"})
        self.says(f"{CACHE}/6", "[data-key=Keys]")
        self.assertIsNone(self.routers[A].end())
        self.says("Disconnected", "#connection")
        self.assertEqual(self.tiles()["Keys"], "7")
        self.assertEqual(len(self.browser.all("[data-key=Keys] tbody tr")), 7)
        self.go("")
        self.tiles_are({"Links up": "5 / 5", "Machines up": "5 / 5"})
        self.assertIn("grayscale", self.browser.evaluate(
            "getComputedStyle(document.querySelector('#panel > div')).filter"))
        self.check_layout("disconnected")

    def test_a_dead_relay_is_one_finding_while_the_page_is_open(self):
        self.start()
        self.says("Nothing.", "[data-key='Needs attention']")
        self.routers[B].kill()
        self.tiles_are({"Machines up": "4 / 5", "Links up": "3 / 5"})
        until(lambda: "ECONNREFUSED" in str(self.routers[A].ask("neighbours")), what="a failed dial")
        self.says(f"the link to {B} is down", "[data-key='Needs attention']")
        finding, = self.findings()
        self.says(finding["look"], ".problems")
        self.assertEqual(len(self.browser.all(".problems li")), 1)
        self.check_layout("relay")
        self.go(f"link/{A}/{B}")
        self.tiles_are({"Times down": "1"})

    def test_a_filtered_key_has_its_own_rate_and_subscribers(self):
        self.start()
        listener = self.world.stack.enter_context(Client(str(self.routers[D].socket)))
        for wanted in ("**", "door 7", "door  7", "door 8"):
            self.addCleanup(listener.subscribe(f"{CACHE}/{wanted}", latest=True).close)
        keys = [*(f"window{number}" for number in range(197)), "door 7", "door  7", "door   7"]
        for key in keys:
            self.client.publish(f"{CACHE}/{key}", 0)
        has_ended = threading.Event()
        self.addCleanup(has_ended.set)
        began, rounds = time.monotonic(), []

        def publish():
            while not has_ended.wait(0.05):
                rounds.append(1)
                for key in (*keys[:9], "door 7"):
                    self.client.publish(f"{CACHE}/{key}", 1)
        self.world.in_background(publish)
        self.go(f"topic/{CACHE}")
        self.tiles_are({"Keys": "200", "Subscribers": "4"})
        self.go(f"topic/{CACHE}?q=DOOR%207")
        self.tiles_are({"Keys": "1", "Subscribers": "2"})

        def has_its_own_rate():
            shown, own = self.tiles()["Messages/s"], len(rounds) / (time.monotonic() - began)
            return shown != "–" and 0.5 * own < float(shown) < 2 * own
        until(has_its_own_rate, 30, "the rate of one key", every=0.1)
        self.go(f"topic/{CACHE}?q=door")
        self.tiles_are({"Keys": "3", "Subscribers": "3"})
        self.assertEqual(sorted(self.browser.evaluate(
            "[...document.querySelectorAll('[data-key=Keys] tbody tr')].map((row) => "
            "[...row.querySelectorAll('.space')].filter((one) => one.offsetWidth > 0).length)")), [1, 2, 3])
        self.check_layout("keys")
        self.go(f"topics?name={CACHE}/door")
        self.says("find the key", "[data-key=Names]")

    @time_limit(120)
    def test_a_queue_is_named_as_the_cause_of_slow_calls(self):
        self.start()
        Program(self, C, STORE, 0.2)
        has_ended, times = threading.Event(), []
        self.addCleanup(has_ended.set)

        def call():
            while not has_ended.is_set():
                began = time.monotonic()
                self.client.request(STORE, timeout=60)
                times.append(time.monotonic() - began)
        for _ in range(20):
            self.world.in_background(call)
        until(lambda: len(times) >= 30, 30, "a steady queue")

        def explains_the_last_call():
            delay = ask_json("trace", STORE, socket=self.routers[A].socket)["delay"]
            queue, handler = delay["queueMicroseconds"] / 1e6, delay["handlerMicroseconds"] / 1e6
            return delay["cause"] == "queue" and 0.8 < (queue + handler) / times[-1] < 1.2 and 0.2 <= handler < 0.3
        until(explains_the_last_call, 30, "the callers' own times", every=0.2)
        self.assertIn("the queue takes longest: raise the service's `concurrency`", self.run_at_a("trace", STORE))
        until(lambda: self.top_row(STORE)["WAITING"] == "19", 30, "all callers but one")
        finding, = self.findings()
        self.assertRegex(finding["what"], rf"1\d calls of {STORE} wait, .* raise the service's `concurrency`")
        self.says("`concurrency`", "[data-key='Needs attention']")
        self.check_layout("slow-overview")
        self.go(f"service/{STORE}")
        self.tiles_are({"Waiting": "19", "Running": "1"})
        self.check_layout("slow")


if __name__ == "__main__":
    unittest.main()
