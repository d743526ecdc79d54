"""The checklists of a new user and a new administrator. Each step is ticked by the state that it leads to."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Literal, get_args

from penncloud.services.backups.plan.feature import BackupPlanFeature
from penncloud.services.base.concurrency import both
from penncloud.services.base.records import MARK, valid_until
from penncloud.services.cluster.dns_report import read_dns_report
from penncloud.services.common import Common
from penncloud.services.health.feature import HealthFeature
from penncloud.services.health.latest import Latest
from penncloud.services.identity.accounts import ACCOUNT, Account, account_in
from penncloud.services.identity.profiles import PROFILE
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.mail.feature import MailFeature
from penncloud.store.coordinator.machines import by_machine

Checklist = Literal["user", "administrator"]
CHECKLISTS: Final[tuple[Checklist, ...]] = get_args(Checklist)
# Whether each step is done, by its name.
Steps = Mapping[str, bool]

# An account is new for so long.
NEW_S: Final = 30 * 86_400.0
# The home page waits no longer for the coordinators.
_PATIENCE_S: Final = 0.5
_PHONES: Final = ("Android", "iPhone", "iPad")

_HIDDEN: Final = USER_ROWS.columns(
    "hidden-checklist/NAME", MARK, "the user has hidden this checklist of the home page"
)


class FirstSteps:
    """The methods raise Unavailable."""

    def __init__(self, common: Common) -> None:
        self._common = common
        self._cluster_steps = Latest(common.environment.reactor, self._read_cluster_steps)

    async def of(self, user: str) -> tuple[Account | None, Mapping[Checklist, Steps]]:
        """Return the account, and the checklists that its user sees. Without any, this makes one read."""
        row = USER_ROWS.open(self._common.table, user)
        stored, profile, hides_own, hides_cloud = await row.read_many(
            (ACCOUNT, PROFILE, _HIDDEN["user"], _HIDDEN["administrator"])
        )
        account = account_in(user, stored)
        if account is None or account.created + NEW_S <= self._common.environment.now():
            return account, {}
        valid_until(account.created + NEW_S)
        found: dict[Checklist, Steps] = {}
        if account.is_admin and not hides_cloud:
            found["administrator"] = await self._administrator_steps(account)
        if not hides_own:
            has_photo = bool(profile.value and profile.value.photo)
            found["user"] = {"photo": has_photo, **await self._user_steps(user)}
        return account, found

    async def hide(self, user: str, checklist: Checklist, *, is_hidden: bool) -> None:
        column = _HIDDEN[checklist]
        row = USER_ROWS.open(self._common.table, user)
        await (row.mark(column) if is_hidden else row.delete(column))

    async def _user_steps(self, user: str) -> Steps:
        common = self._common
        mailbox = common.feature(MailFeature).mailbox(user)
        (sessions, app_passwords), (overview, has_old_mail) = await both(
            both(common.sessions.all(user), common.authenticator.app_passwords.all(user)),
            both(mailbox.inbox_overview(), mailbox.additions.was_imported("")),
        )
        steps = {"phone": any(each.device.endswith(_PHONES) for each in sessions)}
        if common.http.imap_url:
            # An app can use the account's password, and leaves no trace in an empty inbox.
            has_listed = any(each.listed_uid for each in overview.folders)
            steps["mail_app"] = has_listed or any(each.used for each in app_passwords)
        return steps | {"old_mail": has_old_mail}

    async def _administrator_steps(self, account: Account) -> Steps:
        common = self._common
        valid_until(0)  # The coordinators have no rows.
        (names, (plan, state)), has_records = await both(
            both(common.accounts.find_names("", 2), common.feature(BackupPlanFeature).plans.read()),
            common.feature(HealthFeature).health.has_passed_dns(),
        )
        await self._cluster_steps.refresh(0, _PATIENCE_S)
        outcome = self._cluster_steps.outcome
        has_provider, has_machines = outcome if isinstance(outcome, tuple) else (False, False)
        return {
            "password": not account.default_password,
            "dns": has_provider or has_records,
            "people": len(names) > 1,
            "backups": plan is not None or state.latest is not None,
            "machines": has_machines,
        }

    async def _read_cluster_steps(self) -> tuple[bool, bool]:
        """Return whether a DNS provider is connected, and whether the cloud has several machines."""
        directory = self._common.directory
        assert directory is not None
        report, view = await both(read_dns_report(directory), directory.view())
        return report is not None, len(by_machine(view.nodes)) > 1
