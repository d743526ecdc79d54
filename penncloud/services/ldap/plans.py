"""Plans an LDAP sync: compares the directory with the cloud. A preview shows the steps; a sync runs them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from attrs import evolve, frozen

from penncloud.platform.i18n import account_name, message_of, tr
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.concurrency import gather_paced
from penncloud.services.common import Common
from penncloud.services.identity.accounts import ADMIN, Account, BadName, NameTaken, is_valid_name
from penncloud.services.identity.profiles import BadProfile, check_full_name
from penncloud.services.identity.rows import Group
from penncloud.services.joining.plans import name_for
from penncloud.services.ldap.addresses import AddressPlanner, Claimant, Domains, ListedNames
from penncloud.services.ldap.entries import (
    LdapGroup,
    LdapPerson,
    Snapshot,
    comparable,
    comparable_dn,
)
from penncloud.services.ldap.large_changes import LargeChanges
from penncloud.services.ldap.links import ACTOR, Links, Owner, needs_switch
from penncloud.services.ldap.rows import (
    GROUPS,
    LDAP_ROW,
    PEOPLE,
    WAITING,
    Consent,
    GroupLink,
    PersonLink,
)
from penncloud.services.ldap.settings import LdapUnavailable, Settings, Setup
from penncloud.services.ldap.steps import ACTIONS, Plan, Problem, Step
from penncloud.services.mail.addresses.aliases import Aliases

if TYPE_CHECKING:
    from penncloud.services.ldap.reading import Reader


@frozen
class _Cloud:
    """The cloud's state before a sync."""

    # By lasting id.
    accounts: dict[str, Account]
    people: dict[str, PersonLink]
    group_links: dict[str, GroupLink]
    # By name or address.
    groups: dict[str, Group]
    aliases: dict[str, tuple[str, ...]]
    waiting: frozenset[str]


async def make_plan(common: Common, setup: Setup, consent: Consent) -> Plan:
    """Compare the directory with the cloud, and return the steps of a sync without executing them.

    Raises Unavailable, which is LdapUnavailable if the directory is the cause.
    """
    cloud = await _read_cloud(common)
    server_problems: list[str] = []
    snapshot = await read_snapshot(common, setup, cloud.accounts, server_problems)

    async def compare(*, are_confirmed: bool) -> Plan:
        large = LargeChanges(cloud.waiting, are_confirmed=are_confirmed)
        plan = await _Planner(common, cloud, setup.settings, consent, large).compare(snapshot)
        plan.server_problems = server_problems
        return plan

    cautious = await compare(are_confirmed=False)
    if not cautious.losses:
        return cautious
    complete = await compare(are_confirmed=True)
    usual = set(cautious.steps)
    cautious.large = complete.large = [each for each in complete.steps if each not in usual]
    is_confirmed = consent.accepts_losses and consent.previewed in ("", cautious.code)
    return complete if is_confirmed else cautious


async def read_snapshot(
    common: Common, setup: Setup, linked: Collection[str] = (), problems: list[str] | None = None
) -> Snapshot:
    """Read the first server that has people. Raises LdapUnavailable.

    `linked` has the ids of people with accounts. For `problems`, see `ask_directory`.
    """
    from penncloud.services.ldap.reading import ask_directory

    async def read(reader: Reader) -> Snapshot:
        snapshot = await reader.snapshot()
        people = [
            each
            async for each in paced(common.environment, snapshot.people)
            if each.id in linked or _is_person(each, setup.settings.bind_dn)
        ]
        if not people:
            raise _nobody(setup.settings)
        return evolve(snapshot, people=people)

    return await ask_directory(common.environment, setup, read, problems)


def _is_person(person: LdapPerson, bind_dn: str) -> bool:
    """Return whether an entry is a person, and not a computer or the cloud's bind account.

    The bind account is given as a DN, NAME@DOMAIN or DOMAIN\\NAME.
    """
    if person.login.endswith("$"):
        return False
    if "=" in bind_dn:
        return comparable_dn(bind_dn) != comparable_dn(person.dn)
    return comparable(bind_dn.partition("@")[0].rpartition("\\")[2]) != comparable(person.login)


def _nobody(settings: Settings) -> LdapUnavailable:
    if settings.name_attribute:
        return LdapUnavailable(
            tr(
                "the directory answers with nobody; check the attribute {name}, the base, the filter"
                " and the account",
                name=settings.name_attribute,
            )
        )
    return LdapUnavailable(
        tr("the directory answers with nobody; check the base, the filter and the account")
    )


async def _read_cloud(common: Common) -> _Cloud:
    await common.settings.read_renamed()
    row = LDAP_ROW.open(common.table)
    accounts, people = {}, {}
    async for page in row.pages(PEOPLE):
        links = page.values()
        reads = (common.accounts.get(each.name) for each in links)
        found = [each async for each in gather_paced(common.environment, reads)]
        for ldap_id, link, account in zip(page.keys(), links, found, strict=True):
            if account is not None and account.ldap_id == ldap_id:
                accounts[ldap_id] = account
                if not account.is_leaving:
                    people[ldap_id] = link
    groups = {each.name: each for each in await common.groups.all()}
    group_links = {
        each.key: each.value
        async for each in row.scan(GROUPS)
        if (group := groups.get(each.value.name)) and group.identity == each.value.identity
    }
    return _Cloud(
        accounts=accounts,
        people=people,
        group_links=group_links,
        groups=groups,
        aliases={str(each): each.targets for each in await Aliases(common.table).all()},
        waiting=frozenset(await row.get(WAITING, ())),
    )


class _Planner:
    def __init__(
        self,
        common: Common,
        cloud: _Cloud,
        settings: Settings,
        consent: Consent,
        large: LargeChanges,
    ) -> None:
        self._common = common
        self._environment = common.environment
        self._cloud = cloud
        self._settings = settings
        self._consent = consent
        self._large = large
        self._links = Links(common)
        self._plan = Plan()
        self._step = self._plan.add_step
        self._problem = self._plan.add_problem
        self._domains = Domains(common.cluster.domains)
        self._accounts = cloud.accounts
        self._groups = cloud.groups
        self._people = dict(cloud.people)  # also gets those whose account is only planned
        # The names that follow an entry, or are planned to.
        self._claimed = {each.name for each in cloud.accounts.values()}
        self._spared: set[str] = set()  # the users whose disabling waits for confirmation
        self._group_claimants: list[Claimant] = []

    async def compare(self, snapshot: Snapshot) -> Plan:
        people, plan = snapshot.people, self._plan
        plan.problems += [Problem("", each) for each in snapshot.warnings]
        self._disable_leavers(people)
        await self._add_people(people)
        if self._consent.links_existing:
            await self._report_disabled_namesakes(people)
        linked = [each for each in people if each.id in self._people]
        async for person in paced(self._environment, linked):
            self._follow_account(person)
            self._follow_names(person)
        if self._settings.has_groups:
            await self._follow_groups(
                snapshot.groups, {x.id: self._people[x.id].name for x in linked}
            )
        await self._follow_addresses(linked)
        plan.people = len(linked)
        plan.losses = self._large.texts
        plan.is_severe = self._large.is_severe
        plan.waiting = frozenset(self._large.waiting)
        order = list(ACTIONS)
        plan.steps.sort(key=lambda step: (order.index(step.action), step.name))
        return plan

    # -- people ----------------------------------------------------------------------------------------

    def _disable_leavers(self, people: Sequence[LdapPerson]) -> None:
        enabled = {x.name: key for key, x in self._accounts.items() if not x.disabled}
        is_active = {each.id: each.is_active for each in people}
        missing = {name for name, key in enabled.items() if key not in is_active}
        disabled = {name for name, key in enabled.items() if not is_active.get(key, True)}
        self._spared |= self._large.missing_people(missing, len(enabled))
        self._spared |= self._large.disabled_people(disabled, len(enabled))
        for name in (missing | disabled) - self._spared:
            reason = tr("not in the directory") if name in missing else ""
            self._step(
                "disable", name, reason, partial(self._links.set_enabled, enabled[name], False)
            )

    async def _add_people(self, people: Sequence[LdapPerson]) -> None:
        uses = Counter(comparable(each.login) for each in people if each.is_active)
        new = [each for each in people if each.is_active and each.id not in self._accounts]
        listed = ListedNames(self._domains)
        async for person in paced(self._environment, people if new else ()):
            listed.add(person)
        # "ada-king" gets that name before "Ada King" does.
        new.sort(key=lambda each: (not is_valid_name(each.login.lower()), each.login))
        async for person in paced(self._environment, new):
            if uses[comparable(person.login)] > 1:
                self._problem(person.dn, tr("several people in the directory have this username"))
                continue
            try:
                await self._add_person(person, listed)
            except (BadName, NameTaken) as error:
                self._problem(person.login, message_of(error))

    async def _other_name(self, person: LdapPerson, name: str, listed: ListedNames) -> str:
        """Return a username for a person whose own would be the address of somebody else."""
        for text in (*listed.of(person), *(f"{name}{number}" for number in range(2, 10))):
            with suppress(BadName, NameTaken):
                other = self._unclaimed_name(text)
                await self._common.accounts.check_name(other)
                if not listed.belongs_to_other(other, person) and other not in listed.logins:
                    note = tr(
                        "the username {name} is somebody else's address, so the account is named {other}",
                        name=name,
                        other=other,
                    )
                    self._problem(person.login, note)
                    return other
        raise NameTaken(
            tr("{name} belongs to another entry of the directory", name=account_name(name))
        )

    async def _add_person(self, person: LdapPerson, listed: ListedNames) -> None:
        name = self._unclaimed_name(person.login.partition("@")[0])
        if name == ADMIN and not self._consent.links_existing:
            return  # Many directories have an entry `admin`, and the name is always taken here.
        account = await self._common.accounts.get(name)
        if account is None:
            if listed.belongs_to_other(name, person):
                name = await self._other_name(person, name, listed)
            await self._common.accounts.check_name(name)
            self._step(
                "create", name, person.dn, partial(self._links.create_account, ACTOR, name, person)
            )
        elif account.is_admin:
            raise NameTaken(
                tr("{name} is an administrator here, and stays local", name=account_name(name))
            )
        else:
            self._check_may_link(name)
            _check_invited_as(account, person)
            self._step(
                "link", name, person.dn, partial(self._links.link_account, ACTOR, account, person)
            )
        self._claimed.add(name)
        self._people[person.id] = PersonLink(name, person.login)

    async def _report_disabled_namesakes(self, people: Sequence[LdapPerson]) -> None:
        """Report disabled entries that have the name of an enabled account.

        They are not linked, because the account can be another person's.
        """
        disabled = [each for each in people if not each.is_active and each.id not in self._accounts]
        async for person in paced(self._environment, disabled):
            name = self._common.renamed.key(name_for(person.login.partition("@")[0]))
            account = await self._common.accounts.get(name)
            if account and not account.disabled and account.name not in self._claimed:
                text = tr(
                    "disabled in the directory, but the local account {name} stays enabled",
                    name=account_name(account.name),
                )
                self._problem(person.login, text)

    def _unclaimed_name(self, text: str) -> str:
        if not (name := name_for(text)):
            raise BadName(tr("no name with the letters a to z can be made of it"))
        name = self._common.renamed.key(name)
        if name in self._claimed:
            raise NameTaken(
                tr("{name} belongs to another entry of the directory", name=account_name(name))
            )
        return name

    def _check_may_link(self, name: str) -> None:
        if not self._consent.links_existing:
            self._plan.has_namesakes = True
            raise NameTaken(tr("the name {name} is in use here, and is not linked", name=name))

    def _follow_account(self, person: LdapPerson) -> None:
        if (account := self._accounts.get(person.id)) is None:
            return
        if person.is_active and needs_switch(account, True):
            self._step(
                "enable", account.name, "", partial(self._links.set_enabled, person.id, True)
            )
        if person.is_active and account.ldap_stamp != person.stamp:
            self._step(
                "password", account.name, "", partial(self._links.follow_password, account, person)
            )

    def _follow_names(self, person: LdapPerson) -> None:
        link = self._people[person.id]
        if person.login != link.login:
            self._step("login", link.name, person.login, partial(self._links.set_login, person))
        try:
            full_name = check_full_name(person.full_name)
        except BadProfile as error:
            self._problem(person.login, message_of(error))
            return
        if full_name and full_name != link.full_name:
            self._step(
                "name",
                link.name,
                full_name,
                partial(self._links.set_full_name, person.id, full_name),
            )

    # -- addresses -------------------------------------------------------------------------------------

    async def _follow_addresses(self, linked: Sequence[LdapPerson]) -> None:
        """Plan the aliases, and the details that logins and applications read."""
        by_id = {each.id: each for each in linked}
        claimants = {
            key: self._claimant(key, by_id.get(key))
            async for key in paced(self._environment, self._people)
        }
        names = self._claimed | self._groups.keys()
        planner = AddressPlanner(self._common, self._plan, self._cloud.aliases, names)
        await planner.follow([*claimants.values(), *self._group_claimants], self._large)
        uses = Counter(each.principal_name for each in linked)
        async for person in paced(self._environment, linked):
            is_shared = person.principal_name and uses[person.principal_name] > 1
            if is_shared:
                self._problem(
                    person.principal_name, tr("several people in the directory have this username")
                )
            details = {
                "principal_name": "" if is_shared else person.principal_name,
                "given_name": _valid_name(person.given_name),
                "family_name": _valid_name(person.family_name),
                "address": planner.main_address(claimants[person.id]),
                "is_disputed": planner.is_disputed(claimants[person.id]),
            }
            if any(getattr(self._people[person.id], key) != x for key, x in details.items()):
                self._plan.notes.append(partial(self._links.set_details, person.id, **details))

    def _claimant(self, ldap_id: str, person: LdapPerson | None) -> Claimant:
        link = self._people[ldap_id]
        has_left = not (person and person.is_active) and link.name not in self._spared
        if person is None:
            return Claimant(Owner(ldap_id), link, link.login, None, has_left=has_left)
        addresses = list(filter(None, map(self._domains.normalize, person.addresses)))
        return Claimant(
            owner=Owner(ldap_id),
            link=link,
            label=person.login,
            listed=set(addresses),
            main=addresses[0] if addresses else "",
            has_left=has_left,
        )

    # -- groups ----------------------------------------------------------------------------------------

    async def _follow_groups(self, sources: Sequence[LdapGroup], names: dict[str, str]) -> None:
        """Plan the steps that sync groups and their members.

        `names` has the usernames of the people in the directory. Local members are left alone.
        """
        links = self._cloud.group_links
        self._claimed.update(each.name for each in links.values())
        by_id = {key: LdapGroup(key, link.title, frozenset()) for key, link in links.items()}
        by_id |= {each.id: each for each in sorted(sources, key=lambda each: (each.title, each.id))}
        staying = set(names.values())
        wanted = {
            source.id: {names[each]: each for each in source.members if each in names}
            async for source in paced(self._environment, by_id.values())
        }
        present = {
            key: staying.intersection(self._groups[x.name].members) for key, x in links.items()
        }
        removals = {
            (x.name, user) for key, x in links.items() for user in present[key] - wanted[key].keys()
        }
        sizes = {link.name: len(present[key]) for key, link in links.items()}
        held = self._large.members(removals, sizes, has_groups=bool(sources))
        waiting_groups = {group for group, _ in held}
        # Those who are missing in the directory leave its groups.
        users = staying | ({each.name for each in self._people.values()} - self._spared)
        async for source in paced(self._environment, by_id.values()):
            link = links.get(source.id)
            name = link.name if link else await self._add_group(source, set(wanted[source.id]))
            if not name:
                continue
            if link and link.title != source.title:
                self._step(
                    "describe-group", name, source.title, partial(self._links.set_title, source)
                )
            self._plan.groups += 1
            group = self._groups.get(name, Group(name=name))
            removable = {x for x in group.members if x in users and (name, x) not in held}
            self._follow_members(group, source.id, removable, wanted[source.id])
            is_unknown = name in waiting_groups and not source.addresses
            listed = None if is_unknown else self._domains.normalize_all(source.addresses)
            link = link or GroupLink(name, group.identity, source.title)
            self._group_claimants.append(
                Claimant(Owner(source.id, True), link, source.title, listed)
            )

    async def _add_group(self, source: LdapGroup, members: set[str]) -> str:
        """Plan the local group for an LDAP group. Return its name, or "" if it is skipped."""
        # Unix gives each user a private group with the user's name.
        if not members or members == {name_for(source.title)}:
            return ""
        try:
            name = self._unclaimed_name(source.title)
            if group := self._groups.get(name):
                self._check_may_link(name)
                self._step(
                    "link-group",
                    name,
                    source.title,
                    partial(self._links.link_group, ACTOR, group, source),
                )
            else:
                await self._common.accounts.check_name(name)
                self._step(
                    "create-group",
                    name,
                    source.title,
                    partial(self._links.create_group, ACTOR, name, source),
                )
        except (BadName, NameTaken) as error:
            self._problem(source.title, message_of(error))
            return ""
        self._claimed.add(name)
        return name

    def _follow_members(
        self, group: Group, group_id: str, removable: set[str], wanted: dict[str, str]
    ) -> None:
        name = group.name
        if leaving := tuple(sorted(removable - wanted.keys())):
            remove = partial(self._links.remove_members, group_id, leaving)
            self._plan.steps.append(
                Step("remove-members", name, ", ".join(leaving), remove, leaving)
            )
        if joining := sorted(wanted.keys() - group.members):
            add = partial(self._links.add_members, group_id, [wanted[each] for each in joining])
            self._step("add-members", name, ", ".join(joining), add)
        if managers := sorted(wanted.keys() & group.absent_managers):
            restore = partial(self._links.restore_managers, group_id, managers)
            self._step("restore-managers", name, ", ".join(managers), restore)


def _valid_name(text: str) -> str:
    """Return a given or family name, or "" if a profile could not have it."""
    try:
        return check_full_name(text)
    except BadProfile:
        return ""


def _check_invited_as(account: Account, person: LdapPerson) -> None:
    """Raise NameTaken if an account waits for somebody at an address that the directory's entry lacks."""
    addresses = {each.casefold() for each in person.addresses}
    invited_at = account.recovery_address if account.is_invited else ""
    if invited_at and invited_at.casefold() not in addresses:
        raise NameTaken(
            tr(
                "{name} was invited at {address}, which this entry does not have. If it is the same person,"
                " use “penncloud ldap link”",
                name=account_name(account.name),
                address=invited_at,
            )
        )
