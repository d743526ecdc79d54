"""The results of the checks that `penncloud doctor` and the overview of the admin console share."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Literal

import msgspec

Level = Literal["ok", "warn", "bad"]
LEVELS: Final[tuple[Level, ...]] = ("bad", "warn", "ok")


class Finding(msgspec.Struct, frozen=True):
    """The result of a check. `text` continues `subject`, and `advice` is empty if there is no problem.

    key: tells the problems of a subject apart. Unlike the text, it stays the same while a problem lasts.
    url: the path of the page of the admin console that helps, if there is one.
    """

    level: Level
    subject: str
    text: str
    advice: str = ""
    key: str = ""
    url: str = ""

    @property
    def id(self) -> str:
        """The name of the problem, by which it is announced once and can be accepted."""
        return f"{self.subject}:{self.key}" if self.key else self.subject


def worst_level(findings: Iterable[Finding]) -> Level:
    return min((finding.level for finding in findings), key=LEVELS.index, default="ok")
