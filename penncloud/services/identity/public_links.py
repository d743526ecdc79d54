"""The public links of all owners and features, for administrators."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Sequence
from datetime import date, datetime
from typing import Final, Literal, Protocol

import msgspec
from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import gather
from penncloud.services.base.secrets import StoredSecret
from penncloud.services.identity.accounts import NoSuchAccount, find_account
from penncloud.services.identity.groups import find_owner
from penncloud.services.identity.logins.credential_issuer import CredentialIssuer
from penncloud.services.identity.logins.secrets import tell_of_theft
from penncloud.store.table import Table

_PAGE: Final = 200

LinkState = Literal["active", "expired", "paused", "suspended", "deleted"]
KindName = Literal["file", "calendar", "form", "booking"]


class UnknownLink(PennCloudError):
    """No public link has this id or address."""


class LinkInfo(msgspec.Struct, frozen=True):
    """A public link to a file, calendar or form, as administrators see it.

    Its URL ends with `address`. `path` is that of a file, or else a name.
    `creator` is the member who made it for a group. A link is suspended while its owner or creator is
    disabled, its team folder or calendar is switched off, or its creator can no longer share there.
    It is paused after a new password, a revocation or a transfer, until a user resumes it.
    """

    id: str
    kind: KindName
    address: str
    owner: str
    path: str | None
    state: LinkState
    created: datetime
    creator: str | None = None
    has_password: bool = False
    last_day: date | None = None
    upload_only: bool = False
    can_add: bool = False
    can_edit: bool = False
    can_edit_xlsx: bool = False
    can_edit_docx: bool = False

    @property
    def position(self) -> str:
        return f"{self.owner} {self.id}"

    @property
    def target(self) -> str:
        """The name of its file, calendar or form, for use within a sentence."""
        if self.kind != "file":
            return f"the {self.kind} “{self.path}”"
        return self.path or "a deleted file or folder"


class LinkSource(Protocol):
    """The interface by which a feature lets administrators list, find and delete its public links."""

    async def following(self, position: str, limit: int, owner: str) -> list[LinkInfo]:
        """Return a page of links after the cursor `position`, of one owner or, for "", of all."""

    async def find(self, text: str) -> LinkInfo | None:
        """Return the link with this id or address."""

    async def delete(self, link: LinkInfo) -> None: ...

    async def makers(self, link: LinkInfo) -> Collection[str]:
        """Return the members on whose rights a group's active link depends."""
        return [link.creator] if link.creator else []


@frozen
class StolenLinks:
    """Finds and deletes a feature's public links after a disk with their secrets was stolen.

    It provides the callbacks of a `Secret`.
    Users make new ones on `_page`.
    """

    _table: Table
    _credential_issuer: CredentialIssuer
    _source: LinkSource
    _page: str

    async def find(self) -> AsyncIterator[StoredSecret]:
        position = ""
        while links := await self._source.following(position, _PAGE, ""):
            for link in links:
                yield StoredSecret(link.id, link.owner)
            position = links[-1].position

    async def delete(self, held: StoredSecret) -> None:
        if (link := await self._source.find(held.value)) is None:
            return
        user = link.creator or link.owner
        # The creator of a suspended link may have lost the right to see its name.
        if link.state == "active" and await find_account(self._table, user):
            title = tr("Public link deleted: {name}", name=link.path)
            await tell_of_theft(self._credential_issuer, user, title, self._page)
        await self._source.delete(link)


@frozen
class LinkAdministration:
    """Lets administrators list, find and revoke all public links. Every method raises Unavailable."""

    _table: Table
    _audit: AuditLog
    _sources: Sequence[LinkSource]

    async def following(self, position: str, limit: int, owner: str = "") -> list[LinkInfo]:
        """Return a page of public links after the cursor `position`, of all owners or of one.

        Raises NoSuchAccount.
        """
        if owner and not await find_owner(self._table, owner):
            raise NoSuchAccount(tr("There is no user or group {owner}.", owner=owner))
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

    async def _find(self, text: str) -> tuple[LinkSource, LinkInfo]:
        for source in self._sources:
            if link := await source.find(text.strip()):
                return source, link
        raise UnknownLink(tr("this link does not exist"))
