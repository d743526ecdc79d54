"""Lets a `penncloud` command tell the process that started it why it has failed, in a translatable form."""

from __future__ import annotations

import os
import sys
from typing import Final

import msgspec

from penncloud.platform.i18n import shortened_cause
from penncloud.platform.i18n.encoding import decode_worded, encode_worded

# The parent sets this environment variable to ask for the cause.
WANTS_CAUSE: Final = "PENNCLOUD_REPORT_CAUSE"
# The encoded cause must fit into the end of stderr that the parent keeps.
_MAX_CHARS: Final = 500


class _Report(msgspec.Struct):
    cause: str


def report_cause(cause: str) -> None:
    """Write the cause to stderr as a line of JSON, if the parent has asked for that."""
    if os.environ.get(WANTS_CAUSE):
        report = _Report(shortened_cause(cause, _MAX_CHARS))
        print(encode_worded(report).decode(), file=sys.stderr)


def split_cause(stderr: str) -> tuple[str, str]:
    """Return the other output of a child, and the cause that it has reported or else ""."""
    lines = stderr.strip().split("\n")
    for index in reversed(range(len(lines))):
        try:
            report = decode_worded(lines[index].encode(), _Report)
        except msgspec.DecodeError:
            continue
        return "\n".join(lines[:index] + lines[index + 1 :]), report.cause
    return stderr.strip(), ""
