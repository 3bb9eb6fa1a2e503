"""The service `store`: keeps each reading once in readings.db, also if its message is repeated."""

import sqlite3

from jetway import Envelope, JetwayError
from jetway.blocking import Client

db = sqlite3.connect("readings.db", check_same_thread=False)
db.execute("CREATE TABLE IF NOT EXISTS readings (call_id TEXT PRIMARY KEY, source TEXT, celsius REAL)")


def store(message: Envelope) -> None:
    if not isinstance(message.data, int | float):
        raise JetwayError("not-a-number", "a reading must be a number")  # a dead letter at once
    with db:
        db.execute("INSERT OR IGNORE INTO readings VALUES (?, ?, ?)", (message.call_id, message.source, message.data))


with Client() as client:
    client.serve("store", store)
    client.run()
