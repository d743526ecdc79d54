"""The services on which the identity feature and guests are built. `Common` adds the others."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cached_property
from typing import TypeVar, cast

from argon2 import PasswordHasher

from penncloud.platform.config import Cluster, Http, Role
from penncloud.platform.environment import Environment
from penncloud.platform.exposure import is_private
from penncloud.platform.http.outside_http import Outside
from penncloud.rpc.registration import new_incarnation
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.declarations import Feature
from penncloud.services.base.jobs.queue import Jobs
from penncloud.services.base.migrations import Migrations
from penncloud.services.base.notifications import Notifications
from penncloud.services.base.parts import Parts
from penncloud.services.base.records import CachedReads
from penncloud.services.base.throttle import Throttle
from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.cloud_settings import CloudSettings
from penncloud.services.identity.credentials import end_guest_logins
from penncloud.services.identity.given_access import GivenAccess, GivenSource
from penncloud.services.identity.grants import Grants
from penncloud.services.identity.group_watches import GroupWatches
from penncloud.services.identity.groups import Groups
from penncloud.services.identity.invitations import Invitations
from penncloud.services.identity.logins.authentication import Authenticator
from penncloud.services.identity.logins.credential_issuer import CredentialIssuer
from penncloud.services.identity.logins.revocation import Revocations
from penncloud.services.identity.logins.sessions import Sessions
from penncloud.services.identity.logins.ways import LoginMethod
from penncloud.services.identity.people import Locales, People
from penncloud.services.identity.references import References
from penncloud.services.identity.renamed_users import RenamedUsers
from penncloud.services.identity.renaming import Renaming
from penncloud.services.identity.rows import guest_names
from penncloud.services.identity.stranger_mail import StrangerMail
from penncloud.store.client.directory import ServerDirectory
from penncloud.store.table import Table

_T = TypeVar("_T")
_F = TypeVar("_F", bound=Feature)


class IdentityServices:
    """The container of the identity services, each built at its first use. See `Common` for the arguments."""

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
        self.is_private = is_private(cluster, self.role)
        self.incarnation = new_incarnation(environment)
        self.features: list[Feature] = []
        self._hasher = hasher

    @cached_property
    def jobs(self) -> Jobs:
        return Jobs(
            self.table,
            self.environment,
            lambda: (x.jobs() for x in self.features),
            self.renamed.username,
        )

    @cached_property
    def migrations(self) -> Migrations:
        return Migrations(self.table, lambda: (x.migrations() for x in self.features))

    @cached_property
    def audit(self) -> AuditLog:
        return AuditLog(self.table, self.environment)

    @cached_property
    def throttle(self) -> Throttle:
        return Throttle(self.table, self.environment.now)

    @cached_property
    def stranger_mail(self) -> StrangerMail:
        return StrangerMail(self.throttle, self.environment.reactor)

    @cached_property
    def settings(self) -> CloudSettings:
        return CloudSettings(
            self.table,
            self.environment,
            self.audit,
            cluster=self.cluster,
            http=self.http,
            end_guest_logins=self._end_guest_logins,
            renamed=self.renamed,
        )

    @cached_property
    def renamed(self) -> RenamedUsers:
        return RenamedUsers(self.cluster.domains)

    @cached_property
    def renaming(self) -> Renaming:
        return Renaming(
            table=self.table,
            accounts=self.accounts,
            people=self.people,
            settings=self.settings,
            jobs=self.jobs,
            audit=self.audit,
            domains=self.cluster.domains,
        )

    @cached_property
    def parts(self) -> Parts:
        return Parts(
            self.cluster.disabled_parts,
            self.settings,
            lambda: (part for each in self.features for part in each.parts),
        )

    @cached_property
    def notifications(self) -> Notifications:
        return Notifications(
            self.table,
            self.environment,
            self.jobs,
            self.parts,
            lambda: (x.notification_source() for x in self.features),
        )

    @cached_property
    def accounts(self) -> Accounts:
        return Accounts(self.table, self.environment, self._hasher)

    @cached_property
    def people(self) -> People:
        return People(self.table, self.jobs, self.renamed)

    @cached_property
    def authenticator(self) -> Authenticator:
        return Authenticator(
            self.table,
            self.environment,
            self.accounts,
            lambda: self.all_offered(LoginMethod),
            is_private=self.is_private,
        )

    @cached_property
    def credential_issuer(self) -> CredentialIssuer:
        return CredentialIssuer(
            table=self.table,
            jobs=self.jobs,
            environment=self.environment,
            notifications=self.notifications,
            accounts=self.accounts,
            two_factor=self.authenticator.two_factor,
        )

    @cached_property
    def given_access(self) -> GivenAccess:
        sources = list(self.all_offered(GivenSource))
        return GivenAccess(
            table=self.table,
            environment=self.environment,
            reads=self.reads,
            groups=self.groups,
            jobs=self.jobs,
            parts=self.parts,
            sources=sources,
        )

    @cached_property
    def revocations(self) -> Revocations:
        return Revocations(
            table=self.table,
            accounts=self.accounts,
            jobs=self.jobs,
            audit=self.audit,
            credential_issuer=self.credential_issuer,
            authenticator=self.authenticator,
            features=self.features,
        )

    @cached_property
    def sessions(self) -> Sessions:
        return Sessions(self.table, self.environment, self.http.session_hours * 3600)

    @cached_property
    def groups(self) -> Groups:
        return Groups(self.table, self.accounts, self.jobs, self.features, self.environment.now)

    @cached_property
    def references(self) -> References:
        return References(self.table, self.cluster.domains)

    @cached_property
    def group_watches(self) -> GroupWatches:
        return GroupWatches(self.table, self.environment)

    @cached_property
    def grants(self) -> Grants:
        return Grants(
            table=self.table,
            environment=self.environment,
            accounts=self.accounts,
            groups=self.groups,
            features=self.features,
            reads=self.reads,
        )

    @cached_property
    def reads(self) -> CachedReads:
        return CachedReads(self.table, self.environment.now)

    @cached_property
    def invitations(self) -> Invitations:
        return Invitations(self.table, self.environment)

    @cached_property
    def locales(self) -> Locales:
        return Locales(self.people, self.settings)

    async def is_sign_up_surely_open(self) -> bool:
        """Return whether sign-up is known to be open.

        Return False if that depends on `sign_up` in [http], and this process does not know it.
        """
        if isinstance(self.role, Http):
            return await self.settings.sign_up(is_private=self.is_private) == "open"
        return (await self.settings.stored()).sign_up == "open"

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
        """Return the object with which some feature implements an interface from `cooperation`.

        If that feature is built later than the caller, call this on each use.
        """
        return next(self.all_offered(protocol))

    def all_offered(self, protocol: Callable[..., _T]) -> Iterator[_T]:
        """Yield the objects with which features implement an interface; there can be any number, or none."""
        offers = (each for feature in self.features for each in feature.offers())
        return (cast("_T", each) for each in offers if protocol in type(each).__mro__)

    async def _end_guest_logins(self) -> None:
        async for name in guest_names(self.table):
            await end_guest_logins(self.table, name)
