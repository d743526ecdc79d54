"""Date polls: offering several times, and turning the chosen one into a calendar event.

One mutation closes the poll and stores the choice with the UID of its event. The steps after it can be
repeated, and the job of the form completes them if the request fails.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from typing import Annotated, Any, Final

import msgspec
from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.fields import Fields, Switch
from penncloud.services.base.records import name_of
from penncloud.services.base.rights import Edit, Read
from penncloud.services.common import Common
from penncloud.services.cooperation import CannotPlan, PlannedEvent, Planner
from penncloud.services.forms.answers import has_changed_hands
from penncloud.services.forms.forms import Access, Change, Forms
from penncloud.services.forms.questions import DESIGN_FIELDS, BadForm, Design, Option, Question
from penncloud.services.forms.rows import ANSWERS, Answer, ChosenEvent, Form
from penncloud.services.identity.accounts import find_account, find_identity
from penncloud.services.identity.profiles import find_zone
from penncloud.services.identity.stranger_mail import mailbox_of

WHEN: Final = "when"  # the id of the question
MAX_TIMES: Final = 60
MAX_COPIES: Final = 100
YEARS: Final = range(1971, 3000)
_MAX_DAYS: Final = 31


class DatePollSettings(msgspec.Struct, frozen=True):
    """The fields of a `Design` that the creator of a date poll chooses."""

    title: Annotated[str, DESIGN_FIELDS["title"]]
    description: Annotated[str, DESIGN_FIELDS["description"]] = ""
    is_public: Annotated[bool, Switch(tr("Anyone with the link can respond"))] = False
    shows_results: Annotated[
        bool, Switch(tr("Participants can see the names and responses of others"))
    ] = True


DATE_POLL_FIELDS: Final = Fields(DatePollSettings, BadForm)


def offered_time(start: str, zone: tzinfo, minutes: int = 60, days: int = 1) -> Option:
    """Build a poll option from an ISO time lasting `minutes`, or a date lasting `days`. Raises BadForm."""
    start = start.strip()
    is_all_day = len(start) <= len("2030-12-31")
    refusal = BadForm(tr("“{text}” is not a date or time.", text=start[:40]))
    try:
        typed = datetime.fromisoformat(start)
    except ValueError as error:
        raise refusal from error
    if typed.year not in YEARS:
        raise refusal
    length_s = days * 86_400 if is_all_day else minutes * 60
    if not 0 < length_s <= timedelta(_MAX_DAYS).total_seconds():
        raise BadForm(
            tr("A proposed time must last from one minute to {limit} days.", limit=_MAX_DAYS)
        )
    first = typed.replace(tzinfo=UTC if is_all_day else typed.tzinfo or zone, microsecond=0)
    start_s = int(first.timestamp())
    if datetime.fromtimestamp(start_s, first.tzinfo) != first:
        raise BadForm(
            tr(
                "The time {time} does not exist, because the clocks change then.",
                time=f"{first:%Y-%m-%d %H:%M}",
            )
        )
    return Option(start_s=start_s, end_s=start_s + length_s, is_all_day=is_all_day)


def span_of(option: Option, zone: tzinfo) -> tuple[float, float]:
    """Return an option's start and end in Unix seconds. All-day options are taken in `zone`."""
    if not option.is_all_day:
        return option.start_s, option.end_s
    start, end = (datetime.combine(each, time(), zone) for each in _times(option, zone))
    return start.timestamp(), end.timestamp()


def option_of(form: Form, option_id: str) -> Option:
    """Return the offered time with this id in a date poll. Raises BadForm."""
    if form.kind == "date":
        for each in form.design.questions[0].options:
            if each.id == option_id:
                return each
    raise BadForm(tr("This option is not available. Choose another one."))


def _times(option: Option, zone: tzinfo) -> list[date]:
    """Return an option's start and end. Whole days are stored as midnight UTC, the same in all zones."""
    ends = option.start_s, option.end_s
    if option.is_all_day:
        return [datetime.fromtimestamp(each, UTC).date() for each in ends]
    return [datetime.fromtimestamp(each, zone) for each in ends]


@frozen
class DatePolls:
    """Creates date polls, finds conflicts, and schedules the chosen time. Methods raise Unavailable."""

    _common: Common
    _forms: Forms

    async def create(
        self,
        user: str,
        settings: Mapping[str, Any],
        times: Collection[Option],
        zone: tzinfo,
        token: str,
    ) -> Access[Edit]:
        """Create a poll whose options are numbered from 1 by their times. Raises like `Forms.create`.

        `settings` has the values of `DATE_POLL_FIELDS`.
        """
        ordered = sorted(dict.fromkeys(times), key=lambda each: span_of(each, zone))
        if not 0 < len(ordered) <= MAX_TIMES:
            raise BadForm(tr("Propose 1 to {limit} times.", limit=MAX_TIMES))
        checked = DATE_POLL_FIELDS.create(settings)
        options = tuple(replace(each, id=str(number)) for number, each in enumerate(ordered, 1))
        question = Question("times", checked.title, options, WHEN, is_required=True)
        design = Design(questions=(question,), **DATE_POLL_FIELDS.read(checked))
        return await self._forms.create(
            user, design, kind="date", token=token and f"date {token}", zone=str(zone)
        )

    async def conflicts(
        self, user: str, times: Sequence[Option], zone: tzinfo
    ) -> dict[Option, list[str]]:
        """Return, for each offered time, the titles of the user's own events that overlap it."""
        if not self._common.parts.is_on("calendars"):
            return {each: [] for each in times}
        spans = [span_of(each, zone) for each in times]
        titles = await self._common.offered(Planner).conflicts(user, spans, zone)
        return dict(zip(times, titles, strict=True))

    async def conflicts_in(self, access: Access[Read], zone: tzinfo) -> dict[Option, list[str]]:
        """Return the reader's calendar conflicts per offered time; {} unless it is an undecided date poll."""
        form = access.form
        if form.kind != "date" or form.event or access.user is None:
            return {}
        return await self.conflicts(access.user, form.design.questions[0].options, zone)

    async def choose(
        self, access: Access[Edit], option_id: str, admitted: Collection[str] = ()
    ) -> Form:
        """Close the poll, create the event, and invite those who have answered. This can be repeated.

        Attendees see each other's addresses. So an address that a stranger has typed becomes one only if it
        is `admitted`. The others get a copy of the event. Raises BadForm, CannotPlan, NoSuchForm.
        """
        option_of(access.form, option_id)
        organizer = await find_identity(self._common.table, access.user or access.form.owner)
        uid = self._common.environment.entropy(16).hex()
        addresses = set(filter(None, admitted))

        async def apply(change: Change) -> Form:
            if change.form.event is None:
                ids = [
                    x.key async for x in change.row.scan(ANSWERS) if x.value.address in addresses
                ]
                event = ChosenEvent(uid, organizer, tuple(ids))
                change.form = replace(change.form, is_closed=True, outcome=option_id, event=event)
            elif change.form.outcome != option_id:
                raise CannotPlan(
                    tr("The date is already chosen. Change the event in the calendar instead.")
                )
            return change.form

        return await self.complete(await self._forms.change(access.form.id, apply))

    async def complete(self, form: Form) -> Form:
        """Finish the steps after a time is chosen. Raises NoSuchForm, and CannotPlan, undoing the choice."""
        chosen, design = form.event, form.design
        if chosen is None or chosen.step == "sent":
            return form
        start, end = _times(option_of(form, form.outcome), find_zone(form.zone) or UTC)
        event = PlannedEvent(chosen.uid, design.title, design.description, start, end)
        answers = [each.value async for each in self._forms.row(form.id).scan(ANSWERS)]
        answers = [each for each in answers if not await has_changed_hands(self._common, each)]
        answers.sort(key=lambda each: each.position)
        if chosen.step == "chosen":
            try:
                await self._create_event(chosen, event, answers)
            except CannotPlan:
                await self._advance(form, chosen, None)
                raise
            created = await self._advance(form, chosen, replace(chosen, step="created"))
            return await self.complete(created)
        unreached = await self._send_copies(chosen, event, answers)
        return await self._advance(form, chosen, replace(chosen, step="sent", unreached=unreached))

    async def _advance(self, form: Form, old: ChosenEvent, new: ChosenEvent | None) -> Form:
        """Record the next step as done, unless another run was faster. None undoes the choice."""

        async def apply(change: Change) -> Form:
            if change.form.event == old:
                change.form = replace(change.form, event=new, outcome=form.outcome if new else "")
            return change.form

        return await self._forms.change(form.id, apply)

    async def _has_organizer(self, chosen: ChosenEvent) -> bool:
        account = await find_account(self._common.table, name_of(chosen.organizer))
        return account is not None and account.identity == chosen.organizer and not account.disabled

    async def _create_event(
        self, chosen: ChosenEvent, event: PlannedEvent, answers: Sequence[Answer]
    ) -> None:
        if not await self._has_organizer(chosen):
            raise CannotPlan(tr("The account that chose the date is disabled. Choose it again."))
        authors = [each.author for each in answers if each.author]
        people = await self._common.people.identify(authors)
        users = [
            name_of(each)
            for each in authors
            if people[each].name == name_of(each) and not people[each].is_disabled
        ]
        addresses = [each.address for each in answers if each.id in chosen.admitted]
        await self._common.offered(Planner).create(
            name_of(chosen.organizer), event, users, addresses
        )

    async def _send_copies(
        self, chosen: ChosenEvent, event: PlannedEvent, answers: Sequence[Answer]
    ) -> tuple[str, ...]:
        """Send one mail to each mailbox that was sent a confirmation. Return `ChosenEvent.unreached`."""
        reached = {mailbox_of(each.address) for each in answers if each.id in chosen.admitted}
        left = MAX_COPIES if await self._has_organizer(chosen) else 0
        planner = self._common.offered(Planner)
        async for each in paced(self._common.environment, answers):
            if left and each.is_mailed and mailbox_of(each.address) not in reached:
                left -= 1
                if await planner.send_copy(name_of(chosen.organizer), event, each.address):
                    reached.add(mailbox_of(each.address))
        return tuple(x.id for x in answers if not x.author and mailbox_of(x.address) not in reached)
