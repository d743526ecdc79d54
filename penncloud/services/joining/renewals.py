"""Replaces the links in the invitations of an administrator who is disabled, deleted or demoted.

That administrator has seen the links, so they stop working. Whoever got one by mail gets another.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.rights import SYSTEM
from penncloud.services.common import Common
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.credentials import ResetLink
from penncloud.services.joining.imports import Imports
from penncloud.services.joining.plans import ImportedPerson

RENEWAL: Final = JobKind(
    "invitation-renewal", "Mails new links to the people whom a former administrator has invited."
)
_ACTOR: Final = "(cloud)"


@frozen
class Renewals:
    """Previews and replaces the links of former administrators. Every method raises Unavailable."""

    _common: Common
    _imports: Imports

    async def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        administrator = await self._common.accounts.get(action.name)
        if administrator is None or administrator.disabled or not administrator.is_admin:
            return
        async for account, link in self._common.accounts.links_made_by(action.name):
            if _is_renewed(account, link):
                text = tr(
                    "The link in the invitation of {user} stops working. A new one is sent to {address}.",
                    user=account_name(account.name),
                    address=account.recovery_address,
                )
                yield Consequence("change", "invitation", account_name(account.name), text)
            else:
                text = tr(
                    "The link with which {user} can choose a password stops working. Create a new one.",
                    user=account_name(account.name),
                )
                yield Consequence("loss", "invitation", account_name(account.name), text)

    async def request(self, user: str) -> None:
        """Schedule the job, unless the user is still an administrator whose access was only revoked."""
        account = await self._common.accounts.get(user)
        if account is None or account.disabled or not account.is_admin:
            await self._common.jobs.schedule(RENEWAL, user)

    async def run(self, former: str) -> None:
        common = self._common
        async for account, link in common.accounts.links_made_by(former):
            if not await common.references.recovery_address(account):
                continue
            if _is_renewed(account, link) and not await common.accounts.has_reset_token(
                account.name
            ):
                person = ImportedPerson(
                    line=0,
                    action="update",
                    username=account.name,
                    full_name="",
                    email=account.recovery_address,
                    groups=[],
                    mailed=True,
                )
                await self._imports.invite(SYSTEM, person, common.http.lb_url.rstrip("/"))
                await common.audit.record(_ACTOR, "invite again", account.name)


def _is_renewed(account: Account, link: ResetLink) -> bool:
    return link.is_mailed and account.is_invited and not account.disabled
