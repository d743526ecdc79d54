"""The trash interface for all features except files and mail, which have trash folders of their own.

A feature keeps what is deleted in its own rows, so that deleting and restoring are one mutation each. It
returns a `TrashBin` from `Feature.trash`, and one page lists all bins. Each bin keeps these rules:

- A deleted item is gone at once from pages, apps, searches and links. It causes no reminders or mail.
- It is kept for `KEPT_S`, and then removed by a job. Its traces are purged like those of all deleted data.
  `Feature.empty_trash` removes it at once, if an administrator asks for that.
- Deleting always succeeds, and frees the quota. Restoring needs the quota again.
- Whoever could delete an item now can see and restore it. Rights and privacy are checked at each request.
- Only its owner deletes it forever, or for a group those who pass `may_purge`.
- Its shares and links give no access. Restoring revives those that the user selects, unless they have ended
  for another reason. It overwrites nothing, and sends nothing.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import date
from typing import Final, Protocol

from attrs import evolve, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, tr
from penncloud.services.base.rights import NotAllowed

KEPT_DAYS: Final = 30
KEPT_S: Final = KEPT_DAYS * 24 * 3600
LINK_ACCESS: Final = "link"  # the `FormerAccess.key` of a public link
LINK_REVOKED: Final = tr("An administrator has revoked it.")


class NotInTrash(PennCloudError):
    """The item is not in the trash, or the user may not see it."""

    def __init__(self) -> None:
        super().__init__(tr("this is no longer in the trash"))


class AlreadyBack(NotInTrash):
    """The item to restore exists again, for example because an app had deleted it twice."""


class CannotRestore(PennCloudError):
    """The item cannot be restored and stays in the trash. The message tells the user what to do."""


class CannotRemove(NotAllowed):
    """The user may restore the item, but not delete it forever."""

    def __init__(self) -> None:
        super().__init__(tr("Only the owner or the group's managers can delete it forever."))


@frozen
class FormerAccess:
    """A share, public link, guest or webhook that a deleted item had.

    key: names it within its item. problem: a sentence that tells why it cannot be restored.
    """

    key: str
    label: str
    problem: str = ""


def returning(access: Sequence[FormerAccess], selected: Collection[str]) -> set[str]:
    """Return the keys of the access that the user has selected, and that can be restored."""
    return {each.key for each in access if each.key in selected and not each.problem}


@frozen
class TrashItem:
    """A deleted item as the trash lists it.

    key: names it within its bin. kind: a word for programs, such as "event". label: that word for users.
    icon: the name of a symbol. place: where it was, such as the title of a calendar.
    start: the day or time of an event. problem: a sentence that tells why it can never be restored.
    access: what can be restored with it. can_remove: the user may delete it forever.
    """

    key: str
    kind: str
    label: str
    icon: str
    title: str
    deleted_at: float
    place: str = ""
    start: date | None = None
    problem: str = ""
    access: tuple[FormerAccess, ...] = ()
    can_remove: bool = True

    @property
    def position(self) -> tuple[float, str]:
        """The sort key for trash listings, which are in descending order."""
        return self.deleted_at, self.key


@frozen
class Restored:
    """The result of restoring an item: its URL, and remarks on what is lost, such as its public link."""

    path: str
    remarks: tuple[str, ...] = ()
    included: tuple[str, ...] = ()  # the keys of items that went with it, such as its subtasks
    title: str = ""  # if the remarks do not name it
    access: tuple[FormerAccess, ...] = ()  # what works again

    def with_access(self, access: Sequence[FormerAccess], selected: Collection[str]) -> Restored:
        """Return this result with the `returning` access, and with remarks that name the rest."""
        keys = returning(access, selected)
        lost: dict[str, list[str]] = {}
        for each in access:
            if each.key not in keys:
                lost.setdefault(each.problem, []).append(each.label)
        remarks = []
        for problem, labels in lost.items():
            remark = tr("Access not restored: {names}.", names=Listed.of(labels, ", "))
            remarks.append(Listed.of((remark, problem), " ") if problem else remark)
        restored = tuple(each for each in access if each.key in keys)
        return evolve(self, remarks=(*remarks, *self.remarks), access=restored)


class TrashBin(Protocol):
    """The interface to list, restore and permanently delete the trashed items of one feature.

    A `key` can be any text. The methods raise Unavailable.
    """

    async def items(
        self, user: str, limit: int, before: tuple[float, str] | None
    ) -> Sequence[TrashItem]:
        """Return the trashed items that a user may restore, latest first, from the paging cursor `before`.

        Only items whose `position` is less than `before` are returned.
        """

    async def restore(self, user: str, key: str, access: Collection[str] = ()) -> Restored:
        """Restore an item from the trash, with its `FormerAccess` that has the keys `access`.

        Raises NotInTrash, CannotRestore and QuotaExceeded.
        """

    async def remove(self, user: str, key: str) -> None:
        """Delete an item forever. Raises NotInTrash and CannotRemove."""
