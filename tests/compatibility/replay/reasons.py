"""Reads `differences.txt`, which says why results differ from those of the previous release."""

import re
from pathlib import Path

_LIST = Path(__file__).with_name("differences.txt")


def _patterns(subject):
    """Yield the patterns in a section, each with whether it has to match something."""
    section, reason = "", ""
    for line in _LIST.read_text().splitlines():
        if line.startswith("["):
            section = line.strip("[]")
        elif line.startswith(" ") and section == subject:
            yield re.compile(line.strip()), not reason.startswith("Varies: ")
        elif line:
            reason = line


def unexplained(subject, found):
    """Return the differences that are not listed, and the listed ones that were not found."""
    rest, unused = list(found), []
    for pattern, is_certain in _patterns(subject):
        rest = [each for each in rest if not pattern.search(each)]
        if is_certain and not any(map(pattern.search, found)):
            unused.append(f"listed, but not found: {pattern.pattern}")
    return [*rest, *unused]
