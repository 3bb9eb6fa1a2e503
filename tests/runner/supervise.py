"""supervise.py SECONDS COMMAND...: runs a command with a timeout, and lets none of its processes outlive it.

This process is a subreaper, so daemons become its children too. A command that leaves one behind has failed.
"""

import contextlib
import ctypes
import os
import signal
import sys
from pathlib import Path

from cpu_wait import CpuWait

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
STOP_SIGNALS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP}
SIGNALS = STOP_SIGNALS | {signal.SIGCHLD}
CLEANUP_SECONDS = 15  # for an interrupted command to remove its namespaces, containers and files
EXIT_SECONDS = 5  # for processes that were told to end
CPU_WAIT = CpuWait()


def children():
    """The command line of each child, by its process ID."""
    found = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if f"\nPPid:\t{os.getpid()}\n".encode() in Path("/proc", pid, "status").read_bytes():
                found[int(pid)] = Path("/proc", pid, "cmdline").read_text(errors="replace").replace("\0", " ")
    return found


class Supervisor:
    def __init__(self, command):
        signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
        for option, value in ((PR_SET_CHILD_SUBREAPER, 1), (PR_SET_PDEATHSIG, signal.SIGTERM)):
            if ctypes.CDLL(None, use_errno=True).prctl(option, value, 0, 0, 0) != 0:
                raise OSError(ctypes.get_errno(), "prctl")
        defaults = SIGNALS | {signal.SIGPIPE, signal.SIGQUIT, signal.SIGXFSZ}
        self.pid = os.posix_spawnp(command[0], command, os.environ, setpgroup=0, setsigmask=(), setsigdef=defaults)
        self.exit_code = None

    def reap(self):
        """Collects the children that have ended. Returns whether none is left."""
        try:
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                if ended[0] == self.pid:
                    self.exit_code = os.waitstatus_to_exitcode(ended[1])
        except ChildProcessError:
            return True
        return False

    def command_has_ended(self):
        self.reap()
        return self.exit_code is not None

    def kill_children(self):
        """Their children become ours, so this takes several rounds. Returns whether none is left."""
        for pid in children():
            os.kill(pid, signal.SIGKILL)
        return self.reap()

    def run(self, timeout):
        """Returns what went wrong besides the exit code, or None."""
        try:
            if problem := wait_until(self.command_has_ended, timeout, STOP_SIGNALS):
                os.killpg(self.pid, signal.SIGINT)
                wait_until(self.command_has_ended, CLEANUP_SECONDS)
                return problem
            if wait_until(self.reap, EXIT_SECONDS):
                return "\n".join(f"left behind: {pid} {command}" for pid, command in children().items())
            return f"ended by a signal: {signal.strsignal(-self.exit_code)}" if self.exit_code < 0 else None
        finally:
            wait_until(self.kill_children, CLEANUP_SECONDS)


def wait_until(condition, seconds, stop_signals=()):
    """Returns None when the condition holds, or else why the wait has ended."""
    deadline = CPU_WAIT.clock() + seconds
    while not condition():
        if CPU_WAIT.clock() >= deadline:
            return f"TIMEOUT after {seconds:g} s"
        received = signal.sigtimedwait({signal.SIGCHLD, *stop_signals}, 0.5)
        if received and received.si_signo in stop_signals:
            return "interrupted"
    return None


def main(timeout, *command):
    os.environ["JETWAY_CPU_WAIT_FILE"] = CPU_WAIT.path
    try:
        supervisor = Supervisor(command)
    except OSError as error:
        return f"can't start {command[0]}: {error}"
    return supervisor.run(float(timeout)) or supervisor.exit_code


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
