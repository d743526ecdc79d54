"""Maps the external mail addresses in a list of share recipients to guests.

Names come from `user_names`, which leaves the `@` only in addresses outside the cloud.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.rights import Actor
from penncloud.services.identity.grants import Grant
from penncloud.services.identity.guests.guests import CannotInvite, Guests
from penncloud.services.identity.profiles import Person, is_match, words_of
from penncloud.services.identity.rows import is_guest


def is_outsider(name: str) -> bool:
    """Return whether a name is an external mail address or a guest's name."""
    return "@" in name or is_guest(name)


async def invite_addresses(
    guests: Guests, inviter: Actor, names: Iterable[str], refusal: type[PennCloudError]
) -> list[str]:
    """Invite each external address as a guest, and return `names` with guest names in their place.

    If any address is refused, raise `refusal` and invite nobody.
    """
    names = list(names)
    try:
        for name in filter(is_outsider, names):
            if "@" in name:
                await guests.check(inviter, name)
            elif (guest := await guests.get(name)) is None or guest.is_leaving:
                raise CannotInvite(tr("This guest has been removed."))
        return [(await guests.invite(inviter, x)).name if "@" in x else x for x in names]
    except CannotInvite as error:
        raise refusal(message_of(error)) from error


async def recipient_names(
    guests: Guests, username: Callable[[str], str], grants: Sequence[Grant]
) -> dict[str, str]:
    """Return the present username, group name or guest's address of each grantee."""
    names = {each.grantee: username(each.grantee) for each in grants}
    return names | await guests.addresses(names)


async def stored_name(guests: Guests, name: str) -> str:
    """Return the guest's name if `name` is a guest's mail address, else `name` unchanged."""
    guest = await guests.find(name) if "@" in name else None
    return guest.name if guest else name


def matching(people: Iterable[Person], typed: str) -> list[Person]:
    """Filter `people` by typed text, using the matching rules of `People.suggest`.

    That method does not find guests, and guests must not use it.
    """
    words = words_of(typed[:100])
    return [
        each
        for each in people
        if not (each.is_disabled or each.is_group)
        and is_match(words, "" if each.is_guest else each.username, each.full_name)
    ]
