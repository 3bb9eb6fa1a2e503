"""Debian packages that tests use without installing them, because installing would start their servers.

    folder, why_not = unpack("dns", "unbound", "dnsmasq-base")
    folder / "usr/sbin/unbound"                 if why_not is None
"""

import fcntl
import functools
import os
import pathlib
import re
import subprocess
import sysconfig
import tempfile

from harness import ROOT

MULTIARCH = sysconfig.get_config_var("MULTIARCH")  # such as x86_64-linux-gnu


@functools.cache
def unpack(name, *packages):
    """Returns the folder build/NAME with the files of these packages, and the reason why it can't be had, or None."""
    folder = ROOT / "build" / name
    try:
        folder.parent.mkdir(parents=True, exist_ok=True)
        with open(folder.with_suffix(".lock"), "wb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # test files run in parallel
            if not folder.exists():
                _download(folder, {*packages, *_missing_dependencies(packages)})
    except (OSError, subprocess.SubprocessError) as error:
        return folder, f"missing: {' '.join(packages)} can't be downloaded: {error}"
    return folder, None


def _missing_dependencies(packages):
    """What apt would install too, besides the files of web pages. The names differ between Debian's releases."""
    plan = subprocess.run(["apt-get", "--simulate", "--no-install-recommends", "install", *packages],
                          capture_output=True, text=True, check=True, timeout=120).stdout
    return re.findall(r"^Inst (?!libjs-|node-|fonts-)(\S+) \(", plan, re.MULTILINE)


def _download(folder, packages):
    with tempfile.TemporaryDirectory(dir=folder.parent) as beside:
        subprocess.run(["apt-get", "-q", "-o", "APT::Sandbox::User=root", "download", *packages], cwd=beside,
                       capture_output=True, check=True, timeout=120)
        made = pathlib.Path(beside) / "made"
        for package in pathlib.Path(beside).glob("*.deb"):
            subprocess.run(["dpkg", "-x", package, made], check=True)
        made.rename(folder)


def libraries(folder, *more):
    """The environment in which programs find the libraries that were unpacked with them."""
    paths = [folder / "usr/lib" / MULTIARCH, folder / "lib" / MULTIARCH, *(folder / "usr/lib" / path for path in more)]
    return {**os.environ, "LD_LIBRARY_PATH": ":".join(map(str, paths))}
