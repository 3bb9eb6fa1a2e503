"""The module `jetway` in the agent's zip. It replaces itself with the installed library, or else with the zip's own.

PYTHONPATH comes before the installed packages, so the zip keeps its packages in a subfolder, which is searched last.
"""

import importlib.util
import os
import sys

archive = os.path.abspath(os.path.dirname(__file__))
sys.path = [path for path in sys.path if os.path.abspath(path) != archive]
del sys.modules["jetway"]
installed = importlib.util.find_spec("jetway")
# A plain folder with this name, such as a clone of the sources, has no origin.
if installed is None or installed.origin is None or importlib.util.find_spec("msgpack") is None:
    sys.path.append(os.path.join(archive, "lib"))
importlib.import_module("jetway")
