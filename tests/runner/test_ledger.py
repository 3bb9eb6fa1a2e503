"""Checks with made-up journals that the rehearsal's ledger notices what goes wrong."""

import unittest

from tests.system.rehearsal.layout import SLOTS
from tests.system.rehearsal.ledger import Ledger
from tests.system.rehearsal.predictions import KILL, POWER_LOSS, SILENCE, Fault

SILENT = ["it was lost silently"]


def run_at(machine, duplicate=False):
    return {"what": "run", "machine": machine, "duplicate": duplicate}


def arrival_at(machine):
    return {**run_at(machine), "what": "arrival"}


def report(code="link-lost", **more):
    return {"what": "report", "code": code, "error": code, **more}


class WithLedger(unittest.TestCase):
    def troubles(self, call, *lines, error="", at=100, fault=POWER_LOSS, machine="depot", seconds=30):
        ledger = Ledger([Fault(fault, {machine}, 100, 100, 100 + seconds, 101 + seconds)])
        lines = [{"what": "begin"}, *lines, {"what": "end", "error": error, "code": error}]
        ledger.add({"call": call, "at": at, **line} for line in lines)
        return [why for _, why in (*ledger.troubles(), *ledger.lost_commits([]))]


class Accounting(WithLedger):
    def test_a_fault_excuses_only_the_predicted_kind_machine_error_and_time(self):
        def troubles(call="job-app-1", worker="depot", error="link-lost", **how):
            return self.troubles(call, run_at(worker), error=error, **how)
        self.assertEqual(troubles(), [])
        self.assertEqual(troubles(fault=SILENCE), [])
        for change in ({"call": "training-app-1"}, {"worker": "store"}, {"machine": "hub"}, {"error": "timeout"},
                       {"at": 90}, {"at": 110}, {"fault": SILENCE, "seconds": 5}):
            with self.subTest(change):
                self.assertEqual(troubles(**change), [change.get("error", "link-lost")])

    def test_a_streamed_call_may_time_out_only_if_a_fault_has_met_its_request(self):
        self.assertEqual(self.troubles("stream-app-1", error="timeout", fault=SILENCE, at=101), [])
        self.assertEqual(self.troubles("stream-app-1", error="timeout", fault=SILENCE, at=110), ["timeout"])

    def test_an_event_may_skip_only_the_listener_that_is_gone(self):
        self.assertEqual(self.troubles("event-app-1", arrival_at("app"), machine="shop", at=110), [])
        self.assertEqual(self.troubles("event-app-1", machine="shop", at=110), ["it has not arrived at app"])
        self.assertEqual(self.troubles("event-app-1", arrival_at("app"), at=110), ["it has not arrived at shop"])

    def test_an_events_error_must_name_the_listener_that_is_gone(self):
        for error, troubles in ("it has missed shop", []), ("it has missed somebody", ["it has missed somebody"]):
            lines = arrival_at("app"), report("no-route", error=error)
            self.assertEqual(self.troubles("event-app-1", *lines, machine="shop", at=110), troubles)

    def test_a_topics_message_must_come_once_and_in_order(self):
        both = [arrival_at("app"), arrival_at("shop")]
        for lines, troubles in ((both, []), (both[:1], ["it has not arrived at shop"]),
                                ([*both, both[1]], ["it has arrived twice without a mark"]),
                                ([*both, {"what": "disorder"}], ["it has come after a later message"])):
            self.assertEqual(self.troubles("topic-app-1", *lines, at=110), troubles)

    def test_a_job_with_reruns_must_survive_its_workers_and_an_absent_receiver(self):
        for machine in ("rented", "shop"):
            self.assertEqual(self.troubles("batch-app-1", run_at("rented"), machine=machine, at=110), SILENT)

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


class Messages(WithLedger):
    def test_no_fault_excuses_a_silent_loss_while_the_sender_lives(self):
        for kind in ("message", "hairpin", "staged", "batch"):
            for fault, machine in ((KILL, "app"), (SILENCE, "app"), (KILL, "depot"), (POWER_LOSS, "depot"),
                                   (POWER_LOSS, "shop"), (POWER_LOSS, "hub")):
                with self.subTest(kind=kind, fault=fault, machine=machine):
                    self.assertEqual(self.troubles(f"{kind}-app-1", fault=fault, machine=machine), SILENT)

    def test_a_report_to_the_sender_accounts_for_it(self):
        for kind in ("message", "hairpin", "staged", "batch"):
            self.assertEqual(self.troubles(f"{kind}-app-1", report(), fault=KILL, machine="app"), [])
            self.assertEqual(self.troubles(f"{kind}-app-1", error="link-lost", fault=KILL, machine="app"), [])
        self.assertEqual(self.troubles("staged-app-1", report(at=120), at=92), [])
        self.assertEqual(self.troubles("hairpin-app-1", run_at("store"), report(), machine="shop", at=110), [])
        self.assertEqual(self.troubles("message-shop-1", report("no-route"), machine="shop", at=130), [])

    def test_a_report_needs_a_fault_that_predicts_it(self):
        for how in ({"machine": "hub"}, {"machine": "shop"}, {"at": 90}, {"fault": SILENCE, "seconds": 5}):
            with self.subTest(how):
                self.assertEqual(self.troubles("message-app-1", report(), **how), ["link-lost"])
        self.assertEqual(self.troubles("message-app-1", report("overloaded")), ["overloaded"])

    def test_a_hairpin_is_handled_only_by_its_receiver(self):
        run, error = run_at("depot"), {**report(), **arrival_at("shop")}
        self.assertEqual(self.troubles("message-app-1", run), [])
        self.assertEqual(self.troubles("hairpin-app-1", run, arrival_at("shop")), [])
        self.assertEqual(self.troubles("hairpin-app-1", run), SILENT)
        self.assertEqual(self.troubles("hairpin-app-1", error), SILENT)
        self.assertEqual(self.troubles("hairpin-app-1", error, report()), [])
        self.assertEqual(self.troubles("hairpin-app-1", arrival_at("shop")), ["no worker has run it"])

    def test_a_senders_death_excuses_only_what_it_has_sent_shortly_before(self):
        for at, troubles in ((30, SILENT), (50, []), (100, []), (101, SILENT)):
            self.assertEqual(self.troubles("message-shop-1", machine="shop", at=at), troubles)

    def test_a_repetition_needs_the_flag(self):
        run, again, answer = run_at("depot"), run_at("store", duplicate=True), arrival_at("shop")
        self.assertEqual(self.troubles("message-app-1", again, run), [])
        self.assertEqual(self.troubles("message-app-1", run, run), ["it has run twice without a mark"])
        self.assertEqual(self.troubles("hairpin-app-1", run, again, answer, answer), [])
        self.assertEqual(self.troubles("hairpin-app-1", run, answer, {**answer, "duplicate": True}), [])
        self.assertEqual(self.troubles("hairpin-app-1", run, answer, answer),
                         ["the answer of one run has arrived twice without a mark"])

    def test_an_error_that_says_not_run_must_be_true(self):
        self.assertEqual(self.troubles("message-app-1", report(may_have_run=False)), [])
        self.assertEqual(self.troubles("message-app-1", run_at("depot"), report(may_have_run=True)), [])
        self.assertEqual(self.troubles("message-app-1", run_at("depot"), report(may_have_run=False)),
                         ["it has run, but its error says that it has not"])

    def test_each_message_is_counted_once_by_its_fate(self):
        ledger = Ledger([Fault(POWER_LOSS, {"shop"}, 100, 100, 130, 131)], upgraded_at=50)
        for call, at, lines in (("message-app-1", 40, []), ("staged-app-2", 40, [run_at("store"), arrival_at("shop")]),
                                ("message-app-3", 60, [run_at("depot"), run_at("store", duplicate=True)]),
                                ("hairpin-app-4", 100, [run_at("store"), report()]),
                                ("message-shop-5", 99, []), ("message-app-6", 99, [])):
            ledger.add({"call": call, "at": at, **line} for line in ({"what": "begin"}, {"what": "end"}, *lines))
        head, *_, total = ledger.fate_table()
        self.assertEqual(dict(zip(head, total, strict=True)), {
            "kind": "all", "sent": 6, "after the upgrade": 4, "handled": 2, "reported": 1, "lost with a dead sender": 1,
            "lost before the upgrade": 1, "lost silently": 1, "repeated": 1})
        self.assertEqual([call.name for call, _ in ledger.troubles()], ["message-app-1", "message-app-6"])
        self.assertEqual(ledger.kinds_not_sent(), ["batch", "staged"])
        self.assertIn("hairpin", ledger.kinds_without_success())
        self.assertIn("message-app-3 at 60.00: handled; runs ['depot', 'store again'], answers [], errors []",
                      ledger.fate_lines())

    def test_a_message_is_no_trouble_while_its_report_may_still_come(self):
        ledger = Ledger([])
        ledger.add({"call": "message-app-1", "at": 100, "what": what} for what in ("begin", "end"))
        self.assertEqual([[why for _, why in ledger.troubles(now)] for now in (150, 170)], [[], SILENT])


class DurableMessages(unittest.TestCase):
    def ledger(self, *calls, machine="depot", fault=POWER_LOSS):
        """Each call is the time at which the shop has sent it, and the times at which the depot has run it."""
        ledger = Ledger([Fault(fault, {machine}, 100, 100, 130, 131)])
        for number, (sent_at, *times) in enumerate(calls):
            runs = [{**run_at("depot", duplicate=at != times[0]), "at": at, "call_id": "a"} for at in times]
            lines = [{"what": "begin"}, {"what": "end"}, *runs]
            ledger.add({"call": f"reading-shop-{number}", "at": sent_at, **line} for line in lines)
        return ledger

    def troubles(self, *calls, **how):
        ledger = self.ledger(*calls, **how)
        return [why for _, why in (*ledger.troubles(), *ledger.durable_troubles())]

    def test_a_confirmed_message_must_outlast_its_senders_power_loss(self):
        self.assertEqual(self.troubles((99,), machine="shop"), ["no worker has run it"])
        self.assertEqual(self.troubles((99, 140), machine="shop"), [])
        self.assertRegex(self.ledger((98, 99), (99, 140), (141, 142), machine="shop").durable_figure(), "^1 of 3 ")

    def test_only_a_receivers_power_loss_excuses_a_second_run(self):
        again = ["it has run again, although its receiver has not lost power"]
        self.assertEqual(self.troubles((98, 99, 140)), [])
        self.assertEqual(self.troubles((98, 99, 140), machine="shop"), again)
        self.assertEqual(self.troubles((98, 99, 140), fault=KILL), again)
        self.assertEqual(self.troubles((135, 136, 140)), again)

    def test_a_queue_must_keep_its_order(self):
        self.assertEqual(self.troubles((98, 141), (99, 140)), ["it has run after a later message"])


if __name__ == "__main__":
    unittest.main()
