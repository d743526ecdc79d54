"""Restores the calendars and subscriptions of one owner from a backup."""

from __future__ import annotations

from collections.abc import Sequence

from attrs import frozen

from penncloud.services.base.restoration import Restoration
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.deleted_occurrences import keys_of
from penncloud.services.calendars.feeds import BadSubscription
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.kept_shares import kept_shares
from penncloud.services.calendars.links import with_link
from penncloud.services.calendars.revival import RestorePreparer
from penncloud.services.calendars.scheduling.texts import title_of
from penncloud.services.calendars.subscriptions import Subscriptions
from penncloud.services.calendars.trash import LINK_ENDED
from penncloud.services.calendars.view import INVITED, LINK, ORGANIZER
from penncloud.services.collections.collections import BadCollection, Collection, StoredObject
from penncloud.services.collections.restoring import CollectionRestore, FromTrash
from penncloud.services.collections.trash import Trashed
from penncloud.store.table import SubOperation


@frozen
class CalendarRestore(CollectionRestore):
    _calendars: Calendars
    _saved_calendars: Calendars
    _revival: RestorePreparer

    def properties(self, saved: Collection) -> dict[str, str]:
        return with_link(saved.properties, None)

    def title(self, stored: StoredObject) -> str:
        return title_of(CalendarObject(stored.data).main)

    def is_whole(self, trashed: Trashed) -> bool:
        return not keys_of(trashed)

    async def add(
        self, collection: Collection, stored: StoredObject, operations: Sequence[SubOperation]
    ) -> Sequence[str]:
        view = self._calendars.owned(collection)
        is_meeting = ORGANIZER in stored.notes or INVITED in stored.notes
        put, remarks = await self._revival.prepare(
            view, view.owner, stored, existed_at=stored.modified, was_announced=is_meeting
        )
        await view.write([put], [*operations, *await self._revival.claim_slot(view, put)])
        return remarks

    async def remarks(
        self, saved: Collection, present: Collection, from_trash: FromTrash | None
    ) -> Sequence[str]:
        earlier = {each.grantee for each in await self._saved_calendars.grants_of(saved)}
        ended = earlier - {each.grantee for each in await self._calendars.grants_of(present)}
        if from_trash and (kept := kept_shares(from_trash.entry)):
            ended -= {each.grant.grantee for each in kept.shares}
        remarks = []
        if ended:
            remarks.append(f"The shares with {', '.join(sorted(ended))} have ended.")
        is_link_reported = from_trash is not None and LINK in from_trash.collection.properties
        if LINK in saved.properties and LINK not in present.properties and not is_link_reported:
            remarks.append(LINK_ENDED)
        return remarks


async def restore_subscriptions(
    present: Subscriptions, saved: Subscriptions, restoration: Restoration
) -> None:
    urls = {each.url for each in await present.all(restoration.owner)}
    for each in await saved.all(restoration.owner):
        if each.url in urls:
            restoration.present += 1
            continue
        try:
            await present.subscribe_later(restoration.owner, each.url, each.title)
        except (BadSubscription, BadCollection) as error:
            restoration.add(each.title, str(error))
        else:
            restoration.add(each.title)
