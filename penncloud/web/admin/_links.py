"""Admin page with the public links of all owners."""

from __future__ import annotations

from contextlib import suppress
from typing import Final
from urllib.parse import urlencode

from penncloud.platform.i18n import tr
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.services.identity.links.administration import UnknownLink
from penncloud.services.identity.links.sources import LinkInfo
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.request import WebRequest

PER_PAGE: Final = 50


class LinkPages(AdminPages):
    done = {"revoke": tr("Link revoked.")}

    async def show(self, request: WebRequest) -> bytes:
        """List all public links. The `q` parameter filters by owner or by link URL."""
        search, after = request.query.text("q", "").strip(), request.query.text("after", "")
        links = await self._find(search, after)
        return self._page(
            request,
            "links",
            links=links[:PER_PAGE],
            next=links[PER_PAGE - 1].position if len(links) > PER_PAGE else "",
            search=search,
            after=after,
        )

    async def revoke(self, request: WebRequest) -> bytes:
        form = request.form()
        with suppress(UnknownLink):
            await self._cloud.link_admin.revoke(request.login.name, form.text("link"))
        query = {"q": form.text("q", ""), "after": form.text("after", ""), "done": "revoke"}
        return see_other(request, f"/admin/links?{urlencode(query)}")

    async def _find(self, search: str, after: str) -> list[LinkInfo]:
        admin = self._cloud.link_admin
        with suppress(NoSuchAccount):
            return await admin.following(after, PER_PAGE + 1, self._user_name(search))
        with suppress(UnknownLink):
            return [await admin.find(search)]
        return []
