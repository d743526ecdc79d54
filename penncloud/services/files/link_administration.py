"""The public links of all owners, for administrators."""

from __future__ import annotations

import re
from datetime import date, datetime
from itertools import groupby
from typing import Final

import msgspec
from attrs import frozen

from penncloud.services.base.concurrency import gather
from penncloud.services.base.times import utc_time
from penncloud.services.common import Common
from penncloud.services.files.links import (
    INDEX_LINKS,
    LINK_INDEX,
    LINKS,
    Link,
    LinkState,
    decode_link,
    find_link_owner,
    index_column,
    is_suspended,
    link_column,
)
from penncloud.services.files.lookups import Locator
from penncloud.services.files.tree import files_row
from penncloud.services.files.trees import Trees
from penncloud.services.identity.accounts import NoSuchAccount, find_account
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.names import next_owners
from penncloud.store.table import prefix_stop, scan_after

_ADDRESS: Final = re.compile(r"/s/([\w-]{22})(?![\w-])")


class LinkInfo(msgspec.Struct, frozen=True):
    """A public link, whose address ends with `/s/ID`. `path` is among the files of `owner`.

    `creator` is the member who made it in a team folder. A link is suspended while its owner or creator is
    disabled, its team folder is switched off, or its creator cannot edit there.
    """

    id: str
    owner: str
    creator: str | None
    path: str | None
    state: LinkState
    has_password: bool
    last_day: date | None
    upload_only: bool
    created: datetime

    @property
    def position(self) -> str:
        return index_column(self.owner, self.id).decode()


@frozen
class LinkAdministration:
    """Every method raises Unavailable."""

    _common: Common
    _trees: Trees

    async def following(self, position: str, limit: int, owner: str = "") -> list[LinkInfo]:
        """Return the first links behind a `position`, of all owners or one. Raises NoSuchAccount."""
        last, _, token = position.partition(" ")
        table = self._common.table
        if owner and not (await find_account(table, owner) or await find_group(table, owner)):
            raise NoSuchAccount(f"There is no user or group {owner}.")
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

    async def find(self, text: str) -> LinkInfo:
        """Return the link with this id or address, which can lead below its folder. Raises NoSuchLink."""
        address = _ADDRESS.search(text)
        token = address[1] if address else text.strip()
        owner = await find_link_owner(self._common.table, token)
        link = await self._trees.shares(owner).find_link(token)
        return (await self._describe(owner, [link]))[0]

    async def revoke(self, actor: str, text: str) -> LinkInfo:
        """Delete a link, see `find`, and return it."""
        link = await self.find(text)
        await self._trees.shares(link.owner).delete_link(link.id)
        target = f"{link.owner}: {link.path or 'a deleted file or folder'}"
        await self._common.audit.record(actor, "revoke link", target)
        return link

    async def _next_owners(self, last: str, limit: int) -> list[str]:
        """Return the next owners who may have links."""
        table = self._common.table
        if not await self._common.migrations.is_done(INDEX_LINKS):
            return await next_owners(table, last, limit)
        page = await table.scan(LINK_INDEX, prefix_stop(index_column(last)), limit=limit)
        return list(dict.fromkeys(cell.col.decode().partition(" ")[0] for cell in page.cells))

    async def _links(self, owner: str, token: str, limit: int) -> list[tuple[str, Link]]:
        table, row = self._common.table, files_row(owner)
        cells = await scan_after(table, row, link_column(token), limit, LINKS)
        return [(owner, decode_link(cell)) for cell in cells]

    async def _describe(self, owner: str, links: list[Link]) -> list[LinkInfo]:
        table, now = self._common.table, self._common.environment.now()
        entries = await Locator(self._trees.tree(owner)).entries({each.entry_id for each in links})
        paths = {entry.id: "/" + "/".join((*folder.names, entry.name)) for folder, entry in entries}
        account = await find_account(table, owner)
        suspended = await gather(is_suspended(table, owner, account, each) for each in links)
        return [
            LinkInfo(
                id=link.token,
                owner=owner,
                creator=link.creator or None,
                path=paths.get(link.entry_id),
                state=link.state(now, exists=link.entry_id in paths, is_suspended=is_off),
                has_password=bool(link.password_hash),
                last_day=link.last_day,
                upload_only=link.can_upload,
                created=utc_time(link.created),
            )
            for link, is_off in zip(links, suspended, strict=True)
        ]
