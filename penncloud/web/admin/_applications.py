"""Admin pages "Applications": the OAuth clients that users log in to with their PennCloud accounts."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.applications.admission import admission_of, read_settings
from penncloud.services.applications.claims import issuer_of
from penncloud.services.applications.clients import Clients, base_of
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.applications.rows import Client
from penncloud.services.applications.settings import CLIENT_FIELDS, BadApplication, ClientSettings
from penncloud.services.identity.groups import NoSuchGroup
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.edits import ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.fields import Inputs, conflict_labels
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest

_DONE: Final = {
    "saved": tr("Settings saved."),
    "removed": tr("Application removed."),
    "released": tr("Username released."),
}
# The form warns of the choices that would admit more people than they say.
_FOR_EVERYBODY: Final = Client("", "", ClientSettings(allows_all_users=True, allows_guests=True))


def _read(form: Form, old: ClientSettings) -> tuple[ClientSettings, list[str]]:
    """Return the settings and the groups that a form has sent."""
    form.require("name")
    values = CLIENT_FIELDS.parse(form.fields)
    values["allows_all_users"] = form.text("users", "") == "all"
    return replace(old, **values), sorted(set(form.all("groups")))


class ApplicationPages(AdminPages):
    tab = "applications"
    done = _DONE

    @property
    def _clients(self) -> Clients:
        return self._cloud.feature(ApplicationsFeature).clients

    async def show_all(self, request: WebRequest) -> bytes:
        clients = await self._clients.all()
        settings = await read_settings(self._cloud, clients)
        listed = [
            (x, await self._clients.group_names(x), admission_of(x, settings)) for x in clients
        ]
        return self._page(request, "applications", clients=listed)

    async def new(self, request: WebRequest) -> bytes:
        return await self._form(request, await self._clients.defaults())

    async def add(self, request: WebRequest) -> bytes:
        form = request.form()
        settings, groups = _read(form, ClientSettings())
        try:
            client, secret = await self._clients.add(
                request.login.name, settings, groups, is_public="is_public" in form.fields
            )
        except (BadApplication, NoSuchGroup) as error:
            return await self._form(request, settings, groups, sent=form, problem=sentence(error))
        return await self.show(request, client.id, new_secret=secret)

    async def show(self, request: WebRequest, client_id: str, **values: Any) -> bytes:
        client = await self._clients.get(client_id)
        groups = await self._clients.group_names(client)
        failure = (await self._clients.failures()).get(client.id, "")
        return await self._form(request, client.settings, groups, client, failure=failure, **values)

    async def save(self, request: WebRequest, client_id: str) -> bytes:
        form, client = request.form(), await self._clients.get(client_id)
        settings, groups = _read(form, client.settings)
        try:
            with ask_on_conflict(conflict_labels(CLIENT_FIELDS), form):
                await self._clients.change(
                    request.login.name, client.id, settings, groups, read_base(form)
                )
        except (BadApplication, NoSuchGroup) as error:
            return await self._form(
                request, settings, groups, client, form, problem=sentence(error)
            )
        return see_other(request, f"/admin/applications/{client.id}?done=saved")

    async def replace_secret(self, request: WebRequest, client_id: str) -> bytes:
        _require_confirmation(request)
        try:
            secret = await self._clients.replace_secret(request.login.name, client_id)
        except BadApplication as error:
            return await self.show(request, client_id, problem=sentence(error), problem_status=409)
        return await self.show(request, client_id, new_secret=secret)

    async def release_name(self, request: WebRequest, client_id: str) -> bytes:
        client = await self._clients.get(client_id)
        username = self._cloud.renamed.parse_new(request.form().text("username"))
        try:
            await self._clients.release_name(request.login.name, client, username)
        except BadApplication as error:
            return await self.show(request, client_id, problem=sentence(error), problem_status=409)
        return see_other(request, f"/admin/applications/{client.id}?done=released")

    async def remove(self, request: WebRequest, client_id: str) -> bytes:
        _require_confirmation(request)
        await self._clients.remove(request.login.name, client_id)
        return see_other(request, "/admin/applications?done=removed")

    async def _form(
        self,
        request: WebRequest,
        shown: ClientSettings,
        groups: Sequence[str] = (),
        client: Client | None = None,
        sent: Form | None = None,
        **values: Any,
    ) -> bytes:
        settings = await read_settings(self._cloud, [client] if client else [])
        return self._page(
            request,
            "application",
            client=client,
            inputs=Inputs.of(CLIENT_FIELDS, shown, sent),
            base=read_base(sent) if sent else base_of(shown, groups),
            chosen_groups=groups,
            groups=await self._cloud.groups.all(),
            issuer=issuer_of(self._cloud),
            admission=admission_of(client, settings) if client else None,
            widest=admission_of(_FOR_EVERYBODY, settings),
            has_open_provider=bool(settings.open_issuer),
            **values,
        )


def _require_confirmation(request: WebRequest) -> None:
    if not request.form().text("confirm", ""):
        raise WebError(400, tr("Invalid request."))
