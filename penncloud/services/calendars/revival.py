"""Updates an object from the trash or a backup before it is restored. No messages are sent."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Protocol

from attrs import evolve, frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Edit, Manage
from penncloud.services.calendars.ical.alarms import (
    OWNER,
    seen_by,
    users_with_alarms,
    without_alarms_of,
)
from penncloud.services.calendars.ical.locations import write_rooms
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.todo_details import assignees_of, with_former_assignee
from penncloud.services.calendars.notes_index import AUDIENCE_KEY
from penncloud.services.calendars.scheduling.outgoing import invited
from penncloud.services.calendars.scheduling.participants import UNANSWERED, set_attendees
from penncloud.services.calendars.scheduling.reception import TAG
from penncloud.services.calendars.scheduling.scheduler import Scheduling
from penncloud.services.calendars.scheduling.versions import draft_of, organizer_of
from penncloud.services.calendars.undo import after_cancellation
from penncloud.services.calendars.view import (
    AUTHOR,
    INVITED,
    ORGANIZER,
    CalendarView,
    Change,
    ObjectChanged,
)
from penncloud.services.collections.collections import BadObject, Put, StoredObject
from penncloud.services.common import Common
from penncloud.store.table import SubOperation

NOTES_ENDED: Final = tr("Meeting notes are no longer shared. Their owner can share them in Files.")
_CANCELED: Final = tr(
    "No invitations were sent, so meetings stay canceled for attendees and rooms. They are "
    "invited again when the organizer changes the time, title, location or description."
)
_DECLINED: Final = tr(
    "Deleting an invitation declines it. Respond to it again, and ask the organizer whether it "
    "has changed."
)


class SlotGuard(Protocol):
    async def take_slot_back(self, change: Change) -> None:
        """Raise ObjectChanged if an event would return to a time that has been given to somebody else.

        It can add operations to the change, with which the write fails if the time is taken meanwhile.
        """


@frozen
class RestorePreparer:
    _common: Common
    _scheduling: Scheduling

    async def prepare(
        self,
        view: CalendarView[Manage],
        user: str,
        stored: StoredObject,
        *,
        existed_at: float,
        was_announced: bool,
    ) -> tuple[Put, list[str]]:
        """Prepare a deleted event or task for restoring. Return the write, and remarks for the user.

        was_announced: its deletion has sent a cancellation or a refusal.

        Execute the write with the owner's view. Raises BadObject.
        """
        notes = dict(stored.notes)
        author = notes.get(AUTHOR, view.owner)
        if author != view.owner and await self._has_left(author, existed_at):
            raise BadObject(tr("it is private, and the account of its author has been deleted"))
        data = stored.data
        for name in sorted(users_with_alarms(data) - {OWNER}):
            if await self._has_left(name, existed_at):
                data = without_alarms_of(data, name)
        content = CalendarObject(seen_by(data, OWNER))
        if content.kind == "VTODO" and not await self._common.accounts.exists(view.owner):
            content = await self._with_former_assignees(content, existed_at)
        remarks: list[str] = []
        if notes.pop(AUDIENCE_KEY, None):
            remarks.append(NOTES_ENDED)
        organizer = organizer_of(content)
        is_ours = INVITED not in notes and await self._speaks_for({user, view.owner}, organizer)
        if was_announced and content.bounds[1] > self._common.environment.now():
            notes.pop(TAG, None)
            if not is_ours and ORGANIZER not in notes:
                own = await self._scheduling.addresses.own(view.owner, content)
                content = _unanswered(content, set(own))
                remarks.append(_DECLINED)
            elif others := invited(content).keys() - {organizer}:
                content = _unanswered(after_cancellation(content), others)
                remarks.append(_CANCELED)
        if not is_ours:
            notes.pop(ORGANIZER, None)  # The right to send in a colleague's name has ended.
        put = view.as_put(stored.name, content, notes, data, source=stored.header)
        return evolve(put, modified=stored.modified), remarks

    async def claim_slot(self, view: CalendarView[Edit], put: Put) -> Sequence[SubOperation]:
        """Return the operations to write with a prepared object. Raises BadObject if its time is taken."""
        change = Change(view, put.name, None, CalendarObject(put.data), dict(put.notes))
        try:
            for guard in self._common.all_offered(SlotGuard):
                await guard.take_slot_back(change)
        except ObjectChanged as error:
            raise BadObject(*error.args) from error
        return change.operations

    async def _speaks_for(self, names: set[str], address: str) -> bool:
        for name in sorted(names):
            if address and await self._scheduling.addresses.speaks_for(name, address):
                return True
        return False

    async def _with_former_assignees(self, task: CalendarObject, since: float) -> CalendarObject:
        domain, key = self._common.cluster.domain, self._common.renamed.key
        for name in assignees_of(task, domain, key):
            if await self._has_left(name, since):
                task = with_former_assignee(task, name, domain, key) or task
        return task

    async def _has_left(self, user: str, since: float) -> bool:
        """Return whether a user's account is deleted or is being deleted.

        An account created after `since` does not count: it only reuses the user's name.
        """
        account = await self._common.accounts.get(user)
        return account is None or account.created > since or bool(account.leaving)


def _unanswered(content: CalendarObject, addresses: set[str]) -> CalendarObject:
    draft = draft_of(content)
    for event in draft.components:
        set_attendees(event, addresses, partstat=UNANSWERED, rsvp="TRUE", schedule_status="")
        write_rooms(event)
    return CalendarObject.build(draft.calendar)
