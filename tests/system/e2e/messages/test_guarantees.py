"""Each cell of the table in docs/correctness.md, that page's examples, and `may_have_run`.

    far ── near ── usual ── server
             └──── spare ────┘

To tempt the routers to repeat a call, a test pauses `usual`, makes the call, and starts `spare`.
Then `near` sends a copy through `spare`. The original arrives when `usual` resumes.
"""

import collections
import concurrent.futures
import contextlib
import http.client
import http.server
import itertools
import json
import os
import queue
import re
import signal
import sqlite3
import sys
import threading
import unittest

from tests.fixtures.harness import BINARY, ROOT, SLOW, TestCase, free_address, run_jetway, until
from tests.fixtures.meshes.relayed_mesh import Gate
from tests.fixtures.meshes.topic_mesh import data_until, publish_all, read_until
from tests.fixtures.pages import block_with

from jetway.blocking import Client, JetwayError  # isort: skip

PAGE = "docs/correctness.md"
TIMEOUT = 30 * SLOW  # seconds, for what should happen at once
LOST, ORDER = "Can it be lost?", "Is it in order?"
PLAIN_CALLS = ("message", "event", "request", "hairpin")
LINKS = {"server": {}, "usual": {"server": 1}, "near": {"usual": 1}, "far": {"near": 1},
         "spare": {"near": 2, "server": 2}}  # the machines that each one dials, and the costs
POOLS = [{"name": "once", "policy": "pool", "wait": "1m"},
         {"name": "again", "policy": "pool", "wait": "1m", "reruns": 1}]
TESTED_CELLS = set()


def shows(column, *rows):
    """Declares the cells of the table that a test shows."""
    def register(test):
        TESTED_CELLS.update((row, column) for row in rows)
        return test
    return register


def data_of(envelopes):
    return [envelope.data for envelope in envelopes]


class Table(unittest.TestCase):
    def test_each_cell_has_a_test(self):
        table = re.search(r"(?m)(^\|.*\n)+", (ROOT / PAGE).read_text())[0]
        lines = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", table).splitlines()
        head, _, *rows = ([cell.strip() for cell in line.strip("|").split("|")] for line in lines)
        cells = {(kind, column) for row in rows for kind in row[0].split(", ")
                 for column, text in zip(head[1:], row[1:], strict=True) if text}
        self.assertEqual(cells, TESTED_CELLS)


class DetourMesh(TestCase):
    in_joined_mode = False  # in a tunnel, no relay would copy an envelope

    def setUp(self):
        super().setUp()
        addresses = {machine: free_address() for machine in LINKS}
        machines = {machine: {"listen": [addresses[machine]], "terminals": [
            {"name": f"to-{peer}", "type": "network", "address": addresses[peer], "cost": cost}
            for peer, cost in peers.items()]} for machine, peers in LINKS.items()}
        machines["server"]["services"] = POOLS
        self.file = self.world.write("mesh.json", json.dumps({"machines": machines}))
        self.server, self.usual, self.near, self.far = self.world.routers(self.file, ("server", "usual", "near", "far"))
        self.threads = self.world.stack.enter_context(concurrent.futures.ThreadPoolExecutor(8))
        self.errors = []
        self.caller = self.client(self.far, on_error=self.errors.append)

    def client(self, router, **options):
        return self.world.stack.enter_context(Client(str(router.socket), timeout=TIMEOUT, **options))

    def await_instances(self, service, count=1):
        until(lambda: all(len(router.ask("lookup", service=service)["instances"]) == count
                          for router in (self.far, self.near, self.server)), 30, f"{count} of {service}")

    def serve(self, service, handler=lambda call: call.data, client=None, **options):
        """Returns a list that gets the envelope of each run."""
        runs = []

        def record(call):
            runs.append(call)
            return handler(call)
        (client or self.client(self.server)).serve(service, record, **options)
        self.await_instances(service)
        return runs

    def start_program(self, *command):
        """Starts a program on `server`, in the test's folder."""
        return self.world.process("program", "env", "-C", self.world.folder, *command, env={
            "JETWAY_SOCKET": str(self.server.socket), "PYTHONPATH": str(ROOT / "clients/python"),
            "PATH": f"{BINARY.parent}:{os.environ['PATH']}"})

    def pause(self, router):
        router.signal(signal.SIGSTOP)
        os.waitid(os.P_PID, router.pid, os.WSTOPPED)
        self.addCleanup(self.resume, router)

    def resume(self, router):
        router.signal(signal.SIGCONT)

    def start_spare(self):
        return self.world.router(self.file, "spare").ready()

    def begin(self, call, *arguments, **options):
        """Makes a call in a thread. Returns its future when `near` has forwarded it."""
        def forwarded():
            return self.near.ask("status")["counters"]["forwarded"]
        before = forwarded()
        future = self.threads.submit(call, *arguments, **options)
        until(lambda: forwarded() > before, 30, "the call at the relay")
        return future

    def await_count(self, items, count):
        until(lambda: len(items) >= count, 30, f"{count} envelopes")

    def await_dropped_originals(self, count):
        until(lambda: self.server.ask("status")["counters"]["refused"].get("link-lost", 0) >= count, 30,
              "the originals")

    def await_waiting(self, pool, count):
        until(lambda: sum(row["waiting"] for row in self.far.ask("pools", service=pool)["pools"]) == count, 30,
              f"{count} waiting jobs")

    def assert_may_have_run(self, error, *codes):
        self.assertIn(error.code, codes)
        self.assertIs(error.may_have_run, True)


class Stalls(DetourMesh):
    @shows(LOST, "durable message")
    @shows(ORDER, "durable message")
    def test_durable_messages_outlast_their_senders_router_and_a_stall(self):
        runs = self.serve("store")
        self.pause(self.usual)
        self.caller.send_many("store", range(100), durable=True)
        self.far.kill()
        self.far = self.world.router(self.file, "far").ready()
        self.resume(self.usual)
        self.await_count(runs, 100)
        self.assertEqual((data_of(runs), self.errors), (list(range(100)), []))

    @shows(ORDER, *PLAIN_CALLS)
    def test_a_stall_repeats_and_reorders_no_call(self):
        calls = {"message": lambda data: self.caller.send("message", data),
                 "event": lambda data: self.caller.send("event@**", data),
                 "request": lambda data: self.caller.request("request", data),
                 "hairpin": lambda data: self.caller.send("hairpin", data, reply_to="collect", id=data)}
        runs = {kind: self.serve(kind) for kind in calls}
        collected = self.serve("collect")

        def begin_all(data):
            return {kind: self.begin(call, data) for kind, call in calls.items()}

        def await_runs(data):
            until(lambda: all(data in data_of(seen) for seen in (*runs.values(), collected)), 30, f"each {data} call")

        self.pause(self.usual)  # so that all calls are under way together; there is no other route yet
        ordered = ["first", "second", "third"]
        for data in ordered:
            begin_all(data)
        self.resume(self.usual)
        await_runs("third")
        for kind, seen in runs.items():
            self.assertEqual([(run.data, run.duplicate) for run in seen], [(data, False) for data in ordered], kind)

        self.pause(self.usual)
        answer = begin_all("stalled")["request"]
        self.start_spare()
        self.assertEqual(answer.result().data, "stalled")
        await_runs("stalled")
        begin_all("later")
        await_runs("later")
        self.resume(self.usual)
        self.await_dropped_originals(len(calls))
        begin_all("last")
        await_runs("last")
        for seen in (*runs.values(), collected):
            self.assertEqual([(run.data, run.duplicate) for run in seen],
                             [(data, False) for data in (*ordered, "stalled", "later", "last")])
        self.assertEqual(self.errors, [])

    @shows(ORDER, "streamed call")
    def test_a_streamed_call_runs_once_and_keeps_the_order_of_its_parts(self):
        def mirror(call):
            yield from call.parts
        self.client(self.server).serve("mirror", mirror)
        self.await_instances("mirror")
        runs, parts = self.serve("work"), queue.SimpleQueue()
        self.addCleanup(parts.put, None)
        parts.put("open")
        mirrored = self.caller.stream("mirror", parts=iter(parts.get, None))
        self.assertEqual(next(mirrored), "open")

        self.pause(self.usual)
        for number in range(50):
            parts.put(number)
        answer = self.begin(list, self.caller.stream("work", "streamed"))
        self.begin(self.caller.send, "work@**", "behind it")
        self.start_spare()
        self.assertEqual(answer.result(), ["streamed"])
        self.resume(self.usual)
        for part in (*range(50, 100), None):
            parts.put(part)
        self.assertEqual(list(mirrored), list(range(100)))
        self.await_dropped_originals(2)
        self.caller.request("work", "last")
        self.assertCountEqual(data_of(runs), ["streamed", "behind it", "last"])  # two threads have sent the first two

    def test_a_job_that_a_relay_copies_runs_once(self):
        may_answer, outcomes = threading.Event(), self.serve("collect")
        self.addCleanup(may_answer.set)
        runs = self.serve("once", lambda job: may_answer.wait() and job.data)
        for job in "first", "copied":
            self.caller.send("once", job, reply_to="collect", id=job)
        self.await_count(runs, 1)
        self.await_waiting("once", 1)
        self.caller.request("echo@server")

        # A job leaves `far` only when it has a slot. So the grant must pass the relay before the stall.
        self.pause(self.far)
        may_answer.set()
        self.await_count(outcomes, 1)
        self.client(self.server).request("echo@near")
        self.pause(self.usual)
        self.resume(self.far)
        self.await_waiting("once", 0)
        self.start_spare()
        self.await_count(outcomes, 2)
        self.resume(self.usual)
        self.await_dropped_originals(1)
        self.caller.send("once", "last", reply_to="collect", id="last")
        self.await_count(outcomes, 3)
        for envelopes in runs, outcomes:
            self.assertEqual(data_of(envelopes), ["first", "copied", "last"])

    def test_the_idempotent_examples_work_once_and_answer_each_run_alike(self):
        self.start_program(sys.executable, "-Bc", block_with(PAGE, "import sqlite3"))
        self.start_program("sh", "-c", "exec " + block_with(PAGE, "jetway serve upload"))
        services, answers = ("order", "upload"), collections.defaultdict(list)
        self.serve("collect", lambda answer: answers[answer.in_reply_to].append(answer.error or answer.data))
        for service in services:
            self.await_instances(service)

        sender = self.far.client()
        for service in services * 2:  # a rerun has the same source and id, too
            sender.send(service, "tea", reply_to="collect", id=service, timeout_ms=600_000)
        for service in services:
            self.await_count(answers[service], 2)
            self.assertEqual(answers[service][0], answers[service][1])
            self.assertNotEqual(self.caller.request(service, "tea").data, answers[service][0])
        with contextlib.closing(sqlite3.connect(self.world.folder / "shop.db")) as db:
            self.assertEqual(db.execute("SELECT item FROM orders").fetchall(), [("tea",)] * 2)
        self.assertEqual([file.read_text().strip() for file in self.world.folder.glob("uploads/*")], ["tea"] * 2)


class MayHaveRun(DetourMesh):
    def test_only_a_refusal_by_the_callers_router_says_not_run(self):
        with self.assertRaises(JetwayError) as raised:
            self.caller.request("missing")
        self.assertEqual((raised.exception.code, raised.exception.may_have_run), ("no-route", False))
        self.serve("nested", lambda call: self.caller.request("missing"))
        with self.assertRaises(JetwayError) as raised:
            self.caller.request("nested")
        self.assert_may_have_run(raised.exception, "no-route")

    def stall_on_the_way_to_an_ended_instance(self, policy):
        """Returns a request's future, a hairpin's outcomes, and the runs at a second instance, which has a route."""
        first, runs = self.client(self.server), []
        self.serve("pay", client=first)
        self.far.ask("policy", service="pay", policy=policy)
        outcomes = self.serve("collect", client=self.client(self.far))

        self.pause(self.usual)
        answer = self.begin(self.caller.request, "pay", "request")
        self.begin(self.caller.send, "pay", "hairpin", reply_to="collect", id=1)
        first.close()
        mesh = json.loads(self.file.read_text())
        mesh["machines"]["spare"]["terminals"].pop()  # no copy may reach `server`
        self.file = self.world.write("dead-end.json", json.dumps(mesh))
        self.client(self.start_spare()).serve("pay", runs.append)
        until(lambda: self.far.ask("explain", destination="pay")["boundTo"] == "spare", 30, "the failover")
        return answer, outcomes, runs

    def test_a_call_goes_to_a_second_instance_only_when_it_is_known_not_to_have_run(self):
        answer, outcomes, runs = self.stall_on_the_way_to_an_ended_instance("nearest")
        self.caller.request("pay", "new")
        self.assertEqual(data_of(runs), ["new"])
        self.resume(self.usual)
        answer.result()
        self.caller.flush(handled=True)
        self.assertEqual([outcome.error for outcome in outcomes], [None])
        self.assertCountEqual([(run.data, run.duplicate) for run in runs[1:]], [("request", False), ("hairpin", False)])

    def test_with_reruns_a_call_that_may_have_run_goes_there_with_the_mark(self):
        answer, outcomes, runs = self.stall_on_the_way_to_an_ended_instance("nearest reruns=1")
        answer.result()
        self.await_count(outcomes, 1)
        self.assertCountEqual([(run.data, run.duplicate) for run in runs], [("request", True), ("hairpin", True)])


class Crashes(DetourMesh):
    def setUp(self):
        super().setUp()
        self.gate = Gate(self.world)
        self.journal = self.world.write("journal", "")

    @contextlib.contextmanager
    def crashing_worker(self, service, calls=1):
        """After the block, the worker is killed as soon as it has begun so many calls. Their ids go to the journal."""
        count = len(self.call_ids()) + calls
        worker = self.start_program(BINARY, "serve", service, "--jobs", calls, "--exec",
                                    f'echo "$JETWAY_CALL_ID" >>journal; flock --shared {self.gate} true')
        self.await_instances(service)
        yield
        until(lambda: len(self.call_ids()) == count, 30, "the start of the calls")
        worker.kill()
        self.await_instances(service, 0)

    def call_ids(self):
        return self.journal.read_text().splitlines()

    @shows(LOST, *PLAIN_CALLS, "streamed call")
    def test_the_loss_of_each_kind_of_call_is_reported(self):
        collected = self.serve("collect")
        with self.crashing_worker("work", calls=5):
            self.caller.send("work", "message")
            self.caller.send("work@**", "event")
            self.caller.send("work", "hairpin", reply_to="collect")
            streamed = self.threads.submit(list, self.caller.stream("work", "streamed"))
            until(lambda: len(self.call_ids()) == 4, 30, "the start of the calls without a deadline")
            request = self.threads.submit(self.caller.request, "work", "request", timeout=3 * SLOW)
        runs = self.serve("work")
        self.assert_may_have_run(streamed.exception(), "link-lost")
        self.assert_may_have_run(request.exception(), "timeout", "link-lost")
        self.caller.send("work", "next", reply_to="collect")
        self.await_count(collected, 1)
        self.assertEqual((data_of(runs), data_of(collected)), (["next"], ["next"]))
        self.await_count(self.errors, 3)
        self.assertCountEqual([data_of(error.envelopes) for error in self.errors],
                              [["message"], ["event"], ["hairpin"]])
        for error in self.errors:
            self.assert_may_have_run(error, "link-lost")

    def lose_two_jobs(self, pool):
        """Returns a request's future, a hairpin's only outcome, and their runs at the next worker."""
        outcomes = self.serve("collect")
        with self.crashing_worker(pool, calls=2):
            request = self.threads.submit(self.caller.request, pool, "request")
            self.caller.send(pool, "hairpin", reply_to="collect", id="job")
        runs = self.serve(pool)
        concurrent.futures.wait([request])
        self.await_count(outcomes, 1)
        self.caller.send(pool, "next", reply_to="collect", id="next")
        self.await_count(outcomes, 2)
        self.assertEqual([outcome.in_reply_to for outcome in outcomes], ["job", "next"])
        return request, outcomes[0], runs[:-1]

    @shows(LOST, "pool job")
    def test_without_reruns_a_lost_job_has_one_error_and_no_second_run(self):
        request, outcome, runs = self.lose_two_jobs("once")
        for error in request.exception(), outcome.error:
            self.assert_may_have_run(error, "link-lost")
        self.assertEqual(runs, [])

    def test_a_rerun_has_the_mark_the_same_id_and_one_answer(self):
        request, outcome, runs = self.lose_two_jobs("again")
        self.assertEqual((request.result().data, outcome.data), ("request", "hairpin"))
        self.assertCountEqual([(run.call_id, run.duplicate) for run in runs], [(one, True) for one in self.call_ids()])

    def test_a_lost_or_retried_item_has_the_mark_and_the_same_id(self):
        def fail_once(call):
            if next(tries) == 0:
                raise JetwayError("failed", "no GPU")
            return call.data
        tries = itertools.count()
        with self.crashing_worker("once"):
            results = self.threads.submit(list, self.caller.map("once", ["item"], retries=1))
        runs = self.serve("once", fail_once)
        self.assertEqual(results.result(TIMEOUT), ["item"])
        self.assertEqual([(run.call_id, run.duplicate) for run in runs], [(*self.call_ids(), True)] * 2)

    @shows(LOST, "map item")
    def test_an_item_fails_at_its_fifth_loss(self):
        results = self.threads.submit(list, self.caller.map("once", ["item"]))
        for _ in range(5):
            with self.crashing_worker("once"):
                self.assertFalse(results.done())
        self.assert_may_have_run(results.exception(TIMEOUT), "link-lost")


class Queues(DetourMesh):
    @shows(ORDER, "pool job")
    def test_jobs_get_their_slots_in_order_and_overtake_a_slow_one(self):
        outcomes = self.serve("collect")
        for number in range(10):
            self.caller.send("once", number, reply_to="collect", id=number)
        self.await_waiting("once", 10)
        self.serve("once", lambda job: job.data or self.await_count(outcomes, 9), concurrency=2)
        self.await_count(outcomes, 10)
        self.assertEqual([outcome.in_reply_to for outcome in outcomes], [*range(1, 10), 0])

    @shows(ORDER, "map item")
    def test_results_come_in_order_although_the_first_item_ends_later(self):
        def work(item):
            if item.data == 0:
                self.await_count(finished, 2)
            finished.append(item.data)
            return item.data
        finished = []
        runs = self.serve("once", work, concurrency=2)
        self.assertEqual(list(self.caller.map("once", range(10))), list(range(10)))
        self.assertNotEqual(finished[0], 0)
        self.assertEqual(len({run.call_id for run in runs}), 10)

    @shows(LOST, "queued HTTP request")
    @shows(ORDER, "queued HTTP request")
    def test_http_requests_run_once_and_in_order_and_a_broken_one_is_reported(self):
        responses = {"/unanswered": b"", "/half": b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nha",
                     "/whole": b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ndone"}
        paths, clients, entrance = [], [], free_address()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                paths.append(self.path)
                self.wfile.write(responses.get(self.path, responses["/whole"]))
        web = self.world.stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        self.world.in_background(web.serve_forever, 0.05)
        self.addCleanup(web.shutdown)
        forward = self.world.process("forward", BINARY, "forward", entrance, "again", "--socket", self.far.socket)
        until(lambda: "listening" in forward.text())
        for path in responses:
            clients.append(http.client.HTTPConnection(entrance, timeout=TIMEOUT))
            self.addCleanup(clients[-1].close)
            clients[-1].request("GET", path)
            self.await_waiting("again", len(clients))
        done = run_jetway("register", "again", f"http://127.0.0.1:{web.server_port}", "--slots", 1,
                          socket=self.server.socket)
        self.assertEqual(done.returncode, 0, done.stderr)

        unanswered, half, whole = clients
        with unanswered.getresponse() as response:
            self.assertEqual(response.status // 100, 5)
        with self.assertRaises((ConnectionError, http.client.IncompleteRead)), half.getresponse() as response:
            response.read()
        self.assertEqual(whole.getresponse().read(), b"done")
        self.assertEqual([path for path in paths if path != "/health"], list(responses))


class Topics(DetourMesh):
    def setUp(self):
        super().setUp()
        self.publisher = self.client(self.server, on_error=self.errors.append)
        self.ordered, self.latest = (self.caller.subscribe("count/*", latest=latest) for latest in (False, True))
        self.publisher.publish("count/0", 0)
        for subscription in self.ordered, self.latest:
            read_until(subscription, 0)

    @shows(ORDER, "topic", "topic with `latest`")
    def test_a_stall_and_a_change_of_route_neither_repeat_nor_reorder(self):
        def publish_and_read(numbers, then=lambda: None):
            for number in numbers:
                self.publisher.publish(f"count/{number % 2}", number)
            self.publisher.flush()
            then()
            self.assertEqual(data_until(self.ordered, numbers[-1]), list(numbers))
            while set(newest.values()) != set(numbers[-2:]):
                message = self.latest.get(TIMEOUT)
                self.assertGreater(message.data, newest.get(message.topic, 0))
                newest[message.topic] = message.data
        newest = {}
        self.pause(self.usual)
        publish_and_read(range(1, 50), then=self.start_spare)
        publish_and_read(range(50, 100), then=lambda: self.resume(self.usual))
        until(lambda: self.caller.request("echo@usual"), 30, "the return of the relay")
        publish_and_read(range(100, 150))

    @shows(LOST, "topic", "topic with `latest`")
    def test_a_slow_subscriber_gets_the_final_message_and_the_number_of_missed_ones(self):
        count, watcher = 40, self.caller.subscribe("count/*")
        for number in range(1, count):
            self.publisher.publish("count/0", [number, bytes(1 << 20)])
            self.assertEqual(watcher.get(TIMEOUT).data[0], number)
        publish_all(self.publisher, "count/0", [[count]])
        for subscription in self.ordered, self.latest:
            messages = read_until(subscription, [count])
            self.assertLess(len(messages), count)
            self.assertEqual([message.data[0] for message in messages],
                             list(itertools.accumulate(1 + message.missed for message in messages)))

    @shows(LOST, "topic")
    def test_a_crash_of_the_source_loses_its_log_and_repeats_only_the_latest_value(self):
        self.usual.kill()
        publish_all(self.publisher, "count/1", ["lost", "restored"])
        self.server.kill()
        self.world.routers(self.file, ("server", "usual"))
        values = filter(lambda message: not message.gone, iter(lambda: self.latest.get(TIMEOUT), None))
        self.assertCountEqual(data_of(itertools.islice(values, 2)), [0, "restored"])
        self.publisher.publish("count/0", "next")
        message = self.ordered.get(TIMEOUT)
        self.assertEqual((message.data, message.missed), ("next", None))


if __name__ == "__main__":
    unittest.main()
