"""Uses each method of the Python client. It ends with an exception if one has changed."""

import os
import pathlib
import sys

import jetway
from jetway import Client, Envelope, JetwayError

PATH = os.environ["JETWAY_SOCKET"]


def code_of(function, *arguments, **named):
    try:
        function(*arguments, **named)
    except JetwayError as error:
        return error.code
    return None


class Shouter(Client):
    def request(self, destination, text):
        return super().request(destination, text.upper()).data


with Client(PATH, ["sink"], timeout=30) as sink, Client(PATH, timeout=30) as sender:
    assert isinstance(sink, Client) and (sink.held, sink.malformed, sink.max_frame) == (set(), 0, 16 << 20)
    sender.send("sink", b"bytes", None, 7, {"user": "ada"})
    got = sink.receive()
    assert isinstance(got, Envelope)
    assert (got.source, got.reply_to, got.id, got.headers, got.data) == (
        sender.address,
        None,
        7,
        {"user": "ada"},
        b"bytes",
    )
    sink.reply(got, source="sink@a", error={"code": "no-stock", "message": "sold out"})
    got = sender.receive()
    assert (got.source, got.in_reply_to, got.error["code"], got.headers) == ("sink@a", 7, "no-stock", None)

    assert code_of(sender.request, "sink", "late", 0.01) == "timeout"
    sink.reply(sink.receive(), "too late")
    assert sink.ping() > 0 and sender.ping() > 0
    assert code_of(sender.receive, 0) == "timeout"

    sink.attach({"name": "second", "weight": 2})
    sender.send("second", 2)
    assert sink.receive().data == 2
    sink.detach("second")
    assert code_of(sender.request, "second") in ("no-route", "no-instance")
    assert code_of(sink.attach, "router") == "forbidden"
    assert code_of(sender.send, "sink", bytes(16 << 20)) == "too-large"
assert code_of(sender.ping) == "closed"

with Shouter(PATH) as shouter:
    assert shouter.request("echo", "hi") == "HI"

over_tcp = (sys.argv[1], int(sys.argv[2]))
assert code_of(Client, over_tcp, token="wrong") == "forbidden"
pinged = Client(PATH)
pinged.ping()
for client in (pinged, Client(pathlib.Path(PATH)), Client(where=PATH), Client(over_tcp, token="0123456789abcdef")):
    assert client.request("echo", 1).data == 1
    client.close()

assert jetway.frame(jetway.PING, b"\xc0", pin=b"a") == jetway.HEADER.pack(6, 5, 0, 0, 1) + b"a\xc0"
print("done")
