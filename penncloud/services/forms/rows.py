"""The storage layout of forms: a row for each form with all its answers, and an entry in its owner's row."""

from __future__ import annotations

from datetime import UTC
from typing import Annotated, Final, Literal, TypeAlias

from msgspec.structs import replace

from penncloud.platform.i18n import Locale, tr
from penncloud.platform.stored import Stored
from penncloud.services.base.blobs import BLOB_CELLS, BlobRef
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import (
    INTEGER,
    MARK,
    TEXT,
    UNKNOWN,
    Column,
    Identity,
    RowKind,
    json_of,
    worded_json_of,
)
from penncloud.services.base.references import BackupCell, Reference, ReferenceFinder
from penncloud.services.base.strictness import EITHER
from penncloud.services.base.trash_list import TRASH_CELLS, TRASH_LIST
from penncloud.services.formats.times import day_ending_at
from penncloud.services.forms.questions import Design, Values
from penncloud.services.forms.totals import Totals
from penncloud.services.identity.bindings import Bindings
from penncloud.services.identity.links.kinds import LinkKind
from penncloud.services.identity.links.link import Linked, PublicLink

ID_CHARS: Final = 24
FormKind: TypeAlias = Literal["form", "poll", "date"]
UPKEEP: Final = JobKind(
    "forms-upkeep",
    "Sends the confirmations of a form, counts its size, and deletes its unused data.",
)
SHEET_FLOW: Final = JobKind("forms-sheet", "Copies the responses to a form into its spreadsheet.")
Verdict: TypeAlias = Literal["approved", "rejected", "reopened"]
_VERDICTS: Final = {
    "approved": tr("Approved"),
    "rejected": tr("Rejected"),
    "reopened": tr("Reopened"),
}


class ChosenEvent(Stored, frozen=True, omit_defaults=True):
    """The calendar event for the chosen time of a date poll.

    admitted: the ids of the answers without a login whose addresses the organizer has made attendees.
    step: what has been completed. unreached: the ids of the answers whose authors have got nothing.
    """

    uid: str
    organizer: Identity
    admitted: tuple[str, ...] = ()
    step: Literal["chosen", "created", "sent"] = "chosen"
    unreached: tuple[str, ...] = ()


class Form(Stored, frozen=True, omit_defaults=True):
    """A stored form or poll: its design, owner and state.

    audience: only its people have any right, see `identity.audiences`.
    link_secret: ends the address while the design `is_public`.
    link_details: the rest of that link, see `linked`. They count only while they have that secret.
    outcome: the id of the option that was chosen when it was closed.
    revision: counts the changes of the design.
    creator: the member who has made the form of a group, and is told of its answers. For the poll of
        an audience, it is the former owner after a transfer.
    zone: the time zone in which the times of a poll for a date were offered.
    is_paused: its link does not work, and only insiders see results. See `identity.given_access`.
    opened_s, opened_by: when its link or results were last switched on or resumed, and all who did that.
    """

    id: str
    owner: str
    kind: FormKind
    design: Design
    created_s: int
    audience: str = ""
    link_secret: str = ""
    is_closed: Annotated[bool, EITHER] = False
    outcome: str = ""
    revision: int = 1
    zone: str = ""
    event: ChosenEvent | None = None
    creator: Identity = UNKNOWN
    is_paused: Annotated[bool, EITHER] = False
    opened_s: float = 0.0
    opened_by: tuple[str, ...] = ()
    link_details: PublicLink | None = None

    @property
    def linked(self) -> Linked[PublicLink] | None:
        """The form with its public link, if it has one."""
        if not self.link_secret:
            return None
        link, closes_s = self.link_details, self.design.closes_s
        if link is None or link.token != self.link_secret:
            link = PublicLink(token=self.link_secret, created=self.created_s)
        link = replace(link, is_paused=self.is_paused)
        last_day = day_ending_at(closes_s, UTC) if closes_s else None
        return Linked(self.owner, self.id, link, self.design.title, last_day=last_day)

    def with_link(self, link: PublicLink | None) -> Form:
        if self.linked and link == self.linked.link:
            return self
        form = replace(self, design=replace(self.design, is_public=bool(link)), link_details=link)
        if link is None:
            return replace(form, link_secret="")
        return replace(form, link_secret=link.token, is_paused=link.is_paused)

    @property
    def is_shared(self) -> bool:
        """Whether it has a public link or shows results to others, and is not the poll of an audience."""
        return not self.audience and (self.design.is_public or self.design.shows_results)

    def opened(self, user: str, now: float) -> Form:
        """Return the form with the record that a user has given others more access."""
        return replace(self, opened_s=now, opened_by=tuple(sorted({*self.opened_by, user})))

    @property
    def address(self) -> str:
        """The part after `/forms/` in the URL at which people answer the form."""
        return f"{self.id}-{self.link_secret}" if self.link_secret else self.id

    @property
    def position(self) -> str:
        """The sort key in the owner's list of forms: newest first, with channel polls kept separate.

        Channel polls are the forms that have an `audience`.
        """
        return f"{'a' if self.audience else 'f'}{10**12 - self.created_s:013d}{self.id}"

    def is_open(self, now: float) -> bool:
        return not self.is_closed and (self.design.closes_s is None or now < self.design.closes_s)


class TrashedForm(Stored, frozen=True):
    form: Form
    deleted_ms: int
    size_bytes: int
    stamp: str = ""  # if its link can be restored, see `credentials_stamp`

    @property
    def entry(self) -> Column[Literal[True]]:
        """The column in the owner's row that lists this form in the trash."""
        return TRASH_LIST[self.deleted_ms, self.form.id]


class Decision(Stored, frozen=True):
    """An editor's decision about the `seen_version` of an answer."""

    verdict: Verdict
    comment: str
    decider: Identity
    decided_s: int
    seen_version: int


class Answer(Stored, frozen=True, omit_defaults=True):
    """One person's answer to a form. In an anonymous form, it has only `id` and `values`.

    name, address: what somebody without a login has typed. Nothing proves them.
    is_mailed: the limits of mail by strangers allow messages to the address.
    locale: that of the page on which the address was typed, for those messages.
    edited_s: when its author last changed it, or 0.
    version: `Totals.changes` at its last edit or decision. So a withdrawn answer's version never returns.
    """

    id: str
    values: Values
    author: Identity = UNKNOWN
    name: str = ""
    address: str = ""
    is_mailed: bool = False
    created_s: int = 0
    locale: Locale | None = None
    bindings: Bindings = ()  # of the address
    edited_s: int = 0
    version: int = 0
    decision: Decision | None = None

    @property
    def is_locked(self) -> bool:
        return self.decision is not None and self.decision.verdict != "reopened"

    def status(self, design: Design) -> str:
        """Return the state of the approval in words, or "" if the answer needs none."""
        if self.decision:
            if self.decision.verdict == "approved" and self.decision.decider == self.author:
                return tr("Self-approved")
            return _VERDICTS[self.decision.verdict]
        return tr("Awaiting approval") if design.needs_approval else ""

    @property
    def short_id(self) -> str:
        """The start of the id, which names the answer in spreadsheets and zip files."""
        return self.id[:12]

    @property
    def position(self) -> str:
        """The answer's sort key: its creation time, then its id. Without times, the order is random."""
        return f"{self.created_s:012d}{self.id}"


class AnswerFile(Stored, frozen=True):
    name: str
    blob: BlobRef


class SheetFlow(Stored, frozen=True, omit_defaults=True):
    """The spreadsheet at `link` that gets a form's answers, with the rights of `user`. See `sheet_flows`.

    revocation: the account's `revocation_id`. The flow ends if that changes.
    changes, waiting: those of the `Totals` that the spreadsheet has.
    written_s: when the last run ended.
    problem: why the flow has ended, if it has.
    """

    user: Identity
    revocation: bytes
    link: str
    zone: str
    locale: Locale
    changes: int = -1
    waiting: tuple[str, ...] = ()
    problem: str = ""
    written_s: float = 0.0

    def is_behind(self, totals: Totals) -> bool:
        return not self.problem and self.changes < totals.changes


class SheetColumn(Stored, frozen=True, omit_defaults=True):
    """The column of a question. It can still have its `former_heading` in the spreadsheet."""

    title: str
    heading: str
    former_heading: str = ""


class SheetColumns(Stored, frozen=True):
    """The columns in the spreadsheet at `link`, by the IDs of their questions. See `sheet_columns`."""

    link: str
    columns: dict[str, SheetColumn]


OWNER_ROWS: Final = RowKind(
    "forms/{owner}", "The list of an owner's forms.", includes=[TRASH_CELLS], is_counted=True
)
OWNED: Final = OWNER_ROWS.columns("form/POSITION", INTEGER, "the bytes that are counted for a form")
ANSWERED: Final = OWNER_ROWS.columns(
    "answered/POSITION", MARK, "a form that the user may have answered by name"
)

LINK_ROW: Final = RowKind("form-links", "The forms of all owners that have or had a public link.")
LINKS: Final = LINK_ROW.columns("POSITION", MARK, "the owner and the id of a form")
FORM_LINK: Final = LinkKind(
    name="form",
    url="/forms/{item}-{token}",
    id="{item}-{token}",
    key="{item}",
    index=LINK_ROW,
    entries=LINKS,
    new_token=lambda entropy: entropy(12).hex(),
    is_offered=lambda group: not group.is_leaving,
)

POLL_ROW: Final = RowKind("form-audiences", "The polls of all channels.")
POLLS: Final = POLL_ROW.columns(
    "AUDIENCE/ID", MARK, "a poll, which is deleted with its audience", key=(TEXT, TEXT)
)

FORM_ROWS: Final = RowKind("form/{id}", "A form or poll with its answers.", includes=[BLOB_CELLS])
FORM: Final = FORM_ROWS.column("form", json_of(Form), "the questions and settings")
TRASHED: Final = FORM_ROWS.column(
    "trashed", json_of(TrashedForm), "the form, while it is in the trash"
)
DELETED: Final = FORM_ROWS.column(
    "deleted", json_of(Form), "the form, while its row is being deleted"
)
TOTALS: Final = FORM_ROWS.column("totals", json_of(Totals), "the counts and the waiting list")
ANSWERS: Final = FORM_ROWS.columns("answer/ID", json_of(Answer), "an answer")
ORDER: Final = FORM_ROWS.columns(
    "order/POSITION", MARK, "an answer, by its time; not in anonymous forms"
)
UNDECIDED: Final = FORM_ROWS.columns(
    "undecided/POSITION",
    MARK,
    "an answer that awaits a decision, unless it is older than the need for approval",
)
FURTHER: Final = FORM_ROWS.columns(
    "further/PERSON/POSITION",
    MARK,
    "one of several answers by a user, the newest first; PERSON is a digest",
    key=(TEXT, TEXT),
)
FLOW: Final = FORM_ROWS.column(
    "sheet", worded_json_of(SheetFlow), "the spreadsheet that gets the answers"
)
# It outlasts the flow, because the same spreadsheet can be connected again.
SHEET_COLUMNS: Final = FORM_ROWS.column(
    "sheet-columns", json_of(SheetColumns), "the headings of the questions in the spreadsheet"
)
FILES: Final = FORM_ROWS.columns(
    "file/ANSWER/QUESTION", json_of(AnswerFile), "an uploaded file", key=(TEXT, TEXT)
)
VOTERS: Final = FORM_ROWS.column(
    "voters", json_of(list[str]), "sorted digests of the users who have answered an anonymous form"
)


class FileReferences(ReferenceFinder):
    referring = (FILES,)
    remembered = ()

    def find(self, cell: BackupCell) -> Reference | None:
        file = cell.value(FILES) if cell.row_of(FORM_ROWS) else None
        if file is None:
            return None
        return Reference(f"file in a form {file.name!r} (blob {file.blob.id})", file.blob)
