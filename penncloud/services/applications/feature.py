"""Declares the OpenID provider feature."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial

from penncloud.platform.i18n import Listed, account_name, tr, trc
from penncloud.services.applications.access_rules import ACCESS_RULES
from penncloud.services.applications.admission import admission_of, read_settings
from penncloud.services.applications.clients import Clients
from penncloud.services.applications.consequences import denied_logins, lost_applications
from penncloud.services.applications.keys import Keys
from penncloud.services.applications.logins import Logins
from penncloud.services.applications.logouts import REJECTED, Logouts
from penncloud.services.applications.rows import (
    CLIENT_ROWS,
    LOGIN_ROWS,
    LOGINS,
    PROVIDER_ROW,
    REVIEW_LOGINS,
    TELL_CLIENT,
    Client,
)
from penncloud.services.applications.tokens import Tokens
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import (
    ExportedFile,
    Feature,
    GuestItem,
    Inheritance,
    json_file,
)
from penncloud.services.base.findings import Finding
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.records import Row
from penncloud.services.base.secrets import Secret
from penncloud.services.common import Common
from penncloud.services.formats.times import utc_time
from penncloud.store.table import StorageFailed, Unavailable


class ApplicationsFeature(Feature):
    """The OpenID provider feature: users log in to external applications with their accounts here."""

    name = "applications"
    access_rules = ACCESS_RULES
    rows = (PROVIDER_ROW, CLIENT_ROWS, LOGIN_ROWS)
    left_in_backup = ()

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        self.clients = Clients(common)
        self.keys = Keys(common.table, common.environment)
        logouts = Logouts(common, self.keys)
        self.logins = Logins(common, self.clients, logouts)
        self.tokens = Tokens(common, self.clients, self.keys, logouts)
        common.sessions.end_listeners.append(self._sessions_ended)
        common.accounts.logout_listeners.append(self._sessions_ended)
        # An offline token would work again if its login had outlasted the disabling.
        common.accounts.before_enabling.append(self.logins.review)
        common.renaming.previewers.append(partial(denied_logins, common, self.clients))
        common.renaming.release_listeners.append(self.logins.forget_name)

    def jobs(self) -> Mapping[JobKind, Handler]:
        return {REVIEW_LOGINS: self.logins.follow_user, TELL_CLIENT: self.logins.follow_client}

    def secrets(self) -> Sequence[Secret]:
        label = tr("the keys that sign logins to applications")
        return [Secret("application-keys", label, self.keys.find, self.keys.withdraw)]

    async def findings(self) -> Sequence[Finding]:
        if not self._may_be_used or not (clients := await self.clients.all()):
            return ()
        settings = await read_settings(self._common, clients)
        admissions = [admission_of(each, settings) for each in clients]
        found = [x for each in admissions for x in (*each.warnings, *each.notes)]
        return [*found, *await self._failed_logouts(clients)]

    async def _failed_logouts(self, clients: Sequence[Client]) -> list[Finding]:
        failures = await self.clients.failures()
        return [
            Finding(
                "warn",
                trc("what is checked", "applications"),
                tr(
                    "{name} could not be notified of a logout: {reason}",
                    name=each.name,
                    reason=failures[each.id],
                ),
                tr("check that it is running, and check its back-channel logout URI"),
                key=each.id,
                url=f"/admin/applications/{each.id}",
            )
            for each in clients
            if failures.get(each.id) not in (None, REJECTED)
        ]

    async def access_warning(self, user: str) -> str:
        """Return advice for an administrator who ends somebody's access, or ""."""
        uses = await self.logins.used_by(user) if self._may_be_used else []
        if not uses:
            return ""
        return tr(
            "This person has logged in to {applications}. An application can keep its own "
            "sessions, tokens and keys, so revoke access there, too.",
            applications=Listed.of(each.client.name for each in uses),
        )

    async def membership_changed(self, group: str, user: str, *, is_member: bool) -> None:
        if not is_member:
            # Whatever the cached settings say, because a missed login works again if the user rejoins.
            await self.logins.review(user)

    async def account_disabled(self, user: str) -> None:
        await self._review(user)

    async def revoke(self, user: str, kept: Collection[str]) -> Mapping[str, int]:
        return {"application_logins": await self._review(user)}

    async def reached(self, guest: str) -> Sequence[GuestItem]:
        clients = await self.logins.open_to(guest) if self._may_be_used else []
        return [GuestItem(each.name, each.url, "globe") for each in clients]

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        if uses := await self.logins.used_by(owner):
            listed = [{"name": x.client.name, "last_login": utc_time(x.last_login)} for x in uses]
            yield json_file("used.json", listed)

    async def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        if action.is_group:
            async for each in lost_applications(self._common, self.clients, action):
                yield each
        elif warning := await self.access_warning(action.name):
            yield Consequence("unknown", "application", account_name(action.name), warning)

    def inheritance(self) -> Inheritance:
        return Inheritance()

    async def delete(self, owner: str) -> None:
        await self.logins.forget(owner)
        await super().delete(owner)

    async def repair_restored(self, row: bytes) -> None:
        """Invalidate all codes and tokens after a restore.

        They may have been used or revoked since the backup. The job tells applications of ended logins.
        """
        restored = Row(self._table, row)
        async for each in restored.scan(LOGINS):
            await restored.put(each.column, each.value.without_tokens())
        if await restored.has_any(LOGINS):
            for user in LOGIN_ROWS.values_of(row) or ():
                await self._common.jobs.schedule(REVIEW_LOGINS, user)

    async def _sessions_ended(self, user: str) -> None:
        with suppress(Unavailable, StorageFailed):  # The job makes up for it.
            await self._review(user)

    async def _review(self, user: str) -> int:
        return await self.logins.review(user) if self._may_be_used else 0

    @property
    def _may_be_used(self) -> bool:
        settings = self._common.settings
        return settings.seems_to_have_applications or not settings.are_known
