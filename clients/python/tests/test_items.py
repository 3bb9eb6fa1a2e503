"""The large parts of a map's items arrive whole, however frames and reads cut them."""

import random
import unittest
from unittest import mock

import msgpack
from jetway import items
from jetway.messages import DATA, VALUE, JetwayError, frame


def cut(data, dice):
    while data:
        size = dice.randint(1, dice.choice((10, 400)))
        yield data[:size]
        data = data[size:]


class Encoding(unittest.TestCase):
    @mock.patch.object(items, "ITEM_SIZE_MAX", 100)
    def test_only_a_value_that_msgpack_refuses_for_its_size_is_too_large(self) -> None:
        encoder, circle = items.Encoder(copies=False), [b"small"]
        circle.append(circle)
        self.assertRaises(TypeError, encoder.encode, circle)
        with mock.patch.object(encoder, "_pack", side_effect=ValueError), self.assertRaises(JetwayError) as caught:
            encoder.encode({"parts": [bytes(101)]})
        self.assertEqual(caught.exception.code, "too-large")


class Reading(unittest.IsolatedAsyncioTestCase):
    @mock.patch.object(items, "DIRECT_SIZE_MIN", 50)
    async def test_parts_are_read_into_their_final_place(self):
        for seed in range(50):
            dice, channel, buffers = random.Random(seed), items.ItemChannel({}, "link-lost"), []
            parts = [dice.randbytes(size) for size in (1500, 3, 700)]
            inner = frame(VALUE, msgpack.packb({"items": [[items.BYTES, len(part)] for part in parts]}))
            inner += b"".join(frame(DATA, piece) for piece in cut(b"".join(parts), dice))
            for piece in cut(b"".join(frame(DATA, piece) for piece in cut(2 * inner, dice)), dice):
                rest = piece
                while rest:
                    buffers.append(buffer := channel.get_buffer(-1))
                    size = min(len(buffer), len(rest))
                    buffer[:size], rest = rest[:size], rest[size:]
                    channel.buffer_updated(size)
            channel.close()
            for _ in range(2):
                got = [part for _, part in (await channel.receive())["items"]]
                self.assertEqual(got, parts, seed)
                self.assertTrue(any(buffer.obj is got[0].obj for buffer in buffers), seed)

    def test_bfloat16_gets_its_type_if_ml_dtypes_is_installed(self):
        numpy, ml_dtypes = mock.Mock(), mock.Mock()
        cases = ("<V2", ml_dtypes, ml_dtypes.bfloat16), ("<V2", None, "<V2"), ("|V2", ml_dtypes, "|V2")
        for sent, module, read in cases:
            array = msgpack.ExtType(items.ARRAY_TYPE, msgpack.packb([sent, [1], 1]))
            with mock.patch.dict("sys.modules", numpy=numpy, ml_dtypes=module):
                items.decode([items.PACKED, msgpack.packb(array), b"ab"])
            numpy.frombuffer.assert_called_with(b"ab", read)
