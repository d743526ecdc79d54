"""The page for the default reminder and the working hours."""

from __future__ import annotations

import unicodedata
from datetime import time

from penncloud.platform.i18n import tr
from penncloud.services.calendars.preferences import Preferences, preferences_of, set_preferences
from penncloud.services.collections.collections import BadCollection
from penncloud.web.calendars._typed import chosen_minutes
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import Pages
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest


def _clock(text: str) -> time:
    try:
        hour, minute = map(int, unicodedata.normalize("NFKC", text).split(":")[:2])
        return time(hour, minute)
    except (ValueError, OverflowError):
        raise WebError(400, tr("Enter the working hours as times, such as 09:00.")) from None


class PreferencePages(Pages):
    def mount(self, app: Application) -> None:
        app.route("/calendar/preferences")(self.show)
        app.route("/calendar/preferences", methods=["POST"])(self.save)

    async def show(self, request: WebRequest) -> bytes:
        return self._page(request, await preferences_of(self._cloud.calendars, request.login.name))

    async def save(self, request: WebRequest) -> bytes:
        form = request.form()
        chosen = Preferences(
            next(iter(chosen_minutes(form)), None),
            _clock(form.text("work_start")),
            _clock(form.text("work_end")),
            tuple(day for day in range(7) if str(day) in form.all("work_days")),
        )
        try:
            await set_preferences(self._cloud.calendars, request.login.name, chosen)
        except BadCollection as error:
            return self._page(request, chosen, sentence(error))
        return see_other(request, "/calendar/preferences?saved=1")

    def _page(self, request: WebRequest, chosen: Preferences, problem: str = "") -> bytes:
        done = tr("Saved.") if request.query.text("saved", "") else ""
        return self._context.page(
            request, "calendars/preferences.html", problem, chosen=chosen, done=done
        )
