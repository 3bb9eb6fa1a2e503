"""Finds the client libraries, wherever they are among the sources."""

import os
import pathlib

SKIPPED = {"build", "node_modules", "dist", "debian", "tests"}


def find(source, ending):
    """The only file whose path ends like this."""
    found = []
    for folder, folders, _ in os.walk(source):
        folders[:] = [name for name in folders if name not in SKIPPED and not name.startswith(".")]
        found += filter(pathlib.Path.is_file, [pathlib.Path(folder, ending)])
    assert len(found) == 1, f"expected one file {ending} in {source}, and found {found}"
    return found[0]
