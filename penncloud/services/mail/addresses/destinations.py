"""Value types for where the mail to a local address goes, and who may write to it.

An *owner* is a user or group with a mailbox. The *old system* is the previous mail server during a migration.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from attrs import evolve, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.consequences import MailChoice
from penncloud.services.base.rights import Right
from penncloud.services.formats.addresses import Address, comparable
from penncloud.services.identity.grants import member_right
from penncloud.services.identity.rows import Group


class MembersOnly(PennCloudError):
    """Some recipients accept mail only from members. Nothing was sent."""

    def __init__(self, addresses: Sequence[str]) -> None:
        super().__init__(
            tr("only members can write to {addresses}", addresses=", ".join(addresses))
        )


class ListsAreOff(PennCloudError):
    """A recipient is a mailing list, and lists are switched off. Nothing was sent."""

    def __init__(self, address: str) -> None:
        super().__init__(tr("the mailing list {address} is turned off", address=address))


@frozen
class LocalRecipient:
    """A user or group whose mailbox receives the mail for a local address. `user` is the name of either."""

    user: str
    is_disabled: bool = False
    quota: int | None = None  # see `Quotas.can_store`
    group: Group | None = None
    new_owner: str = ""  # gets the mail while the user is disabled
    mail: MailChoice = "refuse"  # while the user is disabled, see `disabled_users`
    is_kept: bool = False  # The user is disabled, but the mailbox takes the mail.
    is_forwarded: bool = False  # It gets the mail in place of a disabled user.

    @property
    def is_redirected(self) -> bool:
        """Whether it only receives the mail of the address, and does not act for it."""
        return self.is_kept or self.is_forwarded

    def is_used_by(self, user: str) -> bool:
        """Return whether a user may send mail from this mailbox owner's addresses."""
        if self.is_redirected:
            return False
        if self.group is not None:
            return member_right(self.group, user) >= Right.EDIT
        return self.user == user and not self.is_disabled


@frozen
class Author:
    """The verified author of a message: a local user or an external address. Both are empty if unverified."""

    user: str = ""
    address: str = ""

    def is_member(self, group: Group) -> bool:
        if self.user:
            return self.user in group.members
        return comparable(self.address) in map(comparable, group.outside)


@frozen
class ListAddress:
    """The address of a group that is a mailing list. Mail with a `command`, like "subscribe", is not a post.

    `behind` has the group's mailbox or members. Only the list delivers to them.
    """

    group: Group
    behind: Destination
    command: str = ""
    is_off: bool = False


@frozen
class Destination:
    """The mailboxes and outside addresses behind a local address.

    `closed_groups` are the `groups` behind it that accept mail only from members. `full_forwarder` is the
    address of its mailbox if that is full, and takes only the messages that it forwards.

    `old_addresses` get the mail on the old system. They belong to the owners who have `not_moved`, or else
    the address does not exist here.
    """

    recipients: Sequence[LocalRecipient] = ()
    outside: Sequence[str] = ()
    closed_groups: Sequence[Group] = ()
    full_forwarder: str = ""
    groups: Sequence[Group] = ()
    old_addresses: Sequence[str] = ()
    not_moved: Sequence[LocalRecipient] = ()
    lists: Sequence[ListAddress] = ()

    @property
    def enabled(self) -> list[LocalRecipient]:
        return [each for each in self.recipients if not each.is_disabled]

    @property
    def owners(self) -> list[str]:
        """The owners of the mailboxes that get the mail."""
        return [each.user for each in self.recipients if not each.is_disabled]

    @property
    def only_recipient(self) -> str:
        """The one user or group with a mailbox behind the address, also if disabled, or ""."""
        is_alone = len(self.recipients) == 1 and not (self.outside or self.lists)
        return self.recipients[0].user if is_alone else ""

    @property
    def is_empty(self) -> bool:
        return not (self.recipients or self.outside or self.lists)

    @property
    def is_active(self) -> bool:
        """Whether anybody gets the mail."""
        return bool(self.outside or self.enabled or self.old_addresses or self.lists)

    @property
    def is_only_kept(self) -> bool:
        """Whether the mail goes only to the mailboxes of disabled users."""
        are_kept = bool(self.recipients) and all(each.is_kept for each in self.recipients)
        return are_kept and not (self.outside or self.lists)

    @property
    def has_list_that_is_off(self) -> bool:
        """Whether the mail must be refused because it goes to a mailing list that is switched off.

        Such a list still accepts bounces and requests to unsubscribe.
        """
        return any(
            each.is_off and not each.command.startswith(("unsubscribe", "bounce"))
            for each in self.lists
        )

    def without_old_system(self) -> Destination:
        """Return this destination without its addresses on the old system, for delivering junk.

        If other recipients get the message here, so do those who have not been migrated.
        """
        recipients = [*self.recipients, *self.not_moved] if self.owners else self.recipients
        return evolve(self, recipients=recipients, old_addresses=(), not_moved=())

    def is_only_for(self, owner: str) -> bool:
        """Return whether mail to this destination goes only to the mailbox of `owner`, a user or group."""
        if self.groups:
            return self.owners == [owner] == [each.name for each in self.groups]
        return self.owners == [owner] and not self.outside

    def admits(self, author: Author) -> bool:
        return all(map(author.is_member, self.closed_groups))


# The destinations with groups that were read for one message, by name and domain.
Resolved = dict[tuple[str, str], Destination]


def named_owners(destinations: Iterable[Destination]) -> frozenset[str]:
    """Return the mailbox owners that the addresses reach directly, not through a group."""
    return frozenset(owners_of(each for each in destinations if not each.groups))


def delivered_to(
    recipients: Mapping[Address, Destination], domains: Sequence[str]
) -> dict[str, str]:
    """Map each mailbox owner to the recipient address through which a message reaches them.

    Owners whose main address in the first domain is a recipient are left out.
    Of several addresses, the first one without a group counts.
    """
    found: dict[str, str] = {}
    written = {comparable(str(each)) for each in recipients}
    at_domain = comparable(f"@{domains[0]}")
    for address, destination in sorted(recipients.items(), key=lambda each: bool(each[1].groups)):
        others = [x for x in destination.owners if x not in found and x + at_domain not in written]
        if others:
            found |= dict.fromkeys(others, as_configured(address, domains))
    return found


def as_configured(address: Address, domains: Sequence[str]) -> str:
    """Return a local address with our spelling of its domain. Servers send non-ASCII ones as Punycode."""
    spellings = (str(Address(address.local, each)) for each in domains)
    return next((x for x in spellings if comparable(x) == comparable(str(address))), str(address))


def old_targets(recipients: Mapping[Address, Destination]) -> dict[str, str]:
    """Map each address on the server being migrated from to the message recipient that resolved to it."""
    return {old: str(each) for each, to in recipients.items() for old in to.old_addresses}


def owners_of(destinations: Iterable[Destination]) -> list[str]:
    """Return the owners of the mailboxes behind some addresses, each once."""
    return list(dict.fromkeys(owner for each in destinations for owner in each.owners))
