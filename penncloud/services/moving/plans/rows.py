"""The stored state of migrations (`move` in stored names). Times are Unix seconds, and sizes are bytes."""

from __future__ import annotations

from typing import Final, Literal

import msgspec

from penncloud.platform.i18n import Wording, wording_of
from penncloud.platform.stored import Stored
from penncloud.services.base.records import TEXT, Identity, RowKind, json_of, name_of
from penncloud.services.base.restoration import BACKUPS_ROW
from penncloud.services.formats.check_results import CheckResult
from penncloud.services.formats.ledger import Kind
from penncloud.services.formats.sources import Verdict
from penncloud.services.mail.imports.logins import PendingConsent
from penncloud.services.moving.plans.systems import OldSystem
from penncloud.store.table import MOVE_CREDENTIALS

MAX_TEXT_CHARS: Final = 600
_KEPT_PLACES: Final = 10

Stage = Literal["survey", "copying", "finishing", "finished", "cancelled"]
# failed: it is missing here. changed: it is here, but not as it was. ignored: imports do not take it.
Outcome = Literal["failed", "changed", "ignored"]
# A text that is shown in the language of its reader, if it was made by `tr`.
StoredText = Wording | str


def stored_text(text: str) -> StoredText:
    plain = storable(text)
    return (plain == text and wording_of(text)) or plain


def storable(text: str) -> str:
    """Truncate a string from the old system, and replace the invalid bytes that file names can have."""
    return text[:MAX_TEXT_CHARS].encode(errors="replace").decode()


def shown_text(text: StoredText) -> str:
    return text if isinstance(text, str) else text.message()


class StoredMigration(Stored, frozen=True, omit_defaults=True):
    id: str
    kind: str
    place: str
    maker: Identity
    authority: str  # see `Lifetimes.authority`
    is_own: bool  # A user migrates their own data.
    holder: Identity  # whose files have the export
    at_once: int
    created: float
    ends: float  # at the latest, or when it has ended
    stage: Stage = "survey"
    round: int = 1  # Increasing it makes everybody due.
    is_gradual: bool = False
    was_for_several: bool = False  # The export may be that of somebody who has been removed.
    former_places: tuple[str, ...] = ()  # before corrections, the latest first
    checks: int = 0  # Increasing it makes everybody due for a check.
    unused_columns: tuple[str, ...] = ()  # ignored in the list of people; kept until the next start

    @property
    def has_ended(self) -> bool:
        return self.stage in ("finished", "cancelled")

    def with_place(self, place: str) -> StoredMigration:
        former = [each for each in (self.place, *self.former_places) if each != place]
        return msgspec.structs.replace(
            self, place=place, former_places=tuple(former[:_KEPT_PLACES])
        )


class ItemCounts(Stored, frozen=True):
    """A migration's item counts for one kind. `found` is null if the old system has not been counted."""

    found: int | None = None
    found_bytes: int = 0
    here: int = 0
    here_bytes: int = 0
    failed: int = 0


class LastCheck(Stored, frozen=True):
    """The latest check of one person. If it could not run, `problem` says why, and the result is empty.

    It `is_outdated` if it has missed something, and more has been copied since.
    """

    time: float
    result: CheckResult
    problem: StoredText = ""
    is_outdated: bool = False


class PersonState(Stored, frozen=True, omit_defaults=True):
    """The stored progress of one user or group in a migration."""

    identity: Identity
    login: str
    edition: str  # A correction changes it, which ends the run in progress.
    is_group: bool = False
    round: int = 0  # the migration's `round` when the last run began
    again: float | None = None  # the next run within that round
    worker: int | None = msgspec.field(default=None, name="lane")  # the one that is running it
    tallies: dict[Kind, ItemCounts] = {}
    left_out: int = 0  # the items in the list
    surveyed: float | None = None
    copied: float | None = None  # the end of the last complete run
    copying_s: float = 0.0  # the time that the runs took, until the first complete one
    problem: StoredText = ""
    failures: int = 0  # since the last progress
    is_paused: bool = False  # The problem may pass by itself.
    checks: int = 0  # the migration's `checks` when the last check began
    check: LastCheck | None = None

    @property
    def name(self) -> str:
        return name_of(self.identity)

    def due(self, migration: StoredMigration) -> float | None:
        return 0.0 if self.awaits_check(migration) else self.run_due(migration)

    def run_due(self, migration: StoredMigration) -> float | None:
        """Return when this person's data is next due to be measured or copied, or None if it is not."""
        return 0.0 if self.round < migration.round else self.again

    def awaits_check(self, migration: StoredMigration) -> bool:
        return self.checks < migration.checks and not migration.has_ended

    def is_done(self, migration: StoredMigration) -> bool:
        return self.round >= migration.round and not self.problem


class Omission(Stored, frozen=True):
    kind: Kind
    position: StoredText
    cause: StoredText
    outcome: Outcome


class Absence(Stored, frozen=True):
    kind: Kind
    position: StoredText
    cause: StoredText
    verdict: Verdict | Literal["note"]


class OldPassword(Stored, frozen=True):
    """A person's password for the old system. It is only sent to the server for which it was entered.

    `place` is that server.
    """

    place: str
    password: str


LIST_ROW: Final = RowKind("moves", "The migrations from old systems.")
MIGRATIONS: Final = LIST_ROW.columns("move/ID", json_of(StoredMigration), "a migration")

PROGRESS_ROWS: Final = RowKind("move/{id}", "The progress of a migration.")
PEOPLE: Final = PROGRESS_ROWS.columns(
    "person/NAME", json_of(PersonState), "a user or group, with counts"
)
OMISSIONS: Final = PROGRESS_ROWS.columns(
    "left/NAME/ITEM", json_of(Omission), "an item that was left out", key=(TEXT, TEXT)
)
ABSENCES: Final = PROGRESS_ROWS.columns(
    "absent/NAME/NUMBER",
    json_of(Absence),
    "an item that the last check has named",
    key=(TEXT, TEXT),
)


class Access(Stored, frozen=True):
    system: OldSystem
    entered: float


class Consent(Stored, frozen=True):
    pending: PendingConsent
    requested: float


# The backups of every release leave this row out.
CREDENTIALS_ROW: Final = BACKUPS_ROW
_HIDDEN: Final = MOVE_CREDENTIALS.decode()
ACCESS: Final = CREDENTIALS_ROW.columns(
    f"{_HIDDEN}system/ID", json_of(Access), "the old system of a migration, with its credentials"
)
CONSENTS: Final = CREDENTIALS_ROW.columns(
    f"{_HIDDEN}consent/NAME",
    json_of(Consent),
    "a user's latest request for consent, which Microsoft accepts for some minutes",
)
PASSWORDS: Final = CREDENTIALS_ROW.columns(
    f"{_HIDDEN}person/ID/NAME",
    json_of(OldPassword),
    "the old password of a person",
    key=(TEXT, TEXT),
)
