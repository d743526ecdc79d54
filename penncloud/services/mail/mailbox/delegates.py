"""The cells that name a mailbox's delegates, and the log of what they have done. See `mail.delegation`."""

from __future__ import annotations

from collections.abc import Collection
from itertools import islice
from typing import Final, Literal

from penncloud.platform.stored import Stored
from penncloud.services.base.records import (
    HEX,
    Identity,
    ReadOnlyRow,
    json_of,
    name_of,
    valid_until,
)
from penncloud.services.identity.accounts import find_account, find_unrevoked
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS

_LOGGED_SUBJECTS: Final = 20

ActionKind = Literal["sent", "read", "marked", "moved", "copied", "added", "edited", "deleted"]


class Delegate(Stored, frozen=True):
    """A user who may read and answer the owner's mail. Times are Unix seconds.

    There is no access before `is_ready`, which is set when the private mail has been withheld.
    """

    identity: Identity
    since: float
    until: float
    is_ready: bool = False

    @property
    def user(self) -> str:
        return name_of(self.identity)


class DelegateAction(Stored, frozen=True):
    """What a delegate has done to `count` messages.

    For a move or a copy, `folder` is the target, or empty if that is in another mailbox.
    """

    time: float
    user: Identity
    kind: ActionKind
    folder: str
    count: int
    subjects: list[str]

    @classmethod
    def of(
        cls, time: float, user: Identity, kind: ActionKind, folder: str, subjects: Collection[str]
    ) -> DelegateAction:
        logged = list(islice(subjects, _LOGGED_SUBJECTS))
        return cls(
            time=time, user=user, kind=kind, folder=folder, count=len(subjects), subjects=logged
        )


# It is within `OVERVIEW`, so pages need no extra read, and a change is a live update.
DELEGATES: Final = MAILBOX_ROWS.column(
    "folders/delegates", json_of(list[Delegate]), "who may read and answer the mail, and until when"
)
DELEGATE_ACTIONS: Final = MAILBOX_ROWS.columns(
    "delegate-action/VERSION", json_of(DelegateAction), "what a delegate has done", key=HEX
)


async def find_delegate(row: ReadOnlyRow, owner: str, user: str, now: float) -> Delegate | None:
    """Return a user's entry in the owner's mailbox `row` if it gives access now. Raises Unavailable."""
    delegate = next((each for each in await row.get(DELEGATES) or () if each.user == user), None)
    if delegate is None or not delegate.is_ready or delegate.until <= now:
        return None
    owners = await find_unrevoked(row.table, owner)
    if owners is None or owners.is_suspended(now):
        return None
    account = await find_account(row.table, user)
    if account is None or account.is_suspended(now):
        return None
    valid_until(delegate.until)
    return delegate if account.is_meant_by(delegate.identity, delegate.since) else None
