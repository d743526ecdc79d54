"""Compares a list of people with the accounts and groups, and says what an import would change."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, Literal

import msgspec

from penncloud.services.base.addresses import comparable
from penncloud.services.common import Common
from penncloud.services.identity.accounts import (
    Account,
    AccountLeaving,
    BadName,
    NameTaken,
    is_valid_name,
)
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.profiles import BadProfile, check_full_name
from penncloud.services.identity.user_names import user_name
from penncloud.services.joining.invited_addresses import InvitedAddresses
from penncloud.services.joining.people_lists import Listed, as_name

# People whose addresses begin alike become kim, kim2 and so on.
_MAX_NUMBER: Final = 100
_MAX_STEM_CHARS: Final = 29


class ImportedPerson(msgspec.Struct):
    """The planned changes for one person in the list.

    `full_name` and `groups` are those that the account gets in addition. If `invited` is true, the person
    gets a `link` for choosing a password, by mail if `mailed` is true. `problem` explains an `error`.
    """

    line: int
    action: Literal["create", "update", "unchanged", "error"]
    username: str
    full_name: str
    email: str
    groups: list[str]
    invited: bool = False
    mailed: bool = False
    link: str = ""
    problem: str = ""

    def fail(self, error: object) -> None:
        self.action, self.problem, self.invited, self.mailed = "error", str(error), False, False


class Planner:
    """Plans the people of one list in their order. It only reads, and raises Unavailable.

    With `invites_again`, everybody who has not chosen a password gets a new link.
    """

    def __init__(self, common: Common, people: Sequence[Listed], *, invites_again: bool) -> None:
        self._common = common
        self._addresses = InvitedAddresses(common.table)
        self._invites_again = invites_again
        self._listed_names = {each.username for each in people}
        self._planned: dict[str, ImportedPerson] = {}  # the first row of each user
        self._names: dict[str, str] = {}  # by address
        self._members: dict[str, set[str]] = {}  # by group, with those who will join
        self._missing_groups: set[str] = set()

    @property
    def new_groups(self) -> list[str]:
        return sorted(name for name in self._missing_groups if self._members[name])

    async def plan(self, listed: Listed, more_groups: Sequence[str]) -> ImportedPerson:
        person = ImportedPerson(
            listed.line,
            "unchanged",
            listed.username[:100],
            listed.full_name[:100],
            listed.address,
            [],
        )
        if listed.problem:
            person.fail(listed.problem)
            return person
        try:
            full_name = check_full_name(listed.full_name)
            groups = await self.groups([*listed.groups, *more_groups])
            person.username = name = listed.username or await self._name_for(listed.address)
            person.full_name = full_name
            await self._compare(person)
        except (AccountLeaving, BadName, BadProfile, NameTaken) as error:
            person.fail(error)
            return person
        self._planned.setdefault(name, person)
        self._names.setdefault(comparable(listed.address), name)
        person.groups = [each for each in groups if name not in self._members[each]]
        for each in person.groups:
            self._members[each].add(name)
        if person.action == "unchanged" and (person.groups or person.full_name or person.invited):
            person.action = "update"
        return person

    async def _compare(self, person: ImportedPerson) -> None:
        """Keep in `person` what its account lacks. Raises AccountLeaving, BadName, NameTaken."""
        name, accounts = person.username, self._common.accounts
        account = await accounts.get(name)
        if (earlier := self._planned.get(name)) is not None:
            if person.email and comparable(person.email) != comparable(earlier.email):
                raise NameTaken(f"line {earlier.line} has the username {name} with another address")
            person.full_name = ""
        elif account is None:
            await accounts.check_name(name)
            if name in self._members:
                raise NameTaken(f"{name} is also the name of a group in this list")
            person.action, person.invited = "create", True
        elif account.is_leaving:
            raise AccountLeaving(f"the account {name} is being deleted")
        else:
            if person.full_name and (await self._common.people.get(name)).full_name:
                person.full_name = ""
            person.invited = await self._needs_invitation(account, person.email)
            if person.invited:
                person.email = person.email or account.recovery_address

    async def _needs_invitation(self, account: Account, address: str) -> bool:
        if not account.is_invited or account.disabled:
            return False
        is_corrected = address and comparable(address) != comparable(account.recovery_address)
        if self._invites_again or is_corrected:
            return True
        # An earlier import was interrupted.
        return not await self._common.accounts.has_reset_token(account.name)

    async def _name_for(self, address: str) -> str:
        """Return the user who has this address, or a free name for it. Raises BadName, NameTaken."""
        key = comparable(address)
        if known := self._names.get(key) or await self._addresses.user_at(address):
            return known
        stem = as_name(address.rpartition("@")[0].partition("+")[0])
        stem = re.sub(r"\.+", ".", stem if stem[:1].isalpha() else f"u{stem}")
        stem = stem[:_MAX_STEM_CHARS].rstrip(".")
        if not is_valid_name(stem):
            raise BadName(f"no username can be made of {address}; add a column “username”")
        for name in (stem, *(f"{stem}{number}" for number in range(2, _MAX_NUMBER))):
            if name in self._planned or name in self._listed_names:
                continue
            account = await self._common.accounts.get(name)
            if account is None or (
                account.is_invited and comparable(account.recovery_address) == key
            ):
                return name
            if not await self._addresses.address_of(name):
                raise NameTaken(
                    f"there is already a user {name}. If that is this person, write"
                    f" {name}@{self._common.cluster.domain}; otherwise add a column “username”"
                )
        raise NameTaken(f"too many usernames begin with {stem}; add a column “username”")

    async def groups(self, typed: Sequence[str]) -> list[str]:
        """Return the names of groups that exist or can be created. Raises BadName, NameTaken."""
        names: list[str] = []
        for text in typed:
            words = [user_name(word, self._common.cluster.domains) for word in text.split()]
            if all([await self._exists(word) for word in words]):
                names += words
                continue
            name = words[0] if len(words) == 1 and is_valid_name(words[0]) else as_name(text)
            if "@" in text or not is_valid_name(name):
                raise BadName(
                    f"“{text[:100]}” cannot be a group: a name begins with a letter from a to z, and"
                    " has up to 32 characters"
                )
            if not await self._exists(name) and name not in self._missing_groups:
                await self._check_new_group(name)
                self._missing_groups.add(name)
                self._members[name] = set()
            names.append(name)
        return list(dict.fromkeys(names))

    async def _exists(self, name: str) -> bool:
        if name not in self._members and (group := await find_group(self._common.table, name)):
            self._members[name] = set(group.members)
        return name in self._members and name not in self._missing_groups

    async def _check_new_group(self, name: str) -> None:
        try:
            if name in self._planned:
                raise NameTaken(f"{name} is also a username in this list.")
            await self._common.accounts.check_name(name, reserved_names=True)
        except NameTaken as error:
            raise NameTaken(f"the group {name} cannot be created. {error}") from error
