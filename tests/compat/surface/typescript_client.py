"""The declarations of the TypeScript client.

A record has the text of each declaration. Whether today's client still fits it is decided by the compiler, so a
wider parameter or a further overload is an addition.
"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from .sources import find

DECLARATION = re.compile(
    r"^(?:export )?(?:declare )?(?:(class|interface) (\w+)(<.*?>)?(?: extends (.*))? \{\n((?: .*\n)*)\}"
    r"|(type|function|const) (\w+)((?:.*\n(?=[ }]))*.*);)$",
    re.MULTILINE,
)
CALL = "when called"  # the name of a call signature
ENTRIES = ["index", "browser"]
GROWING = {"JetwayClient", "ClientError", "ClientEnvelope", "HandlerEnvelope"}  # programs don't implement these


def tsc(project, *arguments):
    folders = [project / "node_modules/.bin", *os.environ["PATH"].split(os.pathsep)]
    if not (program := shutil.which("tsc", path=os.pathsep.join(map(str, folders)))):
        raise unittest.SkipTest(f"missing: TypeScript; run `npm ci` in {project}")
    return subprocess.run([program, *arguments], capture_output=True, text=True, check=False).stdout


def one_line(text):
    return re.sub(r"\s+", " ", text).replace("streams.", "").strip()


def function_type(signature):
    """`(a: A) => B` for `(a: A): B`"""
    depth = 0
    for at, letter in enumerate(signature):
        depth += (letter == "(") - (letter == ")")
        if letter == ")" and depth == 0:
            return f"{signature[: at + 1]} =>{signature[at + 2 :] or ' unknown'}"
    raise ValueError(signature)


def member_facts(body):
    for text in map(one_line, re.findall(r"^    (\S(?:.*\n(?=     |    }))*.*);$", body, re.MULTILINE)):
        text = re.sub(r"^get (\w+)\(\)", r"readonly \1", text).replace("[asyncDispose]", "[Symbol.asyncDispose]")
        if text.startswith(("(", "<")):
            yield CALL, function_type(text)
        elif not text.startswith(("#", "private ", "protected ")):
            name, rest = re.fullmatch(r"((?:static |readonly )?[\w.\[\]]+\??)(.*)", text).groups()
            yield name, rest.removeprefix(": ") if rest.startswith(":") else function_type(rest)


def members_of(body):
    """The overloads of a method become one intersection."""
    members = {}
    for name, text in member_facts(body):
        members[name] = f"({members[name]}) & ({text})" if name in members else text
    return members


def declared_facts(folder):
    """The exported declarations, and those that they refer to."""
    found, exports = {}, (folder / "exports.d.ts").read_text()
    public_files = ["index", *re.findall(r'"\./(\w+)\.js"', exports)]
    # Internal files can have other declarations of the same name. So the public ones are read last.
    for file in sorted(folder.glob("*.d.ts"), key=lambda file: (file.name.split(".")[0] in public_files, file)):
        for kind, name, generic, base, body, other_kind, other_name, rest in DECLARATION.findall(file.read_text()):
            if kind:
                bases = re.sub(r", (?![^<]*>)", " & ", base)
                found[name] = {kind: generic, **({"extends": bases} if bases else {}), **members_of(body)}
            else:
                text = re.sub(r"^<T = any> =", "", one_line(rest))  # T is declared for all conditions
                found[other_name] = {
                    other_kind: function_type(text) if other_kind == "function" else text.lstrip(":= ")
                }
    lists = re.findall(r"export (?:type )?\{(.*?)\}", exports)
    of_entry = re.findall(r"export declare \w+ (\w+)", (folder / "index.d.ts").read_text())
    exported = {*of_entry, *re.findall(r"(?:type )?(\w+)", " ".join(lists))}
    for name in exported:  # a base class that isn't exported may be renamed
        if (base := found[name].get("extends")) in found and base not in exported:
            found[name] = {key: text for key, text in found[base].items() if key != "class"} | found[name]
            del found[name]["extends"]
    wanted = set(exported)
    while more := set(re.findall(r"\b[A-Z]\w+", json.dumps([found[name] for name in wanted]))) & set(found) - wanted:
        wanted |= more
    facts = {(name, member): text for name in wanted for member, text in found[name].items()}
    return facts | {(name, "exported"): "" for name in exported}


def unexported_types(facts):
    """Declares these types as they were recorded, since programs can't name today's."""
    for (name, member), text in facts.items():
        if (name, "exported") not in facts and member == "type":
            yield f"type {name} = {text};"
        elif (name, "exported") not in facts and member == CALL:
            yield f"type CallOf{name} = {text}; interface {name} extends CallOf{name} {{}}"
        elif (name, "exported") not in facts and member != "interface":
            yield f"interface {name} {{ {member}: {text} }}"


def condition(facts, name, member, text):
    """A statement that compiles if the declaration still holds."""
    if (name, CALL) in facts and member in (CALL, "interface"):
        return f"accept<{name}>(some<{facts[name, CALL]}>()); accept<{facts[name, CALL]}>(some<{name}>());"
    if member == "interface" and name in GROWING:
        return f"accept(some<{name}>());"
    if member in ("type", "interface"):
        is_open = all(key.endswith("?") for owner, key in facts if owner == name and key not in (member, "exported"))
        if member == "type":
            return f"accept<{name}>(some<{text}>()); accept<{text}>(some<{name}>());"
        members = [
            f"{key}: {value}" for (owner, key), value in facts.items() if owner == name and value and key != member
        ]
        if is_open:
            return f"accept<{name}>({{}});"
        base = facts.get((name, "extends"), "{}")
        return f"accept<{name}>(some<{base} & {{ {'; '.join(one for one in members if one[:8] != 'extends:')} }}>());"
    if member in ("exported", "class"):
        return (
            f"accept(some<{name}>());" if (name, "class") not in facts and is_type(facts, name) else f"accept({name});"
        )
    if member in ("function", "const"):
        return f"accept<{text}>({name});"
    if member == "extends":
        return f"accept<{text}>(some<{name}>());"
    if member == "constructor":
        return f"accept<new {text}>({name});"
    if member.startswith("static "):
        return f"accept<{text}>({name}.{member.split()[-1]});"
    key = member.split()[-1].rstrip("?")
    access = f"some<{name}>()" + (key if key.startswith("[") else f".{key}")
    assignment = "" if member.startswith("readonly ") else f" {access} = some<{text}>();"
    if member.endswith("?"):
        return f"accept<({text}) | undefined>({access});{assignment}"
    return f"accept<{text}>({access});" + ("" if text.startswith(("(", "<")) else assignment)


def is_type(facts, name):
    return (name, "type") in facts or (name, "interface") in facts


def broken(project, folder, facts):
    """The facts that the compiler refuses, with either entry of the package."""
    keys = [key for key in facts if (key[0], "exported") in facts]
    names = sorted({name for name, _ in keys})
    for entry in ENTRIES:
        lines = [f"{{ {condition(facts, *key, facts[key])} }}" for key in keys]
        lines += [f'import {{ {name} }} from "./{entry}.js";' for name in names]
        lines += ["declare function some<V>(): V; declare function accept<V>(value: V): void; type T = any;"]
        (folder / f"uses_{entry}.ts").write_text("\n".join([*lines, *unexported_types(facts)]) + "\n")
    options = {"strict": True, "noEmit": True, "module": "nodenext", "types": [], "skipLibCheck": True}
    options["lib"] = ["es2022", "esnext.disposable", "dom"]
    (folder / "package.json").write_text('{"type": "module"}')
    (folder / "tsconfig.json").write_text(json.dumps({"compilerOptions": options, "include": ["uses_*.ts"]}))
    output, refused = tsc(project, "--pretty", "false", "-p", folder), {}
    for line, message in re.findall(r"uses_\w+\.ts\((\d+),\d+\): error \w+: (.*)", output):
        index = int(line) - 1
        assert index < len(keys) + len(names), output
        refused[keys[index] if index < len(keys) else (names[index - len(keys)], "exported")] = message
    assert refused or not output, output
    return refused


def take(recorded, source, is_recording):
    project = find(source, "src/browser.ts").parents[1]
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        errors = tsc(
            project, "-p", project, "--emitDeclarationOnly", "--removeComments", "--noCheck", "--outDir", folder
        )
        assert not errors, errors
        facts = declared_facts(folder) if is_recording else recorded
        refused = broken(project, folder, facts)
    assert not (is_recording and refused), f"the declarations don't fit their own record: {refused}"
    return {key: "something that doesn't fit" if key in refused else text for key, text in facts.items()}
