"""The outbox of format 1 opens whole. Run this file with `--record FOLDER` to store the one of a new format."""

import gzip
import json
import logging
import pathlib
import sqlite3
import sys
import threading
import zlib

import msgpack

from tests.fixtures.harness import Router, TestCase, World, run_jetway, until

from jetway.blocking import Client, JetwayError  # isort: skip

FILES = "edge.outbox", "edge.outbox-wal"


def start(world):
    file = world.write("one.yml", f"machines: {{edge: {{state: {world.folder}}}}}\n")
    return Router(world, file, "edge").ready()


def record(folder):
    """The router is killed while the handler of `slow` runs, and the last commits are only in the log."""
    router, has_begun, goes_on = start(world := World(joined=False)), threading.Event(), threading.Semaphore(0)

    def refuse(_):
        goes_on.acquire()
        raise JetwayError("no-such-shop", "who?")
    client = Client(str(router.socket))
    client.serve("picky", refuse)
    client.serve("slow", lambda _: has_begun.set() or threading.Event().wait())
    run_jetway("send", "picky", "orphan", "--no-wait", socket=router.socket)
    client.send("picky", "dead", durable=True)
    goes_on.release(2)
    until(lambda: (state := router.ask("outbox"))["dead"] == state["orphans"] == 1)
    client.send("slow", "running", durable=True)
    has_begun.wait()
    client.send("late", "expired", durable=True, expires=60)
    client.send("double", 21, reply_to="store", id="a", durable=True)
    client.send_many("store", [b"\xff", "\u00e9", {"n": 1}], headers={"unit": "C"}, durable=True)
    router.kill()
    folder.mkdir()
    for name in FILES:
        (folder / f"{name}.gz").write_bytes(gzip.compress((world.folder / name).read_bytes(), mtime=0))


class Format1(TestCase):
    in_joined_mode = False

    def setUp(self):
        logging.disable()
        self.addCleanup(logging.disable, logging.NOTSET)
        super().setUp()
        for name in FILES:
            packed = pathlib.Path(__file__).with_name("outbox-1") / f"{name}.gz"
            (self.world.folder / name).write_bytes(gzip.decompress(packed.read_bytes()))

    def test_each_kind_of_message_is_there(self):
        router, got = start(self.world), {"store": [], "slow": []}
        client = Client(str(router.socket))
        self.addCleanup(client.close, 0)
        for name, messages in got.items():
            client.serve(name, messages.append)
        until(lambda: len(got["store"]) == 3 and got["slow"], 30)
        client.serve("double", lambda message: message.data * 2)
        until(lambda: len(got["store"]) == 4)
        self.assertEqual([(one.data, one.headers) for one in got["store"][:3]],
                         [(data, {"unit": "C"}) for data in (b"\xff", "\u00e9", {"n": 1})])
        self.assertEqual((got["store"][3].data, got["store"][3].in_reply_to), (42, "a"))
        self.assertEqual([(one.data, one.duplicate) for one in got["slow"]], [("running", True)])
        lines = run_jetway("outbox", "list", "--dead", "--json", socket=router.socket).stdout.splitlines()
        letters = {one["data"]: one["error"]["code"] for one in map(json.loads, lines)}
        letters.setdefault("orphan", "no-such-shop")  # it stays only for a week
        self.assertEqual(letters, {"dead": "no-such-shop", "orphan": "no-such-shop", "expired": "expired"})
        self.assertEqual(router.ask("outbox")["damage"], "")

    def test_a_later_format_is_left_alone(self):
        def rows():
            with sqlite3.connect(self.world.folder / FILES[0]) as database:
                found = database.execute("SELECT * FROM rows").fetchall()
            database.close()
            return found
        meta = bytes(8) + msgpack.packb([2, "unknown"])
        with sqlite3.connect(self.world.folder / FILES[0]) as database:
            database.execute("UPDATE rows SET value = ? WHERE key = 0", [zlib.crc32(meta).to_bytes(4, "big") + meta])
        database.close()
        before, router = rows(), start(self.world)
        done = run_jetway("send", "store", "row", "--durable", socket=router.socket)
        self.assertIn("a later release has written the outbox", done.stderr)
        self.assertIsNone(router.end())
        self.assertEqual(rows(), before)


if __name__ == "__main__":
    record(pathlib.Path(sys.argv[2]))
