"""Other 9P servers for tests: diod and NFS-Ganesha. Each one serves a folder.

    Diod.why_not(), Ganesha.why_not()          the reason why it can't run here, or None
    server = Diod(world, "one", files={"health": "ok\\n", "who": "one"})
    server.address, server.registered          "127.1.2.3:5640", "9p://127.1.2.3:5640/tmp/…/one/web"

Both speak only 9P2000.L. Ganesha sends errors as Rerror with Rlerror's body: the Linux kernel accepts that, and
diod's tools don't. Ganesha is not installed, because an installed Ganesha would start rpcbind and need a system bus.
"""

import os
import pathlib
import pwd
import shutil
import signal
import socket
import subprocess

import raw9p
from harness import ROOT, free_addresses, in_namespace, until  # raw9p has set the path
from packages import MULTIARCH, libraries, unpack

GANESHA = ROOT / "build" / "ganesha"


class Server:
    """A process that serves a folder. `namespace` is the name of a network namespace from harness.Netns."""

    may_end_with = ()

    def __init__(self, world, name, files, host=None, port=None, namespace=None):
        self.name = name
        if host is None:
            (host, (port,)), = free_addresses(1)
        self.host, self.port, self.namespace = host, port or 5640, namespace
        self.folder = world.folder / name / "web"
        self.folder.mkdir(parents=True)
        for file, text in files.items():
            path = self.folder / file
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(text if isinstance(text, bytes) else text.encode())
        prefix = []
        if namespace:
            # diod needs a host name for each client's address. `ip netns exec` gives it its own
            # mounts, and so its own /etc/hosts.
            hosts = world.write(f"{name}.hosts", "".join(f"10.0.0.{n} host-{n}\n" for n in range(1, 10)))
            prefix = ["ip", "netns", "exec", namespace, "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts]
        command, env = self.command(world)
        self.process = world.process(f"{name}-{type(self).__name__.lower()}", *prefix, *command, env=env)
        self.process.stop_signal = signal.SIGKILL  # Ganesha's own shutdown can hang
        self.process.expected = (-signal.SIGKILL, *self.may_end_with)

    @property
    def address(self):
        return f"{self.host}:{self.port}"

    @property
    def registered(self):
        return f"9p://{self.address}/{self.aname.lstrip('/')}"

    @property
    def aname(self):
        return str(self.folder)

    def ready(self):
        def answers():
            assert self.process.alive(), self.process.text()
            client = self.client()
            client.close()
            return True
        until(answers, 20, f"an answer of {self.name}")
        return self

    def client(self, dialect="9P2000.L"):
        def dial():
            return raw9p.Client.at((self.host, self.port), dialect, uname="root", aname=self.aname)
        return in_namespace(self.namespace, dial)

    def kill(self):
        self.process.kill()


class Diod(Server):
    may_end_with = (-11,)  # 1.0.24 sometimes crashes when its clients' connections are cut

    @staticmethod
    def why_not():
        return None if shutil.which("diod") else "missing: diod"

    def command(self, world):
        user = pwd.getpwuid(os.geteuid()).pw_name
        no_userdb = ["-N"] if os.geteuid() == 0 else []  # with it, diod knows no user but root
        return ["diod", "-f", "-n", *no_userdb, "-S", "-U", user, "-L", "stderr", "-l", self.address,
                "-c", "/dev/null", "-e", self.folder], None


class Ganesha(Server):
    PACKAGES = ("nfs-ganesha", "nfs-ganesha-vfs")

    # Ganesha finds its plugins by name.
    ENVIRONMENT = libraries(GANESHA, "ganesha", f"{MULTIARCH}/libnfsidmap")

    @classmethod
    def why_not(cls):
        if os.geteuid() != 0:
            return "NFS-Ganesha needs root, to open files by their handles"
        _, missing = unpack(GANESHA.name, *cls.PACKAGES)
        if missing:
            return missing
        if not any(GANESHA.glob("usr/lib/**/libganesha_nfsd.so.[34].*")):
            return "newer NFS-Ganesha crashes at a 9P read: https://github.com/nfs-ganesha/nfs-ganesha/issues/1042"
        found = subprocess.run(["ldd", GANESHA / "usr/bin/ganesha.nfsd"], env=cls.ENVIRONMENT, capture_output=True,
                               text=True, check=True).stdout
        lacks = [line.split()[0] for line in found.splitlines() if "not found" in line]
        return f"missing: {' '.join(lacks)} for NFS-Ganesha" if lacks else None

    def command(self, world):
        if not self.namespace:  # Ganesha needs a port that is free on every address of the host
            with socket.create_server(("0.0.0.0", 0)) as probe:
                self.port = probe.getsockname()[1]
        own = self.folder.parent
        config = own / "ganesha.conf"
        config.write_text(f"""
NFS_CORE_PARAM {{ Protocols = 9P; Bind_addr = {self.host}; Enable_NLM = false; Enable_RQUOTA = false;
                  Plugins_Dir = {GANESHA}/usr/lib/{MULTIARCH}/ganesha; }}
_9P {{ _9P_TCP_Port = {self.port}; Nb_Worker = 4; }}
EXPORT {{ Export_Id = 1; Path = {self.folder}; Pseudo = {self.folder}; Protocols = 9P; Access_Type = RW;
          Squash = None; FSAL {{ Name = VFS; }} }}
LOG {{ Default_Log_Level = FATAL; }}
""")
        return [GANESHA / "usr/bin/ganesha.nfsd", "-F", "-L", "STDERR", "-f", config, "-p", own / "pid"], self.ENVIRONMENT


def run_tool(name, *arguments, timeout=20, inside=(), stdin=None):
    """Runs one of diod's tools and waits for its end."""
    path = shutil.which(name)
    return subprocess.run([*inside, path, *map(str, arguments)], capture_output=True, text=True, timeout=timeout,
                          input=stdin, check=False)

