"""The command-line options that several benchmarks have."""

import argparse
from pathlib import Path

from . import ROOT

SHARED = {
    "build": {"type": Path, "default": ROOT / "build/release", "help": "the release build (default: %(default)s)"},
    "free": {"action": "store_true", "help": "don't pin anything to a core"},
    "core": {"type": int, "help": "the core to pin to (default: the last that is allowed)"},
    "json": {"action": "store_true", "help": "print one JSON object"},
    "rounds": {"type": int},
    "seconds": {"help": "of each load in each round"},
    "sizes": {"type": int, "nargs": "+", "help": "payload bytes"},
}


def make_parser(description, *names, **defaults):
    """A parser with these shared options. `--seconds` takes fractions if its default is a float."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in names:
        parser.add_argument(f"--{name}", **SHARED[name])
    for name, default in defaults.items():
        parser.add_argument(f"--{name}", default=default, **{"type": type(default), **SHARED[name]})
    return parser
