"""The pages for a user's notification list and notification settings."""

from __future__ import annotations

from typing import Any, Final

from penncloud.platform.i18n import tr, trc
from penncloud.services.base.concurrency import both
from penncloud.services.cloud import Cloud
from penncloud.services.identity.accounts import get_account
from penncloud.services.notifications.choices import NOTIFICATION_FIELDS, BadSettings, edited_values
from penncloud.services.notifications.feature import NotificationsFeature
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.edits import Shown, ask_on_conflict, base_to_show, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.fields import Inputs, conflict_labels
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone
from penncloud.web.notifications._live import state_of

_LEVELS: Final = {
    "alert": tr("Alert me"),
    "silent": tr("List without an alert"),
    "off": trc("state", "Off"),
}
_LABELS: Final = {
    **conflict_labels(NOTIFICATION_FIELDS),
    "quiet_hours": Shown(tr("Do not disturb"), lambda times: "\u2013".join(filter(None, times))),
}


async def list_values(cloud: Cloud, user: str, *, is_home: bool = False) -> dict[str, Any]:
    """Return the values for `notifications/list.html`. Unread mail has its own lists and count."""
    sources = [x for x in cloud.notifications.shown_sources if x.name != "mail"]
    news = await cloud.notifications.news(user, sources)
    shown = news.notifications
    return {
        "notifications": shown,
        "actors": await cloud.people.get_many(each.actor for each in shown),
        "response_urls": news.response_urls,
        "is_home": is_home,
    }


class NotificationPages(Pages):
    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._feature = context.cloud.feature(NotificationsFeature)

    async def show(self, request: WebRequest) -> bytes:
        values = await list_values(self._cloud, request.login.name)
        return self._context.page(request, "notifications/page.html", **values)

    async def fragment(self, request: WebRequest) -> bytes:
        is_home = bool(request.query.text("home", ""))
        values = await list_values(self._cloud, request.login.name, is_home=is_home)
        return self._context.page(request, "notifications/list.html", **values)

    async def state(self, request: WebRequest) -> bytes:
        user = request.login.name
        news = await self._cloud.notifications.news(user)
        return json_response(request, await state_of(self._cloud, user, news, time_zone(request)))

    async def mark_read(self, request: WebRequest) -> bytes:
        """Clear the notifications in the field `keys`. Newer ones stay, also after "Clear all"."""
        form = request.form()
        await self._cloud.notifications.mark_read(request.login.name, form.text("keys").split())
        if not request.wants_page:
            return json_response(request, {})
        return see_other(request, "/" if form.text("home", "") else "/notifications")

    async def change_settings(self, request: WebRequest) -> bytes:
        form = request.form()
        kinds = {
            each.name: Shown(each.label, lambda level: _LEVELS[level])
            for each in self._cloud.notifications.kinds
        }
        levels = {kind: form.text(kind) for kind in kinds if form.all(kind)}
        if not _LEVELS.keys() >= set(levels.values()):
            raise WebError(400, tr("Choose one of the available options."))
        changes = NOTIFICATION_FIELDS.parse(form.fields) | {"levels": levels}
        try:
            with ask_on_conflict(_LABELS | kinds, form):
                await self._feature.choices.change(
                    request.login.name, changes, str(time_zone(request)), read_base(form)
                )
        except BadSettings as error:
            return await self.settings(request, sentence(error))
        section = "&section=kinds" if request.query.text("section", "") == "kinds" else ""
        return see_other(request, f"/notifications/settings?saved=1{section}")

    async def settings(self, request: WebRequest, problem: str = "") -> bytes:
        if request.login.is_guest:
            return see_other(request, "/guest/account")
        done = tr("Saved.") if request.query.text("saved", "") else ""
        return await self._context.settings_page(
            request, "notifications/settings.html", problem, done=done
        )

    async def read_settings(self, request: WebRequest) -> dict[str, Any]:
        user = request.login.name
        stored, account = await both(
            self._feature.choices.get(user), get_account(self._cloud.table, user)
        )
        kinds = self._cloud.notifications.shown_kinds
        form = request.form()
        sent = form if "missed_mail" in form.fields else None
        return {
            "inputs": Inputs.of(NOTIFICATION_FIELDS, stored, sent),
            "settings": stored,
            "base": base_to_show(edited_values(stored, stored.levels), form, "missed_mail"),
            "levels": _LEVELS,
            "zone": str(time_zone(request)),
            "kinds": kinds,
            "kinds_by_level": {
                level: [each.label for each in kinds if stored.level(each.name) == level]
                for level in _LEVELS
            },
            "shows_kinds": request.query.text("section", "") == "kinds",
            "recovery_address": account.recovery_address,
        }
