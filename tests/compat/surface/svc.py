"""The files under /svc, and the columns of their lines."""

import collections
import json
import re

from tests.fixtures.harness import until

# Files that show the rows of a control request, and the field of the answer that has these rows.
TABLES = {name: name for name in ("routes", "services", "terminals", "neighbours", "streams", "refusals")}
TABLES["history"] = "changes"
# Files with a key and a value in each line.
MAPS = ["route/status", "route/statistics", "route/ledger", "route/graph", "route/stats", "mirror/0/status"]
# Files whose content is the same in every run. The recorded values differ from column to column.
FIXED = [
    "route/ctl",
    "route/policy",
    *(f"route/service/{name}/{file}" for name in ("far", "db") for file in ("instances", "health", "policy", "stats")),
    "route/service/tree/stats",
    "far/instances",
    "far/health",
    "far/policy",
    "mirror/0/remote",
]
FOLDERS = ["route", "route/service/far", "route/service/far/inst/c.1", "far", "mirror/0"]


def ninep(mesh, *arguments):
    """The output, or None if the file is missing. The router refuses for a moment when a user opens many files."""

    def attempt():
        done = mesh.jetway("9p", *arguments)
        return "EAGAIN" not in done.stderr and done

    done = until(attempt, 30, f"9p {arguments}", every=0.1)
    return done.stdout if done.returncode == 0 else None


def word_of(value):
    if isinstance(value, list):
        return ",".join(map(word_of, value)) or "-"
    text = value if isinstance(value, str) else "" if value is None else json.dumps(value, separators=(",", ":"))
    return re.sub(r"[\0- ]", "_", text) or "-"


def shows(word, before, after):
    """Whether a column can show a field that had these values before and after the file was read."""
    if word in (word_of(before), word_of(after)):
        return True
    if isinstance(before, dict) and isinstance(after, dict) and word.startswith("{"):
        return json.loads(word).keys() >= before.keys()
    return type(before) is type(after) is int and word.isdigit() and before <= int(word) <= after


def name_columns(rows):
    """The field that each column shows, or None. A row is the words of a line, and its JSON before and after.

    The files have no header, so a column is recognised by its values. Where several fields have the same values,
    they are taken in the order of the JSON.
    """
    names = []
    for position in range(min(len(words) for words, _, _ in rows)):
        fitting = (
            field
            for field in rows[0][1]
            if all(shows(words[position], before.get(field), after.get(field)) for words, before, after in rows)
        )
        names.append(next((field for field in fitting if field not in names), None))
    return names


def row_kind(row):
    """Lines of different kinds have different columns."""
    return "".join(f", {row[key]}" for key in ("type", "state") if key in row and (key == "type" or row[key] == "down"))


def table_columns(mesh, name):
    before = mesh.a.ask(name)[TABLES[name]]
    lines = (ninep(mesh, "read", f"/svc/route/{name}") or "").splitlines()
    after = mesh.a.ask(name)[TABLES[name]]
    kinds = collections.defaultdict(list)
    for line, *row in zip(lines, before, after, strict=False):
        kinds[row_kind(row[0])].append((line.split(), *row))
    return {f"/svc/route/{name}{kind}": name_columns(rows) for kind, rows in kinds.items()}


def table_facts(mesh, name):
    for _ in range(10):  # a timer can start again between two reads
        columns = table_columns(mesh, name)
        if all(None not in names for names in columns.values()):
            break
    for subject, names in columns.items():
        yield (
            subject,
            {f"column {position}": field or "no field of the JSON" for position, field in enumerate(names, 1)},
        )


def keys_in(text):
    return {re.sub(r"\.\d+\.", ".N.", line.split()[0]): "" for line in (text or "").splitlines()}


def svc_facts(mesh):
    conversation = mesh.start("conversation", "9p", "tail", "/svc/mirror/clone")
    until(lambda: ninep(mesh, "ls", "/svc/mirror/0"), 30, "the conversation")
    for folder in FOLDERS:
        rows = [line.split() for line in (ninep(mesh, "ls", "-l", f"/svc/{folder}") or "").splitlines()[1:]]
        yield f"/svc/{folder}/", {row[-1]: row[0] for row in rows}
    for name in TABLES:
        yield from table_facts(mesh, name)
    for file in MAPS:
        yield f"/svc/{file}", keys_in(ninep(mesh, "read", f"/svc/{file}"))
    yield "/svc/route/explain", keys_in(ninep(mesh, "rdwr", "/svc/route/explain", "far"))
    for file in FIXED:
        lines = mesh.anonymous(ninep(mesh, "read", f"/svc/{file}") or "").splitlines()
        starts = {line: " ".join(line.split()[: 2 if file == "route/ctl" else 1]) for line in lines}
        yield f"/svc/{file}", {f"line `{start}` begins": line for line, start in starts.items() if start != "leaving"}
    log = (ninep(mesh, "read", "/svc/route/log") or "").splitlines()
    is_usual = log and all(re.fullmatch(r"\d+ [^=]+( \w+=.*)?", line) for line in log)
    yield "/svc/route/log", {"lines": "NUMBER WHAT key=value ..." if is_usual else "another form"}
    conversation.kill()
