"""The settings pages of a single calendar, and of all calendars: default reminder and working hours."""

from __future__ import annotations

from datetime import date, datetime, time
from functools import partial
from typing import Any, Final

from penncloud.platform.i18n import tr, translate
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.calendars.calendars import MAX_TITLE_CHARACTERS, SettingsChange
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.preferences import (
    OPAQUE,
    PREFERENCE_FIELDS,
    TRANSPARENCY,
    TRANSPARENT,
    Preferences,
    preferences_of,
    set_preferences,
    transparency_of,
)
from penncloud.services.calendars.reader_reminders import offered_choice
from penncloud.services.calendars.view import COLOR, HIDDEN, BusyTimes, CalendarView
from penncloud.services.collections.collections import DEFAULT, BadCollection
from penncloud.web.calendars._dates import date_text, weekday_name
from penncloud.web.calendars._listing import COLORS, color_of
from penncloud.web.calendars._results import ERRORS, done
from penncloud.web.calendars._sidebar import read_sidebar
from penncloud.web.calendars._typed import REMINDER_LABELS, chosen_minutes, reminder_text
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import Pages
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.fields import Inputs, conflict_labels
from penncloud.web.core.request import WebRequest
from penncloud.web.core.settings import CALENDAR
from penncloud.web.core.undo_deletion import with_undo


def _clock_text(clock: time) -> str:
    return date_text(datetime.combine(date(2000, 1, 1), clock), "jm")


_PREFERENCES: Final = "calendars/preferences.html"
_LABELS: Final[dict[str, str | Shown]] = {
    "title": tr("Name"),
    "color": Shown(tr("Color"), lambda color: COLORS.get(color, tr("As set in an app"))),
    "is_opaque": tr("Show me as busy during events in this calendar"),
}
_PREFERENCE_LABELS: Final = conflict_labels(PREFERENCE_FIELDS) | {
    "reminder_minutes": Shown(
        tr("Default reminder"), lambda x: tr("Never") if x is None else reminder_text(x)
    ),
    "work_start": Shown(PREFERENCE_FIELDS["work_start"].label, _clock_text),
    "work_end": Shown(PREFERENCE_FIELDS["work_end"].label, _clock_text),
    "work_days": Shown(tr("Days"), lambda days: ", ".join(map(weekday_name, days))),
}


def _settings_of(view: CalendarView[BusyTimes]) -> dict[str, Any]:
    return {
        "title": translate(view.shown_title),
        "color": color_of(view),
        "is_opaque": transparency_of(view) == OPAQUE,
    }


def _merge(base: Base, typed: dict[str, Any], view: CalendarView[BusyTimes]) -> SettingsChange:
    stored = _settings_of(view)
    merged = base.merge(typed, stored)
    properties = {}
    if merged["color"] != stored["color"]:
        properties[COLOR] = merged["color"]
    if "is_opaque" in merged:
        properties[TRANSPARENCY] = OPAQUE if merged["is_opaque"] else TRANSPARENT
    title = view.title if merged["title"] == stored["title"] else merged["title"]
    return SettingsChange(title, properties=properties)


class SettingsPages(Pages):
    def mount(self, app: Application) -> None:
        app.route("/calendar/add")(self.show_new)
        app.route("/calendar/<key>/settings", errors=ERRORS)(self.show)
        for path, action in (
            ("add", self.create),
            ("<key>/settings", self.save),
            ("<key>/visibility", self.set_visibility),
            ("<key>/reminders", self.set_reminders),
            ("<key>/delete", self.delete),
        ):
            app.route(
                f"/calendar/{path}",
                methods=["POST"],
                errors=ERRORS,
                guests=action == self.set_visibility,
            )(action)

    async def show_new(self, request: WebRequest) -> bytes:
        used = {color_of(each) for each in await self._cloud.calendars.of(request.login.name)}
        typed = {"title": "", "color": min(COLORS, key=used.__contains__)}
        return await self._page(request, None, typed, NO_BASE)

    async def create(self, request: WebRequest) -> bytes:
        title, color = request.form().text("title"), request.form().text("color", "")
        try:
            await self._cloud.calendars.create(request.login.name, title, properties={COLOR: color})
        except BadCollection as error:
            typed = {"title": title, "color": color}
            return await self._page(request, None, typed, NO_BASE, sentence(error))
        return see_other(request, "/calendar")

    async def show(self, request: WebRequest, key: str) -> bytes:
        view = await self._cloud.calendars.open(request.login.name, key)
        stored = _settings_of(view)
        return await self._page(request, view, stored, Base.of(stored))

    async def save(self, request: WebRequest, key: str) -> bytes:
        view = await self._cloud.calendars.open(request.login.name, key)
        form = request.form()
        base = read_base(form)
        typed: dict[str, Any] = {
            "title": form.text("title"),
            "color": form.text("color", color_of(view)),
        }
        if sent := form.all("transparency"):
            typed["is_opaque"] = OPAQUE in sent
        try:
            with ask_on_conflict(_LABELS, form):
                await self._cloud.calendars.edit(view, partial(_merge, base, typed))
        except BadCollection as error:
            return await self._page(
                request, view, _settings_of(view) | typed, base, sentence(error)
            )
        return see_other(request, "/calendar")

    async def set_visibility(self, request: WebRequest, key: str) -> bytes:
        view = await self._cloud.calendars.open(request.login.name, key)
        hidden = None if request.form().text("is_shown", "") else "1"
        await self._cloud.calendars.update(view, properties={HIDDEN: hidden})
        return done(request, tr("Calendar hidden") if hidden else tr("Calendar shown"), None)

    async def set_reminders(self, request: WebRequest, key: str) -> bytes:
        view = await self._cloud.calendars.open(request.login.name, key)
        readers = self._cloud.feature(CalendarsFeature).reminders.of_readers
        form = request.form()
        with ask_on_conflict(REMINDER_LABELS, form):
            await readers.choose(view, None, chosen_minutes(form), read_base(form))
        return done(request, tr("Reminders saved"), None)

    async def delete(self, request: WebRequest, key: str) -> bytes:
        view = await self._cloud.calendars.open(request.login.name, key)
        if not request.form().text("confirmed", ""):
            raise WebError(400, tr("Please confirm that you want to delete the calendar."))
        trash_key = await self._cloud.calendars.delete(view)
        return see_other(request, with_undo("/calendar", "calendars", trash_key))

    async def _page(
        self,
        request: WebRequest,
        view: CalendarView[BusyTimes] | None,
        typed: dict[str, Any],
        base: Base,
        problem: str = "",
    ) -> bytes:
        present = color_of(view) if view else next(iter(COLORS))
        return self._context.page(
            request,
            "calendars/settings.html",
            problem,
            sidebar=await read_sidebar(self._context, request),
            view=view,
            **typed,
            base=base,
            colors=COLORS if present in COLORS else COLORS | {present: tr("As set in an app")},
            max_title=MAX_TITLE_CHARACTERS,
            choice=view and offered_choice(view),
            can_share=view and view.can_manage,
            can_leave=view and await self._cloud.feature(CalendarsFeature).sharing.can_leave(view),
            can_delete=view and view.can_manage and view.collection.name != DEFAULT,
        )


class PreferencePages(Pages):
    def mount(self, app: Application) -> None:
        self._context.settings_sections.add(CALENDAR, _PREFERENCES, self._read, position=10)
        app.route("/calendar/preferences")(self.show)
        app.route("/calendar/preferences", methods=["POST"])(self.save)

    async def show(self, request: WebRequest) -> bytes:
        done = tr("Saved.") if request.query.text("saved", "") else ""
        return await self._context.settings_page(request, _PREFERENCES, done=done)

    async def save(self, request: WebRequest) -> bytes:
        form, user = request.form(), request.login.name
        days = tuple(day for day in range(7) if str(day) in form.all("work_days"))
        try:
            values = PREFERENCE_FIELDS.parse(form.fields) | {"work_days": days}
            with ask_on_conflict(_PREFERENCE_LABELS, form):
                await set_preferences(self._cloud.calendars, user, values, read_base(form))
        except BadCollection as error:
            inputs = Inputs.of(PREFERENCE_FIELDS, Preferences(), form)
            return await self._context.settings_page(
                request, _PREFERENCES, sentence(error), inputs=inputs, days=days
            )
        return see_other(request, "/calendar/preferences?saved=1")

    async def _read(self, request: WebRequest) -> dict[str, Any]:
        chosen = await preferences_of(self._cloud.calendars, request.login.name)
        minutes = sorted({0, 5, 10, 15, 30, 60, 120, 1440, chosen.reminder_minutes or 0})
        return {
            "inputs": Inputs.of(PREFERENCE_FIELDS, chosen),
            "days": chosen.work_days,
            "reminders": [("", tr("Never")), *((str(x), reminder_text(x)) for x in minutes)],
        }
