"""The public links to the files of all owners, for administrators."""

from __future__ import annotations

import re
from itertools import groupby
from typing import Final

from attrs import frozen

from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import name_of
from penncloud.services.common import Common
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.shares.links import (
    INDEXED_LINKS,
    LINK_INDEX,
    LINKS,
    Link,
    NoSuchLink,
    find_link_owner,
    is_suspended,
)
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.public_links import LinkInfo, LinkSource

_ADDRESS: Final = re.compile(r"/s/([\w-]{22})(?![\w-])")


@frozen
class FileLinks(LinkSource):
    """The `LinkSource` for public links to files and folders. Every method raises Unavailable."""

    _common: Common
    _trees: Trees

    async def following(self, position: str, limit: int, owner: str) -> list[LinkInfo]:
        last, _, token = position.partition(" ")
        found = await self._links(owner or last, token, limit) if owner or last else []
        while not owner and len(found) < limit:
            missing = limit - len(found)
            owners = await self._next_owners(last, missing)
            if not owners:
                break
            for links in await gather(self._links(each, "", missing) for each in owners):
                found += links
            last = owners[-1]
        by_owner = groupby(found[:limit], key=lambda each: each[0])
        described = await gather(
            [self._describe(name, [link for _, link in links]) for name, links in by_owner]
        )
        return [each for links in described for each in links]

    async def find(self, text: str) -> LinkInfo | None:
        """Return the link with this token or URL, or None. The URL may point below the link's folder."""
        token = address[1] if (address := _ADDRESS.search(text)) else text
        try:
            owner = await find_link_owner(self._common.table, token)
            link = await self._trees.shares(owner).find_link(token)
        except NoSuchLink:
            return None
        return (await self._describe(owner, [link]))[0]

    async def delete(self, link: LinkInfo) -> None:
        await self._trees.shares(link.owner).delete_link(link.id)

    async def makers(self, link: LinkInfo) -> list[str]:
        try:
            stored = await self._trees.shares(link.owner).find_link(link.id)
        except NoSuchLink:
            return []
        return [name_of(each) for each in (stored.creator, *dict(stored.opened_by))]

    async def _next_owners(self, last: str, limit: int) -> list[str]:
        """Return the next owners who may have links."""
        page = await LINK_INDEX.open(self._common.table).page(
            INDEXED_LINKS.from_end_of(INDEXED_LINKS.under(last)), limit
        )
        return list(dict.fromkeys(each.key[0] for each in page))

    async def _links(self, owner: str, token: str, limit: int) -> list[tuple[str, Link]]:
        links = await self._trees.tree(owner).row.take(LINKS.after(token), limit)
        return [(owner, link) for link in links.values()]

    async def _describe(self, owner: str, links: list[Link]) -> list[LinkInfo]:
        table, now = self._common.table, self._common.environment.now()
        entries = await Locator(self._trees.tree(owner)).entries({each.entry_id for each in links})
        paths = {entry.id: "/" + "/".join((*folder.names, entry.name)) for folder, entry in entries}
        account = await find_account(table, owner)
        suspended = await gather(is_suspended(table, owner, account, each, now) for each in links)
        creators = await self._common.people.identify(each.creator for each in links)
        return [
            LinkInfo(
                id=link.token,
                kind="file",
                address=f"/s/{link.token}",
                owner=owner,
                creator=creators[link.creator].name or None,
                path=paths.get(link.entry_id),
                state=link.state(now, exists=link.entry_id in paths, is_suspended=is_off),
                has_password=bool(link.password_hash),
                last_day=link.last_day,
                upload_only=link.can_upload,
                can_add=link.can_add,
                can_edit=link.can_edit,
                can_edit_xlsx=link.can_edit_xlsx,
                can_edit_docx=link.can_edit_docx,
                created=utc_time(link.created),
            )
            for link, is_off in zip(links, suspended, strict=True)
        ]
