"""Finds the users or the room behind the address of an organizer or attendee."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import compress
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import Locale
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.records import Identity
from penncloud.services.calendars.ical.fields import MAX_ATTENDEES
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.scheduling.participants import attendees
from penncloud.services.calendars.scheduling.rooms import Room, Rooms, is_room_address
from penncloud.services.cooperation import CalendarMailer
from penncloud.services.formats.addresses import comparable
from penncloud.services.identity.people import Locales
from penncloud.services.identity.renamed_users import RenamedUsers

AT_ONCE: Final = 16
MAX_LISTED: Final = MAX_ATTENDEES + 1  # with the organizer
_MAX_SEPARATE_TAGS: Final = 4


@frozen
class Route:
    """The recipients of the messages for an address. A route is false if the address does not exist.

    is_hidden: its `users` must not be shown, because only the members of a group may know who is in it.
    """

    users: Sequence[str] = ()
    is_mailed: bool = False
    room: Room | None = None
    is_hidden: bool = False
    groups: Sequence[Identity] = ()

    def __bool__(self) -> bool:
        return bool(self.users or self.is_mailed or self.room)

    @property
    def user(self) -> str:
        """The user whose personal address it is, or ""."""
        is_personal = len(self.users) == 1 and not (self.is_mailed or self.is_hidden)
        return self.users[0] if is_personal else ""

    @property
    def members(self) -> Sequence[str]:
        """The users who replace this group address in a list of attendees."""
        return () if self.user or self.is_hidden else self.users


@frozen
class Addresses:
    post: CalendarMailer
    rooms: Rooms
    domain: str
    _locales: Locales
    _renamed: RenamedUsers

    def main(self, user: str) -> str:
        return comparable(self._renamed.address(user))

    def personal(self, user: str) -> list[str]:
        """Return the user's main address, and those from before a rename, which older events have."""
        return [comparable(f"{name}@{self.domain}") for name in self._renamed.all_names(user)]

    def key_of(self, address: str) -> str:
        """Return the key of the account that has or had the local part of an address as its name."""
        return self._renamed.key(address.rpartition("@")[0])

    async def belongs_to(self, user: str, address: str) -> bool:
        """Return whether an address reaches only this user, here or at another provider."""
        if address in map(comparable, await self.post.other_addresses(user)):
            return True
        route = await self.route(address, user, about=user)
        return route.user == user and not route.groups

    async def is_shared(self, address: str, route: Route, author: str) -> bool:
        """Return whether an address stands for people who need not know each other, as a list does."""
        if route.is_hidden or not route.is_mailed:
            return route.is_hidden
        return not await self.post.is_personal(address, author, if_unknown=False)

    async def route(self, address: str, author: str, host: str = "", *, about: str = "") -> Route:
        """Resolve an address to the room, users or external recipient that its messages go to.

        `host` is the user for whom the author writes, and who also sees the attendees.
        With `about`, groups lack most members other than that user, see `CalendarMailer.recipients`.
        """
        # The address of a deleted room must not lead to a user with the name `room`.
        if self.post.is_local(address) and is_room_address(address):
            return Route(room=await self.rooms.at(address))
        users, is_mailed, groups = await self.post.recipients(address, author, about=about)
        is_hidden = any(
            x not in group.members for group in groups for x in (author, host or author)
        )
        return Route(users, is_mailed, is_hidden=is_hidden, groups=[x.identity for x in groups])

    async def routes(
        self, addresses: Iterable[str], author: str, host: str = "", *, about: str = ""
    ) -> dict[str, Route]:
        same = {each: each for each in addresses}
        # Otherwise the members of a large group would be read again for each tag of its address.
        tagged = [each for each in same if "+" in each and self.post.is_local(each)]
        for each in tagged if len(tagged) > _MAX_SEPARATE_TAGS else ():
            if not is_room_address(each):
                same[each] = await self.post.without_tag(each)
        wanted = {key: address for address, key in same.items()}
        found = await gather_limited(
            AT_ONCE, (self.route(x, author, host, about=about) for x in wanted.values())
        )
        routes = dict(zip(wanted, found, strict=True))
        return {address: routes[key] for address, key in same.items()}

    async def own(self, user: str, *contents: CalendarObject | None, host: str = "") -> list[str]:
        """Return the user's main address, and after it the aliases under which the user is invited.

        A group of one counts as an alias, unless its member is hidden from the user `host`.
        """
        main = self.main(user)
        listed = {a for x in contents if x for event in x.components for a in attendees(event)}
        local = [] if main in listed else sorted(filter(self.post.is_local, listed))
        routes = await self.routes(local[:MAX_LISTED], user, host, about=user)
        return [main, *(address for address, route in routes.items() if route.user == user)]

    async def own_to_decline(self, user: str, content: CalendarObject) -> list[str]:
        """Like `own`, also for a user who is being deleted, and whom no address leads to any more."""
        own = await self.own(user, content)
        listed = {address for event in content.components for address in attendees(event)}
        if listed.intersection(own):
            return own
        local = sorted(x for x in listed if self.post.is_local(x) and not is_room_address(x))
        local = local[:MAX_LISTED]
        are_own = await gather_limited(AT_ONCE, (self.post.is_named_for(user, x) for x in local))
        return [*own, *compress(local, are_own)]

    async def is_invited_as_member(
        self, address: str, content: CalendarObject, organizer: str
    ) -> bool:
        """Return whether a group among the attendees has the user with this main address."""
        listed = {each for event in content.components for each in attendees(event)} - {address}
        local = sorted(filter(self.post.is_local, listed))[:MAX_LISTED]
        routes = await self.routes(local, organizer, about=self.key_of(address))
        return any(address in self.personal(x) for each in routes.values() for x in each.users)

    async def locale_of(self, address: str, author: str) -> Locale:
        """Return the recipient's locale if an address reaches exactly one user, or else the author's."""
        users, has_others, _ = await self.post.recipients(address, author, about=author)
        return await self._locales.of(users[0] if len(users) == 1 and not has_others else author)

    async def speaks_for(self, owner: str, address: str) -> bool:
        """Return whether a user or group may organize events under an address."""
        return address in self.personal(owner) or await self.post.can_send_from(owner, address)
