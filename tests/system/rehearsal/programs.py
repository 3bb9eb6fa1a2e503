"""The programs that run on the rehearsal's machines: programs.py ROLE SEED JOB_SECONDS_MAX.

Each writes what it does to a journal, as lines of JSON, which ledger.py reads. A call is named KIND-MACHINE-NUMBER.
"""

import contextlib
import hashlib
import http.server
import itertools
import os
import random
import re
import signal
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator

from jetway.blocking import Client, JetwayError

from tests.system.rehearsal import maps, models
from tests.system.rehearsal.journal import MACHINE, expect, note

SINK = "sink@shop" if MACHINE == "app" else "sink@app"
FAR_ARCHIVE = "archive@depot" if MACHINE == "app" else "archive@store"
TIMEOUT = 40
FARM_TIMEOUT = 280  # outlasts several faults in a row
FLUSH_TIMEOUT = 120
PART = bytes(range(256)) * 256
BURST, BURST_PAUSE, STAGE_SECONDS = 50, 15, 0.1  # of slow hairpins


def note_run(envelope, call, **more):
    note("run", call, machine=MACHINE, duplicate=bool(envelope.duplicate), **more)


def code_of(error: Exception) -> str:
    """The error in the words of README.md."""
    if isinstance(error, (JetwayError, urllib.error.HTTPError)):
        return str(error.code)
    patterns = {"reset": "reset by peer|closed (the )?connection|Broken pipe", "refusal": "Connection refused",
                "failed lookup": "name resolution|Name or service not known", "timeout": "timed out|timeout expired"}
    return next((code for code, pattern in patterns.items() if re.search(pattern, str(error))), "other")


def fields_of(error: Exception) -> dict[str, object]:
    return {"code": code_of(error), "error": f"{type(error).__name__}: {error}".strip(),
            "may_have_run": not isinstance(error, JetwayError) or error.may_have_run}


def note_report(error: JetwayError) -> None:
    """A hairpin has its name as its id, and a message as its data."""
    calls = [envelope.id or envelope.data for envelope in error.envelopes]
    for call in calls or [None]:
        note("report", call or "", **fields_of(error))


@contextlib.contextmanager
def noting_end(call: str) -> Iterator[None]:
    try:
        yield
        note("end", call)
    except Exception as error:  # noqa: BLE001
        note("end", call, **fields_of(error))


def worker():
    def double(envelope):
        note_run(envelope, envelope.data)
        return 2 * envelope.data

    def render(envelope):
        call, seconds = envelope.data
        note_run(envelope, call)
        time.sleep(seconds)
        return call

    def stage(envelope):
        call, _padding = envelope.data
        note_run(envelope, call)
        time.sleep(STAGE_SECONDS)
        return 2 * call

    def archive(envelope):
        note_run(envelope, envelope.data, call_id=envelope.call_id)

    def digest(envelope):
        note_run(envelope, envelope.data)
        for part in envelope.parts:
            yield hashlib.sha256(part).hexdigest()

    with Client() as client:
        for name in ("open", "vault", "licence"):
            client.serve(name, double)
        client.serve("render", render, concurrency=3)
        client.serve("stage", stage)
        client.serve("archive", archive)
        client.serve("digest", digest, concurrency=8)
        client.run()


def trainer() -> None:
    def train(envelope):
        call, seconds = envelope.data
        note_run(envelope, call)
        if call == "doomed" and envelope.attempt == 1:  # it lasts until this worker is killed
            with open("/run/doomed", "w") as file:
                file.write(os.environ["UNIT"])
            seconds = FARM_TIMEOUT
        time.sleep(seconds)
        return 2 * call

    with Client() as client:
        client.serve("train", train, concurrency=8)
        client.run()


def doomed() -> None:
    with Client() as client:
        expect(client.request("train", ["doomed", 0], timeout=FARM_TIMEOUT / 2).data, 2 * "doomed")


def web_servers():
    class Page(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self):  # noqa: N802
            note("run", self.path.rpartition("/")[2], machine=MACHINE, duplicate=False)
            body = f"{self.server.server_port} {self.path}".encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    for port in (8080, 8081):
        threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", port), Page).serve_forever).start()


class Caller:
    """Each kind of call has a method, which raises an exception unless the right answer comes."""

    def __init__(self):
        self.draw, self.seconds_max = random.Random(sys.argv[2] + MACHINE), float(sys.argv[3])
        self.ended, self._staged = threading.Event(), itertools.count(1)
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: self.ended.set())
        self.client = Client(timeout=TIMEOUT, on_error=note_report)

    def keep_calling(self, **pauses):
        """Makes calls of each kind, with about that pause in seconds between them, until SIGTERM.

        Calls of `short_KIND` end at once, so that new ones begin during each fault."""
        numbers = itertools.count(int(time.monotonic() * 1000))  # a successor continues above them

        def loop(name, pause):
            kind, length = name.removeprefix("short_"), [0] if name.startswith("short_") else []
            while not self.ended.wait(self.draw.uniform(0, 2 * pause)):
                call = f"{kind}-{MACHINE}-{next(numbers)}"
                note("begin", call)
                with noting_end(call):
                    getattr(self, kind)(call, *length)
        threads = [threading.Thread(target=loop, args=(kind.rstrip("_"), pause)) for kind, pause in pauses.items()]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def keep_sending(self, **pauses: float) -> None:
        """The same for messages and hairpins. The program then lives on until it has been told of each one."""
        self.keep_calling(**pauses)
        with contextlib.suppress(JetwayError):  # on_error has noted it, or the ledger misses the message
            self.client.flush(FLUSH_TIMEOUT, handled=True)
        self.client.close()

    def request(self, call):
        expect(self.client.request("open", call).data, 2 * call)

    def protected(self, call):
        expect(self.client.request("vault", call).data, 2 * call)

    def forbidden(self, call):
        try:
            self.client.request("vault", call)
        except JetwayError as error:
            if error.code == "forbidden":
                return
            raise
        raise AssertionError("wrong answer: a forbidden call was served")

    def job(self, call, length=1):
        job = [call, self.draw.uniform(0, length * self.seconds_max)]
        expect(self.client.request("render", job, timeout=TIMEOUT + 3 * self.seconds_max).data, call)

    def message(self, call: str) -> None:
        self.client.send("open", call)

    def hairpin(self, call):
        self.client.send("open", call, reply_to=SINK, id=call)

    def staged(self, call: str) -> None:
        """These hairpins come in bursts, so they wait in the backlog of a slow stage."""
        self.client.send("stage", [call, PART[:20_000]], reply_to=SINK, id=call)
        if next(self._staged) % BURST == 0:
            self.ended.wait(BURST_PAUSE)

    def reading(self, call: str) -> None:
        self.client.send(FAR_ARCHIVE, call, durable=True)

    def record(self, call: str) -> None:
        self.client.send("archive", call, durable=True)

    def topic(self, call: str) -> None:
        self.client.publish(f"readings/{MACHINE}", call)

    def training(self, call: str) -> None:
        job = [call, self.draw.uniform(0, self.seconds_max)]
        expect(self.client.request("train", job, timeout=FARM_TIMEOUT).data, 2 * call)

    def batch(self, call: str) -> None:
        self.client.send("train", [call, self.draw.uniform(0, 2)], reply_to=SINK, id=call)

    def map(self, call: str) -> None:
        maps.prepare(call, self.draw)
        maps.finish(call, FARM_TIMEOUT)

    def completion(self, call: str) -> None:
        models.complete(call, self.draw.randint(2, 16), FARM_TIMEOUT)

    def event(self, call):
        self.client.send("news@**", call)

    def stream(self, call, length=1):
        def parts():
            for number in range(count):
                yield PART[number:]
                time.sleep(0.2)
        count = self.draw.randrange(1, 2 + int(length * self.seconds_max))
        expect(list(self.client.stream("digest", call, parts=parts())),
               [hashlib.sha256(PART[number:]).hexdigest() for number in range(count)])

    def http(self, call):
        path, port = self.draw.choice([(f"/{call}", 8080), (f"/api/{call}", 8081)])
        with urllib.request.urlopen(f"http://web{path}", timeout=TIMEOUT) as response:
            expect(response.read().decode(), f"{port} {path}")

    def sql(self, call, length=1):
        import psycopg2
        with contextlib.closing(psycopg2.connect(host="db", user="app", password="secret", dbname="postgres",
                                                 sslmode="disable", connect_timeout=TIMEOUT)) as session:
            with session.cursor() as cursor:
                cursor.execute("show rehearsal.machine")
                note("run", call, machine=cursor.fetchone()[0], duplicate=False)
                cursor.execute("insert into calls values (%s)", [call])
                time.sleep(self.draw.uniform(0, length * self.seconds_max / 3))  # in an open transaction
                cursor.execute("select name, repeat('x', 300000) from calls where name = %s", [call])
                expect(cursor.fetchall(), [(call, "x" * 300_000)])
            session.commit()


def mapper() -> None:
    caller = Caller()
    for call in maps.interrupted():
        with noting_end(call):
            maps.finish(call, FARM_TIMEOUT)
    caller.keep_calling(map=12)


def listener():
    def sink(envelope):
        if envelope.error and envelope.in_reply_to:
            note("arrival", envelope.in_reply_to, machine=MACHINE, duplicate=bool(envelope.duplicate),
                 **fields_of(envelope.error))
        elif envelope.error:
            note("refusal", "", error=str(envelope.error))
        else:
            call = envelope.data[:len(envelope.data) // 2]
            note("arrival", call, machine=MACHINE, duplicate=bool(envelope.duplicate))

    def news(envelope):
        note("arrival", envelope.data, machine=MACHINE, duplicate=bool(envelope.duplicate))

    with Client() as client:
        client.serve("sink", sink)
        client.serve("news", news)
        client.run()


def viewer() -> None:
    def read(subscription, is_latest: bool) -> None:
        numbers = {}  # the last one of each source
        for message in subscription:
            if message.gone:
                continue
            number = int(message.data.rpartition("-")[2])
            if number < numbers.get(message.source, 0):
                note("disorder", message.data)
            numbers[message.source] = number
            if not is_latest:
                note("arrival", message.data, machine=MACHINE, duplicate=False)
                time.sleep(0.05)

    with Client() as client:
        for is_latest in (False, True):
            subscription = client.subscribe("readings/*", latest=is_latest)
            threading.Thread(target=read, args=(subscription, is_latest), daemon=True).start()
        client.run()


def publisher() -> None:
    caller = Caller()
    caller.keep_calling(topic=0.3)
    caller.client.close()


ROLES = {
    "worker": worker,
    "trainer": trainer,
    "doomed": doomed,
    "web": web_servers,
    "listener": listener,
    "messages": lambda: Caller().keep_sending(request=0.2, protected=0.2, message=0.2, hairpin=0.5, event=0.5, job=1,
                                              job_=1, short_job=1),
    "connections": lambda: Caller().keep_calling(stream=1, http=0.3, sql=1, short_stream=1, short_sql=1),
    "farm": lambda: Caller().keep_sending(training=1, batch=2),
    "maps": mapper,
    "stages": lambda: Caller().keep_sending(staged=0.005),
    "durable": lambda: Caller().keep_calling(reading=0.1, record=0.2),
    "publisher": publisher,
    "viewer": viewer,
    "completions": lambda: Caller().keep_calling(completion=1, completion_=1, completion__=4, completion___=8),
    "outsider": lambda: Caller().keep_calling(forbidden=2),
}

if __name__ == "__main__":
    ROLES[sys.argv[1]]()
