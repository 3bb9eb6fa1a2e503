"""The tests import each other from the top of the repository, and use its Python client."""

import sys
from pathlib import Path

sys.path.insert(1, str(Path(__file__).resolve().parents[1] / "clients/python"))
