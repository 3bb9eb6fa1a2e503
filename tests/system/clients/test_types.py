"""What the documentation tells Python's users to write passes `mypy --strict`."""

import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
PAGES = [*ROOT.glob("README.md"), *ROOT.glob("docs/*.md"), *ROOT.glob("clients/**/README.md")]

# Examples that aren't whole programs rely on these definitions.
CONTEXT = """\
import ssl
from typing import Any, Callable, Iterator
from jetway.blocking import Client, Envelope, Reply
client: Client
stock: set[str]
render: Callable[[Any], bytes]
resize: Callable[[Envelope], bytes]
read_sensor: Callable[[], bytes]
fetch: Callable[[Envelope], bytes]
jpeg: bytes
show: Callable[..., None]
"""


def examples():
    for page in (page for page in PAGES if "node_modules" not in page.parts):
        name = re.sub(r"\W", "_", str(page.relative_to(ROOT)))
        for number, code in enumerate(re.findall(r"^```python\n(.*?)^```$", page.read_text(), re.M | re.S)):
            yield f"{name}_{number}.py", code if re.search(r"import .*\bClient\b", code) else CONTEXT + code


class Types(unittest.TestCase):
    def test_the_documented_calls_pass_strict_mypy(self):
        programs = dict(examples())
        self.assertIn("docs_calls_md_0.py", programs)
        with tempfile.TemporaryDirectory() as folder:
            for name, code in programs.items():
                pathlib.Path(folder, name).write_text(code)
            done = subprocess.run(
                [sys.executable, "-m", "mypy", "--config-file", ROOT / "clients/python/pyproject.toml", "--strict"]
                + [*programs, ROOT / "tests/system/clients/typed/documented.py"],
                cwd=folder,
                env={**os.environ, "MYPYPATH": str(ROOT / "clients/python")},
                capture_output=True,
                text=True,
                timeout=300,
                check=False,
            )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


if __name__ == "__main__":
    unittest.main()
