"""Declares the feature for users' mail accounts at other providers."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from functools import partial

from penncloud.platform.i18n import tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance, json_file
from penncloud.services.base.jobs.migrator import all_owners
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.parts import Part
from penncloud.services.base.revocable import Revocable
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.common import Common
from penncloud.services.identity.logins.requesters import Requester
from penncloud.services.identity.rows import next_owners
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.other_accounts.accounts import OtherAccounts, SendingCheck
from penncloud.services.mail.other_accounts.arrivals import Arrivals
from penncloud.services.mail.other_accounts.connections import Connections
from penncloud.services.mail.other_accounts.fetching import Fetcher
from penncloud.services.mail.other_accounts.fields import status_of
from penncloud.services.mail.other_accounts.rows import ACCOUNT_ROWS, CHECK, PAGE, PART
from penncloud.services.mail.other_accounts.sending import AccountSending
from penncloud.services.mail.other_accounts.skipped import SkippedMail
from penncloud.services.mail.other_accounts.store import AccountStore


class OtherAccountsFeature(Feature):
    """Fetches mail from users' accounts at other providers, and lets them send through these."""

    name = PART
    needs = ("mail",)
    rows = (ACCOUNT_ROWS,)
    left_in_backup = (("account/ID", "other mail accounts"),)
    parts = (
        Part(
            PART,
            tr("Other mail accounts"),
            tr("No mail is fetched from users' accounts at other providers, or sent through them."),
            paths=(PAGE,),
        ),
    )

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        self.store = AccountStore(common)
        self.sending = AccountSending(common, self.store)
        self.connections = Connections(common)
        arrivals = Arrivals(common, common.feature(MailFeature).delivery, self.store)
        self._fetcher = Fetcher(common, self.store, self.connections, arrivals)

    def of(self, user: str, requester: Requester, check_sending: SendingCheck) -> OtherAccounts:
        return OtherAccounts(
            common=self._common,
            store=self.store,
            sending=self.sending,
            connections=self.connections,
            user=user,
            requester=requester,
            check_sending=check_sending,
        )

    def offers(self) -> Sequence[object]:
        return (self.store,)

    def jobs(self) -> Mapping[JobKind, Handler]:
        return {CHECK: self._fetcher.run}

    def secrets(self) -> Sequence[Secret]:
        label = tr("the logins of other mail accounts")
        remedy = tr("ask the users to change them at their providers, and to enter them again")
        return [Secret("other-accounts", label, self._logins, remedy=remedy)]

    async def _logins(self) -> AsyncIterator[StoredSecret]:
        async for owner in all_owners(partial(next_owners, self._table)):
            for account in await self.store.all(owner):
                if account.login is not None:
                    yield StoredSecret(account.login.key_id, owner)

    async def account_disabled(self, user: str) -> None:
        await self.store.delete_logins(user)

    async def revocable(self, user: str) -> Sequence[Revocable]:
        return [
            Revocable(
                "other_mail_accounts", x.id, tr("Mail account {address}", address=x.address), PAGE
            )
            for x in await self.store.all(user)
        ]

    async def revoke(self, user: str, kept: Collection[str]) -> Mapping[str, int]:
        ended = await self.store.remove_all(user, kept)
        return {"other_mail_accounts": ended} if ended else {}

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        if accounts := await self.store.all(owner):
            yield json_file("accounts.json", [status_of(each) for each in accounts])
        if skipped := await SkippedMail(self._common, owner).all():
            yield json_file("skipped-messages.json", skipped)

    async def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        if action.is_group:
            return
        for account in await self.store.all(action.name):
            if account.login is not None:
                text = tr(
                    "Mail for {address} is no longer fetched, and the login of that account is deleted.",
                    address=account.address,
                )
                yield Consequence("loss", "other_mail_account", account.address, text)

    def inheritance(self) -> Inheritance:
        return Inheritance()  # Mail names its settings.

    async def delete(self, owner: str) -> None:
        await self.store.remove_all(owner)
        await super().delete(owner)

    async def repair_restored(self, row: bytes) -> None:
        """Ask the owners for their logins, whose keys are in no backup."""
        for owner in ACCOUNT_ROWS.values_of(row) or ():
            await self.store.delete_logins(owner)
            for account in await self.store.all(owner):
                await self.store.schedule_check(owner, account.id)
