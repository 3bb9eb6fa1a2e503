"""A surface as facts, its text form, and the comparison of two surfaces.

A surface is a dictionary {(subject, property): value}. In a file, subjects with the same facts share one section:

    [jetway run]
    --log-level default = info
"""

import collections
import re

UNKNOWN = "unknown"  # the property exists, but its value can't be seen; it matches every value
NULL = "null"  # the type of a JSON field that had no value; it may get any type
UNITS = {"": 1, "%": 1, "ms": 0.001, "s": 1, "m": 60, "h": 3600, "KiB": 2**10, "MiB": 2**20, "GiB": 2**30}


def quantity(text):
    number, unit = re.fullmatch(r"([\d.]+)(.*)", text).groups()
    return float(number) * UNITS[unit]


def natural_order(text):
    return re.sub(r"(?<= )\d+\b", lambda number: number[0].zfill(9), text)


def to_text(facts):
    lines = collections.defaultdict(list)
    for subject, name in sorted(facts, key=lambda key: [natural_order(part) for part in key]):
        value = facts[subject, name]
        lines[subject].append(f"{name} = {value}" if value else name)
    sections = collections.defaultdict(list)
    for subject, body in lines.items():
        sections["".join(f"    {line}\n" for line in body)].append(f"[{subject}]\n")
    text = "\n".join("".join(headings) + body for body, headings in sections.items())
    assert from_text(text) == facts, "a property contains ` = `, or a value has several lines"
    return text


def from_text(text):
    facts = {}
    for section in text.split("\n\n"):
        for subject in re.findall(r"^\[(.*)\]$", section, re.MULTILINE):
            for line in re.findall(r"^    (.*)", section, re.MULTILINE):
                name, _, value = line.partition(" = ")
                facts[subject, name] = value
    return facts


def is_kept(name, before, now):
    """Whether everything that worked with the value `before` works with the value `now`."""
    if before in (now, NULL) or now == UNKNOWN:
        return True
    if re.sub(r"^detail::\w+::", "detail::", before) == now:  # a private constant has moved out of its class
        return True
    if name.endswith("requires"):
        return set(now.split()) <= set(before.split())
    if name.endswith(" begins"):
        return now.startswith(f"{before} ")
    if name.endswith(" minimum"):
        return quantity(now) <= quantity(before)
    if name.endswith(" maximum"):
        return quantity(now) >= quantity(before)
    return False


def changes(recorded, today):
    """A line for each recorded fact that no longer holds."""
    lines = []
    for (subject, name), before in recorded.items():
        now = today.get((subject, name))
        if now is None:
            lines.append(f"[{subject}] {name}: is gone")
        elif not is_kept(name, before, now):
            lines.append(f"[{subject}] {name}: was `{before}`, is now `{now}`")
    return lines


def read_corrections(text):
    """The listed changes, as {(release, part): {line}}. Each paragraph must name its record, and give a reason."""
    listed = collections.defaultdict(set)
    for paragraph in re.split(r"\n\s*\n", re.sub(r"(?m)^#.*\n?", "", text).strip()):
        if not paragraph:
            continue
        found = re.fullmatch(r"(\S+) (\w+): *\w.*\n(?:[^\[\n].*\n)*((?:\[.*\n)+)", paragraph + "\n")
        if not found:
            raise ValueError(f"expected `RELEASE PART: reason`, and then one change in each line, not:\n{paragraph}")
        listed[found[1], found[2]].update(found[3].splitlines())
    return dict(listed)


def complaint(release, part, found, listed):
    """What is wrong with these changes, or an empty text."""
    text = ""
    if unlisted := [line for line in found if line not in listed]:
        text += (
            f"This build breaks programs that were written for the release {release}:\n\n"
            + "\n".join(unlisted)
            + "\n\n"
            "Restore the old behaviour, and add the new one beside it. Don't edit the record. Only if the old result "
            f"was wrong, copy these lines into tests/compat/corrections.txt, below a line `{release} {part}: REASON`, "
            "and describe the change in docs/upgrading.md.\n"
        )
    if stale := sorted(set(listed) - set(found)):
        text += (
            "tests/compat/corrections.txt lists changes that this build doesn't have. Remove them there:\n\n"
            + "\n".join(stale)
            + "\n"
        )
    return text
