"""Pages for proposing the times of a date poll, and for choosing the final time. They need no script.

Each `time` field has a date, or a local time in the time zone of the `zone` field.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import date, datetime, timedelta, tzinfo
from typing import Final, NamedTuple

from attrs import frozen

from penncloud.platform.i18n import Listed, Moment, tr
from penncloud.services.base.rights import Edit
from penncloud.services.formats.times import day_message
from penncloud.services.forms.answers import MAX_DATE_ANSWERS
from penncloud.services.forms.dates import (
    DATE_POLL_FIELDS,
    MAX_TIMES,
    YEARS,
    DatePollSettings,
    offered_time,
    option_of,
    span_of,
)
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.questions import BadForm, Option
from penncloud.services.identity.profiles import find_zone
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.web.core.application import see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import sentence
from penncloud.web.core.fields import Inputs
from penncloud.web.core.forms import Form as Fields
from penncloud.web.core.forms import parse_number, uid_of
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone
from penncloud.web.forms._pages import form_page, path_of

_HOURS: Final = range(8, 21)
_WEEK: Final = timedelta(7)
# More than a poll can have, so that the user can choose which to remove.
_MAX_KEPT: Final = 3 * MAX_TIMES


class _Slot(NamedTuple):
    value: str
    label: str
    option: Option


@frozen
class DatePages:
    _context: WebContext
    _feature: FormsFeature

    async def show_offer(self, request: WebRequest) -> bytes:
        return await self._offer_page(request, Fields({}))

    async def offer(self, request: WebRequest) -> bytes:
        """Create a date poll. The `show` buttons only switch the displayed week, and keep the input."""
        fields = request.form()
        zone = _zone(request, fields)
        settings = DATE_POLL_FIELDS.parse(fields.fields)
        try:
            times = [offered_time(each, zone, _minutes(fields)) for each in _chosen(fields)]
            if "show" in fields.fields:
                return await self._offer_page(request, fields)
            access = await self._feature.dates.create(
                request.login.name, settings, times, zone, uid_of(fields, settings, times)
            )
        except (BadForm, QuotaExceeded) as error:
            return await self._offer_page(request, fields, sentence(error))
        return see_other(request, f"{path_of(access)}/results")

    async def _offer_page(self, request: WebRequest, fields: Fields, problem: str = "") -> bytes:
        zone, chosen, now = _zone(request, fields), _chosen(fields), self._context.environment.now()
        first = today = datetime.fromtimestamp(now, zone).date()
        with suppress(ValueError):
            wanted = date.fromisoformat(fields.text("show", "") or fields.text("first", ""))
            first = max(wanted, today) if wanted.year in YEARS else today
        days = [first + timedelta(offset) for offset in range(_WEEK.days)]
        week = [
            (day_message(day, "MMMEd", f"{day:%a} {day.day} {day:%b}"), _slots(day, zone))
            for day in days
        ]
        slots = [slot for _, of_day in week for slot in of_day]
        others = []
        for value in sorted(set(chosen) - {each.value for each in slots}):
            with suppress(BadForm):
                others.append(_Slot(value, "", offered_time(value, zone, _minutes(fields))))
        times = [each.option for each in (*slots, *others)]
        return self._context.page(
            request,
            "forms/date_offer.html",
            problem,
            422,
            inputs=Inputs.of(DATE_POLL_FIELDS, DatePollSettings(""), fields),
            chosen=chosen,
            minutes=_minutes(fields),
            zone=zone,
            week=week,
            others=others,
            is_added=bool(request.query.text("added", "")),
            first=first,
            earlier=first - _WEEK if first > today else None,
            later=first + _WEEK,
            passed={each.value for each in slots if span_of(each.option, zone)[1] <= now},
            conflicts=await self._feature.dates.conflicts(request.login.name, times, zone),
            nonce=self._context.environment.entropy(16).hex(),
        )

    async def show_choice(self, request: WebRequest, address: str) -> bytes:
        access = (await self._feature.forms.open(request.login.name, address)).require(Edit)
        option = option_of(access.form, request.query.text("option"))
        if access.form.event:
            return see_other(request, f"{path_of(access)}/results")
        answers, _ = await self._feature.answers.page(access, "", MAX_DATE_ANSWERS)
        people = await self._context.cloud.people.identify(x.author for x in answers if x.author)
        return form_page(
            self._context,
            request,
            "date_choice.html",
            access,
            option=option,
            answers=answers,
            people=people,
        )

    async def choose(self, request: WebRequest, address: str) -> bytes:
        access = (await self._feature.forms.open(request.login.name, address)).require(Edit)
        fields = request.form()
        await self._feature.dates.choose(access, fields.text("option"), fields.all("attendee"))
        return see_other(request, f"{path_of(access)}/results")


def _zone(request: WebRequest, fields: Fields) -> tzinfo:
    return find_zone(fields.text("zone", "")) or time_zone(request)


def _minutes(fields: Fields) -> int:
    return parse_number(fields.text("minutes", "").strip()) or 60


def _chosen(fields: Fields) -> list[str]:
    return list(dict.fromkeys(filter(None, fields.all("time"))))[:_MAX_KEPT]


def _slots(day: date, zone: tzinfo) -> list[_Slot]:
    labels: dict[str, str] = {day.isoformat(): tr("All day")}
    for hour in _HOURS:
        start = datetime(day.year, day.month, day.day, hour)
        labels[f"{start:%Y-%m-%dT%H:%M}"] = Listed.of([Moment(start, "jm", f"{start:%H:%M}")])
    slots = []
    for value, label in labels.items():
        with suppress(BadForm):
            slots.append(_Slot(value, label, offered_time(value, zone)))
    return slots
