"""Generates the references of the commands and of the client libraries. Run it by `scripts/manual --update`.

It needs only Python's own library, and copies signatures as text, so that the pages are the same on every machine.
It finds C++ and TypeScript declarations by their indentation, and so relies on the project's formatting.
"""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PROGRAM = Path(os.environ.get("JETWAY") or ROOT / "build/release/cli/jetway").resolve()

# The heading, module and name of each class that a Python program meets.
PYTHON_CLASSES = [
    ("jetway.blocking.Client", "blocking", "Client"),
    ("jetway.Client", "client", "Client"),
    ("Envelope", "messages", "Envelope"),
    ("Reply", "messages", "Reply"),
    ("jetway.blocking.Subscription", "pubsub", "BlockingSubscription"),
    ("jetway.Subscription", "pubsub", "Subscription"),
    ("Message", "subscriber", "Message"),
    ("JetwayError", "messages", "JetwayError"),
    ("Cancellation", "cancellation", "Cancellation"),
    ("Latch", "shutdown", "Latch"),
]
PYTHON_INTERNALS = {"begin_close", "stop", "forked", "engine", "set"}  # only the library's own modules call these
PYTHON_DEFAULTS = {"WEIGHT": "defaults", "CAPABILITIES": "defaults", "maps.WINDOW": "maps", "CLOSE_TIMEOUT": "shutdown"}


@dataclass
class Declaration:
    name: str
    signature: str
    comment: str
    members: list[Declaration] = field(default_factory=list)


def read(path: str | Path) -> str:
    return (ROOT / path).read_text(encoding="utf-8")


def fenced(code: str, language: str) -> str:
    return f"```{language}\n{code}\n```"


def prose(comment: str) -> str:
    """A comment as Markdown. Its indented lines are code."""
    blocks = []
    for index, block in enumerate(re.split(r"((?:^    .*\n?)+)", comment, flags=re.M)):
        escaped = re.sub(r"(`[^`]*`)|([<*])", lambda found: found[1] or "\\" + found[2], block)
        blocks.append(fenced(textwrap.dedent(block).strip(), "text") if index % 2 else escaped.strip())
    return "\n\n".join(filter(None, blocks))


def section(declared: Declaration, language: str) -> Iterator[str]:
    """Each method of a client gets a heading. The smaller types are one block of code each."""
    yield from (f"## {declared.name}", prose(declared.comment))
    if declared.name.endswith("Client") and declared.members:
        for name in dict.fromkeys(member.name for member in declared.members):
            yield f"### `{name}`"
            for overload in (member for member in declared.members if member.name == name):
                yield from (fenced(overload.signature, language), prose(overload.comment))
        return
    marker, end = {"py": ("#", ""), "ts": ("//", "}"), "cpp": ("//", "};")}[language]
    lines = [declared.signature]
    for member in declared.members:
        lines += [f"    {marker} {line}".rstrip() for line in member.comment.splitlines()]
        lines.append(textwrap.indent(member.signature, "    "))
    yield fenced("\n".join([*lines, end if declared.members else ""]).strip(), language)


def client_introduction(language: str, folder: str) -> Iterator[str]:
    yield f"# {language} API"
    yield (f"This page lists the library's public types and methods. The [{language} guide](../clients/{folder}/"
           "README.md) has examples, and\n[Errors](errors.md#errors-of-calls) explains the error codes. A service's "
           "`weight`, `version` and `capabilities` are for\n"
           "[load balancing](services.md#policies-and-circuit-breakers), "
           "[traffic splitting](services.md#traffic-splitting) and [rules](services.md#rules).")


# Commands

def help_of(*words: str) -> str:
    environment = {"XDG_RUNTIME_DIR": "/run"}  # gives every user the default folders of root
    text = subprocess.check_output([str(PROGRAM), *words, "--help"], env=environment, encoding="utf-8")
    return re.sub(r"\n{3,}", "\n\n", re.sub(r" +$", "", text, flags=re.M)).strip()


def command_groups(text: str) -> Iterator[tuple[str, list[str]]]:
    if re.search(r"^Usage: .*SUBCOMMAND", text, re.M):
        for title, rows in re.findall(r"^(\w.*):\n((?:  .*\n?)+)", text, re.M):
            if names := re.findall(r"^  ([a-z0-9][\w-]*)  ", rows, re.M):
                yield title, names


def command(words: list[str], connection: str) -> Iterator[str]:
    summary, _, text = help_of(*words).partition("\n")
    yield f"{'#' * (2 + len(words))} jetway {' '.join(words)}"
    shared = " This command also takes the [connection options](#connection-options)." if connection in text else ""
    yield f"{prose(summary)}.{shared}"
    yield fenced(text.replace(connection, ""), "text")
    for _, names in command_groups(text):
        for name in names:
            yield from command([*words, name], connection)


def commands_page() -> Iterator[str]:
    overview = help_of("--all")
    (connection,) = re.findall(r"^Connection:\n(?:  .*\n)+\n", help_of("request"), re.M)
    yield "# Commands and options"
    yield "This page has the text of `jetway help` for every command. [The command line](cli.md) explains their use."
    yield from (fenced(overview, "text"), "## Connection options", fenced(connection.strip(), "text"))
    for title, names in command_groups(overview):
        yield f"## {title}"
        for name in names:
            yield from command([name], connection)


# Python

def with_default_values(signature: str) -> str:
    """Replaces a constant by its value. A value in a marker type, such as `_Weight(1)`, is shown without the type."""
    for name, module in PYTHON_DEFAULTS.items():
        pattern = rf"^{name.split('.')[-1]}\b.*? = (?:_\w+\()?([\d.]*)\)?(?:  #.*)?$"
        (value,) = re.findall(pattern, read(f"clients/python/jetway/{module}.py"), re.M)
        signature = signature.replace(f"= {name}", f"= {value or '()'}")
    return signature


def python_members(owner: ast.ClassDef, lines: list[str]) -> Iterator[Declaration]:
    for node in owner.body:
        if isinstance(node, (ast.Assign, ast.AnnAssign)):
            text = textwrap.dedent("\n".join(lines[node.lineno - 1:node.end_lineno]))
            yield Declaration(re.split(r"\W", text)[0], text, "")
        elif isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            text = textwrap.dedent("\n".join(lines[node.lineno - 1:node.body[0].lineno - 1])).removesuffix(":")
            decorators = " ".join(map(ast.unparse, node.decorator_list))
            if "property" in decorators:
                text = f"{node.name}: {text.partition(' -> ')[2]}"
            if ".setter" not in decorators:
                yield Declaration(node.name, with_default_values(text), ast.get_docstring(node) or "")


def python_page() -> Iterator[str]:
    yield from client_introduction("Python", "python")
    yield ("`jetway.blocking.Client` is for threads and `with`. `jetway.Client` is for asyncio and `async with`.\n"
           "Times are in seconds, and headers are a `dict` of strings.")
    for title, module, name in PYTHON_CLASSES:
        source = read(f"clients/python/jetway/{module}.py")
        lines = source.splitlines()
        (node,) = (one for one in ast.parse(source).body if isinstance(one, ast.ClassDef) and one.name == name)
        members = [one for one in python_members(node, lines)
                   if one.name == "__init__" or not (one.name.startswith("_") or one.name in PYTHON_INTERNALS)]
        if module == "pubsub":  # only the library makes subscriptions
            members = [one for one in members if one.name != "__init__"]
        # Blocks that are marked `python` are examples, which a test checks with mypy. These are only signatures.
        yield from section(Declaration(title, lines[node.lineno - 1], ast.get_docstring(node) or "", members), "py")


# C++ and TypeScript

STATEMENT = re.compile(
    r"^(?P<comment>(?:(?://|/\*\*| \*).*\n)*)"
    r"(?P<code>(?:template .*\n)?[^\s/}].*\n(?:\n*(?:[ })]|public:|private:).*\n)*)", re.M)


def statements(source: str, marker: str) -> Iterator[tuple[str, str]]:
    """Each statement that begins in the first column, and the comment above it if that begins with `marker`."""
    for found in STATEMENT.finditer(source):
        comment = found["comment"] if found["comment"].startswith(marker) else ""
        comment = re.sub(r"// biome-ignore .*\n", "", comment)
        yield found["code"].strip(), re.sub(r" ?\*/$|^(//|/\*\*| \*) ?", "", comment, flags=re.M).strip()


def without_body(code: str) -> str:
    """Cuts off a function's body, a constructor's initializers, and a field's private value."""
    for end in re.finditer(r"(?<![=\s])\s+(\{|: |= this\.)", code):
        head = code[:end.start()]
        if head.count("(") == head.count(")") and "//" not in head:
            return head + ";"
    return code


def declared_types(source: str, marker: str) -> Iterator[Declaration]:
    for code, comment in statements(source, marker):
        if named := re.match(r"(?:export )?(?:class|struct|interface) (\w+).*\{\n", code):
            body = re.split(r"^(?:private:|\}| *// The rest is for the library)", code[named.end():], flags=re.M)[0]
            members = []
            for member, about in statements(textwrap.dedent(body.replace("public:\n", "")), marker):
                signature = re.sub(r" = this\.#[^}]*(?= \})", "", without_body(member))  # a private default value
                if member.startswith("struct "):  # a nested type is shown with its fields
                    signature = member.partition("\n\n")[0].removesuffix("\n};") + "\n};"
                is_private = re.match(r"(\w+ )*\*?#|protected |private ", signature) or "= delete" in signature
                if not is_private and not about.startswith("For the library"):
                    name = re.search(r"([~\w]+)\]?(?:<[^(]*>)?(?:\(|: )", signature)
                    members.append(Declaration(name[1] if name else signature, signature, about))
            head = named[0].strip() + ("\npublic:" if body.startswith("public:") else "")
            yield Declaration(named[1], head, comment, members)
        elif named := re.match(r"(?:export type|using) (\w+)(?:<.*?>)? =", code):
            yield Declaration(named[1], code, comment)
        elif named := re.match(r"export function (\w+)", code):
            yield Declaration(named[1], without_body(code), comment)


def javascript_page() -> Iterator[str]:
    def types_of(module: str) -> dict[str, Declaration]:
        return {one.name: one for one in declared_types(read(f"clients/js/src/{module}.ts"), "/**")}

    yield from client_introduction("JavaScript", "js")
    yield ("Times are in milliseconds. A handler gets an [`Asked`](#asked). The options are in\n"
           "[`Options`](#options), [`Call`](#call), [`Serving`](#serving) and [`Mapping`](#mapping).")
    yield from section(types_of("index")["createClient"], "ts")
    client = types_of("client")["BaseClient"]
    client.name = "Client"
    client.comment += "\n`new Client()` takes the arguments of `createClient()`."
    overloaded = {one.name for one in client.members if one.comment}  # only the implementation has no comment
    client.members = [one for one in client.members if one.comment or one.name not in overloaded]
    yield from section(client, "ts")
    for names, module in re.findall(r'\{([^}]*)\} from "\./(\w+)\.js"', read("clients/js/src/exports.ts")):
        for name in names.split(","):
            yield from section(types_of(module)[name.split()[-1]], "ts")
    aliases = "\n".join(re.findall(r"^export .*", read("clients/js/src/aliases.ts"), re.M))
    yield from ("## Aliases", fenced(aliases.replace("BaseClient", "Client"), "ts"))


def cpp_page() -> Iterator[str]:
    yield from client_introduction("C++", "cpp")
    yield "Include `<jetway/jetway.h>`. All names are in the namespace `jetway`."
    folder = ROOT / "clients/cpp/include/jetway"
    for header in sorted(folder.glob("*.h"), key=lambda path: (path.stem != "client", path.stem)):
        public = re.sub(r"^namespace detail \{.*?// namespace detail", "", read(header), flags=re.M | re.S)
        for declared in declared_types(public, "//"):
            yield from section(declared, "cpp")


def main() -> None:
    if not PROGRAM.is_file():
        sys.exit(f"manual: there is no program at {PROGRAM}: build it, or name another in JETWAY")
    pages = {"commands": commands_page, "api-python": python_page, "api-js": javascript_page, "api-cpp": cpp_page}
    stale = []
    for name, generate in pages.items():
        title, *blocks = filter(None, generate())
        notice = "<!-- Generated by `scripts/manual --update`. Edit the source code, and not this page. -->"
        text = "\n\n".join([title, notice, *blocks]) + "\n"
        path = ROOT / f"docs/{name}.md"
        if sys.argv[1:] == ["--update"]:
            path.write_text(text, encoding="utf-8")
        elif not path.exists() or read(path) != text:
            stale.append(f"docs/{name}.md")
    if stale:
        sys.exit(f"manual: out of date: {', '.join(stale)}. Run scripts/manual --update")


if __name__ == "__main__":
    main()
