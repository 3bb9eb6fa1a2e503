"""The signatures of the Python client. This file also runs as a program, which imports that client."""

import ast
import inspect
import json
import re
import subprocess
import sys

MODULES = ["jetway", "jetway.blocking"]
# Classes whose objects programs get, but whose names they don't import.
INDIRECT = {"jetway.legacy": "LegacyClient", "jetway.cancellation": "Cancellation"}
# The two clients call these on each other.
INTERNAL = {"begin_close", "stop", "forked", "engine"}


def alternatives(annotation):
    """The members of a union, each in today's spelling."""
    text = annotation if isinstance(annotation, str) else inspect.formatannotation(annotation)
    text = re.sub(r"\b(Dict|List|Set|Tuple)\[", lambda found: found[0].lower(), text.replace("typing.", ""))

    def members(node):
        if isinstance(node, ast.BinOp):
            return members(node.left) + members(node.right)
        if isinstance(node, ast.Subscript) and ast.unparse(node.value) == "Optional":
            return [*members(node.slice), "None"]
        if isinstance(node, ast.Subscript) and ast.unparse(node.value) == "Union":
            return [member for item in node.slice.elts for member in members(item)]
        return [ast.unparse(node)]

    return sorted(members(ast.parse(text, mode="eval").body))


def function_facts(function):
    signature = inspect.signature(function)
    parameters = [one for one in signature.parameters.values() if one.name != "self" and not one.name.startswith("_")]
    required = []
    for position, parameter in enumerate(parameters, 1):
        name = parameter.name
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            yield f"takes {parameter.kind.description} arguments", ""
            continue
        yield name, ""
        if parameter.kind != parameter.KEYWORD_ONLY:
            yield f"{name} position", str(position)
        if parameter.default is parameter.empty:
            required.append(name)
        else:
            yield f"{name} default", re.sub(" at 0x\\w+", "", repr(parameter.default))
        if parameter.annotation is not parameter.empty:
            yield from ((f"{name} accepts {member}", "") for member in alternatives(parameter.annotation))
    yield "requires", " ".join(required)
    yield "is", "a coroutine" if inspect.iscoroutinefunction(function) else "a function"
    if signature.return_annotation is not signature.empty:
        result = " | ".join(alternatives(signature.return_annotation))
        yield f"returns {result}", ""
        if generator := re.fullmatch(r"(Async)?Generator\[(\w+), .*", result):  # a generator is an iterator, too
            yield f"returns {generator[1] or ''}Iterator[{generator[2]}]", ""


def class_facts(subject, kind):
    own = [base for base in kind.__mro__ if base.__module__.startswith("jetway")]
    for base in kind.__mro__:
        if base not in (*own, object):
            yield subject, f"derives from {base.__name__}", ""
    for base in own:
        assigned = re.findall(r"self\.([a-z]\w*)(?=[,:]| =)", inspect.getsource(base)) if kind is own[-1] else []
        for name in [*vars(base).get("__annotations__", ()), *(assigned if issubclass(kind, Exception) else ())]:
            if not name.startswith("_"):
                yield subject, name, ""
    for name in {name for base in own for name in vars(base)} - INTERNAL:
        member = inspect.getattr_static(kind, name)
        if re.fullmatch(r"[a-z]\w*|__(init|a?enter|a?exit|a?iter|bool)__", name):
            yield subject, name, ""
            if inspect.isfunction(member):
                yield from ((f"{subject}.{name}", *fact) for fact in function_facts(member))
    # `jetway.Client` takes any arguments, and passes them on to its base class.
    if len(own) > 1 and "__init__" in vars(own[-1]):
        yield from ((f"{subject}.__init__ of its base", *fact) for fact in function_facts(own[-1].__init__))


def module_facts(name):
    module = __import__(name, fromlist=["*"])
    for exported in module.__all__:
        yield name, f"{exported} in __all__", ""
    for key, value in vars(module).items():
        if key.startswith("_") or inspect.ismodule(value) or (name != "jetway" and key not in module.__all__):
            continue
        yield name, key, repr(value) if isinstance(value, (int, dict)) else ""
        if inspect.isclass(value):
            yield from class_facts(f"{name}.{key}", value)
        elif inspect.isfunction(value):
            yield from ((f"{name}.{key}", *fact) for fact in function_facts(value))


def take(_recorded, source, _is_recording):
    from .sources import find

    folder = find(source, "jetway/blocking.py").parents[1]
    rows = json.loads(subprocess.check_output([sys.executable, "-B", __file__, folder]))
    return {(subject, name): value for subject, name, value in rows}


if __name__ == "__main__":
    sys.path[0] = sys.argv[1]
    rows = [row for name in MODULES for row in module_facts(name)]
    for module, name in INDIRECT.items():
        rows += class_facts(name, getattr(__import__(module, fromlist=[name]), name))
    json.dump(rows, sys.stdout)
