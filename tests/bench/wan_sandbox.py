"""Runs tests/bench/wan in namespaces of its own, so that the kernel cleans up after it, even after SIGKILL."""

import os
import signal
import subprocess
import sys

# When the process outside ends, setpriv has unshare killed, and unshare has its child killed.
SANDBOX = ["setpriv", "--pdeathsig", "KILL", "unshare", "--kill-child", "--pid", "--mount-proc", "--net",
           "sh", "-c", 'mount -t tmpfs -o mode=755 tmpfs /run && exec "$@"', "sh"]
MARK = "JETWAY_WAN_SANDBOX"


def enter():
    """Runs the program again, and returns only there. The process outside waits, and exits with the same code.

    The program is then the init of a PID namespace: when it ends, the kernel kills all that it has started.
    It has no network, and an empty /run that only it can see. Its temporary files are there.
    """
    if MARK in os.environ:
        return
    if os.geteuid() != 0:
        sys.exit("tests/bench/wan: run it as root. A container must be privileged.")
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    sys.exit(subprocess.call([*SANDBOX, sys.executable, *sys.argv], env={**os.environ, MARK: "1", "TMPDIR": "/run"},
                             start_new_session=True))  # Ctrl-C reaches only this process
