"""The page "Shared with me": the files and folders of others that a user can open now."""

from __future__ import annotations

from typing import Any, Final

from penncloud.services.base.rights import Read
from penncloud.services.files.home.places import Place
from penncloud.services.files.tree.entries import Entry
from penncloud.services.identity.links.link import last_day_of
from penncloud.web.core.endpoints import Paging
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import FilePages, describe

_PAGE_ENTRIES: Final = 500


class SharedWithMe(FilePages):
    """Serves the "Shared with me" page at `/file/shared-with-me`."""

    async def show(self, request: WebRequest) -> bytes:
        """Show one page of the files and folders that are shared with the user.

        The times of shares are stored with their owners. So pagination is by id, and each page is sorted by
        time.
        """
        home, people = self._home(request), self._cloud.people
        paging = Paging(request.query.text("from", ""), _PAGE_ENTRIES)
        page = paging.cut((await home.own.mounts()).items(), lambda mount: mount[0])
        rows = [_row(place, entry) for place, entry in await home.places.mounted(dict(page.items))]
        rows.sort(key=lambda row: (-row["grant"].created if row["grant"] else 0, row["name"]))
        grants = [row["grant"] for row in rows if row["grant"]]
        groups = [each.grantee for each in grants if each.is_group]
        return await self._context.long_page(
            request,
            "files/shared-with-me.html",
            path="/files",
            rows=rows,
            now=self._context.environment.now(),
            people=await people.get_many([*groups, *(row["owner"] for row in rows)]),
            authors=await people.identify(each.maker for each in grants if each.maker),
            cursor=page.after,
        )


def _row(place: Place[Read], entry: Entry) -> dict[str, Any]:
    """Return the template values of a shared entry, with its most permissive grant.

    Members need no grant for their team folder.
    """
    grants = () if entry.is_own_team else place.access.grants
    return describe(entry, (), stored_by=entry.owner) | {
        "grant": max(grants, key=lambda each: (each.right, each.created), default=None),
        "can_edit": place.can_edit,
        "terms": place.terms,
        "last_day": last_day_of(place.terms.expires),
    }
