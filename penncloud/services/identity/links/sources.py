"""Lists, finds, revokes and pauses the public links of a feature."""

from __future__ import annotations

import re
from abc import abstractmethod
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from datetime import date, datetime
from functools import partial
from itertools import groupby
from typing import Any, ClassVar, Final, Generic

import msgspec
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.records import AccountKey, name_of
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.accounts import Account, find_account
from penncloud.services.identity.given_access import Given, GivenSource, given_id
from penncloud.services.identity.groups import find_group, find_owner
from penncloud.services.identity.links.kinds import KindName, LinkKind
from penncloud.services.identity.links.link import AnyLink, Linked, LinkState
from penncloud.services.identity.logins.secrets import tell_of_theft
from penncloud.services.identity.rows import Group
from penncloud.services.identity.services import IdentityServices

_PAGE: Final = 200
_OWNER_AND_TOKEN: Final = r"([a-z0-9._-]{1,64})[/~]([0-9a-f]{32})\b"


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
    owner: AccountKey
    path: str | None
    state: LinkState
    created: datetime
    creator: AccountKey | None = None
    has_password: bool = False
    last_day: date | None = None
    upload_only: bool = False
    can_add: bool = False
    can_edit: bool = False
    can_edit_xlsx: bool = False
    can_edit_docx: bool = False
    can_edit_pdf: bool = False

    @property
    def position(self) -> str:
        return f"{self.owner} {self.id}"

    @property
    def target(self) -> str:
        """The name of its file, calendar or form, for use within a sentence."""
        if self.kind != "file":
            return f"the {self.kind} “{self.path}”"
        return self.path or "a deleted file or folder"


class PublicLinks(GivenSource, Generic[AnyLink]):
    """The base class for the links of a feature, which `offers` an instance. Methods raise Unavailable.

    page: where users make new links.
    """

    kind: ClassVar[LinkKind]
    page: ClassVar[str]

    def __init__(self, services: IdentityServices) -> None:
        self._services = services
        self._table = services.table
        self._index = self.kind.index.open(services.table)

    # -- what a feature provides -----------------------------------------------------------------------

    @abstractmethod
    async def owned_by(self, owner: str) -> list[Linked[AnyLink]]:
        """Return the links of a user or group, except those in a trash."""

    @abstractmethod
    async def store(self, item: Linked[AnyLink], link: AnyLink | None) -> None:
        """Replace the link in the item's record, or remove it. Raises Conflict unless it is `item.link`."""

    @abstractmethod
    def label(self, item: Linked[AnyLink]) -> str:
        """Return the text for a link in the list of paused shares."""

    async def trashed(self, owner: str) -> list[Linked[AnyLink]]:
        """Return the links of the items in an owner's trash, for `load`."""
        return []

    async def load(self, owner: str, keys: Collection[str]) -> list[Linked[AnyLink]]:
        """Return the owner's links with these keys, also those in a trash."""
        items = await self.owned_by(owner) + await self.trashed(owner)
        return [each for each in items if self.kind.key_of(each) in keys]

    async def locate(self, text: str) -> Linked[AnyLink] | None:
        """Return the link with an id or URL. By default, these end with the owner and the token."""
        prefix = self.kind.url.partition("{")[0]
        if named := re.search(rf"(?:\A|{prefix}){_OWNER_AND_TOKEN}", text):
            owner = self._services.renamed.key(named[1])
            key = self.kind.key.format(owner=owner, token=named[2])
            return next(iter(await self.load(owner, [key])), None)
        return None

    async def state(self, owner: Account | Group | None, item: Linked[AnyLink]) -> LinkState:
        if item.is_trashed or item.title is None:
            return "deleted"
        now = self._services.environment.now()
        return await self.kind.state(self._table, owner, item.link, now)

    def details(self, link: AnyLink) -> Mapping[str, Any]:
        """Return the further fields of a link's `LinkInfo`."""
        return {}

    # -- for administrators ----------------------------------------------------------------------------

    async def following(self, position: str, limit: int, owner: str) -> list[LinkInfo]:
        """Return a page of links after the cursor `position`, of one owner or, for "", of all."""

        async def listed(name: str, keys: Collection[str]) -> list[LinkInfo]:
            return await self._describe(name, await self.load(name, keys))

        entries = self.kind.entries
        span = entries.starting_with(f"{owner} ") if owner else entries
        found: list[LinkInfo] = []
        while missing := limit - len(found):
            page = await self._index.take(span.after(position), missing)
            owners = groupby((x.key.split(" ", 1) for x in page), key=lambda each: each[0])
            lists = await gather([listed(name, {x[1] for x in keys}) for name, keys in owners])
            # An interrupted change can leave an entry without a link.
            found += [link for links in lists for link in links]
            if len(page) < missing:
                break
            position = page[-1].key
        return sorted(found, key=lambda each: each.position)

    async def every(self, owner: str = "") -> AsyncIterator[LinkInfo]:
        """Yield the links of one owner, or of all."""
        position = ""
        while links := await self.following(position, _PAGE, owner):
            for link in links:
                yield link
            position = links[-1].position

    async def find(self, text: str) -> LinkInfo | None:
        """Return the link with this id or URL."""
        item = await self.locate(text)
        if item is None or (item.is_trashed and not await self.kind.is_listed(self._table, item)):
            return None
        return (await self._describe(item.owner, [item]))[0]

    @retry_on_conflict
    async def delete(self, link: LinkInfo) -> None:
        """Revoke a link, without an audit entry."""
        if item := await self.locate(link.id):
            if not item.is_trashed:
                await self.store(item, None)
            await self.kind.revoked(self._services, "", item)

    async def made_by(self, group: Group, users: Collection[str]) -> list[LinkInfo]:
        """Return the links of a group that depend on the rights of any of some members."""
        prefix = f"{group.name} "
        positions = await self._index.keys(self.kind.entries.starting_with(prefix))
        if not positions:
            return []
        items = await self.load(group.name, {each.removeprefix(prefix) for each in positions})
        names = set(users)
        made = [each for each in items if names.intersection(self.kind.makers(group, each.link))]
        return sorted(await self._describe(group.name, made), key=lambda each: each.position)

    async def _describe(self, owner: str, items: Sequence[Linked[AnyLink]]) -> list[LinkInfo]:
        holder = await find_owner(self._table, owner)
        states = await gather(self.state(holder, each) for each in items)
        times = await gather(map(self._created, items))
        creators = await self._services.people.identify(each.link.creator for each in items)

        def describe(item: Linked[AnyLink], state: LinkState, created: float) -> LinkInfo:
            link = item.link
            is_by_member = name_of(link.creator) not in ("", owner)
            return LinkInfo(
                id=self.kind.id_of(item),
                kind=self.kind.name,
                address=self.kind.url_of(item),
                owner=owner,
                path=item.title,
                state=state,
                created=utc_time(created),
                creator=creators[link.creator].name if is_by_member else None,
                has_password=bool(link.password_hash),
                last_day=link.last_day or item.last_day,
                **self.details(link),
            )

        return list(map(describe, items, states, times, strict=False))

    async def _created(self, item: Linked[AnyLink]) -> float:
        return item.link.created or float(await self._index.get(self.kind.entry_of(item), 0))

    # -- after a stolen disk ---------------------------------------------------------------------------

    def secret(self, label: str, effect: str) -> Secret:
        """Return the declaration of the links for `Feature.secrets`."""
        return Secret(f"{self.kind.name}-links", label, self.stolen, self.end_stolen, effect)

    async def stolen(self) -> AsyncIterator[StoredSecret]:
        async for link in self.every():
            yield StoredSecret(link.id, link.owner)

    async def end_stolen(self, held: StoredSecret) -> None:
        if (link := await self.find(held.value)) is None:
            return
        user = link.creator or link.owner
        # The creator of a suspended link may have lost the right to see its name.
        if link.state == "active" and await find_account(self._table, user):
            title = tr("Public link deleted: {name}", name=link.path)
            await tell_of_theft(self._services.credential_issuer, user, title, self.page)
        await self.delete(link)

    # -- pausing and resuming --------------------------------------------------------------------------

    def may_share(self, group: Group, user: str) -> bool:
        return self.kind.may_share(group, user)

    async def given(self, owner: str) -> list[Given]:
        now = self._services.environment.now()
        items = [each for each in await self.owned_by(owner) if not each.link.has_expired(now)]
        group = await find_group(self._table, owner) if items else None
        return [
            Given(
                id=given_id(owner, each.link.token),
                label=self.label(each),
                makers=self.kind.makers(group, each.link),
                opened_s=max(
                    await self._created(each),
                    each.link.widened,
                    *dict(each.link.opened_by).values(),
                ),
                is_paused=each.link.is_paused,
                pause=partial(self._pause, self.kind.id_of(each)),
                resume=partial(self._resume, self.kind.id_of(each)),
            )
            for each in items
        ]

    @retry_on_conflict
    async def _pause(self, link_id: str) -> None:
        if (item := await self.locate(link_id)) and not item.is_trashed:
            await self.store(item, replace(item.link, is_paused=True))

    @retry_on_conflict
    async def _resume(self, link_id: str, user: str) -> None:
        if (item := await self.locate(link_id)) and not item.is_trashed:
            resumed = replace(item.link, is_paused=False)
            change = await self.kind.change(self._services, user, item, resumed)
            await self.store(item, change.link)
            await change.record(user)
