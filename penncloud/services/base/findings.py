"""The results of the checks that `penncloud doctor` and the overview of the admin console share."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Literal

import msgspec

from penncloud.platform.i18n import Message, Wording, wording_of
from penncloud.platform.stored import Stored

Level = Literal["ok", "warn", "bad"]
LEVELS: Final[tuple[Level, ...]] = ("bad", "warn", "ok")


class Finding(Stored, frozen=True):
    """The result of a health check. `subject` and `text` form one sentence.

    advice: what to do; empty if there is no problem.
    key: tells the problems of a subject apart. Unlike the text, it stays the same while a problem lasts.
    url: the path of the admin console page that helps, if there is one.
    wordings: the translatable form of each field that was given as a `Message`. The fields are English.
    help: the path of the finding's section in the manual. `health/help_sections.py` fills it in.
    details: the names of users' items, which pages and commands show. Alerts neither store nor send them.
    """

    level: Level
    subject: str
    text: str
    advice: str = ""
    key: str = ""
    url: str = ""
    wordings: dict[str, Wording] = {}
    help: str = ""
    details: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        for name in ("subject", "text", "advice"):
            if wording := wording_of(text := getattr(self, name)):
                msgspec.structs.force_setattr(self, name, str(text))
                msgspec.structs.force_setattr(self, "wordings", self.wordings | {name: wording})

    def message(self, name: Literal["subject", "text", "advice"]) -> str:
        """Return the field `name` as the translatable `Message` it was given as, or else as a string."""
        text: str = getattr(self, name)
        if name in self.wordings:
            text = Message(text)
            text.wording = self.wordings[name]
        return text

    @property
    def id(self) -> str:
        """A stable id of the problem, used to announce it only once and to dismiss it."""
        return f"{self.subject}:{self.key}" if self.key else self.subject


def worst_level(findings: Iterable[Finding]) -> Level:
    return min((finding.level for finding in findings), key=LEVELS.index, default="ok")
