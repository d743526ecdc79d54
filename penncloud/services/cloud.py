"""The list of features, and `Cloud`, which builds all services for a server, a command or a test."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from argon2 import PasswordHasher

from penncloud.platform.config import Cluster, Role
from penncloud.platform.environment import Environment
from penncloud.platform.http.outside_http import Outside
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.backups.plan.feature import BackupPlanFeature
from penncloud.services.base.declarations import Feature
from penncloud.services.base.feature import BaseFeature
from penncloud.services.base.records import RowKind
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calls.feature import CallsFeature
from penncloud.services.chat.feature import ChatFeature
from penncloud.services.cluster.feature import ClusterFeature
from penncloud.services.contacts.feature import ContactsFeature
from penncloud.services.damage.feature import DamageFeature
from penncloud.services.files.feature import FilesFeature
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.health.feature import HealthFeature
from penncloud.services.identity.feature import IdentityFeature
from penncloud.services.identity.links.administration import LinkAdministration
from penncloud.services.identity.links.sources import PublicLinks
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.ldap.feature import LdapFeature
from penncloud.services.leaving.feature import LeavingFeature
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.list_feature import ListsFeature
from penncloud.services.mail.merge.feature import MailMergeFeature
from penncloud.services.mail.other_accounts.feature import OtherAccountsFeature
from penncloud.services.mail.other_accounts.registrations_feature import MailProvidersFeature
from penncloud.services.migrations.feature import MigrationsFeature
from penncloud.services.moving.feature import MovingFeature
from penncloud.services.notifications.feature import NotificationsFeature
from penncloud.services.push.feature import PushFeature
from penncloud.services.short_names import ShortNames
from penncloud.store.client.directory import ServerDirectory
from penncloud.store.table import Table

# In the order of the navigation bar. A feature can use those before it.
FEATURES: Final = (
    FilesFeature,
    MailFeature,
    ListsFeature,
    MailMergeFeature,
    OtherAccountsFeature,
    MailProvidersFeature,
    ChatFeature,
    CallsFeature,
    CalendarsFeature,
    BookingFeature,
    ContactsFeature,
    FormsFeature,
    NotificationsFeature,
    PushFeature,
    ApplicationsFeature,
    ClusterFeature,
    BackupPlanFeature,
    DamageFeature,
    HealthFeature,
    JoiningFeature,
    LdapFeature,
    MovingFeature,
    LeavingFeature,
    MigrationsFeature,
)
DECLARATIONS: Final[Sequence[type[Feature]]] = (BaseFeature, IdentityFeature, *FEATURES)
FEATURE_SCOPES: Final = tuple(each.name for each in FEATURES if each.has_pages)


def find_row_kind(row: bytes) -> RowKind | None:
    """Return the `RowKind` that matches a row key, or None if no feature declares the row."""
    return next((kind for each in DECLARATIONS for kind in each.rows if kind.matches(row)), None)


class Cloud(ShortNames):
    """The container of all services, each built once. Building them does no I/O and starts nothing.

    Only a cloud that runs jobs or works with servers needs the `directory` of servers.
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
        for declaration in FEATURES:
            if all(map(self.has_feature, declaration.needs)):
                self.features.append(declaration(self))
        self.link_admin = LinkAdministration(
            table, self.audit, tuple(self.all_offered(PublicLinks))
        )
