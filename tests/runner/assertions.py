"""Moves the failed assertions in the output of a test program to its beginning. The logs follow them."""

import re

LOGS_HEADING = "=== the rest of the output"
NAME_LENGTH_MAX = 300  # the name of a subtest has its parameters

# For python_tests.py and the conformance tests. The harness begins the logs of a test with "===".
PYTHON = re.compile(r"^(FAILED .*\n)((?:(?!FAILED |=== |skipped: |\d+ passed, ).*\n)*)", re.MULTILINE)
EXCEPTION = re.compile(r"^Traceback \(most recent call last\):\n(?:  .*\n)*(.*\n)", re.MULTILINE)
DOCTEST = re.compile(r"^\S+:\d+: (?:FATAL )?ERROR: .*\n(?:.+\n)*", re.MULTILINE)
NODE = re.compile(r"^( *)not ok \d+ - (.*)\n\1  ---\n((?:.*\n)*?)\1  \.\.\.\n", re.MULTILINE)
NODE_ERROR = re.compile(r"^( *)error: .*\n(?:\1 .*\n|\n)*", re.MULTILINE)
# Without an assertion, a watchdog, the supervisor or a sanitizer has the reason.
OTHER = re.compile(
    r"^(?:TIMEOUT after|left behind:|ended by a signal:|==\d+==ERROR:|\S+:\d+: runtime error:) .*\n", re.MULTILINE
)


def python(match):
    return "".join([match[1].rstrip()[:NAME_LENGTH_MAX], "\n", *EXCEPTION.findall(match[2])[-1:], match[2]])


def doctest(match):
    name = match.string[: match.start()].rpartition("TEST CASE:")[2].partition("\n")[0].strip()
    return f"FAILED {name}\n{match[0]}"


def node(match):
    error = NODE_ERROR.search(match[3])
    return f"FAILED {match[2]}\n{error[0] if error else ''}{NODE_ERROR.sub('', match[3], 1)}"


def assertions_first(output):
    assertions = []
    for pattern, describe in ((PYTHON, python), (DOCTEST, doctest), (NODE, node), (OTHER, re.Match.group)):
        assertions += map(describe, pattern.finditer(output))
        output = pattern.sub("", output)
    return "".join([*assertions, f"{LOGS_HEADING}\n" if assertions and output else "", output])
