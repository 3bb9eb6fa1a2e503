"""Draws a screen as a PNG, with Pillow. It stands where a GPU would, but it uses the CPU.

With --live, it also publishes each picture as the topic `screen`.
"""

import io
import sys

from jetway import JetwayError
from jetway.blocking import Client, Envelope, Reply
from PIL import Image, ImageDraw, ImageFont

FONT = ImageFont.truetype("DejaVuSansMono.ttf", 16)
CELL_WIDTH, CELL_HEIGHT = 10, 20
COLOURS = {"black": "#1b1d23", "red": "#f0616d", "green": "#7bc96f", "brown": "#e5c07b", "blue": "#61afef",
           "magenta": "#c678dd", "cyan": "#56b6c2", "white": "#dcdfe4"}


def colour(name: str, default: str) -> str:
    """pyte gives a name, or six hexadecimal digits."""
    name = default if name == "default" else name.removeprefix("bright")
    return COLOURS.get(name, f"#{name}" if len(name) == 6 else COLOURS[default])


def show(png: bytes, frame: int) -> None:
    try:
        client.publish("screen", {"frame": frame, "png": png})
    except JetwayError as error:  # the recording goes on
        print(f"gpu-server: can't show frame {frame}: {error}", file=sys.stderr)


def render(envelope: Envelope) -> Reply:
    rows = envelope.data
    image = Image.new("RGB", (len(rows[0]) * CELL_WIDTH, len(rows) * CELL_HEIGHT), COLOURS["black"])
    draw = ImageDraw.Draw(image)
    for y, row in enumerate(rows):
        for x, (text, foreground, background, is_reverse) in enumerate(row):
            left, top = x * CELL_WIDTH, y * CELL_HEIGHT
            ink, paper = colour(foreground, "white"), colour(background, "black")
            if is_reverse:
                ink, paper = paper, ink
            if paper != COLOURS["black"]:
                draw.rectangle((left, top, left + CELL_WIDTH - 1, top + CELL_HEIGHT - 1), paper)
            if text.strip():
                draw.text((left, top), text, ink, FONT)
    png = io.BytesIO()
    image.save(png, "PNG", compress_level=1)
    if "--live" in sys.argv:
        show(png.getvalue(), int(envelope.headers["frame"]))
    return Reply(png.getvalue(), envelope.headers)


with Client() as client:
    client.serve("gpu-server", render)
    client.run()
