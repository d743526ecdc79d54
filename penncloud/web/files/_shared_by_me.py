"""The page "Shared by me": the shares and links that a user can change."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final
from urllib.parse import urlencode

from penncloud.platform.i18n import tr
from penncloud.services.files.public_forms import names_in, path_text
from penncloud.services.files.shares.links import Link, NoSuchLink
from penncloud.services.files.shares.shares import NoSuchShare, Share
from penncloud.services.files.sharing import VISITORS, ManagedShare
from penncloud.services.files.tree.entries import FilesError
from penncloud.services.identity.given_access import given_id
from penncloud.services.identity.renamed_users import shown_name
from penncloud.web.core.application import see_other
from penncloud.web.core.endpoints import Paging
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import FilePages, describe

_PAGE_ENTRIES: Final = 100
_LATEST_MS: Final = 10**15


class SharedByMe(FilePages):
    """Serves the "Shared by me" page at `/file/shared`."""

    async def show(self, request: WebRequest) -> bytes:
        sharing, after = self._cloud.sharing, request.query.text("from", "")
        origins = await sharing.origins(request.login.name)
        page = Paging(after, _PAGE_ENTRIES).cut(await sharing.given(origins), _newest_first)
        rows = [self._row(each) for each in await sharing.locate(page.items)]
        kept = await self._remaining_access(request)
        return self._context.page(
            request,
            "files/shared.html",
            path="/files",
            rows=rows,
            now=self._context.environment.now(),
            people=await self._cloud.people.get_many(x["user"] for x in rows if "user" in x),
            authors=await self._cloud.people.identify(x["creator"] for x in rows if "creator" in x),
            has_teams=len(origins) > 1,
            cursor=page.after,
            is_first_page=not after,
            kept=kept,
            done=tr("Access removed") if request.query.text("removed", "") and not kept else "",
        )

    async def _remaining_access(self, request: WebRequest) -> str:
        """Return how the recipient of the share that was just removed can still open its entry, or ""."""
        query, sharing = request.query, self._cloud.sharing
        if recipient := self._cloud.renamed.key(query.text("recipient", "")):
            with suppress(FilesError):
                entry = await self._home(request).lookup(names_in(query.text("path", "")))
                listed = await sharing.access_list(request.login.name, entry)
                return await sharing.remaining_access(listed, recipient)
        return ""

    async def remove(self, request: WebRequest) -> bytes:
        """Remove the share or link named in the form. Removing it twice is not an error."""
        form, sharing, user = request.form(), self._cloud.sharing, request.login.name
        query = {"removed": "1"}
        given: ManagedShare[Share | Link]
        with suppress(NoSuchLink, NoSuchShare):
            if token := form.text("link", ""):
                given, recipient = await sharing.find_link(user, token), VISITORS
                await given.origin.shares.delete_link(token, user)
            else:
                given = share = await sharing.find_share(user, form.text("share"))
                recipient = share.access.user
                await given.origin.shares.unshare(given.access.entry_id, recipient)
            [given] = await sharing.locate([given])
            if given.path:
                query |= {"path": path_text(given.path), "recipient": shown_name(recipient)}
        return see_other(request, f"/file/shared?{urlencode(query)}")

    def _row(self, given: ManagedShare[Share | Link]) -> dict[str, Any]:
        access = given.access
        row: dict[str, Any] = {"id": given.id, "access": access, "entry": None, "link": None}
        row["given_id"] = given_id(given.origin.owner, given.id)
        if given.found is not None:
            folder, entry = given.found
            row["entry"] = describe(entry, folder.names)
            row["folder"] = " / ".join(folder.names)
            row["settings"] = "/file/share?" + urlencode({"folder": folder.id, "name": entry.name})
        if isinstance(access, Share):
            return row | {"user": access.user}
        now, exists = self._context.environment.now(), given.found is not None
        return row | {
            "creator": access.creator,
            "link": f"{self._context.config.lb_url.rstrip('/')}/s/{access.token}",
            "state": access.state(now, exists=exists, is_suspended=given.is_orphaned),
        }


def _newest_first(given: ManagedShare[Share | Link]) -> str:
    return f"{_LATEST_MS - int(given.access.created * 1000):016}{given.id}"
