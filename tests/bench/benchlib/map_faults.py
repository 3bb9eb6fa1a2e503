"""The loads of tests/bench/maps that run real programs while things break, and compare with a local run."""

import contextlib
import hashlib
import os
import re
import shlex
import signal
import subprocess
import time
from pathlib import Path

from tests.fixtures import harness

from . import ROOT
from .map_farm import Farm, family
from .processes import installed

FFMPEG = 'ffmpeg -i "$JETWAY_IN" "$JETWAY_OUT"'
RECIPE_INPUTS = 12
WIDTH = 128  # at widths such as 96 and 160, the output of x264 with AVX-512 depends on uninitialized memory
# This stands before the real program in the workers' PATH. It notes each run's input, and makes the run take a while.
# The first run lasts through all faults.
WRAPPER = """#!/bin/sh
sha256sum <"$JETWAY_IN" >>"$0.runs"
if mkdir "$0.first" 2>/dev/null; then while [ -e "$0.hold" ]; do sleep 1; done; fi
sleep 3
exec {} "$@"
"""


def videos(world: harness.World) -> bool:
    def finished() -> set[str]:
        return {path.stem for path in farm.out.glob("*")}

    farm, pattern = Farm(world, 50), f"testsrc2=d=1:s={WIDTH}x144"
    source, expected = world.folder / "source.mov", world.folder / "expected.mp4"
    for words in ["-f", "lavfi", "-i", pattern, "-c:v", "qtrle", source], ["-i", source, expected]:
        subprocess.check_call(["ffmpeg", "-v", "error", *words])
    for number in range(100):
        (farm.inputs / f"{number}.mov").write_bytes(source.read_bytes()[:5000 if number in (17, 71) else None])
    farm.serve(FFMPEG, FFMPEG, FFMPEG, "echo no GPU >&2; exit 1")
    first = farm.map("--suffix", ".mp4", "--retries", 2)
    harness.until(lambda: len(finished()) >= 30, 200, every=0.1)
    first.kill()
    before, second = finished(), farm.map("--suffix", ".mp4", "--retries", 2)
    harness.until(lambda: len(finished()) >= 50, 200, every=0.1)
    farm.mesh.network.unplug("w0")
    code = second.wait(300)
    whole = sum(path.read_bytes() == expected.read_bytes() for path in farm.out.iterdir())
    twice = len(before.intersection(re.findall(r"/out/(\d+)\.mp4", second.text())))
    explained = sum("moov atom not found" in part for part in second.text().split(str(farm.inputs))[1:])
    print(f"exit code {code}, {whole} of {len(finished())} whole, {twice} made twice, {explained} failures explained")
    return (code, whole, len(finished()), twice, explained) == (1, 98, 98, 0, 2)


class Recipe:
    """Runs the two lines that docs/map.md has for a pool, with two workers."""

    def __init__(self, farm: Farm, pool: str, program: str, inputs: list[Path]) -> None:
        pattern = rf"rented\$ jetway agent -- (jetway serve {pool} .*)\nlaptop\$ (.* --out (\w+).*)"
        serve, self.line, out = re.search(pattern, (ROOT / "docs/map.md").read_text()).groups()
        folder, words = farm.world.folder, shlex.split(serve)
        self._pool, self._script, self._inputs, self._out = pool, words[-1], inputs, folder / out
        wrapper = folder / "tmp" / Path(program).name
        wrapper.write_text(WRAPPER.format(program))
        wrapper.chmod(0o755)
        self._runs, self.hold = wrapper.with_suffix(".runs"), wrapper.with_suffix(".hold")
        self.hold.touch()
        farm.start([["env", f"PATH={wrapper.parent}:{folder}:/usr/bin:/bin", *words]] * 2, pool)

    def runs(self) -> int:
        return len(self._runs.read_text().splitlines())

    def outputs(self) -> int:
        return sum(1 for one in self._inputs for _ in self._out.rglob(f"{one.stem}*"))

    def equals_local_run(self, root: Path) -> bool:
        """The outputs must have the paths that the inputs have below `root`."""
        local = self._out.with_suffix(".local")
        headers = {f"JETWAY_HEADER_{key.upper()}": text for key, text in re.findall(r"--header (\w+)=(\S+)", self.line)}
        for source in self._inputs:
            (out := local / source.relative_to(root)).mkdir(parents=True)
            subprocess.run(["sh", "-c", self._script], env={"JETWAY_IN": source, "JETWAY_OUT": out, **headers},
                           stdin=subprocess.DEVNULL, capture_output=True, check=True)
        is_equal = subprocess.call(["diff", "--recursive", "--brief", local, self._out]) == 0
        count = sum(path.is_file() for path in self._out.rglob("*"))
        intact = sum(hashlib.sha256(one.read_bytes()).hexdigest() in self._runs.read_text() for one in self._inputs)
        print(f"  {self._pool}: {self.runs()} runs for {intact} intact inputs, and {count} files that",
              "equal" if is_equal else "differ from", "a local run")
        return is_equal and self.runs() == intact == len(self._inputs)


def paths_in_tree(root: Path, suffix: str) -> list[Path]:
    folders = [root, root / "2024", root / "2024/Zürich trip"]
    folders[-1].mkdir(parents=True)
    return [folders[number % len(folders)] / f"no {number:02}{suffix}" for number in range(RECIPE_INPUTS)]


def make_videos(root: Path) -> list[Path]:
    """Each is long enough for two segments."""
    paths = paths_in_tree(root, ".mov")
    for number, path in enumerate(paths):
        pattern = f"testsrc2=d=11:s={WIDTH}x64,hue={30 * number}"
        subprocess.check_call(["ffmpeg", "-v", "error", "-f", "lavfi", "-i", pattern, "-c:v", "mjpeg", "-q", "3", path])
    return paths


def make_papers(root: Path) -> list[Path]:
    """Scans of three pages, among files that are no PDFs."""
    from PIL import Image  # only this load needs it

    paths = paths_in_tree(root, ".pdf")
    for path in paths:
        first, *others = (Image.frombytes("L", (300, 400), os.urandom(300 * 400)) for _ in range(3))
        first.save(path, save_all=True, append_images=others, resolution=150)
        first.save(path.with_suffix(".jpg"))
        path.with_suffix(".txt").write_text("notes")
    return paths


def suspend_caller(farm: Farm, callers: list[harness.Process], seconds: float) -> None:
    with contextlib.ExitStack() as waking:
        farm.mesh.network.unplug("app")
        for pid in (pid for one in (*callers, farm.mesh.routers["app"]) for pid in family(one.pid)):
            os.kill(pid, signal.SIGSTOP)
            waking.callback(os.kill, pid, signal.SIGCONT)
        time.sleep(seconds)
    farm.mesh.network.unblock("app")


def recipes(world: harness.World, sleep: float) -> bool:
    def await_further_outputs(event: str) -> None:
        began, before = time.monotonic(), {one: one.outputs() for one in (hls, pages)}
        harness.until(lambda: all(one.outputs() > count for one, count in before.items()), 120,
                      f"an output of each map after {event}", every=0.2)
        print(f"  {time.monotonic() - began:.1f} s after {event}, both maps have a new output:",
              f"{hls.outputs()} and {pages.outputs()} in all, from {hls.runs()} and {pages.runs()} runs", flush=True)

    print(f"with a sleep of {sleep:g} s")
    farm = Farm(world, 5, ("hls", "pages"))
    hls = Recipe(farm, "hls", installed("ffmpeg"), make_videos(world.folder / "videos"))
    pages = Recipe(farm, "pages", installed("pdftoppm", "poppler-utils"), make_papers(world.folder / "papers"))
    callers = [farm.call("sh", "-c", one.line) for one in (hls, pages)]
    world.stack.callback(stop_children, callers)
    await_further_outputs("the start")
    suspend_caller(farm, callers, sleep)
    await_further_outputs("the sleep")
    farm.mesh.routers["app"].stop_timeout = 60
    assert (fault := farm.mesh.routers["app"].end()) is None, fault
    farm.mesh.start("app")
    await_further_outputs("the restart")
    for one in hls, pages:
        one.hold.unlink()
    for caller in callers:
        assert caller.wait(300) == 0, caller.text()
    return all([hls.equals_local_run(world.folder / "videos"), pages.equals_local_run(world.folder)])


def stop_children(shells: list[harness.Process]) -> None:
    """A shell doesn't pass SIGTERM on to its map."""
    for pid in (pid for shell in shells if shell.alive() for pid in family(shell.pid)[1:]):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
