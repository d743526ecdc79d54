"""The page that renames a user, after showing the consequences."""

from __future__ import annotations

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
        try:
            preview = await self._cloud.renaming.preview(key, typed) if typed else Preview()
        except _REFUSALS as error:
            return self._form(request, key, typed, problem=sentence(error))
        return self._form(request, key, typed, preview=preview)

    async def rename(self, request: WebRequest, name: str) -> bytes:
        key, typed = await self._key(name), request.form().text("new")
        try:
            new = await self._cloud.renaming.rename(request.login.name, key, typed)
        except _REFUSALS as error:
            return self._form(request, key, typed, problem=sentence(error))
        return see_other(request, f"/admin/users/{new}")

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
            preview=preview or Preview(),
        )
