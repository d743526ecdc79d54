"""Admin page "Settings": the settings of the whole cloud, and the configuration of all machines."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from penncloud.platform.i18n import message_of, tr, trc
from penncloud.platform.i18n.catalogues import ENGLISH
from penncloud.platform.i18n.locales import names_of
from penncloud.platform.text.sizes import quota_message
from penncloud.services.base.edits import Base
from penncloud.services.base.fields import BadField
from penncloud.services.cluster.feature import ClusterFeature
from penncloud.services.identity.cloud_settings import CLOUD_FIELDS
from penncloud.services.identity.meeting_address import BadMeetingService
from penncloud.services.identity.profiles import language_options
from penncloud.store.table import Unavailable
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.edits import Shown, ask_on_conflict, base_to_show, read_base
from penncloud.web.core.errors import sentence
from penncloud.web.core.fields import Inputs, conflict_labels
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.core.sections import Section

_DONE: Final = {"saved": tr("Settings saved."), "parts": tr("Settings saved.")}
_LABELS: Final = {
    **conflict_labels(CLOUD_FIELDS),
    "default_quota_bytes": Shown(tr("Default quota in GB"), quota_message),
    "language": Shown(tr("Default language"), lambda tag: names_of(tag or ENGLISH)[0]),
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
        shown = replace(stored, language=stored.language or ENGLISH)
        sent = _sent(request)
        # A language that was refused is not among the options.
        keeps_input = problem and "language" not in sent.fields
        report = None
        with suppress(Unavailable):  # The form does not need the coordinators.
            report = await self._cloud.feature(ClusterFeature).configuration()
        return self._page(
            request,
            "settings",
            problem,
            settings=settings,
            report=report,
            inputs=Inputs.of(CLOUD_FIELDS, shown, sent if keeps_input else None),
            configured_sign_up=settings.configured_sign_up(is_private=request.is_private),
            base_for=partial(base_to_show, CLOUD_FIELDS.read(stored), request.form()),
            asks_for_configuration=request.query.text("section", "") == "configuration",
            parts=self._cloud.parts.all,
            parts_base=Base.of(self._cloud.parts.states),
            languages=language_options(),
        )

    async def save(self, request: WebRequest) -> bytes:
        """Save the settings that one of the page's forms has."""
        form = request.form()
        values = CLOUD_FIELDS.parse(_sent(request).fields)
        try:
            with ask_on_conflict(_LABELS, form):
                await self._cloud.settings.change(request.login.name, read_base(form), **values)
        except BadMeetingService as error:  # Its messages are sentences, and one ends with a URL.
            return await self.show(request, message_of(error))
        except BadField as error:
            return await self.show(request, sentence(error))
        return see_other(request, "/admin/settings?done=saved")

    async def save_parts(self, request: WebRequest) -> bytes:
        form, parts = request.form(), self._cloud.parts
        wanted = {each.name: each.name in form.fields for each in parts.all}
        with ask_on_conflict({each.name: each.label for each in parts.all}, form):
            await self._cloud.settings.switch_parts(
                request.login.name, wanted, parts.configured, read_base(form)
            )
        return see_other(request, "/admin/settings?done=parts")


def _sent(request: WebRequest) -> Form:
    """Return the posted form, with the input `quota` under the name of its setting."""
    fields = dict(request.form().fields)
    if quota := fields.pop("quota", None):
        fields["default_quota_bytes"] = [quota[0].strip() or "default"]
    return Form(fields)
