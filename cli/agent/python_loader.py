"""`jetway` and `msgpack` in the agent's zip. Each replaces itself with the installed package, or else the zip's own.

PYTHONPATH comes before the installed packages, so the zip keeps its packages in a subfolder, which is searched last.
"""

import importlib.util
import os
import sys

archive = os.path.abspath(os.path.dirname(__file__))
paths = sys.path
sys.path = [path for path in sys.path if os.path.abspath(path) != archive]
del sys.modules[__name__]
installed = importlib.util.find_spec(__name__)
# A plain folder with this name, such as a clone of the sources, has no origin.
if installed is None or installed.origin is None or importlib.util.find_spec("msgpack") is None:
    sys.path.append(os.path.join(archive, "lib"))
try:
    importlib.import_module(__name__)
finally:
    if __name__ == "msgpack":  # the program may still add a folder with its own `jetway`
        sys.path = paths
