"""The results of inspecting and comparing Word files. Pages translate their sentences."""

from __future__ import annotations

from typing import Final, NamedTuple

from penncloud.platform.i18n import Number, tr, trn
from penncloud.services.word import protocol
from penncloud.services.word.protocol import (
    Comment,
    LossKind,
    NoticeKind,
    Problem,
    Response,
    Restriction,
)

PROBLEMS: Final[dict[Problem, str]] = {
    "too_large": tr(
        "this document is too large: the limit is {megabytes} MB",
        megabytes=protocol.MAX_FILE_BYTES // 1_000_000,
    ),
    "unpacked_size": tr(
        "this document is too large: the limits are {megabytes} MB unpacked,"
        " {text_megabytes} MB of XML and {parts} parts",
        megabytes=protocol.MAX_UNPACKED_BYTES // 1_000_000,
        text_megabytes=protocol.MAX_XML_BYTES // 1_000_000,
        parts=Number(protocol.MAX_PARTS, has_commas=True),
    ),
    "nesting": tr("the tables or other elements of this document are nested too deeply"),
    "password": tr("this file is password-protected"),
    "old_format": tr("this file has an older format than its name says"),
    "damaged": tr("this file is damaged, or its format is not supported"),
    "not_word": tr("this is not a Word document"),
}
_RESTRICTIONS: Final[dict[Restriction, str]] = {
    "signature": tr(
        "This document is digitally signed. Editing it would invalidate the signature."
    ),
    "protection": tr(
        "The author has restricted editing. Remove the protection in Word to edit it here."
    ),
    "strict": tr(
        "This document has the Strict Open XML format. Save it as a standard Word document to edit it here."
    ),
    "unshown_text": tr(
        "Some of this document's text cannot be shown here. Read it in the viewer, or edit it in Word."
    ),
    "tracking": tr(
        "Track Changes is on in this document, but your changes here will not be tracked."
    ),
    "emoji": tr("You could delete this document's emoji here without seeing them."),
    "recommended": tr("The author recommends opening this document read-only."),
    "final": tr("The author has marked this document as final."),
}
# Users may edit despite these restrictions. Word allows that too, and emoji are too common to forbid editing.
OVERRIDABLE: Final = ("tracking", "emoji", "recommended", "final")


class Notice(NamedTuple):
    """Content that the editor keeps, but cannot show or change as Word does."""

    kind: NoticeKind
    number: int
    sentence: str


class Inspection(NamedTuple):
    """The notices, comments and restrictions that users see before they edit a document.

    read_only_reason: a sentence, or "" if the document can be edited.
    can_override: whether the user may choose to edit despite that reason.
    """

    notices: list[Notice]
    read_only_reason: str
    can_override: bool
    comments: list[Comment]


class Loss(NamedTuple):
    """Content of one kind that a save has lost, although the user has not deleted it."""

    kind: LossKind
    number: int
    sentence: str


def inspection_of(response: Response) -> Inspection:
    return Inspection(
        notices=[Notice(kind, n, _notice(kind, n)) for kind, n in response.counts.items()],
        read_only_reason=_RESTRICTIONS[response.restriction] if response.restriction else "",
        can_override=response.restriction in OVERRIDABLE,
        comments=response.comments,
    )


def losses_of(response: Response) -> list[Loss]:
    return [Loss(kind, n, _loss(kind, n)) for kind, n in response.losses.items()]


def _notice(kind: NoticeKind, count: int) -> str:
    if kind == "comment" and count > protocol.MAX_COMMENTS:
        return tr(
            "Only the first {shown} comments are shown. All are kept.",
            shown=Number(protocol.MAX_COMMENTS, has_commas=True),
        )
    sentences: dict[NoticeKind, str] = {
        "tracked_change": trn(
            "{count} tracked change is kept, but you cannot accept or reject it here.",
            "{count} tracked changes are kept, but you cannot accept or reject them here.",
            count,
        ),
        "comment": trn(
            "{count} comment is kept. You can read it here, but not reply.",
            "{count} comments are kept. You can read them here, but not reply.",
            count,
        ),
        "equation": trn(
            "{count} equation is kept, but may look wrong here.",
            "{count} equations are kept, but may look wrong here.",
            count,
        ),
        "chart": trn(
            "{count} chart or diagram is kept, but not shown here.",
            "{count} charts or diagrams are kept, but not shown here.",
            count,
        ),
        "object": trn(
            "{count} embedded object is kept, but cannot be opened here.",
            "{count} embedded objects are kept, but cannot be opened here.",
            count,
        ),
        "bound_field": trn(
            "{count} field is linked to the document's properties or data, and ignores typing.",
            "{count} fields are linked to the document's properties or data, and ignore typing.",
            count,
        ),
        "contents": tr("A table of contents ignores typing. Its page numbers follow your edits."),
        "hidden_text": trn(
            "{count} paragraph has hidden text, which is kept but not shown.",
            "{count} paragraphs have hidden text, which is kept but not shown.",
            count,
        ),
        "emoji": trn(
            "{count} emoji is kept, but not shown here.",
            "{count} emoji are kept, but not shown here.",
            count,
        ),
    }
    return sentences[kind]


def _loss(kind: LossKind, count: int) -> str:
    sentences: dict[LossKind, str] = {
        "comment": trn("{count} comment is missing.", "{count} comments are missing.", count),
        "footnote": trn("{count} footnote is missing.", "{count} footnotes are missing.", count),
        "endnote": trn("{count} endnote is missing.", "{count} endnotes are missing.", count),
        "bookmark": trn("{count} bookmark is missing.", "{count} bookmarks are missing.", count),
        "object": trn(
            "{count} embedded object is missing.", "{count} embedded objects are missing.", count
        ),
        "chart": trn(
            "{count} chart or diagram is missing.", "{count} charts or diagrams are missing.", count
        ),
        "picture": trn("{count} picture is missing.", "{count} pictures are missing.", count),
        "shape": trn(
            "{count} shape or text box is missing.",
            "{count} shapes or text boxes are missing.",
            count,
        ),
        "equation": trn("{count} equation is missing.", "{count} equations are missing.", count),
        "field": trn("{count} field is missing.", "{count} fields are missing.", count),
        "control": trn(
            "{count} content control is missing or changed.",
            "{count} content controls are missing or changed.",
            count,
        ),
        "link": trn("{count} link is missing.", "{count} links are missing.", count),
        "tracked_change": trn(
            "{count} tracked change is missing.", "{count} tracked changes are missing.", count
        ),
        "header": trn(
            "{count} header or footer is missing.", "{count} headers or footers are missing.", count
        ),
        "text": trn(
            "{count} character of text is missing.",
            "{count} characters of text are missing.",
            count,
        ),
        "authorship": trn(
            "{count} character is wrongly marked as a tracked change.",
            "{count} characters are wrongly marked as a tracked change.",
            count,
        ),
        "part": trn(
            "{count} part of the file is missing.", "{count} parts of the file are missing.", count
        ),
        "style": trn(
            "{count} style or list format is missing or changed.",
            "{count} styles or list formats are missing or changed.",
            count,
        ),
        "unchecked": tr("The document could not be compared with its previous version."),
    }
    return sentences[kind]
