"""Both ends of `jetway map`. As a program, this is the command of `serve --files`, and reverses its input."""

import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import time

from tests.system.rehearsal.journal import MACHINE, expect, note

FOLDERS = pathlib.Path("/var/lib/maps")
LARGE_BYTES = 10_000_000
# After an outage, the broken worker may be back some seconds before the others, and then uses up a retry every 2 s.
RETRIES = 10


def encode(is_broken: bool) -> None:
    content = pathlib.Path(os.environ["JETWAY_IN"]).read_bytes()
    call, name, seconds = content.partition(b"\n")[0].decode().split()
    note("run", call, machine=MACHINE, duplicate=os.environ["JETWAY_ATTEMPT"] != "1", input=name, broken=is_broken)
    output = pathlib.Path(os.environ["JETWAY_OUT"])
    output.write_bytes(b"unfinished")
    if is_broken:
        sys.exit("no GPU")
    time.sleep(float(seconds))
    output.write_bytes(content[::-1])


def prepare(call: str, draw: random.Random) -> None:
    """The folder gets its name last, so that a power loss leaves all inputs or none."""
    (folder := FOLDERS / "next/in").mkdir(parents=True, exist_ok=True)
    sizes = [LARGE_BYTES, draw.randrange(LARGE_BYTES, 2 * LARGE_BYTES), *draw.sample(range(100_000), 6)]
    for number, size in enumerate(draw.sample(sizes, len(sizes))):
        (folder / f"{number}.raw").write_bytes(f"{call} {number} {draw.uniform(0, 2)}\n".encode() + os.urandom(size))
    folder.parent.rename(FOLDERS / call)


def interrupted() -> list[str]:
    return [folder.name for folder in FOLDERS.glob("map-*")]


def finish(call: str, timeout: float) -> None:
    """Runs or resumes a prepared map, and checks its report and its outputs."""
    folder = FOLDERS / call
    outputs = {f"in/{path.name}": folder / f"out/{path.stem}.done" for path in sorted((folder / "in").iterdir())}
    missing = [name for name, output in outputs.items() if not output.exists()]
    try:
        done = subprocess.run(["jetway", "map", "encode", *outputs, "--out", "out", "--suffix", ".done", "--json",
                               "--retries", str(RETRIES)],
                              cwd=folder, capture_output=True, text=True, timeout=timeout, check=False)
        expect([name for name, output in outputs.items()
                if output.exists() and output.read_bytes() != (folder / name).read_bytes()[::-1]], [])
        if done.returncode != 0:
            raise RuntimeError(f"map ended with {done.returncode}: {done.stderr[-1000:]}")
        expect(sorted((folder / "out").iterdir()), list(outputs.values()))
        expect(sorted((row["input"], row["ok"]) for row in map(json.loads, done.stdout.splitlines())),
               [(name, True) for name in missing])
    finally:
        shutil.rmtree(folder.rename(FOLDERS / f"ended-{call}"))


if __name__ == "__main__":
    encode(is_broken=sys.argv[1:] == ["broken"])
