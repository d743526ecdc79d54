"""The trash of forms.

One mutation replaces the cell `form` by `trashed`. The answers and files stay where they are.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import suppress
from itertools import compress
from typing import Final

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather_limited, retry_on_conflict
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import CachedReads, Row, Slot
from penncloud.services.base.rights import Edit, Right
from penncloud.services.base.trash import (
    KEPT_S,
    LINK_ACCESS,
    LINK_REVOKED,
    CannotRemove,
    FormerAccess,
    NotInTrash,
    Restored,
    TrashBin,
    TrashItem,
    returning,
)
from penncloud.services.base.trash_list import TRASH_LIST, latest_entries
from penncloud.services.common import Common
from penncloud.services.forms.answers import MAX_FORM_BYTES
from penncloud.services.forms.forms import ADDRESS, Access, Forms
from penncloud.services.forms.rows import (
    DELETED,
    FLOW,
    FORM,
    FORM_LINK,
    OWNER_ROWS,
    TOTALS,
    TRASHED,
    UPKEEP,
    Form,
    TrashedForm,
)
from penncloud.services.forms.totals import Totals
from penncloud.services.identity.grants import may_purge, member_right
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.links.link import PublicLink
from penncloud.services.identity.restored_access import check_stamp, credentials_stamp
from penncloud.store.table import Conflict, SubOperation

TRASH_EXPIRY: Final = JobKind("forms-trash", "Deletes a form whose time in the trash has ended.")
_OWNERS_AT_ONCE: Final = 16


def as_restored(
    old: Form, totals: Totals, *, is_closed: bool, link: PublicLink | None = None
) -> tuple[Form, Totals]:
    """Prepare a form for restoring: set its public link, if any, and drop its unsent notifications."""
    form = replace(old.with_link(link), is_closed=is_closed)
    if form.design != old.design:
        form = replace(form, revision=old.revision + 1)
    if old.event and old.event.step == "chosen":
        form = replace(form, event=None, outcome="")
    elif old.event:
        form = replace(form, event=replace(old.event, step="sent"))
    size_bytes = totals.size_bytes + len(FORM.encode(form)) - len(FORM.encode(old))
    return form, replace(totals, untold={}, unannounced=0, size_bytes=size_bytes)


@frozen
class FormTrash(TrashBin):
    """The trash of deleted forms, keyed by form id. The methods raise Unavailable."""

    _common: Common
    _forms: Forms

    async def add(self, access: Access[Edit]) -> str:
        """Move a form to the trash, and return its key there.

        The poll of a channel is deleted at once, like its message, and the key is "".
        """
        if access.form.audience:
            await self._forms.delete(access)
            return ""
        form_id, jobs = access.form.id, self._common.jobs
        await jobs.schedule(TRASH_EXPIRY, form_id, TRASH_EXPIRY.delay_s)
        stamp = ""
        if access.form.link_secret:
            stamp = await credentials_stamp(self._common.table, access.user or access.form.owner)
        await self._move(form_id, int(self._common.environment.now() * 1000), stamp)
        await self._forms.count(access.form)
        await self._common.purging.request_notifications()
        return form_id

    @retry_on_conflict
    async def _move(self, form_id: str, deleted_ms: int, stamp: str) -> None:
        row = self._forms.row(form_id)
        form, totals = await row.read_many((FORM, TOTALS))
        if form.value is None or totals.value is None:
            return
        trashed = TrashedForm(form.value, deleted_ms, totals.value.size_bytes, stamp)
        await self._list(form.value.owner).mark(trashed.entry)
        # Rewriting the totals makes the changes that are in flight fail.
        await row.mutate(
            [*totals.replace(totals.value), FORM.delete(), FLOW.delete(), TRASHED.put(trashed)]
        )

    async def items(
        self, user: str, limit: int, before: tuple[float, str] | None
    ) -> Sequence[TrashItem]:
        async def latest_of(owner: str) -> list[TrashItem]:
            items = []
            async for trashed in self._kept(owner, before):
                item = _item(trashed, user)
                access = await self._access(trashed)
                items.append(evolve(item, access=access, can_remove=owner in purgeable))
                if len(items) == limit:
                    break
            return items

        groups = await self._common.groups.joined(user)
        owners = [user, *(x.name for x in groups if member_right(x, user) >= Right.EDIT)]
        purgeable = {user, *(each.name for each in groups if may_purge(each, user))}
        has_trash = await self._common.reads.map(_has_trash, owners, self._common.reads)
        found = await gather_limited(_OWNERS_AT_ONCE, map(latest_of, compress(owners, has_trash)))
        merged = [item for items in found for item in items]
        return sorted(merged, key=lambda each: each.position, reverse=True)[:limit]

    @retry_on_conflict
    async def restore(
        self, user: str, key: str, access: Collection[str] = (), *, closes: bool = False
    ) -> Restored:
        """Restore a form from the trash. `user` can also be the group that owns the form."""
        slot, trashed = await self._open(user, key)
        row, old = self._forms.row(key), trashed.form
        old_totals = await row.get(TOTALS, Totals())
        await self._common.quotas.check(old.owner, old_totals.size_bytes)
        former = await self._access(trashed)
        link = old.linked.link if old.linked and LINK_ACCESS in returning(former, access) else None
        new_link = None
        # A poll for a date has no editor in which its owner could switch a link on.
        if old.kind == "date" and old.link_secret and not closes and not link:
            new_link = await self._forms.new_link(user, old)
            link = new_link.link
        form, totals = as_restored(old, old_totals, is_closed=closes or old.is_closed, link=link)
        await self._forms.enlist(form)
        operations = [*slot.replace(None), FORM.put(form), TOTALS.put(totals)]
        await self._common.jobs.mutate(row, operations, UPKEEP, key)
        await self._forms.count(form)
        await self._list(form.owner).delete(trashed.entry)
        remarks, title = [], form.design.title
        if new_link:
            await new_link.record(user)
            remarks.append(
                tr("“{title}” has a new public link. The old one no longer works.", title=title)
            )
        elif old.link_secret and not former:
            remarks.append(tr("The public link to “{title}” no longer works.", title=title))
        if old_totals.untold or form.event != old.event:
            remarks.append(tr("Pending messages about “{title}” were not sent.", title=title))
        return Restored(
            f"/forms/{key}/results", tuple(remarks), title=title if former else ""
        ).with_access(former, access)

    async def _access(self, trashed: TrashedForm) -> tuple[FormerAccess, ...]:
        if not (trashed.stamp and trashed.form.linked):
            return ()
        problem = await check_stamp(self._common.table, trashed.stamp)
        if not await FORM_LINK.is_listed(self._common.table, trashed.form.linked):
            problem = LINK_REVOKED
        return (FormerAccess(LINK_ACCESS, tr("Public link"), problem),)

    async def remove(self, user: str, key: str) -> None:
        _, trashed = await self._open(user, key)
        owner = trashed.form.owner
        if user != owner and not may_purge(await find_group(self._common.table, owner), user):
            raise CannotRemove
        await self._erase(trashed)

    async def empty(self, owner: str) -> None:
        async for trashed in self._kept(owner):
            await self._erase(trashed)

    async def purge(self, form_id: str) -> None:
        """Delete a form forever, if it is in the trash."""
        if trashed := await self._forms.row(form_id).get(TRASHED):
            await self._erase(trashed)

    async def schedule_all(self, owner: str) -> None:
        async for trashed in self._kept(owner):
            await self._common.jobs.schedule(TRASH_EXPIRY, trashed.form.id)

    async def expire(self, form_id: str) -> float | None:
        """Run the `TRASH_EXPIRY` job: delete a trashed form forever once it has expired.

        It also completes an `add` that was interrupted.
        """
        trashed = await self._forms.row(form_id).get(TRASHED)
        if trashed is None:
            return None
        timeline = await self._common.jobs.retention.timeline()
        ends = timeline.end(trashed.deleted_ms / 1000, KEPT_S)
        if ends <= timeline.now:
            await self._erase(trashed)
            return None
        await self._forms.count(trashed.form)
        await self._limit_size(trashed.form.owner)
        return ends

    async def _limit_size(self, owner: str) -> None:
        """Drop the oldest trashed forms. Otherwise, uploading and deleting in turn could fill the disks."""
        if quota := await self._common.quotas.quota(owner):
            room_bytes = quota + MAX_FORM_BYTES
            async for trashed in self._kept(owner):
                room_bytes -= trashed.size_bytes
                if room_bytes < 0:
                    await self._erase(trashed)

    async def _erase(self, trashed: TrashedForm) -> None:
        form = trashed.form
        row = self._forms.row(form.id)
        slot = await row.read(TRASHED)
        if slot.value != trashed:
            return
        operations: list[SubOperation] = [*slot.replace(None), TOTALS.delete(), DELETED.put(form)]
        with suppress(Conflict):  # Somebody has just restored or erased it.
            await self._common.jobs.mutate(row, operations, UPKEEP, form.id)
            await self._list(form.owner).delete(trashed.entry)
            await self._forms.erase(form.id)

    async def _open(self, user: str, key: str) -> tuple[Slot[TrashedForm], TrashedForm]:
        if not ADDRESS.fullmatch(key):
            raise NotInTrash
        slot = await self._forms.row(key).read(TRASHED)
        if slot.value is None:
            raise NotInTrash
        owner = slot.value.form.owner
        group = await find_group(self._common.table, owner)
        may_edit = user == owner or member_right(group, user) >= Right.EDIT
        # The list ends with its owner, so a later one with the same name has no entry.
        if not (may_edit and await self._list(owner).get(slot.value.entry)):
            raise NotInTrash
        return slot, slot.value

    async def _kept(
        self, owner: str, before: tuple[float, str] | None = None
    ) -> AsyncIterator[TrashedForm]:
        async for deleted_ms, form_id in latest_entries(self._list(owner), before):
            trashed = await self._forms.row(form_id).get(TRASHED)
            if trashed and (trashed.form.owner, trashed.deleted_ms) == (owner, deleted_ms):
                yield trashed

    def _list(self, owner: str) -> Row:
        return OWNER_ROWS.open(self._common.table, owner)


async def _has_trash(reads: CachedReads, owner: str) -> bool:
    return await OWNER_ROWS.open(reads.table, owner).has_any(TRASH_LIST)


def _item(trashed: TrashedForm, user: str) -> TrashItem:
    form = trashed.form
    place = "" if form.owner == user else form.owner
    label = tr("Form") if form.kind == "form" else tr("Poll")
    return TrashItem(
        key=form.id,
        kind="form",
        label=label,
        icon="chart",
        title=form.design.title,
        deleted_at=trashed.deleted_ms / 1000,
        place=place,
    )
