"""The loads of tests/bench/maps that compare a map's time with what the line or the workers need."""

import os
import socket
import subprocess
import time
import zlib
from concurrent.futures import ThreadPoolExecutor

from jetway.blocking import Client

from tests.fixtures.harness import World, in_namespace

from .map_farm import MOVE, Farm

WORKERS, MEGABITS, FILE_SIZE = 4, 50, 2_000_000
FILE_TIME = 8 * FILE_SIZE / (MEGABITS * 1e6)
IDEAL_RATIO_MAX, TCP_RATIO_MAX = 1.15, 1.1


def is_in_time(seconds: float, ideal: float, tcp: float = 0) -> bool:
    print(f"{seconds:.1f} s, where {ideal:.1f} s are needed: {seconds / ideal:.3f}"
          + (f"; plain TCP takes {tcp:.1f} s: {seconds / tcp:.3f}" if tcp else ""))
    return seconds <= max(IDEAL_RATIO_MAX * ideal, TCP_RATIO_MAX * tcp)


def time_files(farm: Farm, count: int, size: int, script: str) -> float:
    for number in range(count):
        (farm.inputs / str(number)).write_bytes(os.urandom(size))
    farm.serve(*[script] * WORKERS)
    began, caller = time.monotonic(), farm.map()
    assert caller.wait(600) == 0, caller.text()
    return time.monotonic() - began


def time_items(farm: Farm, items: list[bytes], result: str, expected: list) -> float:
    farm.serve_python(WORKERS, result)
    began = time.monotonic()
    with Client(str(farm.mesh.socket("app"))) as client:
        assert list(client.map("work", items)) == expected
        return time.monotonic() - began


def time_tcp(farm: Farm, files_up: int, files_down: int) -> float:
    """Each direction has its own connection between the caller and the hub. It uses BBR, as links do."""
    network = farm.mesh.network

    def socket_at(host: str) -> socket.socket:
        made = farm.world.stack.enter_context(in_namespace(network.namespace(host), socket.socket))
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"bbr")
        made.settimeout(60)
        return made

    def connect() -> tuple[socket.socket, socket.socket]:
        listener, near = socket_at("hub"), socket_at("app")
        listener.bind((network.addresses["hub"], 0))
        listener.listen()
        near.connect(listener.getsockname())
        far = farm.world.stack.enter_context(listener.accept()[0])
        far.settimeout(60)
        return near, far

    def send(sender: socket.socket, count: int) -> None:
        for _ in range(count):
            sender.sendall(bytes(FILE_SIZE))
        sender.shutdown(socket.SHUT_WR)

    def receive(receiver: socket.socket) -> None:
        while receiver.recv(65536):
            pass

    (up_near, up_far), (down_near, down_far), began = connect(), connect(), time.monotonic()
    with ThreadPoolExecutor(4) as threads:
        for task in [threads.submit(send, up_near, files_up), threads.submit(receive, up_far),
                     threads.submit(send, down_far, files_down), threads.submit(receive, down_near)]:
            task.result()
    return time.monotonic() - began


def short(world: World) -> bool:
    items = [os.urandom(1000) for _ in range(4000)]
    seconds = time_items(Farm(world, MEGABITS), items, "time.sleep(0.02) or job.data", items)
    return is_in_time(seconds, len(items) * 0.02 / WORKERS)


def slow(world: World) -> bool:
    """An upload takes over a fifth of an item's time, so this passes only if items are sent ahead."""
    items = [os.urandom(2 * FILE_SIZE) for _ in range(80)]
    checksums = [zlib.crc32(item) for item in items]
    seconds = time_items(Farm(world, MEGABITS), items, "time.sleep(3) or zlib.crc32(job.data)", checksums)
    return is_in_time(seconds, len(items) * 3 / WORKERS)


def commands(world: World) -> bool:
    """The workers also need the time to start a process, so it is measured without Jetway."""
    farm, script, began = Farm(world, MEGABITS), 'echo >"$JETWAY_OUT"; exec sleep 0.02', time.monotonic()
    for _ in range(100):
        subprocess.check_call(["sh", "-c", script], env={"JETWAY_OUT": world.folder / "sample"})
    ideal = (time.monotonic() - began) * 40 / WORKERS
    return is_in_time(time_files(farm, 4000, 1000, script), ideal)


def uploads(world: World) -> bool:
    farm, script = Farm(world, MEGABITS), f'sleep {WORKERS * FILE_TIME}; echo >"$JETWAY_OUT"'
    return is_in_time(time_files(farm, 200, FILE_SIZE, script), 200 * FILE_TIME, time_tcp(farm, 200, 0))


def files(world: World) -> bool:
    farm, script = Farm(world, MEGABITS), f"sleep {2 * WORKERS * FILE_TIME}; {MOVE}"
    return is_in_time(time_files(farm, 100, FILE_SIZE, script), 200 * FILE_TIME)


def duplex(world: World) -> bool:
    farm, script = Farm(world, MEGABITS), f"sleep {WORKERS * FILE_TIME}; {MOVE}"
    return is_in_time(time_files(farm, 200, FILE_SIZE, script), 200 * FILE_TIME, time_tcp(farm, 200, 200))
