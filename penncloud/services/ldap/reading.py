"""The LDAP queries that the cloud makes. Import this module only when a directory is used.

Filters are built as objects and never as text, so no value can change their structure.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing
from typing import Final

from attrs import frozen
from sansldap import FilterAnd, FilterEquality, FilterOr, FilterPresent, LDAPFilter

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import Listed, message_of, tr
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.ldap.client import CONNECT_TIMEOUT_S, MAX_ENTRIES, Bind, Connection
from penncloud.services.ldap.entries import (
    GROUP_ATTRIBUTES,
    PERSON_ATTRIBUTES,
    Entry,
    LdapGroup,
    LdapPerson,
    Memberships,
    Snapshot,
    comparable_dn,
    first_component,
    member_dns,
    person_of,
)
from penncloud.services.ldap.settings import (
    LdapUnavailable,
    Settings,
    Setup,
    parse_filter,
    parse_server,
)

_ACTIVE_DIRECTORY_CAPABILITY: Final = "1.2.840.113556.1.4.800"
_ROOT_ATTRIBUTES: Final = ("supportedCapabilities", "defaultNamingContext", "namingContexts")
_NAMES_PER_SEARCH: Final = 100


@frozen
class _Schema:
    name_attribute: str
    people: str
    groups: str
    default_filter: str


_ACTIVE_DIRECTORY: Final = _Schema(
    "sAMAccountName",
    "(sAMAccountType=805306368)",  # users, without computers and trusts
    "(objectClass=group)",
    "(!(isCriticalSystemObject=TRUE))",  # without Administrator, Domain Users and the like
)
_STANDARD: Final = _Schema(
    "uid",
    "(|(objectClass=person)(objectClass=posixAccount))",
    "(|(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)(objectClass=groupOfMembers)"
    "(objectClass=posixGroup))",
    "(objectClass=*)",
)


@frozen
class Reader:
    """Queries an open LDAP connection for people and groups. Every method raises LdapUnavailable."""

    _environment: Environment
    _connection: Connection
    _settings: Settings
    _schema: _Schema
    _base: str

    async def snapshot(self) -> Snapshot:
        entries = await self._people(FilterPresent(self._name_attribute))
        people = [self._person(each) async for each in paced(self._environment, entries)]
        groups = await self._groups(entries) if self._settings.has_groups else []
        return Snapshot(people, groups, self._warnings(entries))

    async def with_id(self, ldap_id: str) -> LdapPerson | None:
        attribute, _, value = ldap_id.partition(":")
        return await self._only(FilterEquality(attribute, bytes.fromhex(value)))

    async def with_login(self, login: str) -> LdapPerson | None:
        return await self._only(FilterEquality(self._name_attribute, login.encode()))

    async def check_password(self, person: LdapPerson, password: str) -> Bind:
        """Check a person's password by binding as that person.

        This must be the last request, because the connection loses the rights of the cloud.
        """
        return await self._connection.bind(person.dn, password)

    @property
    def _name_attribute(self) -> str:
        return self._settings.name_attribute or self._schema.name_attribute

    @property
    def _group_base(self) -> str:
        return self._settings.group_base_dn or self._base

    def _person(self, entry: Entry) -> LdapPerson:
        return person_of(entry, self._name_attribute, self._environment.now())

    async def _only(self, wanted: LDAPFilter) -> LdapPerson | None:
        entries = await self._people(wanted)
        return self._person(entries[0]) if len(entries) == 1 else None

    async def _people(self, wanted: LDAPFilter) -> list[Entry]:
        chosen = parse_filter(self._settings.user_filter or self._schema.default_filter)
        filters = [wanted, parse_filter(self._schema.people), chosen]
        return await self._search(self._base, filters, {*PERSON_ATTRIBUTES, self._name_attribute})

    async def _groups(self, people: Sequence[Entry]) -> list[LdapGroup]:
        wanted = self._settings.group_filter or self._schema.default_filter
        chosen = await self._search_groups(parse_filter(wanted))
        has_all = wanted == _STANDARD.default_filter
        groups = chosen if has_all else [*chosen, *await self._subgroups(chosen, people)]
        memberships = Memberships()
        async for entry in paced(self._environment, people):
            memberships.add_person(entry)
        async for entry in paced(self._environment, groups):
            memberships.add_group(entry)
        return [memberships.group(each) async for each in paced(self._environment, chosen)]

    async def _subgroups(self, chosen: Sequence[Entry], people: Sequence[Entry]) -> list[Entry]:
        """Return the groups that the filter does not select, but that the chosen ones contain."""
        seen = {comparable_dn(x.dn) async for x in paced(self._environment, [*people, *chosen])}
        found: list[Entry] = []
        level = chosen
        while level and len(found) <= MAX_ENTRIES:
            unknown = {}
            async for dn in paced(
                self._environment, (x for each in level for x in member_dns(each))
            ):
                if (key := comparable_dn(dn)) not in seen:
                    seen.add(key)
                    unknown[key] = dn
            level = await self._groups_among(unknown)
            found += level
        if level:
            raise LdapUnavailable(tr("the response is too large; narrow the base DN or the filter"))
        return found

    async def _groups_among(self, dns: dict[str, str]) -> list[Entry]:
        """Return the groups among some DNs, which are given by their comparable form.

        Most of them are people whom the filter excludes. So one search asks for many, by the first component
        of their DNs, which every server can match.
        """
        names = {first_component(dn) async for dn in paced(self._environment, dns.values())}
        found = []
        for some in chunks(sorted(filter(None, names)), _NAMES_PER_SEARCH):
            groups = await self._search_groups(FilterOr([FilterEquality(*each) for each in some]))
            found += [each for each in groups if comparable_dn(each.dn) in dns]
        return found

    async def _search_groups(self, wanted: LDAPFilter) -> list[Entry]:
        filters = [parse_filter(self._schema.groups), wanted]
        return await self._search(self._group_base, filters, {*GROUP_ATTRIBUTES})

    async def _search(
        self, base: str, filters: list[LDAPFilter], attributes: set[str]
    ) -> list[Entry]:
        found = await self._connection.search(base, FilterAnd(filters), sorted(attributes))
        # An entry that changes during the search can be on two pages.
        by_id = {each.id: each async for each in paced(self._environment, found)}
        if "" in by_id:
            raise LdapUnavailable(
                tr(
                    "the cloud's account cannot read the lasting id (entryUUID or objectGUID) of {name}",
                    name=by_id[""].dn[:200],
                )
            )
        return list(by_id.values())

    def _warnings(self, people: Sequence[Entry]) -> list[str]:
        if self._schema is _ACTIVE_DIRECTORY:
            # Its referrals say nothing: each domain has some, for DNS and its configuration.
            if all(each.first("userAccountControl") for each in people):
                return []
            return [tr("the cloud's account cannot read who is disabled (userAccountControl)")]
        return [
            tr("the entries at {url} are on another server, and are not read", url=each[:200])
            for each in sorted(self._connection.referrals)
        ]


async def ask_directory[T](
    environment: Environment,
    setup: Setup,
    question: Callable[[Reader], Awaitable[T]],
    problems: list[str] | None = None,
) -> T:
    """Ask the servers in turn, and return the first answer. Raises LdapUnavailable if none has one.

    `question` raises LdapUnavailable to try the next server, and returns None if this one lacks an entry,
    which a replica does while it is filled. `problems` gets the errors of the servers that were skipped.
    """
    problems = [] if problems is None else problems
    answers = []
    for url in setup.settings.servers.split():
        with closing(Connection(environment.reactor, parse_server(url))) as connection:
            try:
                answers.append(await question(await _start(environment, connection, setup)))
            except LdapUnavailable as error:
                problems.append(message_of(error))
        if answers and answers[-1] is not None:
            break
    if not answers:
        raise LdapUnavailable(Listed.of(list(dict.fromkeys(problems)), "; "))
    return answers[-1]


async def _start(environment: Environment, connection: Connection, setup: Setup) -> Reader:
    settings = setup.settings
    await connection.open(settings.authority)
    name = settings.bind_dn
    if name:
        result = await connection.bind(name, setup.password, CONNECT_TIMEOUT_S)
        if result is Bind.REFUSED:
            raise LdapUnavailable(tr("the directory rejects the password of {name}", name=name))
        if result is not Bind.ACCEPTED:
            raise LdapUnavailable(
                tr("the password of {name} has expired or must be changed", name=name)
            )
    root = await connection.read("", _ROOT_ATTRIBUTES)
    bases = root.texts("defaultNamingContext") or root.texts("namingContexts")
    if not settings.base_dn and len(bases) != 1:
        raise LdapUnavailable(tr("the directory needs a base DN, such as dc=example,dc=org"))
    is_active_directory = _ACTIVE_DIRECTORY_CAPABILITY in root.texts("supportedCapabilities")
    schema = _ACTIVE_DIRECTORY if is_active_directory else _STANDARD
    return Reader(environment, connection, settings, schema, settings.base_dn or bases[0])
