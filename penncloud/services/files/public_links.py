"""The public links to files, for listing, revoking and pausing them."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Final

from penncloud.platform.i18n import Listed, tr
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.shares.links import (
    FILE_LINK,
    LINKS,
    Link,
    NoSuchLink,
    find_link_owner,
)
from penncloud.services.files.tree.entries import NoSuchEntry
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.waiting_edits import WaitingEdits
from penncloud.services.identity.links.link import Linked
from penncloud.services.identity.links.sources import PublicLinks

_ADDRESS: Final = re.compile(r"/s/([\w-]{22})(?![\w-])")


class FileLinks(PublicLinks[Link]):
    """The public links to files and folders. Resuming raises CannotShare while edits have to wait."""

    kind = FILE_LINK
    page = "/files"

    def __init__(self, trees: Trees) -> None:
        super().__init__(trees.storage.common)
        self._trees = trees

    async def owned_by(self, owner: str) -> list[Linked[Link]]:
        return await self._with_paths(owner, await self._trees.shares(owner).links())

    async def load(self, owner: str, keys: Collection[str]) -> list[Linked[Link]]:
        links = await self._trees.tree(owner).row.get_many([LINKS[each] for each in keys])
        return await self._with_paths(owner, filter(None, links))

    async def locate(self, text: str) -> Linked[Link] | None:
        """Return the link with this token or URL. The URL may point below the link's folder."""
        token = address[1] if (address := _ADDRESS.search(text)) else text
        try:
            owner = await find_link_owner(self._table, token)
        except NoSuchLink:
            return None
        return next(iter(await self.load(owner, [token])), None)

    async def store(self, item: Linked[Link], link: Link | None) -> None:
        shares, now = self._trees.shares(item.owner), self._services.environment.now()
        if link is None:
            await shares.delete_link(item.link.token)
            return
        if link.shows_files(now) and not item.link.shows_files(now):
            tree = self._trees.direct.tree(item.owner)
            with suppress(NoSuchEntry):
                _, entry = await tree.find_id(link.entry_id)
                await self._services.offered(WaitingEdits).save(tree, entry)
        await shares.change_link(link, expected=item.link)

    def label(self, item: Linked[Link]) -> str:
        path = item.title.removeprefix("/") if item.title else tr("A deleted item")
        name = item.link.label or f"/s/{item.link.token[:6]}…"
        return Listed.of([tr("Public link to “{title}”", title=path), f"({name})"], " ")

    def details(self, link: Link) -> dict[str, bool]:
        return {
            "upload_only": link.can_upload,
            "can_add": link.can_add,
            "can_edit": link.can_edit,
            "can_edit_xlsx": link.can_edit_xlsx,
            "can_edit_docx": link.can_edit_docx,
            "can_edit_pdf": link.can_edit_pdf,
        }

    async def _with_paths(self, owner: str, links: Iterable[Link]) -> list[Linked[Link]]:
        links = list(links)
        entries = await Locator(self._trees.tree(owner)).entries({each.entry_id for each in links})
        paths = {entry.id: "/" + "/".join((*folder.names, entry.name)) for folder, entry in entries}
        return [each.linked(owner, paths.get(each.entry_id)) for each in links]
