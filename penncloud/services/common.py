"""The services on which every feature is built."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import TypeVar, cast

from argon2 import PasswordHasher

from penncloud.platform.config import Cluster, Http, Role
from penncloud.platform.environment import Environment
from penncloud.platform.http.outside_http import Outside
from penncloud.rpc.registration import new_incarnation
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import both
from penncloud.services.base.declarations import Feature
from penncloud.services.base.feature import BaseFeature
from penncloud.services.base.jobs.administration import JobAdministration
from penncloud.services.base.jobs.migrator import Migrator
from penncloud.services.base.jobs.queue import Jobs
from penncloud.services.base.jobs.runner import JobRunner
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.migrations import Migrations
from penncloud.services.base.notifications import Notifications
from penncloud.services.base.parts import Parts
from penncloud.services.base.purging import Purging
from penncloud.services.base.records import RowCache
from penncloud.services.base.search import Search
from penncloud.services.base.throttle import Throttle
from penncloud.services.base.virus_scanner import VirusScanner
from penncloud.services.cooperation import NoticeSender
from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.administration import MAX_KEPT_BYTES, UserAdministration
from penncloud.services.identity.cloud_settings import CloudSettings
from penncloud.services.identity.credentials import end_guest_logins
from penncloud.services.identity.feature import IdentityFeature
from penncloud.services.identity.grants import Grants
from penncloud.services.identity.groups import Groups
from penncloud.services.identity.guests.guests import Guests
from penncloud.services.identity.invitations import Invitations
from penncloud.services.identity.legacy import UnindexedRights
from penncloud.services.identity.logins.authentication import Authenticator
from penncloud.services.identity.logins.passkeys import Passkeys
from penncloud.services.identity.logins.revocation import Revocations
from penncloud.services.identity.logins.sessions import Sessions
from penncloud.services.identity.logins.ways_in import WaysIn
from penncloud.services.identity.meetings import Meetings
from penncloud.services.identity.oidc.links import OidcLinks
from penncloud.services.identity.people import Locales, People
from penncloud.services.identity.presence import Presence
from penncloud.services.identity.quotas import Quotas
from penncloud.services.identity.rows import guest_names, next_owners
from penncloud.services.identity.stranger_mail import StrangerMail
from penncloud.store.client.directory import ServerDirectory
from penncloud.store.table import Table

_T = TypeVar("_T")
_F = TypeVar("_F", bound=Feature)


class Common:
    """The services of `base` and `identity`, and the features that are built so far.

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
        self.table = table
        self.environment = environment
        self.cluster = cluster
        self.directory = directory
        self.outside = outside or Outside(environment.reactor)
        self.role = role or Role()
        self.http = role if isinstance(role, Http) else Http()
        self.incarnation = new_incarnation(environment)
        self.features: list[Feature] = []
        self.jobs = Jobs(table, environment, lambda: (x.jobs() for x in self.features))
        server = self.role.id or "a command"
        self.job_runner = JobRunner(self.jobs, table, environment, server, self.incarnation)
        self.migrations = Migrations(
            table, directory, lambda: (x.migrations() for x in self.features)
        )
        self.audit = AuditLog(table, environment)
        self.virus_scanner = VirusScanner(environment, cluster.clamd) if cluster.clamd else None
        self.throttle = Throttle(table, environment.now)
        self.stranger_mail = StrangerMail(self.throttle, environment.reactor)
        configured = self.http.sign_up, cluster.quota_bytes
        self.settings = CloudSettings(
            table,
            environment,
            self.migrations,
            self.audit,
            configured,
            end_guest_logins=self._end_guest_logins,
        )
        self.parts = Parts(
            cluster.disabled_parts,
            self.settings,
            lambda: (part for each in self.features for part in each.parts),
        )
        self.notifications = Notifications(
            table,
            environment,
            self.jobs,
            self.parts,
            lambda: (x.notification_source() for x in self.features),
        )
        self.accounts = Accounts(table, environment, hasher)
        self.people = People(table, self.accounts, self.jobs, self.migrations)
        self.presence = Presence(table, environment, f"{self.incarnation:x}")
        self.authenticator = Authenticator(table, environment, self.accounts)
        self.passkeys = Passkeys(
            environment, self.accounts, self.authenticator.tokens, self.authenticator.two_factor
        )
        self.ways_in = WaysIn(
            table,
            self.jobs,
            environment,
            self.notifications,
            self.accounts,
            self.authenticator.app_passwords,
            self.authenticator.two_factor,
            self.passkeys,
        )
        self.revocations = Revocations(
            table, self.accounts, self.jobs, self.audit, self.ways_in, self.features
        )
        self.sessions = Sessions(table, environment, self.http.session_hours * 3600)
        self.groups = Groups(table, self.accounts, self.jobs, self.migrations, self.features)
        self.grants = Grants(table, environment, self.accounts, self.groups, self.features)
        self.invitations = Invitations(table, environment)
        self.oidc_links = OidcLinks(
            table,
            environment,
            self.accounts,
            self.groups,
            self.migrations,
            self.audit,
            self.ways_in,
        )
        self.locales = Locales(self.people, self.settings)
        self.guests = Guests(
            table,
            environment,
            cluster.domains,
            self.http.lb_url,
            self.features,
            self.settings,
            self.parts,
            self.migrations,
            self.people,
            self.locales,
            self.sessions,
            self.throttle,
            self.stranger_mail,
            self.audit,
            self.notifications,
            self._send_notice,
        )
        self.meetings = Meetings(self.settings, environment.entropy)
        self.quotas = Quotas(table, self.features, self.settings)
        self.search = Search(environment, self.features, self.parts, self.audit)
        self.job_admin = JobAdministration(self.jobs, self.migrations, self.audit)
        self.user_admin = UserAdministration(
            table,
            self.accounts,
            self.authenticator,
            self.groups,
            self.invitations,
            self.quotas,
            self.audit,
            self.people,
            self.ways_in,
            self.revocations,
            RowCache("user_details", table, MAX_KEPT_BYTES, environment.now),
        )
        owners = partial(next_owners, table)
        migrator = Migrator(table, environment.now, self.jobs, self.migrations, owners, directory)
        # The other half of the services' time is for the jobs that request it, and for the run.
        delay_s = cluster.purge_share_s / 2
        self.purging = Purging(
            self.jobs,
            self.notifications,
            self.features,
            owners,
            partial(guest_names, table),
            delay_s,
        )
        self.features += [
            BaseFeature(table, self.jobs, migrator, self.purging),
            IdentityFeature(
                table,
                self.accounts,
                self.authenticator,
                self.groups,
                self.invitations,
                self.grants,
                self.people,
                self.revocations,
                self.ways_in,
                cluster.domains,
                self.parts,
                UnindexedRights(
                    self.accounts, self.groups, self.grants, self.migrations, self.features
                ),
            ),
        ]

    async def set_up_if_new(self) -> None:
        """Give a cloud without accounts its first settings. Call it before the first one is created."""
        if not await self.accounts.find_names("", 1):
            await self.settings.set_up_new_cloud()

    async def stop(self) -> None:
        """Store the audit entries that still wait, within a time limit. Call it before the table stops."""
        self.settings.stop()
        await both(self.audit.stop(), self.authenticator.logins.stop())

    async def _end_guest_logins(self) -> None:
        async for name in guest_names(self.table):
            await end_guest_logins(self.table, name)

    async def _send_notice(self, address: str, subject: str, text: str, cause: MailCause) -> None:
        await self.offered(NoticeSender).send(address, subject, text, cause=cause)

    def has_feature(self, name: str) -> bool:
        """Return whether a feature is built. Switching it off does not change that."""
        return any(each.name == name for each in self.features)

    def feature(self, kind: type[_F]) -> _F:
        """Return the feature of this class. Raises LookupError."""
        for each in self.features:
            if isinstance(each, kind):
                return each
        raise LookupError(f"the feature {kind.name} is not built")

    def offered(self, protocol: Callable[[], _T]) -> _T:
        """Return the object for a protocol of `cooperation`. Ask for that of a later feature on each use."""
        return next(self.all_offered(protocol))

    def all_offered(self, protocol: Callable[[], _T]) -> Iterator[_T]:
        """Like `offered`, for a protocol that any number of features offer, or none."""
        offers = (each for feature in self.features for each in feature.offers())
        return (cast("_T", each) for each in offers if protocol in type(each).__mro__)
