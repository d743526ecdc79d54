"""A public link as a value, and the last day of links and shares. No I/O."""

from __future__ import annotations

import hmac
from datetime import UTC, date, timedelta, tzinfo
from typing import Annotated, Final, Literal, Self, TypeVar

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.stored import Stored
from penncloud.services.base.records import UNKNOWN, Identity, valid_until
from penncloud.services.base.strictness import EARLIEST, EITHER, Stricter
from penncloud.services.formats.times import end_of_day

LinkState = Literal["active", "expired", "paused", "suspended", "deleted"]

_DAY_S: Final = 86_400
_FIRST_DAY: Final = date(1970, 1, 1)
# A link ends at most this long before or after midnight UTC. So its time gives its last day without a zone.
_EARLIEST_END_S: Final = -13 * 3600
_LATEST_END_S: Final = 10 * 3600
# Another password lets other people in, so it counts as more access than the second one.
_SECOND_PASSWORD: Final = Stricter(lambda first, second: second or first)


class PublicLink(Stored, frozen=True, kw_only=True, omit_defaults=True):
    """A link that gives access to everyone who knows its URL. A subclass adds what its visitors may do.

    token: the secret in the URL.
    opened_by: the members of the owning group, except `creator`, who have widened or resumed it, and when.
    widened: when it was last widened or resumed.
    is_paused: see `identity.given_access`.

    Times are Unix seconds. `created` is 0 if the feature's record does not have it.
    """

    token: str = ""
    created: float
    creator: Identity = UNKNOWN
    opened_by: tuple[tuple[Identity, float], ...] = ()
    widened: float = 0.0
    expires: Annotated[float | None, EARLIEST] = None
    password_hash: Annotated[str, _SECOND_PASSWORD] = ""
    is_paused: Annotated[bool, EITHER] = False

    @property
    def last_day(self) -> date | None:
        """The last day on which the link works, in the time zone of the user who chose that day."""
        return last_day_of(self.expires)

    def has_token(self, token: str) -> bool:
        """Compare a visitor's token in constant time."""
        return hmac.compare_digest(self.token.encode(), token.encode(errors="replace"))

    def has_expired(self, now: float) -> bool:
        if self.expires is not None and self.expires > now:
            valid_until(self.expires)
        return self.expires is not None and self.expires <= now

    def has_same_use(self, other: Self) -> bool:
        """Return False if two versions of a link have no access in common."""
        return True

    def state(self, now: float, *, exists: bool = True, is_suspended: bool = False) -> LinkState:
        """Return "active", or why the link does not work. `exists`: its item is not deleted."""
        if not exists:
            return "deleted"
        if self.has_expired(now):
            return "expired"
        if self.is_paused:
            return "paused"
        return "suspended" if is_suspended else "active"

    def transferred(self) -> Self:
        """Return the link for a new owner. It is paused, because the former owner knows its URL."""
        return replace(self, creator=UNKNOWN, opened_by=(), is_paused=True)


AnyLink = TypeVar("AnyLink", bound=PublicLink)


@frozen
class Linked[AnyLink: PublicLink]:
    """An item with its public link.

    title: the item's name or path, or None if it is deleted and has none.
    is_trashed: the item is in a trash. Its link can return with it for as long as it is in the index.
    last_day: the item's own deadline, which administrators see if the link has none.
    """

    owner: str
    item_id: str
    link: AnyLink
    title: str | None = None
    is_trashed: bool = False
    last_day: date | None = None


def last_day_of(expires: float | None) -> date | None:
    """Return the last day of a link or share from its expiry time: the inverse of `expiry_for`."""
    if expires is None:
        return None
    return _FIRST_DAY + timedelta(days=(expires - _LATEST_END_S - 1) // _DAY_S)


def expiry_for(last_day: date, zone: tzinfo) -> float:
    """Return the expiry time for the end of a day in a zone."""
    midnight = end_of_day(last_day, UTC)
    return min(
        max(end_of_day(last_day, zone), midnight + _EARLIEST_END_S), midnight + _LATEST_END_S
    )
