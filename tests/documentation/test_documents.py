"""Tests of the documentation."""

from __future__ import annotations

import re
import runpy
import shlex
import sys
from argparse import ArgumentParser
from collections.abc import Sequence
from contextlib import redirect_stderr
from io import StringIO
from pathlib import Path
from unittest.mock import patch

from twisted.trial.unittest import SynchronousTestCase

from tests.documentation.commands import commands

_ROOT = Path(__file__).parents[2]
_LINK = re.compile(r"\]\(([^)#:\s]+)(?:#[^)]*)?\)")
# Python modules of the programs that have options.
_MODULES = {
    "penncloud": ["penncloud.cli"],
    "scripts/up": ["penncloud.cli", "up"],
    "scripts/simulate": ["tests.harness.simulation"],
    "scripts/torture": ["tests.harness.torture"],
}
_OWN_COMMAND = re.compile(r"(?:\S*/bin/)?(?:python -m |(?=penncloud |scripts/|\.ci/))([^|]*)")
_PLACEHOLDERS = {"GB": "1"}


def _module_and_arguments(command: str) -> list[str]:
    program, *arguments = (_PLACEHOLDERS.get(each, each) for each in shlex.split(command))
    return [*_MODULES.get(program, [program]), *arguments]


class _Parsed(Exception):
    """The arguments of a command are valid."""


def _usage_error(module: str, arguments: Sequence[str]) -> str:
    """Return the error of the program's argument parser, or "". The program is not run."""
    parse = ArgumentParser.parse_args

    def parse_only(parser: ArgumentParser, *_: object) -> None:
        parse(parser, arguments)
        raise _Parsed

    errors = StringIO()
    with (
        patch.object(ArgumentParser, "parse_args", parse_only),
        patch.object(sys, "argv", [module, *arguments]),
        redirect_stderr(errors),
    ):
        try:
            runpy.run_module(module, run_name="__main__")
        except _Parsed:
            return ""
        except SystemExit:
            return errors.getvalue().splitlines()[-1]
    return f"{module} has no argument parser"


class DocumentTests(SynchronousTestCase):
    def test_links(self) -> None:
        """The targets of all relative links exist."""
        documents = [*_ROOT.glob("*.md"), *(_ROOT / "docs").rglob("*.md")]
        links = [(path, link) for path in documents for link in _LINK.findall(path.read_text())]
        self.assertGreater(len(links), 10)
        missing = [(path.name, link) for path, link in links if not (path.parent / link).exists()]
        self.assertEqual(missing, [])

    def test_decisions(self) -> None:
        """The index lists all design decisions with their titles."""
        directory = _ROOT / "docs" / "decisions"
        index = (directory / "README.md").read_text()
        for path in directory.glob("*.md"):
            title = path.read_text().partition("\n")[0].removeprefix("# ")
            if path.name != "README.md":
                self.assertIn(f"[{title}]({path.name})", index)

    def test_commands(self) -> None:
        """All commands exist, with their subcommands and options."""
        documents = {*_ROOT.glob("*.md"), *(_ROOT / "docs").rglob("*.md")}
        documents.remove(_ROOT / "CHANGELOG.md")  # names removed commands, too
        found = [
            (path.name, _module_and_arguments(own[1]), is_complete)
            for path in documents
            for command, is_complete in commands(path.read_text())
            if (own := _OWN_COMMAND.match(command))
        ]
        self.assertGreater(len(found), 50)
        for document, (program, *arguments), is_complete in found:
            with self.subTest(document=document, command=[program, *arguments]):
                if "/" in program:
                    self.assertTrue((_ROOT / program).exists())
                    continue
                error = _usage_error(program, arguments)
                if is_complete or not re.search("required|expected one argument", error):
                    self.assertEqual(error, "")
