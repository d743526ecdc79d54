"""The mail settings page: folders, filters, signature, vacation reply and others."""

from __future__ import annotations

from datetime import date, datetime, time, tzinfo
from typing import Any, Final

from msgspec.structs import replace

from penncloud.platform.i18n import tr, trc
from penncloud.services.formats.times import day_ending_at, end_of_day
from penncloud.services.identity.profiles import MAX_FULL_NAME_CHARS, BadProfile
from penncloud.services.mail.junk.model import MIN_GOOD, MIN_JUNK
from penncloud.services.mail.settings.mail_settings import (
    FORWARDING_FIELDS,
    VACATION_FIELDS,
    BadRule,
    Vacation,
    base_of_vacation,
    set_vacation,
)
from penncloud.services.mail.settings.signatures import (
    BadSignature,
    base_of_signature,
    read_with_signatures,
)
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.fields import Inputs, conflict_labels
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.core.sections import Section, current_section
from penncloud.web.core.time_zones import time_zone
from penncloud.web.mail._layout import MailPages
from penncloud.web.mail._places import place_of
from penncloud.web.mail._signatures import save_signature

_DAY_S: Final = 86400
_SECTIONS: Final = (
    Section("signature", tr("Signature"), ("signature",)),
    Section("folders", tr("Folders"), ("folders",), is_unscripted=True),
    Section("labels", tr("Labels"), ("labels",), is_unscripted=True),
    Section("filters", tr("Filters"), ("filters", "junk")),
    Section("forwarding", tr("Forwarding"), ("forwarding",)),
    Section("vacation", tr("Vacation reply"), ("vacation",)),
)
_OWN_SECTIONS: Final = (
    Section("general", trc("settings of mail", "Reading")),
    *_SECTIONS,
    Section("name", tr("Name"), ("name",), is_unscripted=True),  # The profile has it too.
)
_SHARED_SECTIONS: Final = (
    Section("name", tr("Name")),
    *(each for each in _SECTIONS if each.key != "forwarding"),
)


class SettingsPages(MailPages):
    async def show(
        self,
        request: WebRequest,
        problem: str = "",
        sent_forwarding: Form | None = None,
        sent_vacation: Form | None = None,
        **values: Any,
    ) -> bytes:
        """Show the settings with one section open. After a problem, the sent form keeps its input."""
        mailbox = place_of(request).access.require_settings()
        settings, signatures = await read_with_signatures(mailbox)
        sections = _SHARED_SECTIONS if place_of(request).is_shared else _OWN_SECTIONS
        senders = await self._cloud.mail.addresses.local_sender_addresses(mailbox.name)
        vacation = settings.vacation
        today = self._context.environment.now()
        return self._context.page(
            request,
            "mail/settings.html",
            **await self._frame(request),
            **values,
            done=tr("Saved.") if request.query.text("saved", "") else "",
            sections=sections,
            section=current_section(request, sections),
            settings=settings,
            junk=await self._cloud.mail.junk_filter(mailbox).status(),
            min_junk=MIN_JUNK,
            min_good=MIN_GOOD,
            sent_forwarding=sent_forwarding,
            forwarding=Inputs.of(FORWARDING_FIELDS, settings.forwarding, sent_forwarding),
            sent_vacation=sent_vacation,
            is_away=vacation is not None and vacation.includes(today),
            has_vacation=vacation is not None and today < vacation.until,
            vacation=_vacation_inputs(vacation, sent_vacation, today, time_zone(request)),
            senders=senders,
            sender_options=[(each, each) for each in senders],
            problem=problem,
            problem_status=409,
            max_sender_name_chars=MAX_FULL_NAME_CHARS,
            sender_name=await self._cloud.mail.sender_names.get(mailbox.name),
            signatures=signatures,
            base_of_signature=base_of_signature,
        )

    async def change_name(self, request: WebRequest) -> bytes:
        """Set the name that recipients see, or remove it."""
        try:
            mailbox, form = self._editable(request), request.form()
            with ask_on_conflict({"full_name": tr("Name")}, form):
                await self._cloud.mail.sender_names.set(
                    mailbox, form.text("name", ""), read_base(form)
                )
        except BadProfile as error:
            return await self.show(request, sentence(error))
        return to_settings(request)

    async def change_junk_filter(self, request: WebRequest) -> bytes:
        """Turn the spam filter on, or `off`."""
        junk_filter = self._cloud.mail.junk_filter(self._editable(request))
        await junk_filter.switch(is_on=not request.form().text("off", ""))
        return to_settings(request, "junk")

    async def change_reading_pane(self, request: WebRequest) -> bytes:
        """Switch the reading pane on if the field `show` is not empty, or off."""
        mailbox = self._editable(request)
        await mailbox.folder_list.set_reading_pane(is_shown=bool(request.form().text("show", "")))
        return to_settings(request)

    async def change_signature(self, request: WebRequest) -> bytes:
        form = request.form()
        try:
            answer = await save_signature(self._context, request)
        except BadSignature as error:
            if form.text("html", "") and not request.wants_page:
                raise WebError(
                    409, sentence(error)
                ) from error  # The editor keeps what was entered.
            return await self.show(request, sentence(error))
        if form.text("answer", "") == "signature":
            return json_response(request, answer)
        return to_settings(request, "signature")

    async def change_vacation(self, request: WebRequest) -> bytes:
        """Change the `VACATION_FIELDS`, or turn the vacation reply `off`."""
        form, mailbox = request.form(), self._editable(request)
        try:
            values = None if form.text("off", "") else await self._vacation_values(request)
            with ask_on_conflict(_vacation_labels(time_zone(request)), form):
                await set_vacation(mailbox, values, read_base(form))
        except BadRule as error:
            return await self.show(request, sentence(error), sent_vacation=form)
        return to_settings(request, "vacation")

    async def _vacation_values(self, request: WebRequest) -> dict[str, Any]:
        """Read the form, whose `first_day` and `last_day` are in the user's time zone. Raises BadRule."""
        form, zone = request.form(), time_zone(request)
        values = VACATION_FIELDS.parse(form.fields)
        last = _day(form.text("last_day", ""))
        if last is None:
            raise BadRule(tr("Enter the last day of your vacation."))
        values["until"] = end_of_day(last, zone)
        if values["until"] <= self._context.environment.now():
            raise BadRule(tr("The last day has passed. Enter today or a later day."))
        first = _day(form.text("first_day", ""))
        if first is None and form.text("first_day", "").strip():
            raise BadRule(tr("Enter a first day that is not after the last day."))
        values["since"] = datetime.combine(first, time(), zone).timestamp() if first else None
        if sender := values.get("sender"):
            owner = self._editable(request).name
            if sender not in await self._cloud.mail.addresses.local_sender_addresses(owner):
                raise BadRule(tr("Choose one of your addresses as the sender."))
        return values


def _vacation_inputs(
    stored: Vacation | None, sent: Form | None, now: float, zone: tzinfo
) -> Inputs:
    """Return the inputs for a vacation reply. An expired reply is offered again with new dates."""
    shown = stored or Vacation("", 0)
    if shown.until <= now:
        shown = replace(shown, since=None, until=now + 7.5 * _DAY_S)
    inputs = Inputs.of(VACATION_FIELDS, shown, sent)
    days = {
        "first_day": _first_day(shown.since, zone),
        "last_day": str(day_ending_at(shown.until, zone)),
    }
    base = inputs.base if sent else base_of_vacation(stored)
    return Inputs(VACATION_FIELDS, {**days, **inputs.texts}, base)


def _vacation_labels(zone: tzinfo) -> dict[str, Shown]:
    return conflict_labels(VACATION_FIELDS) | {
        "reply": Shown(tr("Reply automatically"), lambda each: each.text if each else tr("No")),
        "since": Shown(VACATION_FIELDS["since"].label, lambda x: _first_day(x, zone)),
        "until": Shown(VACATION_FIELDS["until"].label, lambda x: str(day_ending_at(x, zone))),
    }


def _first_day(since: float | None, zone: tzinfo) -> str:
    return "" if since is None else str(day_ending_at(since + _DAY_S, zone))


def _day(text: str) -> date | None:
    try:
        return datetime.fromisoformat(text.strip()).date()
    except ValueError:
        return None


def to_settings(request: WebRequest, section: str = "") -> bytes:
    """Redirect to a section of the mail settings. After the `save` button, the page confirms the change."""
    if not place_of(request).access.has_settings:
        return see_other(request, place_of(request).url)
    query = "?saved=1" if request.form().text("save", "") else ""
    return see_other(request, f"{place_of(request).url}/settings{query}{section and '#'}{section}")
