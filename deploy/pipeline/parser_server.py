"""Turns terminal output into screens, with pyte. The renderer's answers go to the encoder: the hairpin."""

import uuid
from collections.abc import Iterator

import pyte
from jetway.blocking import Client, Envelope


def parse(envelope: Envelope) -> Iterator[int]:
    screen = pyte.Screen(*envelope.data)
    parser = pyte.ByteStream(screen)
    recording, frames = uuid.uuid4().hex, 0
    for output in envelope.parts:
        parser.feed(output)
        rows = [[screen.buffer[y][x] for x in range(screen.columns)] for y in range(screen.lines)]
        cells = [[(cell.data, cell.fg, cell.bg, cell.reverse) for cell in row] for row in rows]
        client.send("gpu-server", cells, reply_to="encoder-server",
                    headers={"recording": recording, "frame": str(frames)})
        yield frames
        frames += 1
    client.flush(handled=True)  # the encoder has every frame, or this raises the error of one that it lacks
    client.request("encoder-server", "end", headers={"recording": recording})


with Client(timeout=60) as client:
    client.serve("parser-server", parse)
    client.run()
