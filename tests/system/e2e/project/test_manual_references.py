"""The manual's references agree with the program and with the sources."""

import os
import re
import subprocess
import unittest

from tests.fixtures.harness import BINARY, ROOT

SOURCES = ("base", "cli", "config", "envelope", "faces", "gossip", "protocols", "router", "runtime", "terminal",
           "clients/cpp/include", "clients/js/src", "clients/python/jetway")
# Error codes are plain strings. These are the forms in which the sources make an error, or test for one.
BEFORE_A_CODE = (
    r"(?:\b|Jetway)Error(?: \w+)?[({]",
    r"\bError [\w:]+\([^)]*\) \{\n(?: .*\n)*? +return \{",
    r"\b\w*code(?:\(\))? [!=]==?",
    r"\bhttp_error\(\d+,",
    r"\b_?(?:refuse|close_?|end_link)\((?:[\w*.]+,\s*)*",
    r"\b(?:fail|end|close|finish|\w*reset)\w*\((?:[\w>.-]+,\s*)*\{",
)
# The same forms also match the names of these limits.
NO_CODES = {"newcomers", "terminals", "unread"}


def codes_in_sources():
    pattern = re.compile(rf'(?:{"|".join(BEFORE_A_CODE)})\s*"([a-z]+(?:-[a-z]+)*)"')
    files = [file for folder in SOURCES for file in (ROOT / folder).rglob("*")
             if file.suffix in (".h", ".cpp", ".py", ".ts")]
    codes = {code for file in files for code in pattern.findall(file.read_text())}
    for file, table in (("router/connections/counters.h", "refusal_codes"), ("cli/output.cpp", "codes")):
        (rows,) = re.findall(rf"\b{table} = \{{(.*?);", (ROOT / file).read_text(), re.S)
        codes.update(re.findall(r'"([a-z-]+)"', rows))
    return codes - NO_CODES


class References(unittest.TestCase):
    def test_the_generated_pages_are_current(self):
        done = subprocess.run([ROOT / "scripts/manual", "--check"], env={**os.environ, "JETWAY": str(BINARY)},
                              capture_output=True, text=True, timeout=300, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_each_client_reference_has_the_options_and_no_bodies(self):
        for language in ("python", "js", "cpp"):
            page = (ROOT / f"docs/api-{language}.md").read_text()
            code = "".join(re.findall(r"^```\w+\n(.*?)^```", page, re.M | re.S))
            with self.subTest(language):
                for word in ("serve", "request", "close", "weight", "version", "capabilities", "headers", "begun"):
                    self.assertIn(word, code)
                self.assertNotRegex(code, r"(?m)^ *return |engine|this\.#")

    def test_every_error_code_is_explained(self):
        page = (ROOT / "docs/errors.md").read_text()
        entries = " ".join(re.findall(r"^(?:###|\|) ([^|\n]*)", page, re.M))
        codes = codes_in_sources()
        self.assertLessEqual({"no-route", "bad-data", "duplicate-machine", "incomplete"}, codes)
        self.assertEqual(codes - set(re.findall(r"`([a-z-]+)`", entries)), set())


if __name__ == "__main__":
    unittest.main()
