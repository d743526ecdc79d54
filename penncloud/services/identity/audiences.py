"""Audiences: sets of people that a feature defines, such as the members of a chat channel.

An item can be shared with an audience instead of a user or group. The members are never copied: each
permission check asks the feature. An audience's name is `FEATURE:KEY`, where the feature chooses the key.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final, Protocol, cast

from attrs import frozen

from penncloud.services.base.declarations import Feature
from penncloud.services.identity.group_changes import AccessStamp

# The `Grant.grantee` of all audiences. It is stored like a group, and is not a valid name.
AUDIENCE: Final = "_audience"


class AudienceSource(Protocol):
    """The interface by which a feature defines sets of people to share with, such as a channel's members.

    The feature lists its implementation in `offers`. An unknown key has no members.
    """

    async def includes(self, key: str, user: str) -> bool: ...

    async def members(self, key: str) -> Collection[str]:
        """Return the probable members of a set of people, such as a channel. Check access with `includes`.

        Those who are most responsible for it come first, such as the managers.
        """

    async def shows_members(self, key: str, user: str) -> bool:
        """Return whether a user may know all `members`."""
        return False

    async def stamp(self, key: str) -> AccessStamp:
        """Return a stamp that changes whenever somebody may have left the set of people `key`."""

    async def is_archived(self, key: str) -> bool:
        """Return whether an audience, such as a channel, is archived, so that its members cannot vote."""
        return False

    async def shows_poll(self, key: str, poll_id: str) -> bool:
        """Return whether a poll is still visible to an audience, such as a channel. This can be slow.

        It can take many reads.
        """
        return True


@frozen
class Audiences:
    """Routes membership queries about a set of people, such as a channel, to the feature that defines it.

    The name of such an audience is `FEATURE:KEY`, and the feature answers through its `AudienceSource`.
    """

    _features: Sequence[Feature]

    async def includes(self, name: str, user: str) -> bool:
        source, key = self._find(name)
        return await source.includes(key, user)

    async def members(self, name: str) -> Collection[str]:
        source, key = self._find(name)
        return await source.members(key)

    async def shows_members(self, name: str, user: str) -> bool:
        source, key = self._find(name)
        return await source.shows_members(key, user)

    async def stamp(self, name: str) -> AccessStamp:
        source, key = self._find(name)
        return await source.stamp(key)

    async def is_archived(self, name: str) -> bool:
        source, key = self._find(name)
        return await source.is_archived(key)

    async def shows_poll(self, name: str, poll_id: str) -> bool:
        source, key = self._find(name)
        return await source.shows_poll(key, poll_id)

    def _find(self, name: str) -> tuple[AudienceSource, str]:
        feature, _, key = name.partition(":")
        offers = (x for each in self._features if each.name == feature for x in each.offers())
        [source] = [each for each in offers if AudienceSource in type(each).__mro__]
        return cast("AudienceSource", source), key
