"""The declarations of the C++ client.

ctags lists them for a record. Whether today's headers still fit a recorded declaration is decided by the compiler, so
a further default argument is an addition, and an overload that makes a call ambiguous is not.
"""

import json
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from .sources import find

CTAGS = [
    "--output-format=json",
    "--fields=+aSin",
    "--kinds-c++=+p",
    "--fields-c++=+{template}{properties}",
    "--sort=no",
]
# Arguments for the parameters of templates.
EXAMPLES = {
    "Number": "int",
    "Index": "int",
    "Item": "int",
    "T": "std::string",
    "Given": "Reply",
    "Function": "Value (*)(const Envelope&)",
}
PRELUDE = """\
using namespace jetway;
template <class T> T some();
template <class Now, class Before>
constexpr bool serves_as = std::is_void_v<Before> || std::is_same_v<Now, Before>;
"""


def parameters_of(signature):
    """[(type, default or None)]"""
    parts, depth = [""], 0
    for letter in signature[1 : signature.rindex(")")]:
        depth += (letter in "<({") - (letter in ">)}")
        parts = [*parts, ""] if letter == "," and depth == 0 else [*parts[:-1], parts[-1] + letter]
    pairs = [part.partition("=") for part in parts if part]
    return [(re.sub(r"(?<=[\w>&*]) \w+$", "", declared.strip()), default or None) for declared, _, default in pairs]


def public_tags(headers):
    if not (ctags := shutil.which("ctags-universal")):
        raise unittest.SkipTest("missing: universal-ctags")
    output = subprocess.check_output([ctags, *CTAGS, "--language-force=C++", "-f", "-", *headers], text=True)
    scopes = {"jetway"}
    for tag in map(json.loads, output.splitlines()):
        if tag.get("scope") in scopes and tag.get("access", "public") == "public" and "__anon" not in tag["name"]:
            if tag["kind"] in ("class", "struct"):
                scopes.add(f"{tag['scope']}::{tag['name']}")
            yield tag


def declared_facts(headers):
    facts, positions = {("headers", f"jetway/{header.name}"): "" for header in headers}, {}
    for tag in public_tags(headers):
        owner, name = tag["scope"], tag["name"]
        kind = tag.get("typeref", "").removeprefix("typename:")
        if tag["kind"] in ("class", "struct"):
            facts[f"{owner}::{name}", "derives from"] = tag.get("inherits", "nothing")
        elif tag["kind"] == "typedef" and kind and "detail::" not in kind:
            facts[owner, f"using {name}"] = kind
        elif tag["kind"] == "member":
            positions[owner] = positions.get(owner, 0) + 1
            facts[owner, f"member {name}"] = kind
            facts[owner, f"position of {name}"] = str(positions[owner])
            line = pathlib.Path(tag["path"]).read_text().split("\n", tag["line"] - 1)[-1].partition(";")[0]
            initial = re.search(rf"\b{name}\b\s*=?\s*(.*)", line, re.DOTALL)[1].strip("{} \n")
            facts[owner, f"default of {name}"] = initial or "{}"
        elif "signature" in tag and "delete" not in tag.get("properties", "") and not name.startswith("~"):
            parameters = parameters_of(tag["signature"])
            if any("detail::" in declared for declared, _ in parameters):
                continue
            ending = " const" if "const" in tag.get("properties", "") else ""
            for count in range(sum(default is None for _, default in parameters), len(parameters) + 1):
                facts[owner, f"{name}({', '.join(declared for declared, _ in parameters[:count])}){ending}"] = kind
            for position, (declared, default) in enumerate(parameters, 1):
                if default:
                    facts[owner, f"default of {name}, argument {position}, {declared}"] = default
    return facts


def condition(owner, name, text):
    """A declaration that compiles if the fact still holds, or None if only ctags can tell."""
    if owner == "headers" or name.startswith(("position of", "default of")):
        return None
    if name == "derives from":
        return f"static_assert(std::is_base_of_v<{owner if text == 'nothing' else text}, {owner}>);"
    if name.startswith(("using ", "member ")):
        now = f"{owner}::{name.split()[1]}"
        return f"static_assert(std::is_same_v<{now if name.startswith('using') else f'decltype({now})'}, {text}>);"
    function, signature, is_const = re.fullmatch(r"(operator \(\)|[^(]+)(\(.*\))( const)?", name).groups()
    arguments = ", ".join(f"some<{declared}>()" for declared, _ in parameters_of(signature))
    if not text:
        return f"static_assert(sizeof({owner}({arguments})) > 0);"
    function += "<T>" if re.search(r"\bT\b", text) else ""
    receiver = "" if owner == "jetway" else f"some<{is_const or ''} {owner}&>()."
    return f"static_assert(serves_as<decltype({receiver}{function}({arguments})), {text}>);"


def refused_by_compiler(include, facts):
    keys = [key for key in facts if condition(*key, facts[key])]
    examples = "".join(f"using {name} = {example};\n" for name, example in EXAMPLES.items())
    lines = []
    for number, (owner, name) in enumerate(keys):
        base = "" if owner == "jetway" else f": {owner}"  # brings the names of the class into scope
        lines.append(f"struct Check{number} {base} {{ {condition(owner, name, facts[owner, name])} }};")
    with tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder, "uses.cpp")
        entry = "jetway/jetway.h" if ("headers", "jetway/jetway.h") in facts else "jetway/client.h"
        file.write_text(f"#include <{entry}>\n" + PRELUDE + examples + '#line 1 "recorded"\n' + "\n".join(lines) + "\n")
        command = ["c++", "-std=c++17", "-fsyntax-only", "-w", "-DMSGPACK_NO_BOOST", "-I", include, file]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    refused = {keys[int(line) - 1] for line in re.findall(r"(?m)^recorded:(\d+):", done.stderr)}
    assert refused or done.returncode == 0, done.stderr
    return refused, done.stderr


def take(recorded, source, is_recording):
    folder = find(source, "jetway/client.h").parent
    facts = declared_facts(sorted(folder.glob("*.h")))
    checked = facts if is_recording else recorded
    refused, errors = refused_by_compiler(folder.parent, checked)
    assert not (is_recording and refused), f"the headers don't fit their own record:\n{errors}"
    for key, text in checked.items():
        if condition(*key, text):
            facts[key] = "something that doesn't fit" if key in refused else text
    return facts
