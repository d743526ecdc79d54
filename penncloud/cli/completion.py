"""`penncloud completion`: a script with which a shell completes commands, options and paths.

The script contains all of them, so completing a word starts no Python.
"""

from __future__ import annotations

import argparse
from typing import Any

from penncloud.cli._command import DONE, ArgumentParser, add_command


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "completion",
        "print a shell completion script",
        _run,
        details="Save it where your shell looks for completions, and again after an upgrade.",
        example="penncloud completion bash > ~/.local/share/bash-completion/completions/penncloud",
    )
    parser.add_argument(
        "shell", choices=("bash", "zsh", "fish"), metavar="SHELL", help="bash, zsh or fish"
    )


def _run(arguments: argparse.Namespace) -> int:
    import shtab

    _mark_paths(arguments.top_parser, {"FILE": shtab.FILE, "DIR": shtab.DIRECTORY})
    print(shtab.complete(arguments.top_parser, arguments.shell))
    return DONE


def _mark_paths(parser: ArgumentParser, completers: dict[str, Any]) -> None:
    """Make the shell complete arguments such as FILE, FILE.zip and DIR as paths."""
    for subcommand in parser.subcommands.values():
        _mark_paths(subcommand, completers)
    for action in parser.actions:
        if completer := completers.get(str(action.metavar).partition(".")[0]):
            action.complete = completer  # type: ignore[attr-defined]
