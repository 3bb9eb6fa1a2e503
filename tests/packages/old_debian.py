"""Makes a fresh Debian 11, which stands for systems whose compiler and C library are too old. Needs root."""

import fcntl
from pathlib import Path

from system import CACHE, make_base, run


def unpack_debian_11(root: Path) -> None:
    """Fills the folder with a minimal Debian 11. Only the first call on a machine downloads it."""
    base = CACHE / "debian-bullseye-slim.tar"
    CACHE.mkdir(parents=True, exist_ok=True)
    with base.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not base.exists():
            make_base(base, release="bullseye")
    root.mkdir(parents=True, exist_ok=True)
    run(["tar", "--extract", "--file", base, "--directory", root])
