"""The storage layout of mail merges.

A merge is a snapshot: it has its own copy of the message, the files and the values. So later changes to the
draft or the table do not change what the preview has shown.
"""

from __future__ import annotations

from typing import Final, Literal

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import BYTES, TEXT, RowKind, digits, json_of, worded_json_of
from penncloud.services.identity.bindings import Bindings

MERGE_JOB: Final = JobKind(
    "mail-merges", "Sends the mail merges of a user, and deletes old ones.", is_per_owner=True
)

# "stopped" can be resumed, and "ended" cannot. Users do not see a merge that is "incomplete".
State = Literal["incomplete", "preview", "sending", "stopped", "ended", "done"]
Problem = Literal["address", "misfit", "duplicate", "empty"]
ACCEPTABLE: Final[tuple[Problem, ...]] = ("duplicate", "empty")
# "unknown": the row may have been sent before a long interruption, or after the restored backup.
Result = Literal["sent", "failed", "unknown"]
Status = Result | Literal["skipped", "waiting", "not_sent"]


class BadMerge(PennCloudError):
    """A merge cannot be prepared or changed in this way. The message tells the user why."""


class NoSuchMerge(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("this mail merge does not exist, or has no such row"))


class MergeRow(Stored, frozen=True, omit_defaults=True):
    """A row of the table, with the values of `Merge.fields`. `line` is its number in the spreadsheet."""

    line: int
    address: str
    values: tuple[str, ...]
    problems: tuple[Problem, ...] = ()
    bindings: Bindings = ()  # of the address
    result: Result | None = None
    reason: str = ""


class Merge(Stored, frozen=True, omit_defaults=True):
    """The state of a mail merge. Its rows are sent in order. Times are Unix seconds.

    fields: the headings of the columns that the message uses.
    problems: the number of rows for each combination of problems, which are joined by spaces.
    accepted: the problems despite which the user sends a row.
    revocation: the account's `revocation_id` when sending began. Sending stops if that changes.
    position: the index of the first row without a result.
    claimed_s: when the job first tried to send that row, if it has.
    waits_until_s: when the daily limit of recipients allows more.
    reason: why it has stopped or ended, unless the user has stopped it.
    """

    id: str
    created_s: float
    changed_s: float
    state: State
    subject: str
    sender: str
    address_heading: str
    fields: tuple[str, ...]
    row_count: int
    size_bytes: int
    problems: dict[str, int] = {}
    notes: tuple[str, ...] = ()
    accepted: tuple[Problem, ...] = ()
    revocation: bytes = b""
    position: int = 0
    claimed_s: float | None = None
    waits_until_s: float = 0.0
    sent: int = 0
    failed: int = 0
    reason: str = ""

    @property
    def wanted(self) -> int:
        """The number of rows that are not skipped."""
        accepted = set[str](self.accepted)
        return self.row_count - sum(
            n for x, n in self.problems.items() if set(x.split()) - accepted
        )

    def count(self, problem: Problem) -> int:
        return sum(count for each, count in self.problems.items() if problem in each.split())

    def count_acceptable(self, problem: Problem) -> int:
        """Return the number of rows with a problem that are sent if the user accepts all that is possible."""
        sets = [(set(each.split()), count) for each, count in self.problems.items()]
        return sum(count for each, count in sets if problem in each and each <= set(ACCEPTABLE))

    def wants(self, row: MergeRow) -> bool:
        return set(row.problems) <= set(self.accepted)

    def status(self, row: MergeRow) -> Status:
        if row.result:
            return row.result
        if not self.wants(row):
            return "skipped"
        if self.state == "ended":
            return "unknown"
        return "waiting" if self.state in ("preview", "sending") else "not_sent"


class MergeFile(Stored, frozen=True):
    """An attachment, or an image in the text if it has a `content_id`."""

    name: str
    content_type: str
    content_id: str


class MergeContent(Stored, frozen=True):
    """The message with its fields. It has `html`, which is sanitized, or else `text`.

    `reply_to` has the name and the address of each entry in that header.
    """

    subject: str
    text: str
    html: str
    files: tuple[MergeFile, ...] = ()
    reply_to: tuple[tuple[str, str], ...] = ()


MERGE_ROWS: Final = RowKind("mail-merges/{owner}", "The mail merges of a user.")
MERGES: Final = MERGE_ROWS.columns("merge/ID", worded_json_of(Merge), "the state of a merge")
CONTENTS: Final = MERGE_ROWS.columns("content/ID", json_of(MergeContent), "its message")
ROWS: Final = MERGE_ROWS.columns(
    "row/ID/INDEX",
    worded_json_of(MergeRow),
    "a row of its table, with the result",
    key=(TEXT, digits(6)),
)
PIECES: Final = MERGE_ROWS.columns(
    "piece/ID/FILE/INDEX", BYTES, "a part of an attached file", key=(TEXT, digits(6), digits(6))
)
