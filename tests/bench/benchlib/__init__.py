"""The library of the benchmarks.

    options     the command-line options that several benchmarks have
    processes   starts programs on one core, reads their CPU time and memory, and ends them
    lines       starts a line of routers, or of what routers are compared with
    vpns        starts Nebula and wireguard-go beside a joined mesh
    idle        gives a router idle connections and services
    loads       runs the load generators
    map_*       the mesh and the loads of tests/bench/maps
    rounds      repeats measurements in turn, and takes medians and ratios
    report      prints tables and JSON

Importing it also makes the Python client and the helpers of the other tests importable.
"""

import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path[1:1] = [str(ROOT), str(ROOT / "clients/python")]
