"""Plans an import of people: compares the list with the existing accounts and groups."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, Literal

import msgspec

from penncloud.platform.i18n import account_name, tr, translate
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import TEXT, AccountKey, RowKind
from penncloud.services.base.rights import SYSTEM
from penncloud.services.common import Common
from penncloud.services.formats.addresses import comparable
from penncloud.services.formats.folding import fold
from penncloud.services.formats.latin_names import latin_spellings
from penncloud.services.identity.accounts import (
    Account,
    AccountLeaving,
    BadName,
    NameTaken,
    is_valid_name,
)
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.guests.guests import CannotInvite
from penncloud.services.identity.profiles import BadProfile, check_full_name
from penncloud.services.identity.user_names import user_name
from penncloud.services.joining.people_columns import ImportedStatus
from penncloud.services.joining.people_lists import Listed, PeopleList, as_name
from penncloud.store.table import Table

INVITED_ADDRESSES: Final = RowKind(
    "invited-addresses", "The outside addresses at which imported users were invited."
)
_USERS: Final = INVITED_ADDRESSES.columns("address/ADDRESS", TEXT, "the username")
_ADDRESSES: Final = INVITED_ADDRESSES.columns("user/NAME", TEXT, "the address")

# People whose addresses begin alike become kim, kim2 and so on.
_MAX_NUMBER: Final = 100
_MAX_STEM_CHARS: Final = 29
_NO_ADMINISTRATOR: Final = tr(
    "an administrator in the list, but not here; see “penncloud user admin”"
)


class InvitedAddresses:
    """Maps the mail addresses at which users were invited to those users, for later imports.

    Recovery addresses cannot serve for this: users change them, and anybody could enter that of a colleague
    to be put into the colleague's groups. Every method raises Unavailable.
    """

    def __init__(self, table: Table) -> None:
        self._row = INVITED_ADDRESSES.open(table)

    async def user_at(self, address: str) -> str:
        return await self._row.get(_USERS[comparable(address)], "")

    async def address_of(self, name: str) -> str:
        return await self._row.get(_ADDRESSES[name], "")

    @retry_on_conflict
    async def set(self, name: str, address: str) -> None:
        """Set the address at which a user was invited; "" removes it.

        An address that belongs to another user stays with that user.
        """
        old = await self._row.read(_ADDRESSES[name])
        if address == old.value_or(""):
            return
        operations = old.replace(address or None)
        if old.value and await self.user_at(old.value) == name:
            operations.append(_USERS[comparable(old.value)].delete())
        if address and await self.user_at(address) in ("", name):
            operations.append(_USERS[comparable(address)].put(name))
        await self._row.mutate(operations)


class ImportedPerson(msgspec.Struct):
    """The planned changes for one person in the list.

    `full_name` and `groups` are those that the account gets in addition. If `invited` is true, the person
    gets a `link` for choosing a password, by mail if `mailed` is true. `problem` explains an `error`.
    The notes of the report explain a `skip`, and why a new account is `disabled`. A `guest` gets no account.
    """

    line: int
    action: Literal["create", "update", "unchanged", "skip", "error"]
    username: AccountKey
    full_name: str
    email: str
    groups: list[str]
    invited: bool = False
    mailed: bool = False
    link: str = ""
    problem: str = ""
    disabled: bool = False
    guest: bool = False

    def fail(self, error: object) -> None:
        self.action, self.problem = "error", translate(error)
        self.invited = self.mailed = False


class Planner:
    """Plans the import of one list of people, row by row. It only reads, and raises Unavailable.

    With `invites_again`, everybody who has not chosen a password gets a new link. Without `admits_guests`,
    the guests of another service are skipped. The reasons for decisions are added to the notes of the list.
    With `keeps_guests`, those guests become guests here instead. Only with `changes_addresses` can a row move
    an invitation to another address.
    """

    def __init__(
        self,
        common: Common,
        listed: PeopleList,
        *,
        invites_again: bool,
        admits_guests: bool,
        keeps_guests: bool,
        changes_addresses: bool,
    ) -> None:
        self._common = common
        self._addresses = InvitedAddresses(common.table)
        self._invites_again = invites_again
        self._listed_names = {each.username for each in listed.people}
        self._admits_guests = admits_guests
        self._keeps_guests = keeps_guests
        self._changes_addresses = changes_addresses
        self._guests: set[str] = set()  # their addresses
        self._notes = listed.notes
        self._people = listed.people
        self._first_named: dict[str, Listed] = {}  # by user, the first row with a full name
        self._planned: dict[str, ImportedPerson] = {}  # the first row of each user
        self._names: dict[str, str] = {}  # by address
        self._members: dict[str, set[str]] = {}  # by group, with those who will join
        self._missing_groups: set[str] = set()
        self._groups_by_title: dict[str, str] = {}
        self._titles = {title for each in listed.people for title in each.groups}
        self._plain_groups = {as_name(each) for each in self._titles if each.isascii()}

    @property
    def new_groups(self) -> list[str]:
        return sorted(name for name in self._missing_groups if self._members[name])

    async def plan(self, listed: Listed, more_groups: Sequence[str]) -> ImportedPerson:
        person = ImportedPerson(
            line=listed.line,
            action="unchanged",
            username=listed.username[:100],
            full_name=listed.full_name[:100],
            email=listed.address,
            groups=[],
        )
        if self._keeps_guests and ImportedStatus.GUEST in listed.standing:
            await self._plan_guest(person, listed)
            return person
        if reason := self._reason_to_skip(listed):
            self._notes.add(listed.line, reason)
            person.action = "skip"
            return person
        if listed.problem:
            person.fail(listed.problem)
            return person
        try:
            full_name = check_full_name(listed.full_name)
            groups = await self.groups([*await self._own_groups(listed), *more_groups])
            person.username = name = self._common.renamed.key(
                listed.username
            ) or await self._name_for(listed.address)
            person.full_name = full_name
            await self._compare(person, groups)
            await self._apply_standing(person, listed.standing)
        except (AccountLeaving, BadName, BadProfile, NameTaken) as error:
            person.fail(error)
            return person
        if person.action == "create" and not listed.username and name not in _stems(listed.address):
            self._notes.add(listed.line, tr("the username gets a number, because it is taken"))
        if full_name:
            self._first_named.setdefault(name, listed)
        self._planned.setdefault(name, person)
        self._names.setdefault(comparable(listed.address), name)
        person.groups = [each for each in groups if name not in self._members[each]]
        for each in person.groups:
            self._members[each].add(name)
        if person.action == "unchanged" and (person.groups or person.full_name or person.invited):
            person.action = "update"
        return person

    async def _plan_guest(self, person: ImportedPerson, listed: Listed) -> None:
        person.guest, person.username = True, ""
        is_absent = listed.standing & (
            ImportedStatus.NO_PERSON | ImportedStatus.SUSPENDED | ImportedStatus.NO_MAIL
        )
        if listed.problem:
            return person.fail(listed.problem)
        if is_absent or not listed.address:
            self._notes.add(listed.line, tr("skipped as a guest who is suspended or gets no mail"))
            person.action = "skip"
            return None
        guests, key = self._common.guests, comparable(listed.address)
        if key in self._guests or await guests.find(key) or await self._addresses.user_at(key):
            return None
        try:
            await guests.check(SYSTEM, listed.address)
        except CannotInvite as error:
            return person.fail(error)
        self._guests.add(key)
        self._notes.add(
            listed.line,
            tr("stays a guest, who joins no group and gets a mail with the first share"),
        )
        person.action = "create"
        return None

    def _reason_to_skip(self, listed: Listed) -> str:
        if ImportedStatus.NO_PERSON in listed.standing:
            return tr("skipped as a bot or a shared mailbox")
        if ImportedStatus.GUEST in listed.standing and not self._admits_guests:
            return tr("skipped as a guest")
        if listed.address and not listed.username:
            earlier = self._first_named.get(self._names.get(comparable(listed.address), ""))
            if earlier and not _may_be_same(earlier.full_name, listed.full_name):
                return tr(
                    "skipped, because it has the address of line {line} with another name. For an account"
                    " each, add a column “username”",
                    line=earlier.line,
                )
        return ""

    async def _own_groups(self, listed: Listed) -> Sequence[str]:
        """Return a row's groups, without `admin` if that is a username here.

        Nextcloud lists its administrators in a group of that name.
        """
        if "admin" not in listed.groups or not await self._common.accounts.exists("admin"):
            return listed.groups
        self._notes.add(listed.line, _NO_ADMINISTRATOR)
        return [each for each in listed.groups if each != "admin"]

    async def _apply_standing(self, person: ImportedPerson, standing: ImportedStatus) -> None:
        """Apply a person's imported status, such as suspended, to the plan.

        A list never disables, enables or promotes an account that exists.
        """
        if not standing:
            return
        account = await self._common.accounts.get(person.username)
        note = partial(self._notes.add, person.line)
        if ImportedStatus.SUSPENDED in standing:
            person.invited, person.disabled = False, person.action == "create"
            known = account or self._planned.get(person.username)
            if person.disabled:
                note(tr("suspended or deactivated, so the new account is disabled and not invited"))
            elif known and not known.disabled:
                note(
                    tr(
                        "suspended in the list, but stays enabled here; see “penncloud user disable”"
                    )
                )
        if ImportedStatus.ADMINISTRATOR in standing and not (account and account.is_admin):
            note(_NO_ADMINISTRATOR)
        if ImportedStatus.GUEST in standing and person.invited:
            note(tr("a guest in the list, who gets a full account here"))
        if ImportedStatus.NO_MAIL in standing and person.invited:
            note(tr("unsubscribed or not reachable, so the link is not sent by mail"))

    async def _compare(self, person: ImportedPerson, groups: Sequence[str]) -> None:
        """Reduce `person` to the changes that their account still needs.

        Raises AccountLeaving, BadName, NameTaken.
        """
        name, accounts = person.username, self._common.accounts
        account = await accounts.get(name)
        if (earlier := self._planned.get(name)) is not None:
            if person.email and comparable(person.email) != comparable(earlier.email):
                raise NameTaken(
                    tr(
                        "line {line} has the username {name} with another address",
                        line=earlier.line,
                        name=name,
                    )
                )
            if account and not account.is_invited:
                await self._check_same_person(person, account, groups)
            self._notes.add(
                person.line, tr("the same user as an earlier line; only groups are added")
            )
            person.full_name = ""
        elif account is None:
            await accounts.check_name(name)
            if name in self._members:
                raise NameTaken(tr("{name} is also the name of a group in this list", name=name))
            person.action, person.invited = "create", True
        elif account.is_leaving:
            raise AccountLeaving(tr("the account {name} is being deleted", name=account_name(name)))
        else:
            await self._check_same_person(person, account, groups)
            if person.full_name and (own := (await self._common.people.get(name)).full_name):
                if not _may_be_same(own, person.full_name):
                    self._notes.add(
                        person.line,
                        tr(
                            "the account has another name, and keeps it. If this is somebody else,"
                            " give the row a"
                            " username of its own"
                        ),
                    )
                person.full_name = ""
            person.invited = await self._needs_invitation(account, person.email)
            if person.invited:
                person.email = person.email or account.recovery_address

    async def _check_same_person(
        self, person: ImportedPerson, account: Account, groups: Sequence[str]
    ) -> None:
        """Raise NameTaken if a row would change an account that is not known to have its address."""
        if not person.email or comparable(person.email) == comparable(account.recovery_address):
            return
        name = self._common.renamed.username(account.name)
        if account.is_invited and self._changes_addresses:
            note = tr("the account with its mail and groups goes to the person at the new address")
            self._notes.add(person.line, note)
        elif account.is_invited:
            raise NameTaken(
                tr(
                    "{name} was not invited at this address. For another person, choose another username."
                    " To correct the address, allow new addresses for invited people (--change-addresses)",
                    name=account_name(name),
                )
            )
        elif any(account.name not in self._members[each] for each in groups):
            invited_at = await self._addresses.address_of(account.name)
            if comparable(invited_at) != comparable(person.email):
                raise NameTaken(
                    tr(
                        "{name} was not invited at this address. For another person, choose another"
                        " username. For the same person, leave the address out",
                        name=account_name(name),
                    )
                )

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
        stems = _stems(address)
        # An earlier import can have chosen another spelling.
        used = [x for x in stems if await self._common.accounts.exists(x)] if stems[1:] else []
        stem = next(iter(used or stems), "")
        if not is_valid_name(stem):
            raise BadName(
                tr("no username can be made of {address}; add a column “username”", address=address)
            )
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
                    tr(
                        "there is already a user {name}. If that is this person, write {name}@{domain}; "
                        "otherwise add a column “username”",
                        name=name,
                        domain=self._common.cluster.domain,
                    )
                )
        raise NameTaken(
            tr("too many usernames begin with {stem}; add a column “username”", stem=stem)
        )

    async def groups(self, typed: Sequence[str]) -> list[str]:
        """Return the names of groups that exist or can be created. Raises BadName, NameTaken."""
        names: list[str] = []
        for text in typed:
            words = [user_name(word, self._common.cluster.domains) for word in text.split()]
            if all([await self._exists(word) for word in words]):
                names += words
                continue
            name = (
                words[0]
                if len(words) == 1 and is_valid_name(words[0])
                else await self._group_for(text)
            )
            if "@" in text or not is_valid_name(name):
                raise BadName(
                    tr(
                        "“{text}” cannot be a group: a name begins with a letter from a to z, and has up to "
                        "32 characters",
                        text=text[:100],
                    )
                )
            if not await self._exists(name) and name not in self._missing_groups:
                await self._check_new_group(name)
                self._missing_groups.add(name)
                self._members[name] = set()
            names.append(name)
        return list(dict.fromkeys(names))

    async def _group_for(self, title: str) -> str:
        """Return the group name for an imported title: an earlier import's, the best new name, or ""."""
        if title not in self._groups_by_title:
            self._groups_by_title[title] = await self._choose_group(title)
        return self._groups_by_title[title]

    async def _choose_group(self, title: str) -> str:
        names = _valid(map(as_name, [*latin_spellings(title), title]))
        if len(names) > 1:
            # The group can exist in any spelling, such as "baer" or "bar" for "Bär".
            if existing := [each for each in names if await self._exists(each)]:
                return await self._likeliest(title, existing) if existing[1:] else existing[0]
            for name in names:
                with suppress(NameTaken):
                    await self._check_new_group(name)
                    if name not in self._listed_names:
                        return name
        return next(iter(names), "")

    async def _likeliest(self, title: str, groups: Sequence[str]) -> str:
        """Return the existing group that contains most of the people listed under a group title.

        There can be several candidates, because "Bär" and "Bar" can both exist.
        """
        # A title that no row has was given for everybody.
        users = {
            self._common.renamed.key(each.username) or await self._addresses.user_at(each.address)
            for each in self._people
            if not each.problem and (title in each.groups or title not in self._titles)
        }
        return max(
            groups, key=lambda x: (len(self._members[x] & users), x not in self._plain_groups)
        )

    async def _exists(self, name: str) -> bool:
        if name not in self._members and (group := await find_group(self._common.table, name)):
            self._members[name] = set(group.members)
        return name in self._members and name not in self._missing_groups

    async def _check_new_group(self, name: str) -> None:
        try:
            if name in self._planned:
                raise NameTaken(tr("{name} is also a username in this list.", name=name))
            await self._common.accounts.check_name(name, reserved_names=True)
        except NameTaken as error:
            raise NameTaken(
                tr("the group {name} cannot be created. {reason}", name=name, reason=error)
            ) from error


def name_for(text: str) -> str:
    """Convert a name from another system to the best valid user or group name, or ""."""
    stems = [_stem(each) for each in latin_spellings(text) if as_name(each)]
    return next(iter(_valid([text.lower(), *stems])), "")


def _valid(names: Iterable[str]) -> list[str]:
    return list(filter(is_valid_name, dict.fromkeys(names)))


def _stems(address: str) -> list[str]:
    """Return the candidate usernames for a mail address, best first."""
    return _valid(map(_stem, latin_spellings(address.rpartition("@")[0].partition("+")[0])))


def _stem(text: str) -> str:
    stem = as_name(text)
    stem = re.sub(r"\.+", ".", stem if stem[:1].isalpha() else f"u{stem}")
    return stem[:_MAX_STEM_CHARS].rstrip(".")


def _may_be_same(one: str, other: str) -> bool:
    """Return whether one name is a short form of the other, as "A. King" is of "Ada Byron King"."""
    first, second = (set(re.findall(r"\w+", fold(each[:200]))) for each in (one, other))
    if first and second and (first ^ second) & {"jr", "sr", "ii", "iii"}:
        return False
    return any(
        short <= full | {word[0] for word in full - short}
        for short, full in ((first, second), (second, first))
    )
