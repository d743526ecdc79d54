"""The rule for restoring public links: they get no access that was revoked after the backup."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Generic

from attrs import frozen

from penncloud.services.base.access_rules import AccessRule, Comparison, Difference
from penncloud.services.base.strictness import stricter
from penncloud.services.identity.access_rules import was_deleted
from penncloud.services.identity.links.kinds import LinkKind
from penncloud.services.identity.links.link import AnyLink, Linked
from penncloud.store.table import Table


@frozen
class LinkRestore(Generic[AnyLink]):
    """Restores the links of a feature.

    find: returns the link of an owner with a key of the index, also in a trash. It gets a table of a
        `Comparison`.
    noun: what the links lead to, in English.
    name: identifies a link of an owner for `--reopen`.
    """

    _kind: LinkKind
    _find: Callable[[Table, str, str], Awaitable[Linked[AnyLink] | None]]
    _noun: str
    _name: Callable[[Linked[AnyLink]], str] = lambda item: item.item_id[:8]

    async def link(self, comparison: Comparison, saved: Linked[AnyLink]) -> AnyLink | None:
        """Return the link to restore for that of the backup, or None if it stays revoked."""
        if await was_deleted(comparison, saved.owner):
            return saved.link
        closed: AnyLink | None
        present = await self._present(comparison, saved)
        if present is None or await self._is_revoked_in_trash(comparison, saved, present):
            closed, outcome = None, "stays revoked"
        elif _is_replaced(comparison, saved.link, present.link):
            closed, outcome = None, "has another password or use, and ends"
        else:
            closed, outcome = stricter(saved.link, present.link), "keeps its present limits"
        if closed != saved.link and self._keeps_closed(comparison, saved, outcome):
            return closed
        return saved.link

    @property
    def index_rule(self) -> AccessRule:
        """The rule for the index, which a feature needs if its links can be in a trash."""
        return AccessRule(self._kind.index, "POSITION", self._entry)

    async def _entry(self, cell: Difference[Any]) -> Any:
        """Keep a link unlisted whose item is in both trashes, where its record shows no revocation."""
        owner, _, key = cell.key.partition(" ")
        saved = await self._find(cell.comparison.saved, owner, key)
        if cell.present is not None or saved is None or not saved.is_trashed:
            return cell.saved
        present = await self._present(cell.comparison, saved)
        is_revoked = present is not None and present.is_trashed
        if is_revoked and self._keeps_closed(cell.comparison, saved, "stays revoked"):
            return None
        return cell.saved

    async def _present(
        self, comparison: Comparison, saved: Linked[AnyLink]
    ) -> Linked[AnyLink] | None:
        found = await self._find(comparison.present, saved.owner, self._kind.key_of(saved))
        return found if found and found.link.token == saved.link.token else None

    async def _is_revoked_in_trash(
        self, comparison: Comparison, saved: Linked[AnyLink], present: Linked[AnyLink]
    ) -> bool:
        was_trashed_since = present.is_trashed and not saved.is_trashed
        return was_trashed_since and not await self._kind.is_listed(comparison.present, present)

    def _keeps_closed(self, comparison: Comparison, saved: Linked[AnyLink], outcome: str) -> bool:
        text = f"The public link to {self._noun} “{saved.title}” of {saved.owner} {outcome}."
        return comparison.keeps_closed(
            "link", f"{saved.owner}/{self._name(saved)}", text, saved.owner
        )


def _is_replaced(comparison: Comparison, saved: AnyLink, present: AnyLink) -> bool:
    """Return whether no version of a link is safe, because an intruder may have made the change."""
    hashes = {saved.password_hash, present.password_hash} - {""}
    is_distrusted = len(hashes) > 1 and not comparison.choices.trusts_new_secrets
    return is_distrusted or not saved.has_same_use(present)
