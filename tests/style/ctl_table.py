"""Reads the commands and options of holdfastctl from src/command/commands.def."""
import functools
import re

from common import read

DEFINITIONS = "src/command/commands.def"


@functools.cache
def entries(macro):
    """Returns the argument text of each use of a macro. A use continues on indented lines."""
    return re.findall(rf"^{macro}\((.*(?:\n .*)*)", read(DEFINITIONS), re.M)


def options():
    """Returns {ID: (name, type)} for the options of holdfastctl. The type of a flag is None."""
    rows = [
        re.match(r'(\w+), (\w+), \w+, "([a-z-]+)"', entry).groups()
        for entry in entries("OPTION")
        if "SCOPE_SERVER" not in entry
    ]
    return {key: (name, None if kind == "FLAG" else kind) for key, kind, name in rows}


class Command:
    """One definition. `own` has the IDs of the holdfastctl options that it lists."""

    def __init__(self, entry):
        self.noun, self.verb = re.match(r'"([a-z]+)", (?:"([a-z-]+)"|NULL)', entry).groups()
        self.name = f"{self.noun} {self.verb}" if self.verb else self.noun
        self.is_api_only, self.is_argv_only = ".is_api_only" in entry, ".is_argv_only" in entry
        for macro, text in re.findall(r"^#define (\w+) ((?:.*\\\n)*.*)", read(DEFINITIONS), re.M):
            entry = entry.replace(macro, text)
        self.own = set(re.findall(r"\bOPT\((\w+)", entry)) & set(options())


@functools.cache
def all_commands():
    """Returns every command, including those that only the API offers."""
    return [Command(entry) for entry in entries("COMMAND")]


def commands():
    """Returns the commands that holdfastctl offers."""
    return [command for command in all_commands() if not command.is_api_only]


def nouns():
    return [entry.split('"')[1] for entry in entries("NOUN")]
