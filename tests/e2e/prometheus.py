"""Debian's Prometheus, which is not installed.

    why_not()      the reason why it can't be used here, or None
    PROMETHEUS, PROMTOOL
"""

import subprocess

from harness import ROOT
from packages import unpack

FOLDER = ROOT / "build" / "prometheus"
PROMETHEUS = FOLDER / "usr/bin/prometheus"
PROMTOOL = FOLDER / "usr/bin/promtool"


def why_not():
    _, missing = unpack(FOLDER.name, "prometheus")
    if missing:
        return missing
    done = subprocess.run([PROMETHEUS, "--version"], capture_output=True, check=False)
    return f"missing: a Prometheus that runs: {done.stderr.decode(errors='replace')}" if done.returncode else None
