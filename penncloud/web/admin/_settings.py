"""Admin page "Settings": the settings of the whole cloud, and the configuration of all machines."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Final, Unpack

from penncloud.platform.i18n import message_of, tr, trc
from penncloud.platform.i18n.catalogues import ENGLISH, languages
from penncloud.platform.i18n.locales import names_of
from penncloud.platform.text.sizes import BadSize, parse_quota, quota_message
from penncloud.services.base.edits import Base, values_of
from penncloud.services.cluster.feature import ClusterFeature
from penncloud.services.identity.cloud_settings import SIGN_UP_MODES, SettingChanges
from penncloud.services.identity.meeting_address import BadMeetingService
from penncloud.services.identity.profiles import BadProfile
from penncloud.store.table import Unavailable
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.edits import Shown, ask_on_conflict, base_to_show, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.core.sections import Section

_DONE: Final = {"saved": tr("Settings saved."), "parts": tr("Settings saved.")}
_MODES: Final = {
    "open": tr("Anyone who can reach this site"),
    "invitation": tr("People with an invitation link"),
    "closed": tr("Nobody"),
}
_FIELDS: Final[dict[str, str | Shown]] = {
    "sign_up": Shown(
        tr("Who can sign up?"), lambda mode: _MODES.get(mode, tr("Use the configured value"))
    ),
    "default_quota_bytes": Shown(tr("Default quota in GB"), quota_message),
    "language": Shown(tr("Default language"), lambda tag: names_of(tag or ENGLISH)[0]),
    "meeting_service": tr("Video meeting service"),
}


class SettingsPages(AdminPages):
    done = _DONE
    sections = (
        Section("general", tr("General")),
        Section("parts", trc("of the product", "Features"), ("parts",)),
    )

    async def show(self, request: WebRequest, problem: str = "") -> bytes:
        """Show the settings. After a problem, the form still has what was entered."""
        settings = self._cloud.settings
        stored = await settings.stored()
        quota = stored.default_quota_bytes
        values = {
            "sign_up": stored.sign_up or "",
            "quota": "" if quota is None else quota_message(quota),
            "meeting_service": stored.meeting_service,
        }
        if problem:
            values = {name: request.form().text(name, value) for name, value in values.items()}
        report = None
        with suppress(Unavailable):  # The form does not need the coordinators.
            report = await self._cloud.feature(ClusterFeature).configuration()
        return self._page(
            request,
            "settings",
            problem,
            settings=settings,
            report=report,
            modes=_MODES,
            configured_sign_up=settings.configured_sign_up(is_private=request.is_private),
            base_for=partial(base_to_show, values_of(stored, _FIELDS), request.form()),
            asks_for_configuration=request.query.text("section", "") == "configuration",
            parts=self._cloud.parts.all,
            parts_base=Base.of(self._cloud.parts.states),
            default_language=stored.language or ENGLISH,
            language_names={each: names_of(each)[0] for each in languages()},
            **values,
        )

    async def save(self, request: WebRequest) -> bytes:
        form = request.form()
        mode = next((each for each in SIGN_UP_MODES if each == form.text("sign_up")), None)
        if mode is None and form.text("sign_up"):
            raise WebError(400, tr("Invalid request."))
        try:
            quota = parse_quota(form.text("quota").strip() or "default")
        except BadSize as error:
            return await self.show(request, sentence(error))
        await self._change(request, sign_up=mode, default_quota_bytes=quota)
        return see_other(request, "/admin/settings?done=saved")

    async def _change(self, request: WebRequest, **changes: Unpack[SettingChanges]) -> None:
        form = request.form()
        with ask_on_conflict(_FIELDS, form):
            await self._cloud.settings.change(request.login.name, read_base(form), **changes)

    async def save_parts(self, request: WebRequest) -> bytes:
        form, parts = request.form(), self._cloud.parts
        wanted = {each.name: each.name in form.fields for each in parts.all}
        with ask_on_conflict({each.name: each.label for each in parts.all}, form):
            await self._cloud.settings.switch_parts(
                request.login.name, wanted, parts.configured, read_base(form)
            )
        return see_other(request, "/admin/settings?done=parts")

    async def save_language(self, request: WebRequest) -> bytes:
        language = request.form().text("language")
        try:
            await self._change(request, language=language)
        except BadProfile as error:
            return await self.show(request, sentence(error))
        return see_other(request, "/admin/settings?done=saved")

    async def save_meeting_service(self, request: WebRequest) -> bytes:
        typed = request.form().text("meeting_service")
        try:
            await self._change(request, meeting_service=typed)
        except BadMeetingService as error:
            return await self.show(request, message_of(error))
        return see_other(request, "/admin/settings?done=saved")
