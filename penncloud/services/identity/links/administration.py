"""The public links of all owners and features, for administrators."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import gather
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.services.identity.groups import find_owner
from penncloud.services.identity.links.sources import LinkInfo, PublicLinks
from penncloud.store.table import Table


class UnknownLink(PennCloudError):
    """No public link has this id or address."""


@frozen
class LinkAdministration:
    """Lets administrators list, find and revoke all public links. Every method raises Unavailable."""

    _table: Table
    _audit: AuditLog
    _sources: Sequence[PublicLinks[Any]]

    async def following(self, position: str, limit: int, owner: str = "") -> list[LinkInfo]:
        """Return a page of public links after the cursor `position`, of all owners or of one.

        Raises NoSuchAccount.
        """
        if owner and not await find_owner(self._table, owner):
            raise NoSuchAccount(tr("There is no user or group {owner}.", owner=account_name(owner)))
        pages = await gather(each.following(position, limit, owner) for each in self._sources)
        return sorted((x for page in pages for x in page), key=lambda x: x.position)[:limit]

    async def find(self, text: str) -> LinkInfo:
        """Return the link with this id or address. Raises UnknownLink."""
        return (await self._find(text))[1]

    async def revoke(self, actor: str, text: str) -> LinkInfo:
        """Delete the public link with this id or address, record that in the audit log, and return it."""
        source, link = await self._find(text)
        await source.delete(link)
        await self._audit.record(actor, "revoke link", f"{link.owner}: {link.target}")
        return link

    async def _find(self, text: str) -> tuple[PublicLinks[Any], LinkInfo]:
        for source in self._sources:
            if link := await source.find(text.strip()):
                return source, link
        raise UnknownLink(tr("this link does not exist"))
