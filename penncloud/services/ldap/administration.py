"""Administration of the LDAP sync, for the admin console and the commands."""

from __future__ import annotations

from collections.abc import AsyncIterator

from attrs import frozen

from penncloud.platform.i18n import account_name, tr
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.consequences import OnFound, Preview, ignore_found
from penncloud.services.base.edits import Base
from penncloud.services.base.secrets import StoredSecret
from penncloud.services.common import Common
from penncloud.services.identity.groups import find_group
from penncloud.services.ldap.entries import comparable
from penncloud.services.ldap.following import FOLLOW_DIRECTORY
from penncloud.services.ldap.links import Links
from penncloud.services.ldap.plans import make_plan, read_snapshot
from penncloud.services.ldap.previews import preview_of
from penncloud.services.ldap.rows import (
    CONSENT,
    DRAFT,
    GROUPS,
    LDAP_ROW,
    SETUP,
    STATUS,
    Consent,
    Status,
)
from penncloud.services.ldap.settings import LdapRefused, Settings, Setup
from penncloud.services.ldap.steps import Plan
from penncloud.store.table import SubOperation


@frozen
class State:
    """The active LDAP setup, its draft and the last sync status. `version` covers setup and draft."""

    setup: Setup | None
    draft: Setup | None
    status: Status | None
    version: str

    @property
    def latest(self) -> Setup | None:
        return self.draft or self.setup


class LdapAdministration:
    """Configures, previews and starts LDAP sync, and links single users and groups.

    Methods raise LdapRefused and Unavailable, which is LdapUnavailable if the directory is the cause.
    """

    def __init__(self, common: Common) -> None:
        self._common = common
        self.clock = common.environment.reactor
        self._links = Links(common)
        self._row = LDAP_ROW.open(common.table)

    async def state(self) -> State:
        setup, draft, status = await self._row.read_many((SETUP, DRAFT, STATUS))
        return State(setup.value, draft.value, status.value, f"{setup.version}.{draft.version}")

    async def setup(self) -> Setup:
        if (setup := await self._row.get(SETUP)) is None:
            raise LdapRefused(tr("no directory is set up"))
        return setup

    def prepare(self, settings: Settings, password: str, old: Setup | None) -> Setup:
        """Validate LDAP settings, and return them with the bind password as a `Setup`.

        An empty password means the password of `old`.
        """
        settings = settings.tidied()
        settings.check()
        if not settings.bind_dn:
            return keep_unknown(old, Setup(settings))
        if not password and _needs_password(settings, old):
            raise LdapRefused(tr("enter the password of {name}", name=settings.bind_dn))
        if old is not None and password in ("", old.password):
            return keep_unknown(old, Setup(settings, old.password, old.password_id))
        return keep_unknown(
            old, Setup(settings, password, self._common.environment.entropy(16).hex())
        )

    @retry_on_conflict
    async def save_draft(self, typed: Settings, password: str, base: Base) -> None:
        """Store draft LDAP settings, which have no effect until `start`. Raises EditConflict."""
        setup, draft = await self._row.read_many((SETUP, DRAFT))
        old = draft.value or setup.value or Setup()
        settings = base.merge_fields(typed, old.settings, Settings.__struct_fields__)
        if password and _recipient(settings) != _recipient(typed):
            raise LdapRefused(
                tr("the server or the account was changed elsewhere; reload the page")
            )
        new = self.prepare(settings, password, old)
        await self._row.mutate([setup.if_unchanged(), *draft.replace(new)])

    async def discard_draft(self) -> None:
        await self._row.delete(DRAFT)

    async def preview(self, setup: Setup, consent: Consent) -> Plan:
        return await make_plan(self._common, setup, consent)

    async def consequences(self, plan: Plan, on_found: OnFound = ignore_found) -> Preview:
        """Describe the large changes of a plan."""
        return await preview_of(self._common, plan, on_found)

    async def start(self, actor: str, setup: Setup, consent: Consent) -> None:
        """Activate an LDAP setup, and schedule a sync."""
        common = self._common
        operations: list[SubOperation] = [SETUP.put(setup), CONSENT.put(consent)]
        old = await self.state()
        # A draft stays only if this is just another run with the current settings.
        if setup == old.draft or setup != old.setup:
            operations.append(DRAFT.delete())
        await common.jobs.mutate(self._row, operations, FOLLOW_DIRECTORY, "")
        await common.audit.record(actor, "follow directory", setup.settings.servers)
        await common.jobs.schedule(FOLLOW_DIRECTORY)

    async def run_now(self) -> Status:
        """Run the LDAP sync in this process, and return its status."""
        await self._common.job_runner.run_now(FOLLOW_DIRECTORY)
        return await self._row.get(STATUS, Status())

    async def disconnect(self, actor: str) -> None:
        """Delete the LDAP settings. The sync job then makes all accounts local, without passwords."""
        common = self._common
        setup = await self.setup()
        own = await common.accounts.get(actor)
        if own is not None and own.ldap_id:
            raise LdapRefused(
                tr("you would no longer be able to log in; use a local administrator's account")
            )
        deletions = [SETUP.delete(), DRAFT.delete(), CONSENT.delete()]
        await common.jobs.mutate(self._row, deletions, FOLLOW_DIRECTORY, "")
        await common.audit.record(actor, "disconnect directory", setup.settings.servers)
        await common.jobs.schedule(FOLLOW_DIRECTORY)

    async def link_user(self, actor: str, name: str, login: str) -> None:
        """Link an LDAP person to a local account, creating it if needed. Raises BadName, NameTaken."""
        from penncloud.services.ldap.reading import ask_directory

        account = await self._common.accounts.get(self._common.renamed.key(name))
        if account is not None and account.is_admin and not account.ldap_id:
            raise LdapRefused(
                tr("{name} is an administrator here, and stays local", name=account_name(name))
            )
        setup, environment = await self.setup(), self._common.environment
        person = await ask_directory(environment, setup, lambda reader: reader.with_login(login))
        if person is None:
            raise _not_unique(login)
        if other := await self._links.account_of(person.id):
            raise _already_linked(login, other.name)
        if account is None:
            await self._links.create_account(actor, name, person)
        else:
            await self._links.link_account(actor, account, person)

    async def link_group(self, actor: str, name: str, title: str) -> None:
        """Link an LDAP group to a local group, which is created if it is missing, like `link_user`."""
        groups = (await read_snapshot(self._common, await self.setup())).groups
        found = [each for each in groups if comparable(each.title) == comparable(title)]
        if len(found) != 1:
            raise _not_unique(title)
        other = await self._row.get(GROUPS[found[0].id])
        if other is not None and await find_group(self._common.table, other.name):
            raise _already_linked(title, other.name)
        if group := await find_group(self._common.table, name):
            await self._links.link_group(actor, group, found[0])
        else:
            await self._links.create_group(actor, name, found[0])

    async def unlink(self, actor: str, name: str) -> None:
        """Detach an account or a group from the LDAP directory, making it local."""
        account = await self._common.accounts.get(name)
        if account is not None and account.ldap_id:
            if await self._links.account_of(account.ldap_id) == account:
                await self._links.unlink(actor, account.ldap_id)
                return
            # It was locked for a deletion while the directory was disconnected.
            await self._common.accounts.unlink_from_ldap(account)
        elif not await self._links.forget_group(name):
            raise LdapRefused(
                tr("{name} does not come from the directory", name=account_name(name))
            )
        await self._common.audit.record(actor, "unlink from directory", name)

    async def is_followed(self, group: str) -> bool:
        """Return whether a group's members are synced from the LDAP directory."""
        return any([each.value.name == group async for each in self._row.scan(GROUPS)])

    async def passwords(self) -> AsyncIterator[StoredSecret]:
        stored = filter(None, await self._row.get_many([SETUP, DRAFT]))
        # It has no holder, because another spelling of the account would pass for a new password.
        for held in {StoredSecret(x.password_id) for x in stored if x.password}:
            yield held


def _needs_password(settings: Settings, old: Setup | None) -> bool:
    """Return whether the bind password must be re-entered.

    A stored password is never sent to a new recipient.
    """
    return old is None or _recipient(old.settings) != _recipient(settings)


def _recipient(settings: Settings) -> tuple[str, ...]:
    return settings.servers, settings.authority, settings.bind_dn


def _not_unique(name: str) -> LdapRefused:
    return LdapRefused(tr("the filters select no entry “{name}”, or several", name=name))


def _already_linked(entry: str, name: str) -> LdapRefused:
    return LdapRefused(
        tr("“{entry}” is already linked to {name}", entry=entry, name=account_name(name))
    )
