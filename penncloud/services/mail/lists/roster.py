"""A mailing list's subscribers, and the signed codes that identify them in links and addresses.

Invariants:

- A subscriber, its entry in `ADDRESSES`, and the counters change in one mutation, see `_change`.
- An address that has left stays stored, so that no import subscribes it again.
- A code is the id of an address and a signature for one purpose. It does not contain the address.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.idempotency import day_of
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.formats.addresses import comparable, without_tag
from penncloud.services.identity.bindings import name_in, reused_names
from penncloud.services.mail.lists.rows import (
    ACTIVE,
    ADDRESSES,
    COUNT,
    SUBSCRIBERS,
    MailingList,
    State,
    Subscriber,
)
from penncloud.store.table import SubOperation

MAX_SUBSCRIBERS: Final = 20_000
MAX_ADDRESS_BYTES: Final = 200
BOUNCE_DAYS: Final = 3
# Long enough for three issues of a monthly newsletter.
_BOUNCES_KEPT_DAYS: Final = 100
_BOUNCE_ADDRESS_DAYS: Final = 14
# Failures that are due to the message or to us: policy, size, content and sender (RFC 3463).
_NOT_THE_ADDRESS: Final = re.compile(r"5\.(?:[367]\.\d+|2\.3|1\.[78])")
_ID_CHARS: Final = 14
_SIGNATURE_CHARS: Final = 16
_AT_ONCE: Final = 50


class TooManySubscribers(PennCloudError):
    def __init__(self) -> None:
        super().__init__(
            tr("a mailing list can have up to {limit} addresses", limit=Number(MAX_SUBSCRIBERS))
        )


class Roster:
    """The subscribers of one list. The members of the group are among them, so that they can leave too."""

    def __init__(self, mailing_list: MailingList, tokens: SignedTokens) -> None:
        self._list = mailing_list
        self._row = mailing_list.row
        self._tokens = tokens
        self._references = mailing_list.common.references
        self._now = mailing_list.common.environment.now
        self._domains = [comparable(f"@{x}")[1:] for x in mailing_list.common.cluster.domains]

    def user_of(self, address: str) -> str:
        """Return the user name in a local address, without its tag, or "" for an external address."""
        local, _, domain = comparable(address).rpartition("@")
        return self._list.common.renamed.key(without_tag(local)) if domain in self._domains else ""

    def key(self, address: str) -> str:
        """Return an address's storage key, equal for all its spellings and for a user in all our domains."""
        user = self.user_of(address)
        key = f"{user}@{self._domains[0]}" if user else comparable(address)
        return key if len(key.encode()) <= MAX_ADDRESS_BYTES else _digest(key)

    def _address_of(self, user: str) -> str:
        return f"{user}@{self._list.common.cluster.domain}"

    @cached_property
    def _outside_members(self) -> frozenset[str]:
        return frozenset(map(self.key, self._list.group.outside))

    def is_member(self, address: str) -> bool:
        is_user = self.user_of(address) in self._list.group.members
        return is_user or self.key(address) in self._outside_members

    def is_current(self, subscriber: Subscriber) -> bool:
        """Return whether a subscriber is valid: False for an ex-member not yet removed by `follow_group`."""
        return subscriber.source != "group" or self.is_member(subscriber.address)

    async def find(self, address: str) -> Subscriber | None:
        found = await self._row.get(SUBSCRIBERS[self.key(address)])
        return found if found and await self.is_valid(found) else None

    async def is_valid(self, subscriber: Subscriber) -> bool:
        """Return whether a subscriber `is_current`, and the address has not changed hands."""
        return self.is_current(subscriber) and not await self._has_ended(subscriber)

    async def _has_ended(self, subscriber: Subscriber) -> bool:
        address = subscriber.address
        if self.user_of(address) in self._list.group.members:
            return False
        # An outside member can be subscribed long after it was added to the group.
        made_s = 0 if subscriber.source == "group" else subscriber.since
        return bool(await self._references.ended([address], subscriber.bindings, made_s))

    async def _bound(self, subscribers: Mapping[str, Subscriber]) -> dict[str, Subscriber]:
        """Bind those of some new subscribers that are no members to the present owners of their names."""
        others = (each.address for each in subscribers.values() if each.source != "group")
        local = set(self._references.local(others))
        identities = await reused_names(self._row.table, local)
        return {
            key: replace(each, bindings=(identities[name_in(each.address)],))
            if each.address in local and name_in(each.address) in identities
            else each
            for key, each in subscribers.items()
        }

    async def add(self, subscribers: Iterable[Subscriber]) -> int:
        """Add the subscribers that are not stored yet. Return their number. Raises TooManySubscribers."""
        now = int(self._now())
        new = {self.key(x.address): replace(x, since=x.since or now) for x in subscribers}
        new = await self._bound(new)

        def change(key: str, old: Subscriber | None) -> Subscriber:
            return new[key] if old is None or key in ended else old

        ended = {key for key, x in new.items() if x.bindings and not await self.find(x.address)}
        return await self._change_all(list(new), change)

    async def take_opt_outs(self, subscribers: Iterable[Subscriber]) -> None:
        """Unsubscribe the known addresses that have left according to an import.

        Those that their owners have confirmed here stay, and so do the members of the group.
        """
        now = int(self._now())

        def change(_: str, old: Subscriber | None) -> Subscriber | None:
            if old is None or old.state == "left" or old.source != "added" or old.confirmed:
                return old
            return replace(old, state="left", since=now, bounces=())

        left = (
            x.address for x in subscribers if x.state == "left" and not self.is_member(x.address)
        )
        await self._change_all(list(map(self.key, left)), change)

    async def restore(self, saved: Subscriber) -> bool:
        """Restore a subscriber from a backup. Return whether anything changed. Raises TooManySubscribers.

        One that had left leaves again, unless its owner has subscribed since. Other known ones stay.
        """

        def change(_: str, old: Subscriber | None) -> Subscriber | None:
            if old is None:
                return saved if self.is_current(saved) else None
            if saved.state != "left" or old.state == "left" or old.confirmed >= saved.since:
                return old
            # With the source "group", it would be forgotten when a membership ends.
            source = old.source if saved.source == "group" else saved.source
            return replace(old, state="left", since=saved.since, source=source, bounces=())

        return bool(await self._change([self.key(saved.address)], change))

    async def subscribe(self, address: str) -> None:
        """Subscribe an address whose owner has confirmed that. Raises TooManySubscribers."""
        now = int(self._now())
        bindings = await self._references.bind([address])
        new = Subscriber(address, since=now, source="confirmed", confirmed=now, bindings=bindings)
        if self.is_member(address):
            new = replace(new, source="group")

        def change(_: str, old: Subscriber | None) -> Subscriber:
            return keep_unknown(old, replace(new, name=old.name)) if old else new

        await self._change([self.key(address)], change)

    async def unsubscribe(self, address: str) -> None:
        await self._set_state(address, "left")

    async def resume(self, address: str) -> None:
        await self._set_state(address, "active")

    async def remove(self, address: str) -> bool:
        return bool(await self._change([self.key(address)], lambda *_: None))

    async def give_up_name(self, user: str, name: str) -> None:
        """Keep a user subscribed who has subscribed under a name that is being released."""
        bindings = await self._references.bind([user])

        def change(_: str, old: Subscriber | None) -> Subscriber | None:
            if old is None or name_in(old.address) != name:
                return old
            return replace(old, address=user + old.address[len(name) :], bindings=bindings)

        await self._change([self.key(self._address_of(user))], change)

    async def follow_group(self) -> None:
        """Subscribe the group's current members, and remove its former members."""
        group = self._list.group
        addresses = *map(self._address_of, group.users), *group.outside
        missing = {self.key(each): each for each in addresses}
        former = []
        async for each in self._row.scan(SUBSCRIBERS):
            missing.pop(each.key, None)
            if not self.is_current(each.value):
                former.append(each.key)
        await self._follow(former, missing.values())

    async def follow_users(self, users: Iterable[str]) -> None:
        """Like `follow_group`, for some users who may have joined or left the group."""
        addresses = list(map(self._address_of, users))
        former = [self.key(each) for each in addresses if not self.is_member(each)]
        await self._follow(former, filter(self.is_member, addresses))

    async def _follow(self, former_keys: Sequence[str], members: Iterable[str]) -> None:
        await self._change_all(
            former_keys, lambda _, old: old if old and self.is_current(old) else None
        )
        await self.add(Subscriber(each, source="group") for each in members)

    async def leaving_code(self, address: str) -> str:
        return await self._code("leave", _id_of(self.key(address)))

    async def find_leaving(self, code: str) -> str | None:
        """Return the address of a `leaving_code`: "" if it was removed, and None for a wrong code."""
        return await self._read_code("leave", code)

    async def joining_code(self, address: str, day: int) -> str:
        """Return the code with which a reply confirms a subscription request made on `day`."""
        return (await self._code(f"join-{day}", _digest(self.key(address))))[-_SIGNATURE_CHARS:]

    async def bounce_tag(self, address: str) -> str:
        """Return a signed tag for the envelope sender that identifies a bounce's subscriber and day."""
        purpose = f"bounce-{day_of(self._now())}"
        return f"{purpose}-{await self._code(purpose, _id_of(self.key(address)))}"

    async def count_bounce(self, tag: str, status: str) -> None:
        """Count a bounce. Each `bounce_tag` counts once, so replaying one cannot suspend a subscriber."""
        purpose, _, code = tag.rpartition("-")
        if not purpose.startswith("bounce-") or _NOT_THE_ADDRESS.fullmatch(status):
            return
        if not (address := await self._read_code(purpose, code)):
            return
        day = int(purpose.removeprefix("bounce-"))
        now = self._now()

        def count(_: str, old: Subscriber | None) -> Subscriber | None:
            if old is None or old.state != "active" or day < day_of(old.since):
                return old
            days = sorted({day, *(x for x in old.bounces if x > day - _BOUNCES_KEPT_DAYS)})
            if len(days) < BOUNCE_DAYS:
                return replace(old, bounces=tuple(days))
            return replace(old, bounces=(), state="suspended", since=int(now))

        if day >= day_of(now) - _BOUNCE_ADDRESS_DAYS:
            await self._change([self.key(address)], count)

    async def _code(self, purpose: str, id_: str) -> str:
        """Return an id with a signature appended, for use in a mail address.

        It is in lower case, because servers can change the case.
        """
        signature = await self._tokens.sign(f"list {purpose} {self._list.group.identity} {id_}")
        return id_ + _digest(signature)[:_SIGNATURE_CHARS]

    async def _read_code(self, purpose: str, code: str) -> str | None:
        id_ = code[:_ID_CHARS]
        if not (code.isascii() and hmac.compare_digest(code, await self._code(purpose, id_))):
            return None
        return await self._row.get(ADDRESSES[id_], "")

    async def _set_state(self, address: str, state: State) -> None:
        def change(_: str, old: Subscriber | None) -> Subscriber | None:
            if old is None or old.state in (state, "left"):
                return old
            return replace(old, state=state, since=int(self._now()), bounces=())

        await self._change([self.key(address)], change)

    async def _change_all(self, keys: Sequence[str], change: _Change) -> int:
        return sum([await self._change(some, change) for some in chunks(keys, _AT_ONCE)])

    @retry_on_conflict
    async def _change(self, keys: Sequence[str], change: _Change) -> int:
        """Change a few subscribers with their index and counters. Return how many have changed."""
        slots = await self._row.read_many([SUBSCRIBERS[each] for each in keys])
        operations: list[SubOperation] = []
        changed = added = active = 0
        is_limited = False  # The members of the group are added even to a full list.
        for key, slot in zip(keys, slots, strict=True):
            old = slot.value
            new = change(key, old)
            if new == old:
                continue
            index = ADDRESSES[_id_of(key)]
            operations += slot.replace(new)
            changed += 1
            active += _is_active(new) - _is_active(old)
            if new is None:
                operations.append(index.delete())
                added -= 1
                continue
            operations.append(index.put(new.address))
            if old is None:
                added += 1
                is_limited |= new.source != "group"
        if is_limited and await self._row.get(COUNT, 0) + added > MAX_SUBSCRIBERS:
            raise TooManySubscribers
        if changed:
            count = COUNT.add(added, MAX_SUBSCRIBERS) if is_limited else COUNT.add(added)
            await self._row.mutate([*operations, count, ACTIVE.add(active)])
        return changed


_Change = Callable[[str, Subscriber | None], Subscriber | None]


def _is_active(subscriber: Subscriber | None) -> bool:
    return subscriber is not None and subscriber.state == "active"


def _id_of(key: str) -> str:
    return _digest(key)[:_ID_CHARS]


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
