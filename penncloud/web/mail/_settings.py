"""The mail settings page: folders, filters, signature, vacation reply and others."""

from __future__ import annotations

from datetime import date, datetime, time, tzinfo
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from penncloud.platform.i18n import tr, trc
from penncloud.platform.stored import known_fields
from penncloud.services.base.edits import Base, EditConflict, FieldConflict, values_of
from penncloud.services.formats.addresses import BadAddress, parse_address
from penncloud.services.formats.times import day_ending_at, end_of_day
from penncloud.services.identity.profiles import MAX_FULL_NAME_CHARS, BadProfile
from penncloud.services.mail.junk.model import MIN_GOOD, MIN_JUNK
from penncloud.services.mail.message.typed_addresses import read_typed
from penncloud.services.mail.settings.mail_settings import (
    MAX_VACATION_ADDRESSES,
    MailSettings,
    Vacation,
    change_settings,
)
from penncloud.services.mail.settings.signatures import (
    BadSignature,
    base_of_signature,
    read_with_signatures,
)
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.core.sections import Section, current_section
from penncloud.web.core.time_zones import time_zone
from penncloud.web.mail._layout import MailPages
from penncloud.web.mail._places import place_of
from penncloud.web.mail._signatures import save_signature

_MAX_TEXT_CHARS: Final = 10_000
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


class _VacationForm(NamedTuple):
    text: str
    first_day: str
    last_day: str
    sender: str
    addresses: str

    @staticmethod
    def of(vacation: Vacation | None, now: float, zone: tzinfo) -> _VacationForm:
        """Return the form values for a vacation reply. An expired reply is offered again with new dates."""
        if vacation is None or vacation.until <= now:
            vacation = replace(vacation or Vacation("", 0), since=None, until=now + 7.5 * _DAY_S)
        first = "" if vacation.since is None else day_ending_at(vacation.since + _DAY_S, zone)
        last, addresses = day_ending_at(vacation.until, zone), ", ".join(vacation.addresses)
        return _VacationForm(vacation.text, str(first), str(last), vacation.sender, addresses)


class SettingsPages(MailPages):
    async def show(
        self,
        request: WebRequest,
        problem: str = "",
        entered: Form | None = None,
        entered_vacation: _VacationForm | None = None,
        **values: Any,
    ) -> bytes:
        """Show the settings with one section open. After a problem, the `entered` forms keep the input."""
        mailbox = self._editable(request)
        settings, signatures = await read_with_signatures(mailbox)
        sections = _SHARED_SECTIONS if place_of(request).is_shared else _OWN_SECTIONS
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
            entered=entered,
            is_vacation_entered=entered_vacation is not None,
            is_away=vacation is not None and vacation.includes(today),
            has_vacation=vacation is not None and today < vacation.until,
            vacation=entered_vacation or _VacationForm.of(vacation, today, time_zone(request)),
            senders=await self._cloud.mail.addresses.local_sender_addresses(mailbox.name),
            problem=problem,
            problem_status=409,
            max_text_chars=_MAX_TEXT_CHARS,
            max_sender_name_chars=MAX_FULL_NAME_CHARS,
            sender_name=await self._cloud.mail.sender_names.get(mailbox.name),
            signatures=signatures,
            base_of_signature=base_of_signature,
            vacation_base=read_base(request.form()) if entered_vacation else _base_of(vacation),
            forwarding_base=read_base(entered)
            if entered
            else Base.of(known_fields(settings.forwarding)),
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
        """Set or turn off the vacation reply.

        It is active from `first_day`, or now, to `last_day` in the user's time zone, and has the body `text`.
        """
        form, zone = request.form(), time_zone(request)
        if form.text("off", ""):
            return await self._set_vacation(request, None)
        entered = _VacationForm(
            form.text("text", "").strip(),
            form.text("first_day", "").strip(),
            form.text("last_day", "").strip(),
            form.text("sender", "").strip(),
            form.text("addresses", "").strip(),
        )
        first, last = _day(entered.first_day), _day(entered.last_day)
        addresses, owner = _addresses(entered.addresses), self._editable(request).name
        own = (
            await self._cloud.mail.addresses.local_sender_addresses(owner) if entered.sender else []
        )
        if last is None:
            problem = tr("Enter the last day of your vacation.")
        elif end_of_day(last, zone) <= self._context.environment.now():
            problem = tr("The last day has passed. Enter today or a later day.")
        elif entered.first_day and (first is None or first > last):
            problem = tr("Enter a first day that is not after the last day.")
        elif not 0 < len(entered.text) <= _MAX_TEXT_CHARS:
            problem = tr("Enter the text of the reply.")
        elif entered.sender and entered.sender not in own:
            problem = tr("Choose one of your addresses as the sender.")
        elif addresses is None:
            problem = tr(
                "Enter up to {limit} complete email addresses.", limit=MAX_VACATION_ADDRESSES
            )
        else:
            since = datetime.combine(first, time(), zone).timestamp() if first else None
            vacation = Vacation(
                entered.text, end_of_day(last, zone), since, entered.sender, addresses
            )
            return await self._set_vacation(request, vacation)
        return await self.show(request, problem, entered_vacation=entered)

    async def _set_vacation(self, request: WebRequest, vacation: Vacation | None) -> bytes:
        form = request.form()

        def change(old: MailSettings) -> MailSettings:
            return replace(old, vacation=_merge(read_base(form), vacation, old.vacation))

        with ask_on_conflict(_vacation_labels(time_zone(request)), form):
            await change_settings(self._editable(request), change)
        return to_settings(request, "vacation")


def _values(vacation: Vacation) -> dict[str, Any]:
    days = vacation.since, vacation.until
    return values_of(vacation, ("text", "sender", "addresses")) | {"days": days}


def _base_of(vacation: Vacation | None) -> Base:
    return Base.of(_values(vacation or Vacation("", 0)) | {"reply": vacation})


def _merge(base: Base, typed: Vacation | None, stored: Vacation | None) -> Vacation | None:
    """Merge an edit of the vacation reply with concurrent changes.

    Switching the reply off deletes it, which conflicts with any other change.
    """
    if typed is None or stored is None:
        chosen: Vacation | None = base.merge({"reply": typed}, {"reply": stored})["reply"]
        return chosen
    values = base.merge(_values(typed), _values(stored))
    if len(values["text"]) > _MAX_TEXT_CHARS:
        raise EditConflict([FieldConflict("text", typed.text, stored.text)])  # Both do not fit.
    since, until = values.pop("days")
    return replace(stored, **values, since=since, until=until)


def _vacation_labels(zone: tzinfo) -> dict[str, Shown]:
    def days_text(days: tuple[float | None, float]) -> str:
        since, until = days
        first = "" if since is None else day_ending_at(since + _DAY_S, zone)
        return f"{first} \N{EN DASH} {day_ending_at(until, zone)}"

    return {
        "reply": Shown(tr("Reply automatically"), lambda each: each.text if each else tr("No")),
        "text": Shown(tr("Text"), is_long=True),
        "days": Shown(tr("First and last day"), days_text),
        "sender": Shown(trc("mail header", "From")),
        "addresses": Shown(tr("Email addresses")),
    }


def _addresses(text: str) -> tuple[str, ...] | None:
    """Return the typed addresses, or None if one is wrong or they are too many."""
    typed = read_typed(text)
    if len(typed.entries) > MAX_VACATION_ADDRESSES or any(not x.word for x in typed.questions):
        return None
    try:
        return tuple(str(parse_address(each.address)) for each in typed.entries)
    except BadAddress:
        return None


def _day(text: str) -> date | None:
    try:
        return datetime.fromisoformat(text).date()
    except ValueError:
        return None


def to_settings(request: WebRequest, section: str = "") -> bytes:
    """Redirect to a section of the mail settings. After the `save` button, the page confirms the change."""
    query = "?saved=1" if request.form().text("save", "") else ""
    return see_other(request, f"{place_of(request).url}/settings{query}{section and '#'}{section}")
