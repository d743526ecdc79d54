"""The limits of Word files, and the messages between `word_files` and its child process.

A request is a line of JSON and the files. So is the response, which has a file only after "clean". A
malicious file may have taken over the process, so the types of its response bound every string and list,
and the response contains no sentence for users.
"""

from __future__ import annotations

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

MAX_FILE_BYTES: Final = 25_000_000
MAX_UNPACKED_BYTES: Final = 200_000_000
MAX_XML_BYTES: Final = 30_000_000
MAX_PARTS: Final = 5000
MAX_DEPTH: Final = 200
MAX_COMMENTS: Final = 1000  # with their replies
MAX_COMMENT_CHARS: Final = 5000
MAX_LABEL_CHARS: Final = 300
MAX_CAUSE_CHARS: Final = 1000

Problem = Literal[
    "too_large", "unpacked_size", "nesting", "password", "old_format", "damaged", "not_word"
]
ItemKind = Literal[
    "comment",
    "footnote",
    "endnote",
    "bookmark",
    "object",
    "chart",
    "picture",
    "shape",
    "equation",
    "field",
    "control",
    "link",
    "tracked_change",
    "header",
]
LossKind = Literal[ItemKind, "text", "authorship", "part", "style", "unchecked"]
NoticeKind = Literal[
    "tracked_change",
    "comment",
    "equation",
    "chart",
    "object",
    "bound_field",
    "hidden_text",
    "emoji",
    "contents",
]
Restriction = Literal[
    "signature", "protection", "strict", "unshown_text", "tracking", "emoji", "recommended", "final"
]

_Label = Annotated[str, Meta(max_length=MAX_LABEL_CHARS)]
_Count = Annotated[int, Meta(ge=1, le=MAX_XML_BYTES)]


class Refused(Exception):
    def __init__(self, problem: Problem) -> None:
        self.problem = problem


class Request(Struct):
    action: Literal["inspect", "compare", "clean"]
    old_bytes: int = 0  # The old file precedes the new one.
    deleted_letters: int | None = None  # see `comparison`
    restored_characters: int = 0  # see `authorship`


class Comment(Struct, frozen=True):
    """A comment or a reply, as plain text.

    time: "2026-07-01T09:30:00" on the author's clock, or "". Word writes local time, although with a "Z".
    passage: the beginning of the text to which the comment refers.
    """

    author: _Label
    time: Annotated[str, Meta(pattern=r"^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)?\Z")]
    text: Annotated[str, Meta(max_length=MAX_COMMENT_CHARS)]
    passage: _Label = ""
    is_resolved: bool = False
    replies: Annotated[list[Comment], Meta(max_length=MAX_COMMENTS)] = []


class Response(Struct):
    """`cause` is for the log: the type and the traceback of an unexpected exception."""

    problem: Problem | None = None
    counts: dict[NoticeKind, _Count] = {}
    restriction: Restriction | None = None
    comments: Annotated[list[Comment], Meta(max_length=MAX_COMMENTS)] = []
    losses: dict[LossKind, _Count] = {}
    cause: Annotated[str, Meta(max_length=MAX_CAUSE_CHARS)] = ""


UNCHECKED: Final = Response(losses={"unchecked": 1})


def shorten(text: str, max_chars: int = MAX_LABEL_CHARS) -> str:
    return text if len(text) <= max_chars else text[: max_chars - 1] + "…"
