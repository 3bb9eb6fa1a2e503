"""The language of the scripts: docs/write-a-client.md describes it."""

import json
import re

from values import ScriptError, from_json


class Script:
    def __init__(self, path):
        self.path, self.name = path, path.stem
        self.lines = [(number, line.strip()) for number, line in enumerate(path.read_text().splitlines(), 1)
                      if line.strip() and not line.startswith("#")]
        self.words = {word for _, line in self.lines for word in line.split()}

    def needs_made_up_router(self):
        return "router" in self.words

    def needs_real_router(self):
        """The mock router delivers no topics and settles no messages by itself, and refuses no streamed calls."""
        return bool(self.words & {"stream", "publish", "subscribe", "handled=true"}) and not self.needs_made_up_router()


def split(line):
    """The words of a line. JSON is one word, whatever is in it."""
    words, at = [], 0
    while at < len(line):
        begin = at
        if name := re.compile(r"[a-z_]+=").match(line, at):
            at = name.end()
        if line[at:at + 1] in ("{", "[", '"'):
            try:
                at = json.JSONDecoder().raw_decode(line, at)[1]
            except ValueError as error:
                raise ScriptError(f"{line[at:]} is no JSON: {error}") from None
        else:
            at = (line + " ").index(" ", at)
        words.append(line[begin:at])
        at += len(line[at:]) - len(line[at:].lstrip())
    return words


def steps(words):
    """The steps of a line, and how often they are done: `3 times STEP then STEP`."""
    times = 1
    if words[1:2] == ["times"]:
        times, words = int(words[0]), words[2:]
    found = [[]]
    for word in words:
        if word == "then":
            found.append([])
        else:
            found[-1].append(word)
    return times, found


def arguments(words, positions):
    """`a adder [1,2] timeout=2s` as a map. `positions` are the names of the arguments that come without a name."""
    found, left = {}, list(positions)
    for word in words:
        if name := re.match(r"([a-z_]+)=", word):
            found[name[1]] = value(word[name.end():])
        elif left:
            found[left.pop(0)] = value(word)
        else:
            raise ScriptError(f"{word} is one argument too many")
    return found


def seconds(word):
    """1.5 for "1500ms" or "1.5s", or None."""
    time = re.fullmatch(r"(\d+(?:\.\d+)?)(ms|s)", word)
    return time and float(time[1]) / (1000 if time[2] == "ms" else 1)


def value(word):
    """What a word means: a time in seconds, JSON, or else the word itself."""
    if (time := seconds(word)) is not None:
        return time
    try:
        return from_json(json.loads(word))
    except ValueError:
        return word
