"""The conformance drivers of the last release's libraries."""

import fcntl
import functools
import subprocess

from tests.fixtures import releases


@functools.cache
def driver(language):
    """Builds it if need be, and returns its command, which runs in the release's source."""
    source = releases.source(releases.LAST)
    program = releases.build(releases.LAST) / "conformance"
    with open(program.with_suffix(".lock"), "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if language == "javascript" and not (built := program.with_name("js-is-built")).exists():
            subprocess.run(["sh", "-ec", "npm ci --prefer-offline --no-audit --no-fund; npm run build"],
                           cwd=source / "clients/js", check=True)
            built.touch()
        if language == "cpp" and not program.exists():
            subprocess.run(["c++", "-std=c++17", "-pthread", "-Iclients/cpp/include", "clients/cpp/conformance.cpp",
                            "-o", program], cwd=source, check=True)
    return {"python": ["clients/python/conformance.py"],
            "javascript": ["node", "clients/js/conformance.js"], "cpp": [program]}[language]
