"""Decides how senders and recipients appear in mail lists.

Local users ("colleagues") appear with their current names and photos, and others with the name in the
message.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.cache import memoized
from penncloud.services.cloud import Cloud
from penncloud.services.formats.addresses import NamedAddress, parse_address_list
from penncloud.services.identity.profiles import Person, Persons
from penncloud.services.mail.mailbox.cells import SEEN, Entry
from penncloud.services.mail.mailbox.folders import DRAFTS, SENT
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.services.mail.sharing.teamwork import (
    ANSWERED_BY,
    SENT_BY,
    members_in,
    scheduled_replies,
)

# Fields whose entries are kept, because the same page is often shown again.
_CACHED_FIELDS: Final = 4000
# A row has no space for more.
_MAX_RECIPIENTS: Final = 10
_ONLY_SEEN: Final = frozenset({SEEN})


@frozen
class Correspondents:
    """The display names and photos of the people in some messages, for templates.

    An external person has only a `full_name`.
    """

    _people: Persons
    _domain: str

    @staticmethod
    async def of(cloud: Cloud, messages: Iterable[MailboxMessage]) -> Correspondents:
        """Load the profiles of the local users in some messages, with at most one request."""
        domain = cloud.cluster.domain
        names = [name for each in messages for name in _colleagues(each, domain)]
        return Correspondents(await cloud.people.get_many(names), domain)

    def colleagues(self, messages: Iterable[MailboxMessage]) -> tuple[Person, ...]:
        """Return the local users whose profiles affect how these messages are displayed."""
        if not self._people:
            return ()
        return tuple(
            [self._people[x] for each in messages for x in _colleagues(each, self._domain)]
        )

    def sender(self, entry: Entry) -> Person:
        return self._person(_sender(entry.sender), is_external=entry.is_external)

    def recipients(self, entry: Entry) -> tuple[Person, ...]:
        return tuple(map(self._person, _recipients(entry.to)))

    def done_by(self, message: MailboxMessage) -> tuple[tuple[str, tuple[Person, ...]], ...]:
        """Return which members have sent or answered a message in the mailbox of a group."""
        deeds = (("sent", SENT_BY), ("answered", ANSWERED_BY))
        found = ((label, members_in(message.flags, prefix)) for label, prefix in deeds)
        return tuple(
            (label, tuple(self._people[x] for x in names)) for label, names in found if names
        )

    def scheduled_replies(self, message: MailboxMessage) -> tuple[tuple[Person, int], ...]:
        """Return which members will answer a message in the mailbox of a group, and when."""
        return tuple((self._people[name], at) for name, at in scheduled_replies(message.flags))

    def _person(self, named: NamedAddress, *, is_external: bool = False) -> Person:
        """Return the person to display for an address.

        An address in external mail may be forged, so it is not shown as a local user.
        """
        user, _, domain = named.address.rpartition("@")
        if is_external or domain != self._domain:
            return Person("", named.name or named.address)
        person = self._people[user]
        return (
            person if person.full_name or not named.name else replace(person, full_name=named.name)
        )


def _colleagues(message: MailboxMessage, domain: str) -> list[str]:
    """Return the usernames of the local users who appear in a message's row of the mail list."""
    entry, flags = message.entry, message.flags
    shown = [] if entry.is_external else [_sender(entry.sender)]
    if message.folder in (SENT, DRAFTS) or entry.reference == "sent":
        shown += _recipients(entry.to)
    names: list[str] = []
    if not flags <= _ONLY_SEEN:
        names += members_in(flags, SENT_BY) + members_in(flags, ANSWERED_BY)
        names += (name for name, _ in scheduled_replies(flags))
    for each in shown:
        user, _, its_domain = each.address.rpartition("@")
        if its_domain == domain:
            names.append(user)
    return names


@memoized(_CACHED_FIELDS)
def _sender(text: str) -> NamedAddress:
    """Split "Name <address>" into its name and address."""
    name, _, address = text.rpartition(" <")
    if name.startswith('"'):
        name = re.sub(r"\\(.)", r"\1", name[1:].removesuffix('"'))
    return NamedAddress(name, address.strip("<>"))


@memoized(_CACHED_FIELDS)
def _recipients(text: str) -> Sequence[NamedAddress]:
    return parse_address_list(text, _MAX_RECIPIENTS)
