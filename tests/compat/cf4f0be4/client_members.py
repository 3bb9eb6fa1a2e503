"""Has members of its own whose names later releases use. The library must neither call nor change them."""

import asyncio
import dataclasses
import pickle

import jetway
from jetway import blocking

NAMES = ("publish", "subscribe", "flush", "send_many")
called = []


def with_own_methods(base):
    return type("Own", (base,), {name: lambda *_, name=name: called.append(name) for name in NAMES})


class Refusal(jetway.JetwayError):
    def __init__(self):
        super().__init__("no-stock", "sold out")
        self.may_have_run = "perhaps"


@dataclasses.dataclass
class Numbered(jetway.Envelope):
    call_id: int = 0


def number(envelope):
    envelope.call_id = 7
    return pickle.loads(pickle.dumps(envelope)).call_id


def drain(envelope):
    for _ in envelope.parts:
        pass


def source():
    yield 1
    raise Refusal


def own_mark_after(results):
    try:
        list(results)
    except Refusal as error:
        return error.may_have_run


with with_own_methods(blocking.Client)() as client, blocking.Client() as caller:
    for name in NAMES:
        setattr(caller, name, None)
    client.serve("number", number)
    client.serve("drain", drain)
    assert caller.request("number").data == 7
    assert own_mark_after(caller.map("number", source())) == "perhaps"
    assert own_mark_after(caller.stream("drain", parts=source())) == "perhaps"


async def main():
    async with with_own_methods(jetway.Client)() as client:
        await client.serve("number", number)
        assert (await client.request("number")).data == 7


asyncio.run(main())
assert dataclasses.asdict(Numbered(call_id=3))["call_id"] == 3
assert not called, called
print("done")
