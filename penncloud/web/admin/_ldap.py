"""Admin page "Directory": the settings for LDAP, and the preview of what they would change."""

from __future__ import annotations

from collections import Counter
from typing import Any, Final

from penncloud.platform.i18n import as_sentence, tr
from penncloud.platform.stored import known_fields
from penncloud.services.ldap.administration import LdapAdministration
from penncloud.services.ldap.feature import LdapFeature
from penncloud.services.ldap.rows import Consent
from penncloud.services.ldap.settings import LdapRefused, LdapUnavailable, Settings
from penncloud.services.ldap.steps import ACTIONS
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.edits import ask_on_conflict, base_to_show, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest

_SHOWN_PER_ACTION: Final = 500
_DONE: Final = {
    "started": tr("The cloud is making the changes now."),
    "disconnected": tr("The directory is disconnected."),
}
_FIELDS: Final = {
    "servers": tr("Server"),
    "bind_dn": tr("Bind DN"),
    "authority": tr("CA certificate (optional)"),
    "base_dn": tr("Base DN"),
    "group_base_dn": tr("Base DN for groups"),
    "user_filter": tr("User filter"),
    "group_filter": tr("Group filter"),
    "name_attribute": tr("Username attribute"),
    "has_groups": tr("Sync groups from the directory"),
}


class LdapPages(AdminPages):
    tab = "ldap"
    done = _DONE

    @property
    def _admin(self) -> LdapAdministration:
        return self._cloud.feature(LdapFeature).admin

    async def show(
        self, request: WebRequest, problem: str = "", typed: Settings | None = None
    ) -> bytes:
        state = await self._admin.state()
        stored = state.latest.settings if state.latest else Settings()
        findings = await self._cloud.feature(LdapFeature).findings()
        return self._page(
            request,
            "ldap",
            problem,
            state=state,
            findings=[as_sentence(each.message("text")) for each in findings if each.level != "ok"],
            has_waiting=any(each.key == "losses" for each in findings),
            entered=typed or stored,
            labels=_FIELDS,
            base=base_to_show(known_fields(stored), request.form(), "servers"),
        )

    async def save(self, request: WebRequest) -> bytes:
        form = request.form()
        values: dict[str, Any] = {name: form.text(name, "") for name in _FIELDS}
        typed = Settings(**values | {"has_groups": "has_groups" in form.fields}).tidied()
        try:
            with ask_on_conflict(_FIELDS, form):
                await self._admin.save_draft(typed, form.text("password", ""), read_base(form))
        except LdapRefused as error:
            return await self.show(request, sentence(error), typed)
        return see_other(request, "/admin/ldap/preview")

    async def preview(self, request: WebRequest) -> bytes:
        state, consent = await self._admin.state(), _consent(request.query)
        if state.latest is None:
            return await self.show(request)
        try:
            plan = await self._admin.preview(state.latest, consent)
        except LdapUnavailable as error:
            return await self.show(request, sentence(error))
        return await self._long_page(
            request,
            "ldap_preview",
            plan=plan,
            losses=[as_sentence(each) for each in plan.losses],
            preview=await self._admin.consequences(plan),
            counts=Counter(each.action for each in plan.steps),
            actions=ACTIONS,
            consent=consent,
            previewed=state.version,
            shown=_SHOWN_PER_ACTION,
            is_place=False,
        )

    async def start(self, request: WebRequest) -> bytes:
        state, form = await self._admin.state(), request.form()
        if state.latest is None or form.text("previewed", "") != state.version:
            raise WebError(409, tr("The settings have changed since this preview. Open it again."))
        await self._admin.start(request.login.name, state.latest, _consent(form))
        return see_other(request, "/admin/ldap?done=started")

    async def discard(self, request: WebRequest) -> bytes:
        await self._admin.discard_draft()
        return see_other(request, "/admin/ldap")

    async def disconnect(self, request: WebRequest) -> bytes:
        await self._admin.disconnect(request.login.name)
        return see_other(request, "/admin/ldap?done=disconnected")


def _consent(form: Form) -> Consent:
    return Consent("link" in form.fields, "losses" in form.fields, form.text("code", ""))
