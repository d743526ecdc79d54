"""The page that renames a user, after showing the consequences."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.consequences import Preview
from penncloud.services.identity.accounts import AccountLeaving, BadName, NameTaken
from penncloud.services.identity.renaming import TooManyNames
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest

_REFUSALS: Final = (AccountLeaving, BadName, NameTaken, TooManyNames)


class RenamePages(AdminPages):
    tab = "users"

    async def show(self, request: WebRequest, name: str) -> bytes:
        """Ask for the new name. With the parameter `new`, show the consequences and ask to confirm."""
        key, typed = await self._key(name), request.query.text("new", "")
        if not typed:
            return self._form(
                request, key, self._cloud.renamed.username(key), self._cloud.renamed.hides_old(key)
            )
        hides_old = bool(request.query.text("hide", ""))
        try:
            preview = await self._cloud.renaming.preview(key, typed, hides_old=hides_old)
        except _REFUSALS as error:
            return self._form(request, key, typed, hides_old, problem=sentence(error))
        return self._form(request, key, typed, hides_old, preview=preview)

    async def rename(self, request: WebRequest, name: str) -> bytes:
        """Rename the user. With the field `release`, free one of the user's earlier names instead."""
        key, form = await self._key(name), request.form()
        if unused := form.text("release", ""):
            return await self._release(request, key, unused)
        typed, hides_old = form.text("new"), bool(form.text("hide", ""))
        try:
            new = await self._cloud.renaming.rename(
                request.login.name, key, typed, hides_old=hides_old
            )
        except _REFUSALS as error:
            return self._form(request, key, typed, hides_old, problem=sentence(error))
        return see_other(request, f"/admin/users/{new}")

    async def _release(self, request: WebRequest, key: str, name: str) -> bytes:
        renamed = await self._cloud.settings.read_renamed()
        if name in renamed.unused_names(key):
            with suppress(NameTaken):  # The page then shows it as the username.
                await self._cloud.renaming.release_unused(request.login.name, name)
        return see_other(request, f"/admin/renames/{renamed.username(key)}")

    async def _key(self, name: str) -> str:
        key = self._user_name(name)
        if not await self._cloud.accounts.exists(key):
            raise WebError(404, tr("There is no account {name}.", name=account_name(key)))
        return key

    def _form(
        self,
        request: WebRequest,
        key: str,
        typed: str,
        hides_old: bool,
        *,
        problem: str = "",
        preview: Preview | None = None,
    ) -> bytes:
        return self._page(
            request,
            "rename_user",
            problem,
            name=self._cloud.renamed.username(key),
            new=self._cloud.renamed.parse_new(typed),
            hides_old=hides_old,
            unused_names=self._cloud.renamed.unused_names(key),
            preview=preview or Preview(),
        )
