"""Reads the manual pages that the program generates from its tables of options and settings."""

import functools
import pathlib
import re
import tempfile

from tests.fixtures.harness import run_jetway


@functools.cache
def page(name):
    """The page with `backticks` around bold text, and <angle brackets> around italic text."""
    with tempfile.TemporaryDirectory() as folder:
        done = run_jetway("write-manual", folder)
        assert done.returncode == 0, done.stderr
        text = (pathlib.Path(folder) / name).read_text()
    text = re.sub(r"\\fB(.*?)\\fR", r"`\1`", re.sub(r"\\fI(.*?)\\fR", r"<\1>", text))
    text = text.replace("\\-", "-").replace("\\&", "")
    return re.sub(r"/tmp/jetway-\d+|/run/user/\d+/jetway", "/run/jetway", text)  # an ordinary user's folder


def sections(name):
    """{heading: text}"""
    return dict(part.split("\n", 1) for part in re.split(r"(?m)^\.S[HS] ", page(name))[1:])


def entries(section):
    """The lines of each option or key."""
    return [entry.splitlines() for entry in section.split(".TP\n")[1:]]
