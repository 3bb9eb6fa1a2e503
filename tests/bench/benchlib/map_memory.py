"""The loads of tests/bench/maps that watch the memory of processes."""

import subprocess
import time
from pathlib import Path
from statistics import median

from tests.fixtures.harness import World

from .map_farm import MOVE, Farm, family, mebibytes

GROWTH_MAX = 2  # MiB: over 300,000 lines, a leak of 9 bytes for each line exceeds it


def huge(world: World) -> bool:
    farm = Farm(world, None)
    with (farm.inputs / "huge").open("wb") as file:
        file.seek(2**32)
        file.write(b"end")
    farm.serve(MOVE)
    caller, largest = farm.map(), 0
    while caller.alive():
        largest = max(largest, *(mebibytes(pid, "VmHWM") for one in world.processes for pid in family(one.pid)))
        time.sleep(0.2)
    print(f"the largest process had {largest:.0f} MiB")
    return subprocess.call(["cmp", farm.inputs / "huge", farm.out / "huge"]) == 0 and largest < 100


def name_of(pid: int) -> str:
    program, *words = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
    return " ".join([Path(program).name, *filter(str.isalpha, words[:1])])


def stays_flat(farm: Farm, pool: str, lines: int) -> bool:
    """Compares the second tenth of the time with the last one, for each process of the newest agent."""
    text = "".join(f"{number}\n" for number in range(lines))
    farm.world.write("lines", text)
    samples: dict[int, list[float]] = {pid: [] for pid in family(farm.agents[-1].pid)}
    caller, began = farm.call("sh", "-c", f"exec jetway map {pool} <lines >results"), time.monotonic()
    while caller.alive() and time.monotonic() < began + 60 + lines / 10:
        for pid, sizes in samples.items():
            sizes.append(mebibytes(pid, "VmRSS"))
        time.sleep(0.2)
    assert caller.wait() == 0 and (farm.world.folder / "results").read_text() == text, caller.text()
    print(f"{lines} lines in {time.monotonic() - began:.0f} s; resident MiB in each tenth of that time:")
    growths = []
    for pid, sizes in samples.items():
        tenths = [median(sizes[len(sizes) * part // 10:][:len(sizes) // 10 + 1]) for part in range(10)]
        growths.append(tenths[-1] - tenths[1])
        print(f"  {name_of(pid):14}", *(f"{size:5.1f}" for size in tenths), f" {growths[-1]:+.1f}", flush=True)
    return max(growths) <= GROWTH_MAX


def memory(world: World, lines: int) -> bool:
    farm = Farm(world, None, ("work", "python"))
    farm.serve('read -r line <"$JETWAY_IN"; echo "$line" >"$JETWAY_OUT"')
    is_serve_flat = stays_flat(farm, "work", lines)
    farm.serve_python(1, "job.data", "python")
    return stays_flat(farm, "python", lines) and is_serve_flat
