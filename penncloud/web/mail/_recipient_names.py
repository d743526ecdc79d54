"""Chooses the short names in the line "to me, Grace" above a message.

A sender can give any name to any address. So "me" and the names of local users follow from the address, and a
name that could be mistaken for another recipient, or for an address, is replaced by its address.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from typing import Final
from unicodedata import normalize

from attrs import frozen

from penncloud.platform.i18n import translate, trc
from penncloud.services.cloud import Cloud
from penncloud.services.formats.addresses import NamedAddress, comparable

_MAX_SHOWN: Final = 4
_ME: Final = trc("the reader as a recipient: to me", "me")
# Signs of addresses and lists, and invisible characters.
_MISLEADING: Final = re.compile(
    r"[@<>,;\u00ad\u200b-\u200f\u202a-\u202e\u2060-\u2069\ufeff]|\w\.\w\w"
)
# Small Cyrillic and Greek letters that look like those of "me".
_LOOKALIKES: Final = str.maketrans("\u043c\u0435\u03bc\u03b5", "meme")


@frozen
class RecipientNames:
    """The first recipients of a message with their short names, and the number of the others."""

    shown: Sequence[NamedAddress]
    more: int


async def recipient_names(
    cloud: Cloud, reader: str, recipients: Sequence[NamedAddress]
) -> RecipientNames:
    """Name the recipients of a message for a reader, who comes first."""
    users = {each: _local_user(cloud, each.address) for each in recipients}
    unique = {users[x] or comparable(x.address) or x.name: x for x in recipients}
    shown = sorted(unique.values(), key=lambda each: users[each] != reader)[:_MAX_SHOWN]
    people = await cloud.people.get_many(users[x] for x in shown if users[x] not in ("", reader))
    me = translate(_ME)

    def full_name(each: NamedAddress) -> str:
        if user := users[each]:
            return people[user].full_name or cloud.renamed.username(user)
        return each.name

    names = {each: _first_name(full_name(each)) for each in shown if users[each] != reader}
    taken = Counter(map(_compared, [*names.values(), me, "me"]))

    def name_of(each: NamedAddress) -> str:
        if each not in names:
            return me
        name = names[each]
        is_clear = taken[_compared(name)] == 1 and not _MISLEADING.search(normalize("NFKC", name))
        return name if name and is_clear else each.address or f"“{each.name}”"

    named = [NamedAddress(name_of(each), each.address) for each in shown]
    return RecipientNames(named, len(unique) - len(shown))


def _local_user(cloud: Cloud, address: str) -> str:
    """Return the key of the user, group or alias in an address of this cloud, or else ""."""
    local, _, domain = comparable(address).lower().rpartition("@")
    return cloud.renamed.key(local.partition("+")[0]) if domain in cloud.cluster.domains else ""


def _first_name(name: str) -> str:
    """Return "Grace" for "Grace Hopper" and "Hopper, Grace". A name with a title or initial stays whole."""
    words = name.strip("'\"").split()
    if len(words) > 1 and words[0].endswith(","):
        del words[0]
    if not words or words[0].endswith("."):
        return " ".join(words)
    return words[0]


def _compared(name: str) -> str:
    return normalize("NFKC", name).casefold().translate(_LOOKALIKES)
