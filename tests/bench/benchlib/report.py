"""Prints results as tables or as JSON."""

import json
import os
import platform
import re
from pathlib import Path


def machine():
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.M)
    return {"cpu": model[1] if model else platform.machine(), "cores": os.cpu_count(), "kernel": platform.release()}


def print_json(bench, schema, **results):
    conditions = {"machine": machine(), "core": bench.core, "rounds": bench.options.rounds,
                  "secondsALoad": bench.options.seconds}
    print(json.dumps({"schema": schema, **conditions, **results}, indent=1))


def print_conditions(bench, *more):
    where = "free on all cores" if bench.core is None else f"all on core {bench.core}"
    print("{cpu}, {cores} cores, Linux {kernel}".format(**machine()), where,
          f"medians of {bench.options.rounds} rounds", *more, sep="; ", end="\n\n")


def print_table(columns, rows):
    """`columns` is {title: format of its cells}. Columns without a format have text. None is an empty cell."""
    formats = list(columns.values())
    texts = [list(columns)]
    texts += [["" if cell is None else format(cell, how) for cell, how in zip(row, formats)] for row in rows]
    widths = [max(map(len, column)) for column in zip(*texts)]
    for row in texts:
        cells = (text.rjust(width) if how else text.ljust(width) for text, width, how in zip(row, widths, formats))
        print("   ".join(cells).rstrip())
    print(flush=True)
