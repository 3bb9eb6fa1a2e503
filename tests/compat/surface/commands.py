"""Subcommands, their arguments and their options."""

import re

from tests.fixtures.harness import BINARY, run_jetway

from . import manual
from .facts import UNKNOWN

# The parser reports this option only if nothing else is wrong. With it, no subcommand starts its work.
BRAKE = "--no-such-option"


def parser_error(command, *arguments):
    done = run_jetway(*command.split()[1:], BRAKE, *arguments)
    return done.stderr.partition("Usage:")[0]


def probe_hidden(command, flag):
    """`value` or `switch` if the parser knows this option, or else None."""
    if " missing" in parser_error(command, flag):
        return "value"
    return "switch" if "Could not convert" in parser_error(command, f"{flag}=maybe") else None


def option_facts(heading, description):
    value = re.search(r"<(.*)>", heading)
    kind = "value" if value and value[1] else "switch"
    default = (
        re.search(r"\(default: [\[{]?(.+?)[\]}]?\)(?: \(`|$)", description)
        # Options of the debug terminal's commands have their default only in their help.
        or re.search(r"[,;] (\d\S*)(?: by default)?$", description)
    )
    variable = re.search(r"\$(JETWAY_\w+)", description)
    for flag in re.findall(r"`(-[^`]+)`", heading):
        yield flag, kind
        if default and default[1] not in ("]", "}"):
            yield f"{flag} default", default[1]
        if variable:
            yield f"{flag} variable", variable[1]
        for choice in value[1].split("|") if value and "|" in value[1] else ():
            yield f"{flag} accepts {choice}", ""


def argument_facts(command, usage):
    words = re.findall(r"(\[*)([^][ .]+)", usage.replace("[OPTIONS]", "").replace("[-- ", "["))
    for position, (_, word) in enumerate(words, 1):
        for name in word.split("|"):
            yield f"argument {position} accepts {name}", ""
    required = [f"argument-{position}" for position, (is_optional, _) in enumerate(words, 1) if not is_optional]
    arguments = ["1"] * len(required)
    while (flag := re.search(r"(--[\w-]+) is required", parser_error(command, *arguments))) and flag[1] not in required:
        required.append(flag[1])
        arguments.append(f"{flag[1]}=1")
    yield "requires", " ".join(required)


def visible_facts(command, sections):
    section = sections[command]
    yield from argument_facts(command, re.search(rf"`Usage: {command} (.*)`", section)[1])
    connects = "options of CONNECTION" in section
    for heading, description, *_ in manual.entries(section) + (manual.entries(sections["CONNECTION"]) * connects):
        if "`--help`" not in heading:
            yield from option_facts(heading, description)
    if connects:  # each subcommand has its own timeout. The recorded release writes `=5s` or `[5s]`
        words = " ".join(run_jetway(*command.split()[1:], "--help").stdout.split())
        shown = re.search(r"--timeout [A-Z]+(?:=| \[| [^(]*\(default: )(\w+)", words)
        yield "--timeout default", shown[1] if shown else "none"


def take(recorded, _source, is_recording):
    """The manual doesn't show hidden options. So the parser is asked for those of `recorded`.

    For a new record, it is also asked for every word in the program that looks like an option.
    """
    sections = manual.sections("jetway.1")
    commands = [heading for heading in sections if heading.startswith("jetway ")]
    facts = {(command, name): value for command in commands for name, value in visible_facts(command, sections)}
    wanted = {key for key in recorded if key not in facts and re.fullmatch(r"-\S+", key[1])}
    if is_recording:
        words = {word.decode() for word in re.findall(rb"\0(--[a-z][a-z-]+)(?=\0)", BINARY.read_bytes())}
        hidden = words - {flag for _, flag in facts} | {"--map-loopback"}  # which only `run` shows
        wanted |= {(command, flag) for command in commands for flag in hidden} - set(facts)
    for command, flag in wanted:
        if kind := probe_hidden(command, flag):
            facts[command, flag] = kind
            details = [key for key in recorded if key[0] == command and key[1].startswith(f"{flag} ")]
            facts.update({} if is_recording else dict.fromkeys(details, UNKNOWN))
    for flag in ("--version", "--help", "-h", "help"):
        if run_jetway(flag).returncode == 0:
            facts["jetway", flag] = "switch"
    for variable in re.findall(r"\b(?:JETWAY_[A-Z_]+|NO_COLOR)\b", sections["DESCRIPTION"]):
        facts["jetway", f"reads {variable}"] = ""
    return facts
