"""The services on which every feature is built."""

from __future__ import annotations

from functools import cached_property, partial

from argon2 import PasswordHasher

from penncloud.platform.config import Cluster, Role
from penncloud.platform.environment import Environment
from penncloud.platform.http.outside_http import Outside
from penncloud.services.base.concurrency import gather
from penncloud.services.base.feature import BaseFeature
from penncloud.services.base.jobs.administration import JobAdministration
from penncloud.services.base.jobs.finalization import Finalization
from penncloud.services.base.jobs.migrator import Migrator
from penncloud.services.base.jobs.runner import JobRunner
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.purging import Purging
from penncloud.services.base.records import RowCache
from penncloud.services.base.search import Search
from penncloud.services.base.virus_scanner import VirusScanner
from penncloud.services.cooperation import NoticeSender
from penncloud.services.identity.administration import MAX_KEPT_BYTES, UserAdministration
from penncloud.services.identity.cloud_space import CloudSpace
from penncloud.services.identity.feature import IdentityFeature
from penncloud.services.identity.guests.guests import Guests
from penncloud.services.identity.guests.members import GuestMembers
from penncloud.services.identity.meetings import Meetings
from penncloud.services.identity.presence import Presence
from penncloud.services.identity.quotas import Quotas
from penncloud.services.identity.rows import guest_names, next_owners
from penncloud.services.identity.services import IdentityServices
from penncloud.store.client.directory import ServerDirectory
from penncloud.store.table import Table


class Common(IdentityServices):
    """The shared services of `base` and `identity`, built lazily, and the features built so far.

    `role` is the configuration of the server that uses them; a command has none. `http` is the same in a
    frontend, and has the defaults elsewhere.
    """

    def __init__(
        self,
        table: Table,
        environment: Environment,
        cluster: Cluster,
        role: Role | None = None,
        *,
        hasher: PasswordHasher | None = None,
        directory: ServerDirectory | None = None,
        outside: Outside | None = None,
    ) -> None:
        super().__init__(
            table, environment, cluster, role, hasher=hasher, directory=directory, outside=outside
        )
        owners = partial(next_owners, table)
        self.finalization = Finalization(
            table=table,
            now=environment.now,
            jobs=self.jobs,
            migrations=self.migrations,
            audit=self.audit,
            directory=directory,
        )
        migrator = Migrator(
            table=table,
            now=environment.now,
            jobs=self.jobs,
            migrations=self.migrations,
            finalization=self.finalization,
            next_owners=owners,
            directory=directory,
        )
        self.features += [
            BaseFeature(table, self.jobs, migrator, self.purging),
            IdentityFeature(self),
        ]

    @cached_property
    def job_runner(self) -> JobRunner:
        server = self.role.id or "a command"
        return JobRunner(self.jobs, self.table, self.environment, server, self.incarnation)

    @cached_property
    def job_admin(self) -> JobAdministration:
        return JobAdministration(self.jobs, self.migrations, self.audit)

    @cached_property
    def purging(self) -> Purging:
        # The other half of the services' time is for the jobs that request it, and for the run.
        delay_s = self.cluster.purge_share_s / 2
        owners = partial(next_owners, self.table)
        return Purging(
            environment=self.environment,
            jobs=self.jobs,
            notifications=self.notifications,
            features=self.features,
            next_owners=owners,
            guests=partial(guest_names, self.table),
            delay_s=delay_s,
        )

    @cached_property
    def virus_scanner(self) -> VirusScanner | None:
        clamd = self.cluster.clamd
        return VirusScanner(self.environment, clamd) if clamd else None

    @cached_property
    def search(self) -> Search:
        return Search(self.environment, self.features, self.parts, self.audit)

    @cached_property
    def presence(self) -> Presence:
        return Presence(self.table, self.environment, f"{self.incarnation:x}")

    @cached_property
    def meetings(self) -> Meetings:
        return Meetings(self.settings, self.environment.entropy)

    @cached_property
    def quotas(self) -> Quotas:
        return Quotas(self.table, self.features, self.settings)

    @cached_property
    def space(self) -> CloudSpace:
        return CloudSpace(self.environment, self.directory)

    @cached_property
    def guests(self) -> Guests:
        return Guests(self, self.feature(IdentityFeature).guest_codes, self._send_notice)

    @cached_property
    def user_admin(self) -> UserAdministration:
        return UserAdministration(
            table=self.table,
            accounts=self.accounts,
            authenticator=self.authenticator,
            groups=self.groups,
            invitations=self.invitations,
            settings=self.settings,
            quotas=self.quotas,
            audit=self.audit,
            people=self.people,
            credential_issuer=self.credential_issuer,
            revocations=self.revocations,
            migrations=self.migrations,
            guest_members=GuestMembers(self.table, self.guests, self.migrations, self.audit),
            kept=RowCache("user_details", self.table, MAX_KEPT_BYTES, self.environment.now),
        )

    async def set_up_if_new(self) -> None:
        """Store the initial settings if the cloud has no accounts.

        Call this before creating the first account.
        """
        if not await self.accounts.find_names("", 1):
            await self.settings.set_up_new_cloud()

    async def stop(self) -> None:
        """Flush pending audit entries, within a time limit. Call this before the table stops."""
        self.settings.stop()
        logs = self.audit.stop(), self.authenticator.logins.stop()
        await gather([*logs, *(each.stop() for each in self.features)])

    async def _send_notice(self, address: str, subject: str, text: str, cause: MailCause) -> None:
        await self.offered(NoticeSender).send(address, subject, text, cause=cause)
