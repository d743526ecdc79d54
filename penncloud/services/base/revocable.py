"""`Revocable`: something in an account that an intruder may have left, such as an app password."""

from __future__ import annotations

from typing import Final

from attrs import frozen

# The kind of what is tied to the account's `revocation_id`, such as scheduled mail. It is kept as a whole.
PENDING_WORK: Final = "pending_work"


@frozen
class Revocable:
    """Something that a revocation ends, unless the user chooses to keep it.

    `kind` is its plural noun in the result of a revocation. `label` describes it to the user.
    A setting has the `page` on which the user can set it up again.
    """

    kind: str
    id: str
    label: str
    page: str = ""

    @property
    def key(self) -> str:
        return revocable_key(self.kind, self.id)


def revocable_key(kind: str, id_: str) -> str:
    """Return the string that stands for a `Revocable` in forms, and among those that are kept."""
    return f"{kind}/{id_}"


def pending_work(label: str) -> Revocable:
    return Revocable(PENDING_WORK, "", label)


PENDING_WORK_KEY: Final = revocable_key(PENDING_WORK, "")
