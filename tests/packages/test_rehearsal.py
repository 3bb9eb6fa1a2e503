"""Runs each operation of the rehearsal once, and checks that its ledger notices what goes wrong."""

import contextlib
import unittest

from tests.rehearsal.layout import SLOTS
from tests.rehearsal.ledger import Ledger
from tests.rehearsal.predictions import KILL, POWER_LOSS, SILENCE, Fault
from tests.rehearsal.rehearsal import rehearse


class Rehearsal(unittest.TestCase):
    def test_each_operation_once(self):
        with contextlib.ExitStack() as stack:
            self.assertEqual(rehearse(stack, seconds=0, seed=2), [])


def run_at(machine, duplicate=False):
    return {"what": "run", "machine": machine, "duplicate": duplicate}


def arrival_at(machine):
    return {**run_at(machine), "what": "arrival"}


class Accounting(unittest.TestCase):
    def troubles(self, call, *lines, error="", at=100, fault=POWER_LOSS, machine="depot", seconds=30):
        ledger = Ledger([Fault(fault, {machine}, 100, 100, 100 + seconds, 101 + seconds)])
        lines = [{"what": "begin"}, *lines, {"what": "end", "error": error, "code": error}]
        ledger.add({"call": call, "at": at, **line} for line in lines)
        return [why for _, why in (*ledger.troubles(), *ledger.lost_commits([]))]

    def test_a_fault_excuses_only_the_predicted_kind_machine_error_and_time(self):
        def troubles(call="job-app-1", worker="depot", error="link-lost", **how):
            return self.troubles(call, run_at(worker), error=error, **how)
        self.assertEqual(troubles(), [])
        self.assertEqual(troubles(fault=SILENCE), [])
        for change in ({"call": "training-app-1"}, {"worker": "store"}, {"machine": "hub"}, {"error": "timeout"},
                       {"at": 90}, {"at": 110}, {"fault": SILENCE, "seconds": 5}):
            with self.subTest(change):
                self.assertEqual(troubles(**change), [change.get("error", "link-lost")])

    def test_an_event_may_skip_only_the_listener_that_is_gone(self):
        self.assertEqual(self.troubles("event-app-1", arrival_at("app"), machine="shop", at=110), [])
        self.assertEqual(self.troubles("event-app-1", machine="shop", at=110), ["it has not arrived at app"])
        self.assertEqual(self.troubles("event-app-1", arrival_at("app"), at=110), ["it has not arrived at shop"])

    def test_a_topics_message_must_come_once_and_in_order(self):
        both = [arrival_at("app"), arrival_at("shop")]
        for lines, troubles in ((both, []), (both[:1], ["it has not arrived at shop"]),
                                ([*both, both[1]], ["it has arrived twice without a mark"]),
                                ([*both, {"what": "disorder"}], ["it has come after a later message"])):
            self.assertEqual(self.troubles("topic-app-1", *lines, at=110), troubles)

    def test_only_the_loss_of_its_backlog_excuses_a_slow_hairpin(self):
        self.assertEqual(self.troubles("staged-app-1", at=92), [])
        self.assertEqual(self.troubles("staged-app-1", at=80), ["it has not arrived at shop"])
        self.assertEqual(self.troubles("staged-app-1", at=92, machine="hub"), ["it has not arrived at shop"])

    def test_a_job_with_reruns_must_survive_its_workers_and_an_absent_receiver(self):
        for machine in ("rented", "shop"):
            self.assertEqual(self.troubles("batch-app-1", run_at("rented"), machine=machine, at=110),
                             ["it has not arrived at shop"])

    def test_no_fault_excuses_a_wrong_result(self):
        run = run_at("depot")
        self.assertEqual(self.troubles("job-app-1", run, run_at("store", duplicate=True)), [])
        self.assertEqual(self.troubles("job-app-1", run, run, fault=KILL), ["it has run twice without a mark"])
        self.assertEqual(self.troubles("job-app-1"), ["no worker has run it"])
        self.assertEqual(self.troubles("batch-app-1", run, *[arrival_at("shop")] * 2), ["it has two outcomes"])
        self.assertEqual(self.troubles("forbidden-second-1", run), ["a worker has run it"])
        self.assertEqual(self.troubles("sql-app-1", run), ["its commit has left 0 rows"])

    def test_no_fault_excuses_a_repeated_request_or_an_overfull_server(self) -> None:
        run = {**run_at("rented"), "busy": SLOTS}
        for runs, troubles in (([run], []), ([run, run], ["it has run twice without a mark"]),
                               ([{**run, "busy": SLOTS + 1}], ["its server had no free slot"]),
                               ([{**run, "loading": True}], ["its server was still loading"])):
            self.assertEqual(self.troubles("completion-app-1", *runs, error="reset", machine="rented"), troubles)

    def test_only_a_lost_server_excuses_a_gateway_timeout(self) -> None:
        for machine, at, troubles in (("rented", 100, []), ("rented", 110, ["504"]), ("hub", 100, ["504"])):
            self.assertEqual(self.troubles("completion-app-1", run_at("rented"), error="504", machine=machine, at=at),
                             troubles)

    def test_a_map_must_survive_its_workers(self) -> None:
        self.assertEqual(self.troubles("map-app-1", run_at("rented"), error="link-lost", machine="rented"),
                         ["link-lost"])

    def test_a_busy_broken_worker_buffered_answers_and_unused_slots_are_wrong(self) -> None:
        ledger = Ledger([])
        ledger.add({"call": "map-app-1", **run_at("rented"), "broken": number % 3 == 0} for number in range(90))
        ledger.add([{"call": "completion-app-1", "what": "buffered"}])
        self.assertEqual([is_right for _, is_right in ledger.farm_figures()], [False] * 3)


if __name__ == "__main__":
    unittest.main()
