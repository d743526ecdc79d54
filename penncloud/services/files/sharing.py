"""Sharing for pages, apps and the API: adds notices and link passwords to `shares`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import date, timedelta
from typing import Final

import msgspec
from attrs import frozen
from msgspec import UNSET, UnsetType

from penncloud.services.base.throttle import Limit, TooManyAttempts
from penncloud.services.common import Common
from penncloud.services.files.entries import Entry
from penncloud.services.files.service import Files
from penncloud.services.files.shares import CannotShare, Link

MAX_USERS_AT_ONCE: Final = 100
# Mails that one user can cause by sharing files.
NOTICE_LIMIT: Final = Limit("share-notice", events=100, window_s=86_400)
_DAY_S: Final = 86_400
_FIRST_DAY: Final = date(1970, 1, 1)


@frozen
class Sharing:
    """`notify` sends a user a mail with a subject and a text. Methods raise the errors of `Shares`."""

    _common: Common
    _files: Files
    _notify: Callable[[str, str, str], None]

    async def share(
        self, owner: str, entry: Entry, users: Sequence[str], *, can_edit: bool
    ) -> None:
        """Share with all users, or with nobody if one of them does not exist. Notify new recipients."""
        if len(users) > MAX_USERS_AT_ONCE:
            raise CannotShare(f"enter at most {MAX_USERS_AT_ONCE} users at a time")
        shares = self._files.shares(owner)
        for user in users:
            await shares.check_recipient(user)
        for user in users:
            if await shares.share(entry, user, can_edit=can_edit):
                await self._send_notice(owner, user, entry)

    async def create_link(
        self, owner: str, entry: Entry, *, last_day: date | None, password: str, can_upload: bool
    ) -> Link:
        """Create a link that works until the end of `last_day` in UTC. An empty password sets none."""
        return await self._files.shares(owner).create_link(
            entry,
            expires=self._end_of(last_day),
            password_hash=await self._hash(owner, password),
            can_upload=can_upload,
        )

    async def change_link(
        self,
        owner: str,
        token: str,
        *,
        last_day: date | UnsetType | None = UNSET,
        password: str | UnsetType = UNSET,
        can_upload: bool | UnsetType = UNSET,
    ) -> Link:
        """Change the given settings of a link, see `create_link`."""
        shares = self._files.shares(owner)
        link = await shares.find_link(token)
        # Clients also send the unchanged day of an expired link.
        if last_day is not UNSET and last_day != last_day_of(link):
            link = msgspec.structs.replace(link, expires=self._end_of(last_day))
        if password is not UNSET:
            link = msgspec.structs.replace(link, password_hash=await self._hash(owner, password))
        if can_upload is not UNSET:
            link = msgspec.structs.replace(link, can_upload=can_upload)
        await shares.change_link(link)
        return link

    def _end_of(self, day: date | None) -> float | None:
        if day is None:
            return None
        end = ((day - _FIRST_DAY).days + 1.0) * _DAY_S
        if end <= self._common.environment.now():
            raise CannotShare(f"the last day {day} is in the past (in UTC)")
        return end

    async def _hash(self, owner: str, password: str) -> str:
        passwords = self._common.accounts.passwords
        return await passwords.hash(password, client=owner) if password else ""

    async def _send_notice(self, owner: str, user: str, entry: Entry) -> None:
        try:
            await self._common.throttle.check(NOTICE_LIMIT, owner)
        except TooManyAttempts:
            return
        await self._common.throttle.add(NOTICE_LIMIT, owner)
        kind = "folder" if entry.is_folder else "file"
        self._notify(
            user,
            f"{owner} shared “{entry.name}” with you",
            f"{owner} has shared the {kind} “{entry.name}” with you. You find it in your files:\n\n"
            f"{self._common.http.lb_url.rstrip('/')}/files/\n",
        )


def last_day_of(link: Link) -> date | None:
    """Return the last day on which a link works, in UTC."""
    if link.expires is None:
        return None
    return _FIRST_DAY + timedelta(days=(link.expires - 1) // _DAY_S)
