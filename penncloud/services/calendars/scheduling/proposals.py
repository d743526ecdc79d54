"""Shows the times that attendees propose, and accepts or declines one."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, tzinfo

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import speaking, tr, translate
from penncloud.services.base.rights import NotAllowed
from penncloud.services.calendars.editing import Editor
from penncloud.services.calendars.ical.fields import EventFields
from penncloud.services.calendars.ical.times import parse_time
from penncloud.services.calendars.scheduling.addresses import Addresses
from penncloud.services.calendars.scheduling.bindings import has_changed_hands
from penncloud.services.calendars.scheduling.counters import Proposal, State, noted, state_of
from penncloud.services.calendars.scheduling.outgoing import declined_counter
from penncloud.services.calendars.scheduling.participants import find_attendee, label_of
from penncloud.services.calendars.scheduling.reception import Copy, note_proposal
from penncloud.services.calendars.scheduling.texts import time_span, title_of, when
from penncloud.services.calendars.scheduling.versions import organizer_of
from penncloud.services.calendars.view import Item, ObjectChanged
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.identity.references import References


@frozen
class ShownProposal:
    """A proposed time, formatted for display. `present` is the event's current time.

    `start` and `end` are on the reader's clock, and None for whole days.
    """

    id: str
    state: State
    who: str
    when: str
    present: str
    comment: str
    is_for_series: bool
    start: datetime | None = None
    end: datetime | None = None


def describe(item: Item, proposal: Proposal, zone: tzinfo) -> ShownProposal:
    found, (start, end) = item.content.find(proposal.key), map(parse_time, proposal.times)
    line = find_attendee(found.component, [proposal.address]) if found else None
    return ShownProposal(
        id=proposal.id,
        state=state_of(item, proposal),
        who=label_of(line) or proposal.address,
        when=time_span(start, end, zone),
        present=when(found, zone) if found else "",
        comment=proposal.comment,
        is_for_series=item.content.series.repeats and not proposal.key,
        start=_local_time(start, zone),
        end=_local_time(end, zone),
    )


def _local_time(value: object, zone: tzinfo) -> datetime | None:
    """Convert a time to the reader's time zone. Return None for a date without a time."""
    if not isinstance(value, datetime):
        return None
    return value.astimezone(zone) if value.tzinfo else value


def open_proposals(item: Item, key: str, zone: tzinfo) -> list[ShownProposal]:
    """Return the undecided proposals of a new meeting time, for one occurrence and for its whole series."""
    shown = [describe(item, each, zone) for each in noted(item) if each.key in ("", key)]
    return [each for each in shown if each.state == "open"]


@frozen
class Proposals:
    _environment: Environment
    _addresses: Addresses
    _editor: Editor
    _references: References

    async def decide(
        self, copy: Copy, proposal_id: str, *, accepts: bool, mailed: Iterable[Proposal] = ()
    ) -> None:
        """Accept a proposal by moving the event, or decline it. Raises as `CalendarView.put`.

        mailed: the proposals of the mail that the user is reading, which the event need not have.
        """
        view, item = copy.view, copy.item
        proposal = next((x for x in (*noted(item), *mailed) if x.id == proposal_id), None)
        state = state_of(item, proposal) if proposal else "outdated"
        if state == ("accepted" if accepts else "declined"):
            return
        if proposal is None or state not in ("open", "unconfirmed"):
            raise ObjectChanged(tr("this proposal is out of date"))
        if accepts:
            start, end = map(parse_time, proposal.times)
            await self._editor.update(
                view,
                item.name,
                EventFields(start=start, end=end),
                key=proposal.key,
                scope="this" if proposal.key else "all",
                etag=item.etag,
            )
        else:
            # After a crash in between, the proposal is still open, and declining again sends no second mail.
            await self._send_refusal(view.user, item, proposal)
            await note_proposal(view, item.name, replace(proposal, is_declined=True))

    async def _send_refusal(self, user: str, item: Item, proposal: Proposal) -> None:
        if await has_changed_hands(self._references, item, proposal.address):
            return
        found, sender = item.content.find(proposal.key), organizer_of(item.content)
        assert found is not None
        if not await self._addresses.speaks_for(user, sender):
            sender = self._addresses.main(user)
        title = title_of(found.component)
        message = declined_counter(item.content, found, proposal.address, self._environment.now())
        with speaking(await self._addresses.locale_of(proposal.address, user)):
            subject = translate(tr("New time declined: {title}", title=title))
            news = translate(
                tr("Your proposal was declined, and “{title}” keeps its time.", title=title)
            )
            time = translate(tr("When: {time}", time=when(found)))
        problem = await self._addresses.post.send(
            user,
            f"proposal/{item.uid}/{proposal.id}",
            NamedAddress("", sender),
            NamedAddress("", proposal.address),
            subject=subject,
            text=f"{news}\n\n{time}\n",
            calendar=("DECLINECOUNTER", message.data),
        )
        if problem:
            raise NotAllowed(tr("the response cannot be sent: {problem}", problem=problem))
