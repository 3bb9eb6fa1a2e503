"""A private router for a program's tests."""

from __future__ import annotations

import contextlib
import os
import pathlib
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator

from .find_router import Address, test_routers

START_TIMEOUT = 30.0  # seconds


@contextlib.contextmanager
def router(program: str | None = None) -> Iterator[str]:
    """Runs a router that knows no other one, and yields its address. Meanwhile, $JETWAY_SOCKET names it, too.

    `program` is $JETWAY by default, or else `jetway`.
    """
    with tempfile.TemporaryDirectory(prefix="jetway-") as name:
        folder = pathlib.Path(name)
        address, file, log = str(folder / "test.sock"), folder / "deployment.yml", folder / "log"
        file.write_text("state: state\nadmin: {listen: []}\nmachines: {test: {listen: []}}\n")
        with log.open("wb") as output:
            process = subprocess.Popen(
                [program or os.getenv("JETWAY") or "jetway", "run", file, "--machine", "test", "--socket", address],
                stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        before = os.environ.get("JETWAY_SOCKET")
        test_routers.append(Address(path=address))
        try:
            deadline = time.monotonic() + START_TIMEOUT
            while not _accepts(address):
                if process.poll() is not None or time.monotonic() > deadline:
                    raise RuntimeError(f"the router has not started: {log.read_text(errors='replace')}")
                time.sleep(0.005)
            os.environ["JETWAY_SOCKET"] = address
            yield address
        finally:
            test_routers.remove(Address(path=address))
            os.environ.pop("JETWAY_SOCKET", None)
            os.environ.update({} if before is None else {"JETWAY_SOCKET": before})
            process.kill()
            process.wait()


def _accepts(address: str) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(address) == 0
