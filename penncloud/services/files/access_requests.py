"""Lets a user who has the URL of a file or folder request access to it.

A request is only a notification for those who may share the entry. It gives nothing: they answer it with an
ordinary share, which tells the asker. The asker never learns whether the entry exists.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import TaskPool, gather
from penncloud.services.base.notifications import Kind, Notification
from penncloud.services.base.rights import Right
from penncloud.services.base.throttle import Limit
from penncloud.services.common import Common
from penncloud.services.files.home.addresses import Address, new_owners_of
from penncloud.services.files.service import Files
from penncloud.services.files.shares.access_list import access_along
from penncloud.services.files.tree.audience_index import find_moved
from penncloud.services.files.tree.entries import if_exists
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.grants import member_right
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.renamed_users import shown_name

REQUESTS: Final = Kind("access_request", tr("Requests for access to your files"))
REQUEST_LIMIT: Final = Limit("access-request", events=20, window_s=86_400)
# Members of a team who are told of a request. Managers come first.
MAX_TOLD: Final = 50
_USERS_AT_ONCE: Final = 8


def _prefix(address: Address, asker: str) -> str:
    return f"files/request/{address.key}/{asker}/"


@frozen
class AccessRequests:
    _common: Common
    _files: Files

    async def ask(self, user: str, address: Address) -> None:
        """Notify the users who may share an entry of a request, at most daily. Raises TooManyAttempts.

        A user who has only removed a share from the own files gets it back instead.
        """
        await self._common.throttle.take(REQUEST_LIMIT, user)
        if await if_exists(self._files.home(user).find_address(address)):
            return
        if moved := await find_moved(self._common.table, address.entry_id):
            address = Address(*moved)
        for owner in (address.owner, *await new_owners_of(self._common.table, address.owner)):
            await self._ask_owner(user, Address(owner, address.entry_id))

    async def _ask_owner(self, user: str, address: Address) -> None:
        found = await if_exists(self._files.tree(address.owner).find_id(address.entry_id))
        if found is None or found[1].owner:
            return
        folder, entry = found
        path = [*folder.ids, entry.id]
        access = await access_along(self._common.grants, address.owner, path, user)
        if access.right:
            shared = path[0] if access.inherent else access.grants[0].item
            await self._files.shares(address.owner).mount_for_member(shared, user, restores=True)
            return
        day = int(self._common.environment.now() // REQUEST_LIMIT.window_s)
        person = (await self._common.people.get(user)).label
        notification = Notification(
            key=f"{_prefix(address, user)}{day}",
            kind=REQUESTS.name,
            title=tr("{person} requested access to a folder", person=person)
            if entry.is_folder
            else tr("{person} requested access to a file", person=person),
            text=entry.name,
            url=f"/file/request?id={address.id}&user={shown_name(user)}",
            actor=user,
        )
        pool = TaskPool(_USERS_AT_ONCE)
        for each in (await self._sharers(address.owner))[:MAX_TOLD]:
            await pool.start(self._common.notifications.add, each, notification)
        await pool.finish()

    async def grant(
        self, user: str, address: Address, asker: str, share: Callable[[], Awaitable[object]]
    ) -> None:
        """Answer a request by calling `share`. A granted request stops counting against its asker's limit."""
        notifications, prefix = self._common.notifications, _prefix(address, asker)
        news = await notifications.news(user)
        await share()
        if any(each.key.startswith(prefix) for each in news.notifications):
            await notifications.clear(user, prefix)
            await self._common.throttle.refund(REQUEST_LIMIT, asker)

    async def decline(self, user: str, address: Address, asker: str) -> None:
        """Remove a request from the notifications of a user. The asker is not told."""
        await self._common.notifications.clear(user, _prefix(address, asker))

    async def unanswered(self, user: str, stored: Sequence[Notification]) -> list[Notification]:
        """Return the requests that a user can still answer, the latest for each asker and entry."""
        latest = {each.url: each for each in stored}.values()
        return list(filter(None, await gather(self._if_open(user, each) for each in latest)))

    async def _if_open(self, user: str, request: Notification) -> Notification | None:
        _, _, owner, entry_id, asker, _ = request.key.split("/")
        if request.actor != asker:  # The asker was deleted, and somebody else can have the name.
            return None
        account = await find_account(self._common.table, asker)
        if account is None or account.disabled or not await self._may_share(user, owner):
            return None
        found = await if_exists(self._files.tree(owner).find_id(entry_id))
        if found is None:
            return None
        access = await access_along(self._common.grants, owner, [*found[0].ids, entry_id], asker)
        return None if access.right else replace(request, text=found[1].name)

    async def _may_share(self, user: str, owner: str) -> bool:
        group = await find_group(self._common.table, owner)
        if group is None:
            return user == owner
        return group.has_folder and member_right(group, user) >= Right.EDIT

    async def _sharers(self, owner: str) -> list[str]:
        group = await find_group(self._common.table, owner)
        if group is None:
            return [owner]
        editors = [each for each in group.members if member_right(group, each) >= Right.EDIT]
        return sorted(editors, key=lambda x: x not in group.managers) if group.has_folder else []
