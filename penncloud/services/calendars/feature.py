"""The `Feature` declaration of calendars, which builds their services.

The public methods of `CalendarsFeature` are hooks that the cloud calls. They are documented on `Feature`, in
`penncloud.services.base.declarations`.

Three methods remove data:

- `delete` runs when an owner is deleted. It declines the owner's invitations, and removes the owner's
  calendars, public links and settings for the calendars of others.
- `_clean_up` is no hook, but the handler of the `CLEANUP` job. It removes expired trash, expired saved alarms
  and the cells of removed calendars, and requests a purge if the calendars have changed. It returns the time
  of its next run, or None.
- `purge` removes the traces of events that are already deleted: the messages about them in the scheduling
  inbox. If it is urgent, it first removes all trash and saved alarms, expired or not.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from functools import partial
from typing import Self
from urllib.parse import quote

from penncloud.platform.i18n import tr, trc
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import ExportedFile, Feature, GuestItem, Inheritance
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.notifications import Source
from penncloud.services.base.parts import Part
from penncloud.services.base.restoration import Restoration
from penncloud.services.base.search_results import Found, ResultKind
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.base.text_index.query import SearchQuery
from penncloud.services.calendars.access_rules import ACCESS_RULES
from penncloud.services.calendars.administration import CalendarAdministration
from penncloud.services.calendars.alarms_of_others import AlarmsOfOthers
from penncloud.services.calendars.birthdays import Birthdays
from penncloud.services.calendars.calendars import (
    CLEANUP,
    FEATURE,
    ROOMS,
    Calendars,
)
from penncloud.services.calendars.cells import CALENDAR_ROWS, LINK_ROW, PERSONAL_ROWS
from penncloud.services.calendars.consequences import calendar_consequences
from penncloud.services.calendars.editing import Editor
from penncloud.services.calendars.event_notes import EventAudiences, EventNotes
from penncloud.services.calendars.given_access import GivenCalendars
from penncloud.services.calendars.guest_tasks import reassign_tasks, task_list_item
from penncloud.services.calendars.ical.alarms import REMIND
from penncloud.services.calendars.invited_groups import tell_of_release
from penncloud.services.calendars.leaving import (
    check_transfer,
    decline_inherited,
    end_assignments,
    end_meetings,
    exported_files,
    hand_over,
    remove_personal,
    send_pending,
)
from penncloud.services.calendars.notes_guests import NotesGuests
from penncloud.services.calendars.notifications import CalendarNotifications
from penncloud.services.calendars.planner import CalendarPlanner
from penncloud.services.calendars.preferences import exported_preferences
from penncloud.services.calendars.public_links import CalendarLinks
from penncloud.services.calendars.purging import CalendarPurging
from penncloud.services.calendars.reader_reminders import resume_reminders
from penncloud.services.calendars.reminders import Reminders
from penncloud.services.calendars.restoring import CalendarRestore, restore_subscriptions
from penncloud.services.calendars.revival import RestorePreparer
from penncloud.services.calendars.scheduling.booked_rooms import BookedRooms
from penncloud.services.calendars.scheduling.dispatch import SENDING
from penncloud.services.calendars.scheduling.scheduler import Scheduling
from penncloud.services.calendars.search import EVENT, TASK, EventSearch
from penncloud.services.calendars.sharing import CalendarSharing
from penncloud.services.calendars.subscriptions import REFRESH, Subscriptions
from penncloud.services.calendars.tasks import Tasks
from penncloud.services.calendars.trash import CalendarBin
from penncloud.services.calendars.view import SEPARATOR
from penncloud.services.collections.collections import Collection
from penncloud.services.collections.damage import ObjectFinder
from penncloud.services.common import Common
from penncloud.services.cooperation import CalendarMailer, NoticeSender, SharedDocuments
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.rows import is_guest


class CalendarsFeature(Feature):
    """Calendars with events, tasks and journal entries."""

    name = FEATURE
    usage_label = trc("what takes space", "calendars")
    parts = (
        Part(
            name,
            tr("Calendars and tasks"),
            tr(
                "Apps cannot sync them, and no reminders are sent. Invitations arrive as ordinary email."
            ),
            paths=("/calendar", "/tasks", "/book"),
        ),
    )
    needs = ("files", "mail")
    left_in_backup = (
        ("trash/ID/STAMP", "the trash of calendars"),
        ("personal/OWNER/ID", "settings for the calendars of others"),
    )
    access_rules = ACCESS_RULES
    rows = (CALENDAR_ROWS, PERSONAL_ROWS, LINK_ROW)
    group_switch = "has_calendar"
    has_pages = True
    is_purged_by_owner = True
    result_kinds = (EVENT, TASK)

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        self.calendars = Calendars(common, lambda: self.scheduling)
        self.scheduling: Scheduling = Scheduling(
            common, self.calendars, common.offered(CalendarMailer)
        )
        common.renaming.release_listeners.append(partial(tell_of_release, common, self.calendars))
        self._search = EventSearch(common, self.calendars)
        self._purging = CalendarPurging(common, self.calendars, self.scheduling.reception)
        self.alarms = AlarmsOfOthers(common, self.calendars)
        self.editor = Editor(common, self.alarms, BookedRooms(common, self.scheduling.rooms))
        rights = self.scheduling.notes_rights
        self.notes = EventNotes(common.offered(SharedDocuments), self.editor, rights)
        self.notes_guests = NotesGuests(common, self.notes, rights)
        self._audiences = EventAudiences(common, self.calendars, rights)
        self._planner = CalendarPlanner(
            common, self.calendars, self.editor, self.scheduling.addresses
        )
        self.tasks = Tasks(common)
        self.sharing = CalendarSharing(common, self.calendars)
        self.subscriptions = Subscriptions(common, self.calendars)
        self.reminders = Reminders(common, self.calendars, common.offered(NoticeSender))
        self.links = CalendarLinks(common, self.calendars)
        self.admin = CalendarAdministration(
            common, self.calendars, self.sharing, self.subscriptions
        )
        self._revival = RestorePreparer(common, self.scheduling)
        self._bin = CalendarBin(common, self.calendars, self._revival)

    def trash(self) -> CalendarBin:
        return self._bin

    def notification_source(self) -> Source:
        return CalendarNotifications(
            self.calendars,
            self._common.cluster.domain,
            self._common.renamed.key,
            self.scheduling.awaits_response,
        )

    def offers(self) -> Sequence[object]:
        return (
            self.scheduling.reception,
            Birthdays(self.calendars),
            self._audiences,
            GivenCalendars(self._common, self.calendars),
            self._planner,
            self.links,
            ObjectFinder(self.calendars.collections, self._event_url),
        )

    def secrets(self) -> Sequence[Secret]:
        return [
            self.links.secret(
                tr("public links to calendars"),
                effect="Public links to calendars are deleted. Their subscribers need new ones.",
            ),
            Secret(
                "subscriptions",
                tr("the URLs of subscribed calendars"),
                self._subscribed,
                remedy=tr(
                    "ask these users to replace those that are private, and dismiss this warning"
                ),
            ),
        ]

    async def _subscribed(self) -> AsyncIterator[StoredSecret]:
        async for user in self._common.accounts.names():
            for each in await self.subscriptions.all(user):
                yield StoredSecret(each.url, user)

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {
            CLEANUP: self._clean_up,
            REMIND: self.reminders.run,
            REFRESH: self.subscriptions.run,
            SENDING: self.scheduling.dispatch.run,
        }

    async def search(
        self, user: str, query: SearchQuery, limit: int, kind: ResultKind, after: str
    ) -> Found:
        return await self._search.find(user, query, limit=limit, after=after, kind=kind)

    async def membership_changed(self, group: str, user: str, *, is_member: bool) -> None:
        if is_guest(user):  # Guests have no reminders, and cannot share.
            return
        if is_member:
            await resume_reminders(self._common, user)
        else:
            await self.sharing.end_own_shares(group, user)

    async def reached(self, guest: str) -> Sequence[GuestItem]:
        views = await self.calendars.of(guest)
        lists = [each for each in views if each.shows_tasks and "VTODO" in each.kinds]
        return [
            *(GuestItem(x.title, "/calendar", "calendar", x.owner) for x in views),
            *map(task_list_item, lists),
        ]

    async def promote_guest(self, guest: str, user: str) -> None:
        await self._common.grants.copy_received(FEATURE, guest, user)
        await reassign_tasks(self._common, self.calendars, guest, user)
        await self.notes_guests.pass_on(self.calendars, guest, user)
        await self.delete(guest)

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        if is_guest(owner):  # A guest has no calendar, and no preferences.
            return
        async for file in exported_files(self.calendars, owner):
            yield file
        if preferences := await exported_preferences(self.calendars, owner):
            yield preferences

    def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        return calendar_consequences(self._common, self.calendars, self.links, action)

    def inheritance(self) -> Inheritance:
        return Inheritance(
            given=(trc("data of a deleted account", "calendars"),),
            deleted=(trc("data of a deleted account", "private events"),),
        )

    async def check_transfer(self, owner: str, new_owner: str) -> int:
        await check_transfer(self.calendars, owner, new_owner)
        return await super().check_transfer(owner, new_owner)

    async def hand_over(self, owner: str, new_owner: str) -> None:
        await hand_over(self._common, self.calendars, owner, new_owner)

    async def delete(self, owner: str) -> None:
        await decline_inherited(self._common, self.calendars, self.scheduling.addresses, owner)
        for view in await self.calendars.owned_by(owner):
            await end_meetings(self._common, view, owner)
        async for view in self.calendars.visited(owner):
            await end_meetings(self._common, view, owner)
            await send_pending(self._common, self.scheduling.dispatch, view.owner, owner)
            await remove_personal(self._common, view, owner)
            await self.reminders.of_readers.forget(view, owner)
        await self._bin.forget(owner)
        if is_guest(owner):
            await reassign_tasks(self._common, self.calendars, owner, "")
        else:
            await end_assignments(self._common, self.calendars, owner)
        # Undelivered messages would be deleted with their owner.
        await send_pending(self._common, self.scheduling.dispatch, owner, owner)
        await super().delete(owner)
        await self.links.kind.unlist_all(self._table, owner)

    async def empty_trash(self, key: str) -> None:
        await self.calendars.collections.empty_trash(key)

    async def purge(self, key: str, *, is_urgent: bool) -> None:
        if is_urgent:
            await self.calendars.collections.clean_up(key)
            await self.alarms.clean_up(key, is_urgent=True)
        await self._purging.purge(key)

    async def further_purge_keys(self) -> Sequence[str]:
        return (ROOMS,)

    async def _clean_up(self, owner: str) -> float | None:
        await self._purging.request(owner)
        await self._bin.remove_moved(owner)
        times = await self.alarms.clean_up(owner), await self.calendars.clean_up(owner)
        return min((each for each in times if each is not None), default=None)

    async def restore(self, saved: Self, restoration: Restoration) -> None:
        if restoration.folder:
            return
        old = saved.calendars
        await CalendarRestore(
            bin=self._bin,
            saved=old.collections,
            restoration=restoration,
            calendars=self.calendars,
            saved_calendars=old,
            revival=self._revival,
        ).run()
        await restore_subscriptions(self.subscriptions, saved.subscriptions, restoration)

    async def _event_url(self, collection: Collection, name: str) -> str:
        """Return the page of an event for its owner, or for the managers of its group."""
        is_of_group = await find_group(self._table, collection.owner) is not None
        key = collection.owner + SEPARATOR + collection.name if is_of_group else collection.name
        return f"/calendar/{quote(key, safe='')}/events/{quote(name, safe='')}"

    async def repair_restored(self, row: bytes) -> None:
        await self.calendars.collections.repair_restored(row.decode().partition("/")[2])
