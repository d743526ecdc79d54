"""Admin pages "Applications": the OAuth clients that users log in to with their PennCloud accounts."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.applications.admission import admission_of, read_settings
from penncloud.services.applications.claims import issuer_of
from penncloud.services.applications.clients import (
    MAX_NAME_CHARACTERS,
    BadApplication,
    Clients,
    base_of,
)
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.applications.rows import Client, ClientSettings
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.identity.groups import NoSuchGroup
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.edits import ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest

_DONE: Final = {
    "saved": tr("Settings saved."),
    "removed": tr("Application removed."),
    "released": tr("Username released."),
}
_LABELS: Final = {
    "name": tr("Name"),
    "redirect_uris": tr("Redirect URIs"),
    "home_url": tr("Link on the home page"),
    "backchannel_logout_uri": tr("Back-channel logout URI"),
    "post_logout_redirect_uris": tr("Post-logout redirect URIs"),
    "allows_all_users": tr("All users"),
    "allows_guests": tr("All guests"),
    "uses_directory_address": tr("Send the email address from the directory"),
}
# The form warns of the choices that would admit more people than they say.
_FOR_EVERYBODY: Final = Client("", "", ClientSettings(allows_all_users=True, allows_guests=True))


@frozen
class _Fields:
    settings: ClientSettings
    groups: Sequence[str] = ()
    base: Base = NO_BASE
    is_public: bool = False


def _read(form: Form) -> _Fields:
    settings = ClientSettings(
        form.text("name").strip(),
        tuple(form.text("redirect_uris").split()),
        form.text("home_url", "").strip(),
        form.text("backchannel_logout_uri", "").strip(),
        tuple(form.text("post_logout_redirect_uris", "").split()),
        allows_all_users=form.text("users", "") == "all",
        allows_guests="allows_guests" in form.fields,
        uses_directory_address="uses_directory_address" in form.fields,
    )
    return _Fields(
        settings, sorted(set(form.all("groups"))), read_base(form), "is_public" in form.fields
    )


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
        return self._page(request, "applications", clients=listed, labels=_LABELS)

    async def new(self, request: WebRequest) -> bytes:
        return await self._form(request, _Fields(await self._clients.defaults()))

    async def add(self, request: WebRequest) -> bytes:
        typed, actor = _read(request.form()), request.login.name
        try:
            client, secret = await self._clients.add(
                actor, typed.settings, typed.groups, is_public=typed.is_public
            )
        except (BadApplication, NoSuchGroup) as error:
            return await self._form(request, typed, problem=sentence(error))
        return await self.show(request, client.id, new_secret=secret)

    async def show(self, request: WebRequest, client_id: str, **values: Any) -> bytes:
        client = await self._clients.get(client_id)
        groups = await self._clients.group_names(client)
        fields = _Fields(client.settings, groups, base_of(client.settings, groups))
        failure = (await self._clients.failures()).get(client.id, "")
        return await self._form(request, fields, client, failure=failure, **values)

    async def save(self, request: WebRequest, client_id: str) -> bytes:
        client = await self._clients.get(client_id)
        typed, actor = _read(request.form()), request.login.name
        try:
            with ask_on_conflict(_LABELS, request.form()):
                await self._clients.change(
                    actor, client.id, typed.settings, typed.groups, typed.base
                )
        except (BadApplication, NoSuchGroup) as error:
            return await self._form(request, typed, client, problem=sentence(error))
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
        self, request: WebRequest, fields: _Fields, client: Client | None = None, **values: Any
    ) -> bytes:
        settings = await read_settings(self._cloud, [client] if client else [])
        return self._page(
            request,
            "application",
            client=client,
            fields=fields,
            labels=_LABELS,
            groups=await self._cloud.groups.all(),
            issuer=issuer_of(self._cloud),
            admission=admission_of(client, settings) if client else None,
            widest=admission_of(_FOR_EVERYBODY, settings),
            max_characters=MAX_NAME_CHARACTERS,
            **values,
        )


def _require_confirmation(request: WebRequest) -> None:
    if not request.form().text("confirm", ""):
        raise WebError(400, tr("Invalid request."))
