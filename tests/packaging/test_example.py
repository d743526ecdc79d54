"""Tests that `etc/penncloud.example.toml` matches the configuration structs."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import SECTIONS, read_file, section

EXAMPLE = Path(__file__).parent.parent.parent / "etc" / "penncloud.example.toml"


class ExampleTests(SynchronousTestCase):
    def test_sections(self) -> None:
        """The example has exactly the sections of the configuration, in the same order."""
        self.assertEqual(list(tomllib.loads(EXAMPLE.read_text())), list(SECTIONS))

    def test_every_key_with_its_default(self) -> None:
        """Each section has exactly the struct's keys, and their values are those of a new cloud."""
        document = tomllib.loads(EXAMPLE.read_text())
        for name, kind in SECTIONS.items():
            keys = {field.name for field in msgspec.structs.fields(kind)}
            keys -= {"store"}  # a section of its own
            self.assertEqual(set(document[name]), keys, name)
            self.assertEqual(section(kind, document[name], name), kind(), name)

    def test_is_accepted(self) -> None:
        """Every role accepts the unchanged example file."""
        read_file(str(EXAMPLE))

    def test_every_key_is_explained(self) -> None:
        """Every key has a comment, unless an earlier section has the same key."""
        explained: set[str] = set()
        comment = False
        for line in EXAMPLE.read_text().splitlines():
            key = re.match(r"([a-z_]+) = ", line)
            if key and comment:
                explained.add(key[1])
            elif key:
                self.assertIn(key[1], explained)
            comment = line.startswith("#")
