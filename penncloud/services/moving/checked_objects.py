"""Looks for the events, tasks and contacts of an old system in all calendars or address books of an owner."""

from __future__ import annotations

from collections.abc import Sequence

from penncloud.platform.i18n import tr, trc
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.calendars.ical.calendar_files import CalendarFile
from penncloud.services.calendars.importing import calendar_files, find_titled, title_of
from penncloud.services.collections.collections import MAX_COLLECTIONS, BadCollection, BadObject
from penncloud.services.formats.ledger import Kind, Tally
from penncloud.services.formats.sources import Skipped
from penncloud.services.moving.moved_objects import (
    MovedObjects,
    book_titled,
    is_different,
    target_among,
)
from penncloud.services.moving.object_copies import NEVER_COPIED, Target, stored_in
from penncloud.services.moving.object_matching import Match, Matcher
from penncloud.services.moving.old_objects import NO_HREFS, OldObject, content_digest, revision_of


class CheckedObjects(MovedObjects):
    """Checks that events, tasks and contacts have been imported, without writing anything.

    It reads and matches as `MovedObjects` does, so "missing" means what that would import.
    """

    async def _calendar(self, title: str, key: str, file: CalendarFile, position: str) -> Target:
        target, _ = await self._choose_calendar(title, key)
        return _if_possible(target, len(await self._views()))

    async def _book(self, title: str, key: str) -> Target:
        target, _ = await self._choose_book(title, key)
        return _if_possible(target, len(target.others))

    def _count_repeated(self, old: OldObject) -> None:
        """Do not count a duplicate. Duplicates are imported once, so they share one check result."""

    async def _finish(self, matcher: Matcher, position: str) -> None:
        await super()._finish(matcher, position)
        target = matcher.target
        if matcher.is_empty and target.opened is None:
            kind: Kind = "contacts" if target.kind == "book" else "events"
            self._name_absent(kind, position, f"“{target.title}”", is_deleted=target.is_deleted)

    async def _take(self, matcher: Matcher, matches: Sequence[Match]) -> None:
        absent = [each for each in matches if not self._is_here(each)]
        # The same content in another calendar or address book counts, however it has got there.
        for other in matcher.target.others:
            found = await stored_in(other, [each.uid for each in absent])
            digests = {content_digest(each.data) for each in found}
            absent = [each for each in absent if content_digest(each.data) not in digests]
        absent_ids = {id(each) for each in absent}
        async for match in paced(self._common.environment, matches):
            if id(match) in absent_ids:
                self._explain(match, matcher.target)
            else:
                self._ledger.count(match.old.kind, Tally(present=1))

    def _is_here(self, match: Match) -> bool:
        copy = match.copy
        if match.state != "different" or copy.stored is None:
            return match.state == "present"
        if copy.is_as_copied:
            # An export can be old. A server has the latest version, whatever the clock of a device said.
            return match.is_older and not match.old.href
        if copy.mark not in (None, NEVER_COPIED):
            return False  # It has changed on both sides.
        # Where no mark tells of an edit, a UID that follows from the content does, or a later revision.
        if match.uid == match.old.content_uid:
            return True
        is_later = revision_of(copy.stored.data) > revision_of(match.data)
        return is_later and match.old.may_be_version_of(copy.stored.data)

    def _explain(self, match: Match, target: Target) -> None:
        old, state = match.old, match.state
        if state == "different":
            self._fail(old.kind, old.position, is_different(old))
            return
        if state == "deleted" and match.copy.mark != content_digest(match.data):
            problem = tr(
                "{name} has been deleted here, and has changed at the source", name=old.label
            )
            self._fail(old.kind, old.position, problem)
            return
        if state == "deleted" or target.is_deleted:
            self._name_absent(old.kind, old.position, old.label, is_deleted=True)
            return
        try:
            old.put(match.uid)
        except BadObject as error:
            self._fail(old.kind, old.position, old.failure(error))
            return
        if state == "outdated":
            problem = tr("{name} has changed since it was copied", name=old.label)
            self._ledger.leave_out(old.kind, Skipped(old.position, problem))
        else:
            self._name_absent(old.kind, old.position, old.label, is_deleted=False)

    def _name_absent(self, kind: Kind, position: str, name: str, *, is_deleted: bool) -> None:
        if is_deleted:
            problem = tr("{name} has been deleted here", name=name)
            self._ledger.leave_out(kind, Skipped(position, problem, verdict="deleted"))
        else:
            self._ledger.leave_out(kind, Skipped(position, tr("{name} is missing", name=name)))


class CheckedFile(CheckedObjects):
    """Checks that the events or contacts of a single file have been imported.

    It is for `import_file` and `import_contacts`, which keep no marks and replace nothing.
    """

    async def add_calendars(self, title: str, data: bytes, position: str, codec: str = "") -> None:
        """Look for the events of an iCalendar file or a zip file. Raises BadImport."""
        async for name, file in calendar_files(
            self._common.environment, data, self._ledger, position, codec
        ):
            own_title = title or title_of(name, file)
            await self._add_file(own_title, file, name or position, "", NO_HREFS, is_batch=False)

    def _marks_of_objects(self) -> None:
        return None

    async def _calendar(self, title: str, key: str, file: CalendarFile, position: str) -> Target:
        own = [each for each in (await self._views()).values() if each.can_write]
        return target_among("calendar", title, find_titled(own, title), own)

    async def _book(self, title: str, key: str) -> Target:
        own = await self._books.own(self._owner)
        return target_among("book", title, book_titled(own, title), own)


def _if_possible(target: Target, existing: int) -> Target:
    """Return the calendar or address book to import into; raise BadCollection if there would be too many."""
    if target.id or existing < MAX_COLLECTIONS:
        return target
    if target.kind == "calendar":
        raise BadCollection(tr("there can be at most {limit} calendars", limit=MAX_COLLECTIONS))
    raise BadCollection(
        trc(
            "they are address books", "there can be at most {limit} contacts", limit=MAX_COLLECTIONS
        )
    )
