"""The modules of the client import each other in one direction only."""

import ast
import graphlib
import unittest
from pathlib import Path

MODULES = {path.stem: path for path in (Path(__file__).resolve().parents[1] / "jetway").glob("*.py")}


def imported_names(path):
    """Yields absolute names, also from imports inside functions and under TYPE_CHECKING."""
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            origin = ".".join(filter(None, ["jetway" if node.level else "", node.module]))
            yield from (f"{origin}.{alias.name}" for alias in node.names)


def imported_modules(path):
    for name in imported_names(path):
        package, *rest = name.split(".")
        if package == "jetway":
            yield rest[0] if rest and rest[0] in MODULES else "__init__"


class Imports(unittest.TestCase):
    def test_there_is_no_cycle(self):
        graph = {name: set(imported_modules(path)) for name, path in MODULES.items()}
        self.assertIn("engine", graph["client"])
        try:
            graphlib.TopologicalSorter(graph).prepare()
        except graphlib.CycleError as error:
            self.fail("import cycle: " + " -> ".join(reversed(error.args[1])))
