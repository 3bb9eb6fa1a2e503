"""Makes Jetway's packages, and Debian systems that can install them. A system is a folder in which systemd-nspawn
starts processes of their own, without a network. Needs root on Debian."""

import atexit
import functools
import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))

from engine import BINARY, CACHE, PREFIX, ROOT, SANITIZED, Unusable, make_base, run, until  # noqa: E402
from engine import _remove_groups as remove_groups  # noqa: E402

TOOLS = {"dh": "debhelper", "debootstrap": "debootstrap", "lintian": "lintian", "systemd-nspawn": "systemd-container",
         "hardening-check": "devscripts", "nft": "nftables", "conntrack": "conntrack"}

# Runs a command in a control group of its own, whose name is $0.
OWN_GROUP = """
for all in /sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do
    if [ -e $all/cgroup.procs ]; then mkdir -p $all/$0; echo $$ >$all/$0/cgroup.procs; fi
done
exec "$@"
"""


def check_tools():
    """Raises Unusable if packages can't be made and tried here."""
    missing = [package for tool, package in TOOLS.items() if not shutil.which(tool)]
    if SANITIZED or not BINARY.exists():
        raise Unusable(f"missing: no release build at {BINARY}")
    if os.geteuid() != 0:
        raise Unusable("only root can start a Debian system")
    if missing:
        raise Unusable(f"missing: scripts/setup has not installed {', '.join(missing)}")


@functools.cache
def jetway_packages(sources=ROOT, build=BINARY.parents[1]):
    """Makes Jetway's packages from a finished build, by default the one that is tested. Returns their paths."""
    try:
        check_tools()
    except Unusable as reason:
        raise unittest.SkipTest(str(reason)) from None
    folder = pathlib.Path(tempfile.mkdtemp(prefix=PREFIX))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    run(["env", f"JETWAY_BUILD={build}", sources / "scripts/package", folder], timeout=900)
    return sorted(folder.glob("*.deb"))


def router_package(packages):
    package, = (path for path in packages if path.name.startswith("jetway_"))
    return package


def libraries_of(package):
    return re.findall(r"\blib[^ ,]+", run(["dpkg-deb", "--field", package, "Depends"]).stdout)


@functools.cache
def installed_root(*packages):
    """A minimal Debian with these packages, which all such systems copy."""
    release = platform.freedesktop_os_release()["VERSION_CODENAME"]
    base = CACHE / f"debian-{release}-slim.tar"
    if not base.exists():
        make_base(base, release=release)
    folder = pathlib.Path(tempfile.mkdtemp(prefix=PREFIX))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    root = folder / "root"
    (root / "packages" / "partial").mkdir(parents=True)
    run(["tar", "--extract", "--file", base, "--directory", root])
    run(["apt-get", "install", "--download-only", "--yes", "--no-install-recommends", "-o", "Debug::NoLocking=1",
         "-o", f"Dir::State::status={root}/var/lib/dpkg/status", "-o", f"Dir::Cache::archives={root}/packages",
         *packages])
    run(["chroot", root, "sh", "-c", "dpkg --install --force-depends --force-unsafe-io /packages/*.deb"])
    shutil.rmtree(root / "packages")
    (root / "etc" / "machine-id").write_text("")  # each copy makes its own
    return root


class System:
    """A minimal Debian with these packages. If one is `systemd`, it runs there as on a real machine."""

    def __init__(self, *packages, name="machine-a", base=None):
        """`base` is a root that has the packages already."""
        self.name = name
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix=PREFIX))
        self.root = self.folder / "root"
        self._process = None
        try:
            run(["cp", "--archive", "--reflink=auto", base or installed_root(*sorted(set(packages))), self.root])
            self.write("/etc/hostname", f"{name}\n")
            self._start("systemd" in packages)
        except BaseException:
            self.close()
            raise

    def _start(self, systemd):
        command = ["--boot"] if systemd else ["--as-pid2", "sleep", "infinity"]
        with open(self.folder / "log", "wb") as log:
            # The kernel ends the system when the test program ends, even after a crash.
            self._process = subprocess.Popen(
                ["sh", "-c", OWN_GROUP, self.folder.name, "setpriv", "--pdeathsig", "KILL", "--",
                 "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
                 "systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--kill-signal=SIGKILL",
                 "--private-network", "--capability=all", "--system-call-filter=bpf", f"--hostname={self.name}", "--console=pipe",
                 f"--directory={self.root}", *command],
                stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT)
        until(lambda: self._is_ready(systemd), 60, "a system that has started", every=0.1)

    def _is_ready(self, systemd):
        first = self._process.pid  # of unshare, then of systemd-nspawn, then of the system itself
        for _ in range(2):
            children = pathlib.Path(f"/proc/{first}/task/{first}/children").read_text().split()
            if not children:
                return False
            first = children[-1]
        self.pid = first
        self.inside = ["nsenter", "--target", first, "--mount", "--pid", "--net", "--uts", "--ipc", "--cgroup",
                       "--"]
        if systemd:
            return self.run("systemctl", "is-system-running", check=False).stdout.strip() in ("running", "degraded")
        return self.run("pidof", "sleep", check=False).returncode == 0

    def run(self, *command, **how):
        return run([*self.inside, *command], env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root"}, **how)

    def shell(self, commands, **how):
        """Runs the commands until one fails. Returns their output."""
        return self.run("sh", "-ec", commands, **how).stdout.strip()

    def succeeds(self, commands):
        return self.run("sh", "-ec", commands, check=False).returncode == 0

    def write(self, path, text):
        (self.root / path.lstrip("/")).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path.lstrip("/")).write_text(text)

    def copy(self, *files):
        """Puts files into the folder /root. Returns their new paths."""
        return [f"/root/{pathlib.Path(shutil.copy(file, self.root / 'root')).name}" for file in files]

    def freeze(self, is_frozen: bool) -> None:
        """Pauses or continues all processes. The kernel still acknowledges their TCP segments."""
        files = [pathlib.Path("/sys/fs/cgroup", mount, self.folder.name, "cgroup.freeze") for mount in ("", "unified")]
        next(file for file in files if file.exists()).write_text(str(int(is_frozen)))

    def power_off(self) -> None:
        """Kills all processes. /run is lost, but files keep even what was not synced."""
        if self._process is not None:
            self._process.kill()
            self._process.wait(10)
            self._process = None
            remove_groups(self.folder.name)

    def boot(self) -> None:
        self._start(systemd=True)

    def close(self):
        self.power_off()
        shutil.rmtree(self.folder, ignore_errors=True)
