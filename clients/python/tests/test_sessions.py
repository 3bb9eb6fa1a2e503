"""The core across restarts of its router, and during a shutdown. The tables are those of test_protocol.py."""

import unittest

import msgpack
from jetway import session
from jetway.protocol import Note, Protocol
from test_protocol import Play, check_tables

TABLES = {
    "a request waits 6 s for the next router, and an untaken one waits until its timeout": """
        up                          ->
        request a adder             -> ENVELOPE to adder
        request b adder 10          -> ENVELOPE to adder
        ack 1                       ->
        lost                        ->
        after 5.9                   ->
        lost                        ->
        after 0.1                   -> a fails link-lost
        after 4                     -> b fails no-router
        """,
    "the wait for one restart doesn't end the next one": """
        up                          ->
        request a adder             -> ENVELOPE to adder
        ack 1                       ->
        lost                        ->
        after 4                     ->
        continues 1                 -> HELLO, connected as client-1@m, PROGRESS, WORK
        ack 0                       ->
        lost                        ->
        after 5.9                   ->
        continues 0                 -> HELLO, connected as client-1@m, PROGRESS, WORK
        answer a 1                  -> a is 1
        """,
    "one-way envelopes and answers wait 30 s, and are then reported": """
        serving adder               ->
        arrives adder 1             -> adder handles 1
        send a printer              -> ENVELOPE to printer, a is None
        ack 0                       ->
        lost                        ->
        finish adder 10             ->
        after 29.9                  ->
        after 0.1                   -> problem link-lost, problem link-lost
        """,
    "without an ACK, a message is reported after 30 s, and is not sent again": """
        up                          ->
        send a printer              -> ENVELOPE to printer, a is None
        lost                        ->
        after 30                    -> problem link-lost
        continues 0                 -> HELLO, connected as client-1@m, PROGRESS, WORK
        """,
    "what the operating system has refused is sent once": """
        up                          ->
        stall                       ->
        send a printer              -> ENVELOPE to printer
        unsent                      ->
        continues 0                 -> HELLO, connected as client-1@m, PROGRESS, WORK, ENVELOPE to printer, a is None
        """,
    "what is being written at the ACK is sent once more": """
        up                          ->
        stall                       ->
        send a printer              -> ENVELOPE to printer
        ack 0                       -> a is None
        unsent                      ->
        continues 0                 -> HELLO, connected as client-1@m, PROGRESS, WORK, ENVELOPE to printer
        """,
    "a send that has failed is not sent again": """
        up                          ->
        stall                       ->
        send a printer              -> ENVELOPE to printer
        lost                        -> a fails link-lost
        continues 0                 -> HELLO, connected as client-1@m, PROGRESS, WORK
        """,
    "an untaken request that is cancelled needs no CANCEL": """
        up                          ->
        request a adder             -> ENVELOPE to adder
        ack 0                       ->
        cancel a                    -> a is None
        lost                        ->
        continues 0                 -> HELLO, connected as client-1@m, PROGRESS, WORK
        """,
    "a RETURN that is cut short ends the connection": """
        up                          ->
        ack 0                       ->
        hand_back printer 2         -> hang up
        """,
    "a shutdown has no limit, but doesn't wait for ever for a silent router": """
        serving adder               ->
        arrives adder 1             -> adder handles 1
        shut_down inf               -> DETACH adder, PING
        after 3600                  ->
        finish adder 10             -> answer 10 to 1, GOODBYE
        after 30                    -> hang up
        """,
    "close shortens a shutdown, and doesn't prolong it": """
        serving adder               ->
        arrives adder 1             -> adder handles 1
        shut_down 100               -> DETACH adder, PING
        close 8                     ->
        close 50                    ->
        after 8                     -> give up 1, DISCARD, answer failed to 1
        after 0.5                   -> GOODBYE
        after 2                     -> hang up
        """,
    "a second signal also shortens the wait for the router's end": """
        up                          ->
        shut_down inf               -> GOODBYE
        hurry                       ->
        after 2                     -> hang up
        """,
}


class SessionPlay(Play):
    """It can restart its router, and keeps the frames and the log."""

    def __init__(self):
        super().__init__()
        self.log, self.bodies = [], []

    def written(self, kind, body):
        self.bodies.append((kind, body))
        return super().written(kind, body)

    def happened(self, event):
        if isinstance(event, Note) and event.kind.startswith(("stopping", "gave up")):
            self.log.append(event.text)
        return super().happened(event)

    def sent(self, wanted):
        return [body for kind, body in self.bodies if kind == wanted]

    def continues(self, received):
        self.connect()
        self.settle()
        self.greet(self.address, session=self.core.session.id, received=int(received))

    def ack(self, taken):
        self.frame("ACK", int(taken))

    def hand_back(self, destination, count="1"):
        entries = msgpack.packb("data") + msgpack.packb(1)
        self.frame("RETURN", {"destination": destination, "count": int(count), "entries": entries})

    def shut_down(self, timeout):
        self.core.shut_down(self.now, float(timeout))

    def lines(self, *texts):
        return [effect for text in texts for effect in self.line(text)]

    def send_bytes(self, size):
        self.calls["large"] = self.core.send("printer", bytes(int(size)), None, None, None, self.now, self.now + 60)


class Sessions(unittest.TestCase):
    def test_tables(self):
        check_tables(self, TABLES, SessionPlay)

    def test_each_client_has_a_session_of_its_own(self):
        self.assertNotEqual(Protocol().session.id, Protocol().session.id)

    def test_it_dials_every_100_ms_during_a_restart(self):
        play = SessionPlay()
        play.lines("up", "ack 0")
        self.assertEqual([play.core.lost("a test", play.now) for _ in range(20)], [0.1] * 20)

    def test_the_order_holds_if_the_next_connection_breaks_too(self):
        play = SessionPlay()
        play.lines("up", "send a second", "ack 0", "send b third", "hand_back first", "lost", "stall", "continues 0")
        effects = play.lines("lost", "continues 0")
        self.assertEqual(
            [effect for effect in effects if effect.startswith("ENVELOPE")],
            ["ENVELOPE to first", "ENVELOPE to second", "ENVELOPE to third"],
        )

    def test_a_pong_releases_what_was_kept(self):
        play = SessionPlay()
        effects = play.lines("up", *["send a printer"] * (session.PING_COUNT + 1))
        self.assertEqual(effects.count("PING"), 1)
        play.line("pong")
        self.assertEqual(len(play.core.session.beyond(0)[0]), 1)

    def test_it_keeps_at_most_32_mib_and_reports_the_rest(self):
        play = SessionPlay()
        play.lines("up", *[f"send_bytes {10 << 20}"] * 5)
        self.assertEqual(play.line("ack 0"), ["problem link-lost"])
        self.assertEqual(play.lines("lost", "continues 0").count("ENVELOPE to printer"), 3)

    def test_large_answers_make_handlers_wait_during_a_restart(self):
        play = SessionPlay()
        play.lines("serving adder", *(f"arrives adder {number}" for number in range(4)), "ack 0", "lost")
        for _ in range(2):
            play.core.finish(play.job("adder"), play.now, bytes(5 << 20))
            play.settle()
        self.assertEqual(play.jobs, [])
        play.line("continues 0")
        self.assertEqual([answer["inReplyTo"] for answer in play.sent("ENVELOPE")], [0, 1])
        self.assertEqual(len(play.jobs), 1)

    def test_work_lists_at_most_4096_jobs_and_no_timeout_of_a_streamed_call(self):
        play = SessionPlay()
        play.serving("slow")
        play.envelope(source="client-9@m", destination="slow", id=7, timeoutMs=9000, stream="client-call-1@m")
        play.lines(*["arrives slow 1"] * 5000, "after 2", "lost", "continues 0")
        (work,) = play.sent("WORK")
        self.assertEqual(work["services"], [{"name": "slow", "count": 5001, "oldestMs": 2000}])
        self.assertEqual(len(work["jobs"]), 4096)
        self.assertEqual(work["jobs"][0], {"service": "slow", "source": "client-9@m", "id": 7, "ageMs": 2000})


class ShutdownLog(unittest.TestCase):
    def test_it_says_what_it_waits_for_and_what_it_gives_up(self):
        play = SessionPlay()
        play.lines("serving render", "arrives render 7", "after 12", "arrives render 8", "shut_down inf", "after 31")
        play.lines("hurry", "after 60")
        self.assertEqual(
            play.log,
            [
                "stopping: waiting for 2 jobs of `render`, the oldest for 12 s. A second signal gives them up",
                "stopping: waiting for 2 jobs of `render`, the oldest for 42 s. A second signal gives them up",
                "gave up a job of `render` from client-9@m (id 7) after 43 s",
                "gave up a job of `render` from client-9@m (id 8) after 31 s",
            ],
        )

    def test_it_says_nothing_without_jobs(self):
        play = SessionPlay()
        play.lines("serving render", "shut_down inf", "pong", "lost", "after 60")
        self.assertEqual(play.log, [])

    def test_close_names_100_jobs_and_counts_the_rest(self):
        play = SessionPlay()
        play.lines("serving render", *["arrives render 1"] * 130, "close 8", "after 8")
        self.assertEqual(play.log[100:], ["gave up 30 more jobs"])


if __name__ == "__main__":
    unittest.main()
