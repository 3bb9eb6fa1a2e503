"""hairpin_programs.py PROGRAM ARGUMENT...: the clients of the benchmark `hairpin`. They print lines of JSON.

They import no fixtures, which would add to their measured memory.
"""

import json
import subprocess
import sys
import time

from jetway.blocking import Client

WIDTH, HEIGHT, FRAME_RATE = 1280, 720, 25
FRAME_SIZE = WIDTH * HEIGHT
RAW_VIDEO = ["-f", "rawvideo", "-pix_fmt", "gray"]
STRIPES = 20  # one for each bit of the number
INVERTED = bytes(reversed(range(256)))


def draw(number: int) -> bytes:
    return b"".join((b"\0" if number >> bit & 1 else b"\xff") * (FRAME_SIZE // STRIPES) for bit in range(STRIPES))


def print_error(error: Exception) -> None:
    print(json.dumps({"error": str(error)}))


def camera(client: Client, reply_to: str, frames: str) -> None:
    print(json.dumps({"began": time.monotonic()}))
    for number in range(int(frames)):
        client.send("gpu-server", draw(number), reply_to=reply_to, id=number)
    print(json.dumps({"sent": time.monotonic()}))
    client.run()


def gpu_server(client: Client) -> None:
    client.serve("gpu-server", lambda frame: frame.data.translate(INVERTED))
    client.run()


def receive(client: Client, name: str, write=len) -> None:
    def handle(frame):
        if frame.error:
            print_error(frame.error)
        else:
            write(frame.data)
            print(json.dumps({"frame": time.monotonic()}))
    client.serve(name, handle)
    client.run()


def encoder(client: Client, video: str, frames_a_second: str) -> None:
    command = ["ffmpeg", "-v", "error", "-readrate", str(float(frames_a_second) / FRAME_RATE), *RAW_VIDEO,
               "-video_size", f"{WIDTH}x{HEIGHT}", "-framerate", str(FRAME_RATE), "-i", "-",
               "-c:v", "libx264", "-preset", "ultrafast", "-threads", "1", video]
    with subprocess.Popen(command, stdin=subprocess.PIPE) as ffmpeg:
        print(json.dumps({"ffmpeg": ffmpeg.pid}))
        receive(client, "encoder", ffmpeg.stdin.write)
    sys.exit(ffmpeg.returncode)


if __name__ == "__main__":
    program = {"camera": camera, "gpu-server": gpu_server, "receiver": receive, "encoder": encoder}[sys.argv[1]]
    with Client(on_error=print_error) as connection:
        program(connection, *sys.argv[2:])
