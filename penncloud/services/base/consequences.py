"""The preview of a far-reaching action: what it will end or change, before anything is changed.

Each feature reports the consequences for its own data (`Feature.consequences`). Commands, the admin console
and the API show the same `Preview`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Iterable
from typing import Final, Literal

import msgspec

from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import AccountKey

# loss: somebody loses data, access or mail. change: it continues differently. unknown: we cannot tell.
Effect = Literal["loss", "change", "unknown"]
_ORDER: Final[tuple[Effect, ...]] = ("loss", "unknown", "change")
MAX_OF_A_KIND: Final = 50

Verb = Literal["delete", "disable", "rename", "remove"]
# What happens to the mail of a disabled user.
MailChoice = Literal["keep", "forward", "refuse"]


class Action(msgspec.Struct, frozen=True):
    """An administrator's planned change of the user or group `name`.

    new_owner: the new owner of the data, for "delete".
    members: who leaves the group, for "remove".
    new_name: for "rename".
    mail: for "disable". None keeps the choice for a user who is disabled already, and otherwise the mail.
    forward_to: a user, a group or an outside address, if `mail` is "forward".
    """

    verb: Verb
    name: AccountKey
    is_group: bool = False
    new_owner: AccountKey = ""
    members: tuple[AccountKey, ...] = ()
    new_name: str = ""
    mail: MailChoice | None = None
    forward_to: AccountKey = ""

    @classmethod
    def removal(cls, group: str, members: Iterable[str]) -> Action:
        return cls("remove", group, is_group=True, members=tuple(members))

    def deletes(self, name: str) -> bool:
        return self.verb == "delete" and name == self.name

    def leavers_of(self, group: str, members: Collection[str]) -> tuple[str, ...]:
        """Return those members of a group who can no longer act in it after this action."""
        if not self.is_group:
            return (self.name,) if self.name in members else ()
        if group != self.name:
            return ()
        if self.verb == "delete":
            return tuple(members)
        return tuple(sorted({each for each in self.members if each in members}))


class Consequence(msgspec.Struct, frozen=True):
    """One result of an action.

    kind: a stable word for scripts, such as "address" or "share".
    subject: the affected thing of that kind, such as the address. It is not translated.
    text: a whole sentence for people.
    """

    effect: Effect
    kind: str
    subject: str
    text: str


# Gets each consequence as soon as it is known, for a caller that may not wait for the whole preview.
OnFound = Callable[[Consequence], None]


def ignore_found(consequence: Consequence) -> None:
    """An `OnFound` that does nothing."""


async def collect(
    sources: Iterable[AsyncIterator[Consequence]], on_found: OnFound
) -> list[Consequence]:
    """Read sources concurrently, so that a slow or failing one holds up no other. Keep their order."""

    async def read(source: AsyncIterator[Consequence]) -> list[Consequence]:
        found = []
        async for each in source:
            on_found(each)
            found.append(each)
        return found

    return [each for found in await gather(map(read, sources)) for each in found]


class Preview(msgspec.Struct, frozen=True):
    """The consequences of an action, with losses first. `omitted` counts those left out, by kind."""

    consequences: tuple[Consequence, ...] = ()
    omitted: dict[str, int] = {}

    @classmethod
    def of(cls, consequences: Iterable[Consequence]) -> Preview:
        """Sort consequences, drop duplicates, and keep at most `MAX_OF_A_KIND` of each kind."""
        ordered = sorted(dict.fromkeys(consequences), key=lambda each: _ORDER.index(each.effect))
        seen: Counter[str] = Counter()
        kept = []
        for each in ordered:
            seen[each.kind] += 1
            if seen[each.kind] <= MAX_OF_A_KIND:
                kept.append(each)
        omitted = {kind: n - MAX_OF_A_KIND for kind, n in seen.items() if n > MAX_OF_A_KIND}
        return cls(tuple(kept), omitted)
